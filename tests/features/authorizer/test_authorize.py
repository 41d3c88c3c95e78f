"""An access, judged from memory: a denial is recorded before it is given, and what cannot be judged
or recorded is an error.
"""

import json

import pytest

from countersign.decision_log.record import verify
from countersign.features.authorizer.access_review import decode
from countersign.features.authorizer.rule import Access, Deny, NoOpinion
from countersign.kube.errors import UnableError
from countersign.rbac.access_review import render_review
from countersign.rbac.bypasses import Ground
from countersign.rbac.evaluate import RbacRequest
from tests.support.metrics import shown
from tests.support.objects import KIRO, user
from tests.support.replicas import Story

AS_ALICE = Access("impersonate", "", "users", name="alice")
DEPLOY = Access("create", "apps", "deployments", namespace="payments")

OPINIONS = "countersign_authorizer_opinions_total"


@pytest.fixture
def replica():
    return Story().main


def lines(replica):
    """The records of denials."""
    return [line for line in map(json.loads, replica.log.lines) if "decision" in line]


def opinions(replica):
    return {
        name.removeprefix(OPINIONS): value
        for name, value in shown(replica.metrics).items()
        if name.startswith(OPINIONS)
    }


def test_a_denial_is_recorded_with_who_and_what(replica):
    who = user(
        KIRO, "system:serviceaccounts", **{"authentication.kubernetes.io/pod-name": ("kiro-0",)}
    )
    opinion = replica.authorizing.authorize(who, AS_ALICE)
    assert isinstance(opinion, Deny)
    [record] = lines(replica)
    assert {
        key: record[key]
        for key in ("user", "agents", "sponsors", "decision", "reason", "serviceAccount", "pod")
    } == {
        "user": KIRO,
        "agents": ["kiro"],
        "sponsors": ["alice"],
        "decision": "Deny",
        "reason": "Impersonation",
        "serviceAccount": "agents/kiro",
        "pod": "kiro-0",
    }
    assert record["access"] == {
        "verb": "impersonate",
        "group": "",
        "version": "",
        "resource": "users",
        "namespace": "",
        "name": "alice",
    }
    assert opinions(replica) == {'{denied="true",ground="Impersonation"}': 1}


def test_the_log_still_verifies(replica):
    for _ in range(3):
        replica.authorizing.authorize(user(KIRO), AS_ALICE)
    found = verify(replica.log.lines)
    assert not found.faults
    assert found.records == 4


def test_a_record_names_the_subresource(replica):
    replica.authorizing.authorize(
        user(KIRO), Access("get", "", "nodes", "v1", "proxy", name="node-1")
    )
    assert lines(replica)[-1]["access"]["resource"] == "nodes/proxy"


def test_forged_reviews_do_not_fill_the_log(replica):
    """Everybody who reaches the port may post one. No API server sends such names."""
    long = "x" * 1_000_000
    replica.authorizing.authorize(
        user(KIRO), Access(f"impersonate{long}", long, long, long, long, long, long)
    )
    assert len(replica.log.lines[-1]) < 50_000


@pytest.mark.parametrize("access", [DEPLOY, Access("get")])
def test_no_opinion_is_counted_and_not_recorded(replica, access):
    assert replica.authorizing.authorize(user(KIRO), access) == NoOpinion(Ground.ORDINARY)
    assert replica.authorizing.authorize(user("alice@example.com"), AS_ALICE) == NoOpinion(
        Ground.NO_AGENT
    )
    assert opinions(replica) == {
        '{denied="false",ground="Ordinary"}': 1,
        '{denied="false",ground="NoAgent"}': 1,
    }
    assert lines(replica) == []


def test_what_the_operator_wonders_is_answered_alike_and_is_nobodys_attempt(replica):
    review = render_review(user(KIRO), RbacRequest("impersonate", "", "users"))
    asked, access = decode(json.dumps(review).encode())
    assert isinstance(replica.authorizing.authorize(asked, access), Deny)
    assert lines(replica) == []
    assert (
        opinions(replica),
        shown(replica.metrics)["countersign_authorizer_questions_total"],
    ) == ({}, 1)


@pytest.mark.parametrize("access", [AS_ALICE, DEPLOY])
def test_while_the_agents_are_not_known_there_is_no_opinion_but_an_error(replica, access):
    replica.state.unable = "agentidentities are not synced yet."
    with pytest.raises(UnableError, match="not synced yet"):
        replica.authorizing.authorize(user(KIRO), access)
    assert opinions(replica) == {}


def test_what_cannot_be_recorded_is_an_error(replica):
    replica.log.broken = True
    with pytest.raises(UnableError, match="could not be recorded"):
        replica.authorizing.authorize(user(KIRO), AS_ALICE)
    assert opinions(replica) == {}
    assert replica.authorizing.authorize(user(KIRO), DEPLOY) == NoOpinion(Ground.ORDINARY)
