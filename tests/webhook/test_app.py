"""The application behind the real server, over TLS: whatever is asked, only what the service
allowed is an allow.
"""

import json
import re

import pytest

from countersign.api.names import HEARD
from tests.support.webhook import one_answer, request, review, webhook


@pytest.fixture(scope="module")
def shared():
    with webhook() as started:
        yield started


def test_a_review_is_answered(shared):
    assert shared.answer("payments") == {
        "uid": "the-uid",
        "allowed": False,
        "status": {
            "status": "Failure",
            "code": 403,
            "reason": "Forbidden",
            "message": "held: payments",
        },
    }
    assert shared.answer("allow") == {"uid": "the-uid", "allowed": True}


@pytest.mark.parametrize(
    ("body", "words"),
    [
        (None, "not a JSON object"),
        (review("allow")[:-20], "not a JSON object"),
        (review("allow").replace(b'"username"', b'"userName"'), "`username`"),
    ],
)
def test_what_is_no_review_gets_a_sentence_and_no_allow(shared, body, words):
    status, text = shared.ask("POST", "/validate", body)
    assert (status, words in text) == (400, True), text
    assert re.fullmatch(r"[A-Z][^\n]*\.", text), "one sentence"


def test_of_a_member_that_is_there_twice_the_last_counts_for_everything(shared):
    """An API server sends none twice. Were one part of us to read the first, this would pass."""
    twice = review("allow").replace(
        b'"name": "allow", "resource"', b'"name": "allow", "name": "held", "resource"'
    )
    status, text = shared.ask("POST", "/validate", twice)
    assert (status, json.loads(text)["response"]["status"]["message"]) == (200, "held: held")


@pytest.mark.parametrize("name", ["raise", "badaudit"])
def test_an_error_is_a_refusal_with_the_uid(shared, name):
    response = shared.answer(name)
    assert (response["allowed"], response["status"]["code"]) == (False, 503)
    assert "COULD NOT DECIDE" in response["status"]["message"]


@pytest.mark.parametrize(
    ("name", "closes"), [("payments", False), ("allow", False), ("raise", True), ("unable", True)]
)
def test_a_replica_that_cannot_decide_sends_the_api_server_elsewhere(shared, name, *, closes):
    """It would else go on asking the one replica that is cut off, over the connection that it
    has.
    """
    connection = shared.raw()
    connection.sendall(request(review(name)))
    assert (b"connection: close" in one_answer(connection)[0]) == closes


def test_the_service_is_told_its_deadline(shared):
    """Below the 10 s after which the API server gives up."""
    assert shared.answer("deadline")["status"]["message"] == "8.0"


def received(webhook):
    return float(
        re.search(
            r"^countersign_webhook_requests_total (\S+)$",
            webhook.ask("GET", "/metrics")[1],
            re.MULTILINE,
        )[1]
    )


def test_probes_and_metrics(shared):
    assert shared.ask("GET", "/livez") == (200, "ok")
    assert shared.ask("GET", "/readyz") == (200, "ok")
    for elsewhere in ("/validated", "/authorize", "/docs", "/openapi.json"):
        assert shared.ask("GET", elsewhere)[0] == 404

    before = received(shared)
    shared.answer("payments")
    shared.ask("POST", "/validate", b"nonsense")
    assert received(shared) == before + 2
    assert 'countersign_webhook_unreadable_total{code="400"}' in shared.ask("GET", "/metrics")[1]


def test_words_for_agents_may_follow_the_path(shared):
    """An API server that gets no answer shows them (policies/objects.py)."""
    status, text = shared.ask("POST", "/validate/nothing-was-changed", review())
    assert (status, "held: payments" in text) == (200, True)


def test_a_heartbeat_is_answered_and_counts_for_nothing(shared):
    before = received(shared)
    dry = review("allow").replace(b'"uid"', b'"dryRun": true, "uid"')
    assert json.loads(shared.ask("POST", "/heartbeat", dry)[1])["response"] == {
        "uid": "the-uid",
        "allowed": True,
        "warnings": [HEARD],
    }
    assert (
        json.loads(shared.ask("POST", "/heartbeat", review("allow"))[1])["response"]["allowed"]
        is False
    ), "it changes something"
    assert shared.ask("POST", "/heartbeat", b"nonsense")[0] == 400
    assert received(shared) == before


def test_before_the_first_certificate_it_lives_and_says_what_it_waits_for():
    with webhook(certificate=False) as started:
        assert started.ask("GET", "/livez") == (200, "ok")
        status, text = started.ask("GET", "/readyz")
        assert status == 503
        assert re.search("The Secret countersign/countersign-webhook-tls: .* not found", text)


def test_rules_route_tells_the_service_that_an_agent_rule_matched(shared):
    status, text = shared.ask("POST", "/rules", review())
    assert (status, "held by a rule: payments" in text) == (200, True)


@pytest.mark.parametrize("method", ["GET", "PUT", "PROPFIND"])
def test_other_methods_get_the_error_that_says_what_the_path_is_for(shared, method):
    status, text = shared.ask(method, "/validate")
    assert (status, "only answers AdmissionReviews" in text) == (400, True)


@pytest.mark.parametrize(
    ("path", "status"),
    [("/validate/", 200), ("/validate/a/%0A", 200), ("/validate%0A", 404), ("//validate", 404)],
)
def test_route_answers_only_at_its_path_and_below_it(shared, path, status):
    assert shared.ask("POST", path, review())[0] == status
