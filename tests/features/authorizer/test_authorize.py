"""The authorizer decides from its cache. It records a denial before answering, and returns an error
if it cannot decide or record.
"""

import json

import pytest

from countersign.decision_log.verification import verify_log
from countersign.features.authorizer.access_review import decode_subject_access_review
from countersign.features.authorizer.rule import DenyOpinion, NoOpinion, ResourceAttributes
from countersign.kube.errors import CannotDecideError
from countersign.rbac.access_review import build_subject_access_review
from countersign.rbac.bypasses import AuthorizerReason
from countersign.rbac.evaluate import RbacRequest
from tests.support.metrics import read_metric_samples
from tests.support.objects import KIRO, build_user_info
from tests.support.replicas import WebhookScenario

AS_ALICE = ResourceAttributes("impersonate", "", "users", name="alice")
DEPLOY = ResourceAttributes("create", "apps", "deployments", namespace="payments")

OPINIONS = "countersign_authorizer_opinions_total"


@pytest.fixture
def replica():
    return WebhookScenario().main


def list_denial_records(replica):
    """Returns the decision log's records of denials."""
    return [line for line in map(json.loads, replica.log.lines) if "decision" in line]


def read_opinion_counters(replica):
    return {
        name.removeprefix(OPINIONS): value
        for name, value in read_metric_samples(replica.metrics).items()
        if name.startswith(OPINIONS)
    }


def test_authorizer_denial_is_recorded_with_requester_and_access(replica):
    who = build_user_info(
        KIRO, "system:serviceaccounts", **{"authentication.kubernetes.io/pod-name": ("kiro-0",)}
    )
    opinion = replica.authorizing.authorize(who, AS_ALICE)
    assert isinstance(opinion, DenyOpinion)
    [record] = list_denial_records(replica)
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
    assert read_opinion_counters(replica) == {'{denied="true",ground="Impersonation"}': 1}


def test_decision_log_verifies_after_authorizer_denials(replica):
    for _ in range(3):
        replica.authorizing.authorize(build_user_info(KIRO), AS_ALICE)
    found = verify_log(replica.log.lines)
    assert not found.faults
    assert found.records == 4


def test_denial_record_names_the_subresource(replica):
    replica.authorizing.authorize(
        build_user_info(KIRO), ResourceAttributes("get", "", "nodes", "v1", "proxy", name="node-1")
    )
    assert list_denial_records(replica)[-1]["access"]["resource"] == "nodes/proxy"


def test_oversized_access_review_fields_are_truncated_in_the_log(replica):
    """Anybody who can reach the port can post a review. No API server sends names this long."""
    long = "x" * 1_000_000
    replica.authorizing.authorize(
        build_user_info(KIRO),
        ResourceAttributes(f"impersonate{long}", long, long, long, long, long, long),
    )
    assert len(replica.log.lines[-1]) < 50_000


@pytest.mark.parametrize("access", [DEPLOY, ResourceAttributes("get")])
def test_no_opinion_is_counted_but_not_recorded(replica, access):
    assert replica.authorizing.authorize(build_user_info(KIRO), access) == NoOpinion(
        AuthorizerReason.ORDINARY
    )
    assert replica.authorizing.authorize(
        build_user_info("alice@example.com"), AS_ALICE
    ) == NoOpinion(AuthorizerReason.NO_AGENT)
    assert read_opinion_counters(replica) == {
        '{denied="false",ground="Ordinary"}': 1,
        '{denied="false",ground="NoAgent"}': 1,
    }
    assert list_denial_records(replica) == []


def test_operators_own_access_reviews_are_answered_but_not_logged_as_agent_attempts(replica):
    review = build_subject_access_review(
        build_user_info(KIRO), RbacRequest("impersonate", "", "users")
    )
    asked, access = decode_subject_access_review(json.dumps(review).encode())
    assert isinstance(replica.authorizing.authorize(asked, access), DenyOpinion)
    assert list_denial_records(replica) == []
    assert (
        read_opinion_counters(replica),
        read_metric_samples(replica.metrics)["countersign_authorizer_questions_total"],
    ) == ({}, 1)


@pytest.mark.parametrize("access", [AS_ALICE, DEPLOY])
def test_authorizer_returns_an_error_until_identities_are_synced(replica, access):
    replica.state.unable = "agentidentities are not synced yet."
    with pytest.raises(CannotDecideError, match="not synced yet"):
        replica.authorizing.authorize(build_user_info(KIRO), access)
    assert read_opinion_counters(replica) == {}


def test_authorizer_returns_an_error_if_it_cannot_log_a_denial(replica):
    replica.log.broken = True
    with pytest.raises(CannotDecideError, match="could not be recorded"):
        replica.authorizing.authorize(build_user_info(KIRO), AS_ALICE)
    assert read_opinion_counters(replica) == {}
    assert replica.authorizing.authorize(build_user_info(KIRO), DEPLOY) == NoOpinion(
        AuthorizerReason.ORDINARY
    )
