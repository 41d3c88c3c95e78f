"""The operator sees what the API server sees of the webhook, and tells people when there is no
answer.
"""

import pytest

from countersign.kube.api import ApiError, NotFoundError
from tests.support.metrics import shown
from tests.support.operator import Operator
from tests.support.replicas import Story, at_once
from tests.support.world import path_of

ASKED = ("DRY", f"{path_of('protectedenvironments', 'default')}/status")
REFUSED = 'failed to call webhook: Post "https://countersign-webhook.countersign.svc:443/heartbeat": dial tcp 10.0.0.7:443: connect: connection refused'
EXPIRED = (
    REFUSED.rpartition(" dial")[0]
    + " tls: failed to verify certificate: x509: certificate has expired"
)


@pytest.fixture
def operator():
    operator = Operator(Story().world)
    look(operator)
    return operator


def failing(words=REFUSED, webhook="heartbeat.kube-countersign.dev"):
    return ApiError(500, f'Internal error occurred: failed calling webhook "{webhook}": {words}')


def look(operator, *answers):
    """The operator asks for each answer once, then does a round. `InForce` of `default`."""
    for answer in answers or (None,):
        operator.api.failing = {ASKED: answer} if answer else {}
        at_once(operator.outage.look())
    operator.look(operator.outage)
    operator.look(operator.protection)
    [in_force] = [
        each
        for each in (operator.world.get("protectedenvironments", "default") or {})["status"][
            "conditions"
        ]
        if each["type"] == "InForce"
    ]
    return dict(in_force)


def is_out(operator):
    return shown(operator.metrics)["countersign_webhook_unreachable"] == 1


def test_an_answer_is_in_force_and_no_news(operator):
    assert look(operator)["status"] == "True"
    assert not is_out(operator)
    assert operator.told() == []


@pytest.mark.parametrize("words", [REFUSED, EXPIRED])
def test_an_outage_is_told_in_three_ways_and_goes_by_itself(operator, words):
    in_force = look(operator, failing(words), failing(words))
    assert (in_force["status"], in_force["reason"]) == ("False", "WebhookUnreachable")
    assert in_force["message"].startswith("Since 20")
    assert words in in_force["message"]
    assert is_out(operator)
    [event] = operator.told()
    assert (event["type"], event["reason"], event["involvedObject"]["name"]) == (
        "Warning",
        "WebhookUnreachable",
        "default",
    )
    assert (
        look(operator, failing(words.replace("10.0.0.7", "10.0.0.8")))["message"]
        == in_force["message"]
    ), "the status is written once"
    assert look(operator, None)["status"] == "True"
    assert not is_out(operator)
    assert [event["reason"] for event in operator.told()] == ["WebhookReachable"]


def test_one_failure_is_no_outage(operator):
    assert look(operator, failing(), None, failing())["status"] == "True"


@pytest.mark.parametrize(
    "answer",
    [ApiError(0, "no answer"), ApiError(503, "starting"), failing(webhook="policies.example.com")],
)
def test_what_says_nothing_of_the_webhook_changes_nothing(operator, answer):
    assert look(operator, answer, answer, answer)["status"] == "True"
    look(operator, failing(), failing())
    assert look(operator, answer)["status"] == "False"


def test_an_api_server_that_does_not_ask_is_worse(operator):
    """Then agents are let through."""
    operator.api.warnings = ('299 - "somebody else\'s"',)
    in_force = look(operator, None, None)
    assert (in_force["status"], in_force["reason"]) == ("False", "WebhookNotAsked")
    assert in_force["message"].startswith("AGENTS ARE NOT RESTRICTED")


def test_a_new_installation_is_in_force_once_the_webhook_answers():
    operator = Operator(Story().world)
    assert look(operator, failing())["reason"] == "NotAnsweredYet"
    assert operator.told() == []
    assert look(operator, None)["status"] == "True"


def test_without_default_the_others_are_in_force():
    operator = Operator(Story().world)
    assert look(operator, NotFoundError(404, "no default"))["status"] == "True"
