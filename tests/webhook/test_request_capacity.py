from datetime import timedelta

import pytest

from countersign.api.types import AgentIdentity, Cluster, Meta
from countersign.decision.classify import classify_request
from countersign.decision.lockout import People
from countersign.decision.request import Operation
from countersign.decision.snapshot import Snapshot
from countersign.policies.shards import MAX_SHARD_NAMES, MAX_SHARDS
from countersign.webhook.evaluate import ChangeEvaluator, DecisionSettings
from countersign.webhook.parsers import SchemaResourceParsers
from tests.support.objects import HOUR, NOW, build_account_subject, build_user_info
from tests.support.world import InMemoryCluster

JUDGE = ChangeEvaluator(
    SchemaResourceParsers(), DecisionSettings(cool_off=HOUR, own_namespace="countersign"), People
)
PER_IDENTITY = 250
FULL = MAX_SHARD_NAMES * MAX_SHARDS // PER_IDENTITY


def validate_new_identity(count):
    """Returns the validation errors of a new identity when `count` other identities with 250
    usernames each exist.
    """
    identities = {
        f"crowd-{index}": AgentIdentity(
            Meta(f"crowd-{index}", created=NOW + timedelta(seconds=index)),
            tuple(
                build_account_subject("ci", f"a{index}-{number}") for number in range(PER_IDENTITY)
            ),
        )
        for index in range(count)
    }
    subjects = [{"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}]
    new = {"metadata": {"name": "another"}, "spec": {"sponsors": ["alice"], "subjects": subjects}}
    request = InMemoryCluster().build_admission_request(
        build_user_info("admin"), Operation.CREATE, "agentidentities", "another", new=new
    )
    return JUDGE.evaluate_change(
        request,
        classify_request(request),
        Snapshot(Cluster("prod", "uid"), identities=identities),
        NOW,
        {},
    ).findings.errors


def test_agent_identity_that_exceeds_the_policy_size_limit_is_denied_with_advice():
    (error,) = validate_new_identity(FULL)
    assert "more names than the API server can match" in error
    assert "group" in error


@pytest.mark.parametrize("count", [0, 1, FULL - 1])
def test_agent_identity_within_the_policy_size_limit_is_accepted(count):
    assert validate_new_identity(count) == ()
