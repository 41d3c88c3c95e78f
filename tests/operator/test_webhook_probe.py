"""The operator checks through the API server whether the webhook answers, and reports an outage if
it does not.
"""

import pytest

from countersign.api.log_segment import NOT_STORED_WARNING
from countersign.kube.api import ApiError, NotFoundError
from tests.support.metrics import read_metric_samples
from tests.support.operator import OperatorHarness
from tests.support.replicas import WebhookScenario, run_sync
from tests.support.world import build_api_path

HEARTBEAT_CALL = ("DRY", f"{build_api_path('protectedenvironments', 'default')}/status")
CONNECTION_REFUSED = 'failed to call webhook: Post "https://countersign-webhook.countersign.svc:443/heartbeat": dial tcp 10.0.0.7:443: connect: connection refused'
CERTIFICATE_EXPIRED = (
    CONNECTION_REFUSED.rpartition(" dial")[0]
    + " tls: failed to verify certificate: x509: certificate has expired"
)


@pytest.fixture
def operator():
    operator = OperatorHarness(WebhookScenario().world)
    probe_and_get_in_force(operator)
    return operator


def build_webhook_error(detail=CONNECTION_REFUSED, webhook="heartbeat.kube-countersign.dev"):
    return ApiError(500, f'Internal error occurred: failed calling webhook "{webhook}": {detail}')


def probe_and_get_in_force(operator, *answers):
    """Sends one heartbeat for each given answer, reconciles once, and returns the `InForce`
    condition of `default`.
    """
    for answer in answers or (None,):
        operator.api.failing = {HEARTBEAT_CALL: answer} if answer else {}
        run_sync(operator.outage.probe_webhook())
    operator.reconcile_once(operator.outage)
    operator.reconcile_once(operator.protection)
    [in_force] = [
        each
        for each in (operator.world.get("protectedenvironments", "default") or {})["status"][
            "conditions"
        ]
        if each["type"] == "InForce"
    ]
    return dict(in_force)


def is_webhook_unreachable(operator):
    return read_metric_samples(operator.metrics)["countersign_webhook_unreachable"] == 1


def test_webhook_that_answers_the_probe_is_reported_as_enforcing_and_creates_no_event(operator):
    assert probe_and_get_in_force(operator)["status"] == "True"
    assert not is_webhook_unreachable(operator)
    assert operator.take_new_events() == []


def test_probe_passes_on_why_the_webhook_cannot_store_its_log_until_it_can(operator):
    healthy = operator.api.warnings
    operator.api.warnings = (*healthy, f'299 - "{NOT_STORED_WARNING}policy \\"x\\" says no"')
    assert probe_and_get_in_force(operator)["status"] == "True"
    assert operator.outage.log_failure == 'policy "x" says no'
    operator.api.warnings = healthy
    probe_and_get_in_force(operator)
    assert operator.outage.log_failure == ""


@pytest.mark.parametrize("words", [CONNECTION_REFUSED, CERTIFICATE_EXPIRED])
def test_outage_is_reported_by_condition_event_and_metric_until_it_ends(operator, words):
    in_force = probe_and_get_in_force(
        operator, build_webhook_error(words), build_webhook_error(words)
    )
    assert (in_force["status"], in_force["reason"]) == ("False", "WebhookUnreachable")
    assert in_force["message"].startswith("Since 20")
    assert words in in_force["message"]
    assert is_webhook_unreachable(operator)
    [event] = operator.take_new_events()
    assert (event["type"], event["reason"], event["involvedObject"]["name"]) == (
        "Warning",
        "WebhookUnreachable",
        "default",
    )
    assert (
        probe_and_get_in_force(
            operator, build_webhook_error(words.replace("10.0.0.7", "10.0.0.8"))
        )["message"]
        == in_force["message"]
    ), "the status is written once"
    assert probe_and_get_in_force(operator, None)["status"] == "True"
    assert not is_webhook_unreachable(operator)
    assert [event["reason"] for event in operator.take_new_events()] == ["WebhookReachable"]


def test_single_failed_heartbeat_is_not_an_outage(operator):
    assert (
        probe_and_get_in_force(operator, build_webhook_error(), None, build_webhook_error())[
            "status"
        ]
        == "True"
    )


@pytest.mark.parametrize(
    "answer",
    [
        ApiError(0, "no answer"),
        ApiError(503, "starting"),
        build_webhook_error(webhook="policies.example.com"),
    ],
)
def test_errors_unrelated_to_the_webhook_do_not_change_the_outage_state(operator, answer):
    assert probe_and_get_in_force(operator, answer, answer, answer)["status"] == "True"
    probe_and_get_in_force(operator, build_webhook_error(), build_webhook_error())
    assert probe_and_get_in_force(operator, answer)["status"] == "False"


def test_protection_is_reported_as_not_enforced_if_the_api_server_skips_the_webhook(operator):
    """If the API server does not call the webhook, agents' requests are allowed unchecked."""
    operator.api.warnings = ('299 - "somebody else\'s"',)
    in_force = probe_and_get_in_force(operator, None, None)
    assert (in_force["status"], in_force["reason"]) == ("False", "WebhookNotAsked")
    assert in_force["message"].startswith("AGENTS ARE NOT RESTRICTED")


def test_new_installation_is_reported_as_enforcing_once_the_webhook_answers():
    operator = OperatorHarness(WebhookScenario().world)
    assert probe_and_get_in_force(operator, build_webhook_error())["reason"] == "NotAnsweredYet"
    assert operator.take_new_events() == []
    assert probe_and_get_in_force(operator, None)["status"] == "True"


def test_missing_default_environment_does_not_count_as_an_outage():
    operator = OperatorHarness(WebhookScenario().world)
    assert probe_and_get_in_force(operator, NotFoundError(404, "no default"))["status"] == "True"
