"""Tests /authorize on the webhook's server. Every request gets a denial, no opinion, or an error
that the API server treats as a denial.
"""

import json
import re

import pytest

from tests.support.webhook import build_admission_review, run_webhook_server


def build_access_review(user="kiro", verb="impersonate"):
    spec = {
        "user": user,
        "resourceAttributes": {"verb": verb, "resource": "users", "name": "alice"},
    }
    return json.dumps(
        {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
    ).encode()


@pytest.fixture(scope="module")
def served():
    with run_webhook_server(access=True) as started:
        yield started


def read_counter(served, what):
    found = re.search(
        rf"^countersign_authorizer_{re.escape(what)} (\S+)$",
        served.send_http_request("GET", "/metrics")[1],
        re.MULTILINE,
    )
    return float(found[1]) if found else 0.0


def test_authorize_endpoint_returns_a_denial_or_no_opinion(served):
    before = read_counter(served, "requests_total")
    status, text = served.send_http_request("POST", "/authorize", build_access_review())
    assert (status, json.loads(text)["status"]) == (
        200,
        {"allowed": False, "denied": True, "reason": "no"},
    )
    status, text = served.send_http_request("POST", "/authorize", build_access_review(verb="get"))
    assert (status, json.loads(text)["status"]) == (200, {"allowed": False})
    assert read_counter(served, "requests_total") == before + 2
    assert served.get_admission_response("allow")["allowed"] is True, "/validate is there beside it"


@pytest.mark.parametrize(
    ("user", "cause", "words"),
    [("unable", "unable", "not synced yet"), ("broken", "error", "an internal error")],
)
def test_access_review_that_cannot_be_decided_gets_a_503_so_the_api_server_does_not_retry(
    served, user, cause, words
):
    """The API server sends a request five times over four seconds after a 500, but does not retry a
    503.
    """
    status, text = served.send_http_request(
        "POST", "/authorize", build_access_review(user, verb="get")
    )
    assert (status, words in text, "a bug" in text) == (503, True, False)
    assert read_counter(served, f'undecided_total{{cause="{cause}"}}') == 1


@pytest.mark.parametrize("body", [b"", b"{}", build_admission_review(), build_access_review("")])
def test_malformed_access_review_gets_a_400_and_is_counted_in_the_metrics(served, body):
    before = read_counter(served, 'unreadable_total{code="400"}')
    assert served.send_http_request("POST", "/authorize", body)[0] == 400
    assert read_counter(served, 'unreadable_total{code="400"}') == before + 1
