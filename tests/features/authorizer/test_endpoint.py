"""/authorize on the webhook's server: whatever is asked, there is a denial, no opinion, or an error
that the API server denies for.
"""

import json
import re

import pytest

from tests.support.webhook import review, webhook


def asked(user="kiro", verb="impersonate"):
    spec = {
        "user": user,
        "resourceAttributes": {"verb": verb, "resource": "users", "name": "alice"},
    }
    return json.dumps(
        {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
    ).encode()


@pytest.fixture(scope="module")
def served():
    with webhook(access=True) as started:
        yield started


def count(served, what):
    found = re.search(
        rf"^countersign_authorizer_{re.escape(what)} (\S+)$",
        served.ask("GET", "/metrics")[1],
        re.MULTILINE,
    )
    return float(found[1]) if found else 0.0


def test_a_denial_and_no_opinion(served):
    before = count(served, "requests_total")
    status, text = served.ask("POST", "/authorize", asked())
    assert (status, json.loads(text)["status"]) == (
        200,
        {"allowed": False, "denied": True, "reason": "no"},
    )
    status, text = served.ask("POST", "/authorize", asked(verb="get"))
    assert (status, json.loads(text)["status"]) == (200, {"allowed": False})
    assert count(served, "requests_total") == before + 2
    assert served.answer("allow")["allowed"] is True, "/validate is there beside it"


@pytest.mark.parametrize(
    ("user", "cause", "words"),
    [("unable", "unable", "not synced yet"), ("broken", "error", "an internal error")],
)
def test_what_cannot_be_judged_is_an_error_that_is_not_asked_again(served, user, cause, words):
    """A 500 would be sent five times over four seconds, a 503 is not."""
    status, text = served.ask("POST", "/authorize", asked(user, verb="get"))
    assert (status, words in text, "a bug" in text) == (503, True, False)
    assert count(served, f'undecided_total{{cause="{cause}"}}') == 1


@pytest.mark.parametrize("body", [b"", b"{}", review(), asked("")])
def test_what_is_no_review_is_an_error(served, body):
    before = count(served, 'unreadable_total{code="400"}')
    assert served.ask("POST", "/authorize", body)[0] == 400
    assert count(served, 'unreadable_total{code="400"}') == before + 1
