"""The webhook application behind the real TLS server. Whatever the request, it is allowed only if
the service allowed it.
"""

import json
import re
from types import SimpleNamespace

import pytest

from countersign.api.names import HEARTBEAT_RESPONSE
from countersign.policies.objects import REVOCATION_PATH, VALIDATE_PATH
from countersign.webhook import routes
from tests.support.webhook import (
    build_admission_review,
    build_http_request,
    read_http_response,
    run_webhook_server,
)


@pytest.fixture(scope="module")
def shared():
    with run_webhook_server() as started:
        yield started


def test_admission_review_response_carries_the_allow_or_deny_decision(shared):
    assert shared.get_admission_response("payments") == {
        "uid": "the-uid",
        "allowed": False,
        "status": {
            "status": "Failure",
            "code": 403,
            "reason": "Forbidden",
            "message": "held: payments",
        },
    }
    assert shared.get_admission_response("allow") == {"uid": "the-uid", "allowed": True}


@pytest.mark.parametrize(
    ("body", "words"),
    [
        (None, "not a JSON object"),
        (build_admission_review("allow")[:-20], "not a JSON object"),
        (build_admission_review("allow").replace(b'"username"', b'"userName"'), "`username`"),
    ],
)
def test_invalid_admission_review_gets_400_with_a_one_sentence_reason(shared, body, words):
    status, text = shared.send_http_request("POST", "/validate", body)
    assert (status, words in text) == (400, True), text
    assert re.fullmatch(r"[A-Z][^\n]*\.", text), "one sentence"


@pytest.mark.parametrize("url", ["/validate", VALIDATE_PATH, REVOCATION_PATH])
def test_only_the_path_of_the_entry_that_fails_open_marks_a_revocation(shared, url):
    _, text = shared.send_http_request("POST", url, build_admission_review("revocation"))
    assert json.loads(text)["response"]["allowed"] is (url == REVOCATION_PATH)


def test_last_value_of_a_duplicate_json_key_is_used_everywhere(shared):
    """An API server never sends duplicate keys. If any part of our code read the first value, this
    request would be allowed.
    """
    twice = build_admission_review("allow").replace(
        b'"name": "allow", "resource"', b'"name": "allow", "name": "held", "resource"'
    )
    status, text = shared.send_http_request("POST", "/validate", twice)
    assert (status, json.loads(text)["response"]["status"]["message"]) == (200, "held: held")


@pytest.mark.parametrize("name", ["raise", "badaudit"])
def test_internal_error_is_answered_with_a_503_denial(shared, name):
    response = shared.get_admission_response(name)
    assert (response["allowed"], response["status"]["code"]) == (False, 503)
    assert "COULD NOT DECIDE" in response["status"]["message"]


@pytest.mark.parametrize(
    ("name", "closes"), [("payments", False), ("allow", False), ("raise", True), ("unable", True)]
)
def test_replica_that_cannot_decide_closes_the_api_servers_connection(shared, name, *, closes):
    """Otherwise the API server would keep using its existing connection to the one replica that is
    cut off.
    """
    connection = shared.open_tls_connection()
    connection.sendall(build_http_request(build_admission_review(name)))
    assert (b"connection: close" in read_http_response(connection)[0]) == closes


def test_admission_decision_gets_an_eight_second_deadline(shared, monkeypatch):
    """The deadline must be shorter than the 10 s after which the API server gives up."""
    monkeypatch.setattr(routes, "time", SimpleNamespace(monotonic=lambda: 100.0))
    assert shared.get_admission_response("deadline")["status"]["message"] == "108.0"


def get_received_review_count(webhook):
    return float(
        re.search(
            r"^countersign_webhook_requests_total (\S+)$",
            webhook.send_http_request("GET", "/metrics")[1],
            re.MULTILINE,
        )[1]
    )


def test_webhook_serves_probes_and_metrics_and_404_for_other_paths(shared):
    assert shared.send_http_request("GET", "/livez") == (200, "ok")
    assert shared.send_http_request("GET", "/readyz") == (200, "ok")
    for elsewhere in ("/validated", "/authorize", "/docs", "/openapi.json"):
        assert shared.send_http_request("GET", elsewhere)[0] == 404

    before = get_received_review_count(shared)
    shared.get_admission_response("payments")
    shared.send_http_request("POST", "/validate", b"nonsense")
    assert get_received_review_count(shared) == before + 2
    assert (
        'countersign_webhook_unreadable_total{code="400"}'
        in shared.send_http_request("GET", "/metrics")[1]
    )


def test_validate_endpoint_accepts_a_url_suffix_that_agents_see_in_timeout_errors(shared):
    """The API server shows the URL, including this suffix, if the webhook does not answer
    (policies/objects.py).
    """
    status, text = shared.send_http_request(
        "POST", "/validate/nothing-was-changed", build_admission_review()
    )
    assert (status, "held: payments" in text) == (200, True)


def test_operators_heartbeat_probe_is_answered_but_not_counted_as_an_admission_decision(shared):
    before = get_received_review_count(shared)
    dry = build_admission_review("allow").replace(b'"uid"', b'"dryRun": true, "uid"')
    assert json.loads(shared.send_http_request("POST", "/heartbeat", dry)[1])["response"] == {
        "uid": "the-uid",
        "allowed": True,
        "warnings": [HEARTBEAT_RESPONSE],
    }
    assert (
        json.loads(
            shared.send_http_request("POST", "/heartbeat", build_admission_review("allow"))[1]
        )["response"]["allowed"]
        is False
    ), "it changes something"
    assert shared.send_http_request("POST", "/heartbeat", b"nonsense")[0] == 400
    assert get_received_review_count(shared) == before


def test_webhook_without_a_certificate_is_live_but_not_ready_and_says_why():
    with run_webhook_server(certificate=False) as started:
        assert started.send_http_request("GET", "/livez") == (200, "ok")
        status, text = started.send_http_request("GET", "/readyz")
        assert status == 503
        assert re.search("The Secret countersign/countersign-webhook-tls: .* not found", text)


def test_request_to_the_rules_endpoint_is_evaluated_against_the_restrictions_on_agents(shared):
    status, text = shared.send_http_request("POST", "/rules", build_admission_review())
    assert (status, "held by a rule: payments" in text) == (200, True)


@pytest.mark.parametrize("method", ["GET", "PUT", "PROPFIND"])
def test_non_post_request_gets_an_error_that_says_what_the_endpoint_is_for(shared, method):
    status, text = shared.send_http_request(method, "/validate")
    assert (status, "only answers AdmissionReviews" in text) == (400, True)


@pytest.mark.parametrize(
    ("path", "status"),
    [("/validate/", 200), ("/validate/a/%0A", 200), ("/validate%0A", 404), ("//validate", 404)],
)
def test_route_answers_only_at_its_path_and_below_it(shared, path, status):
    assert shared.send_http_request("POST", path, build_admission_review())[0] == status
