from datetime import timedelta

import pytest

from countersign.api.types import AgentIdentity, Cluster, Meta
from countersign.decision.classify import classify
from countersign.decision.request import Operation
from countersign.decision.snapshot import Snapshot
from countersign.policies.shards import MAX_SHARDS, SHARD_NAMES
from countersign.webhook.evaluate import Judge, Terms
from countersign.webhook.parsers import WireParsers
from tests.support.objects import HOUR, NOW, account, user
from tests.support.world import World

JUDGE = Judge(WireParsers(), Terms(cool_off=HOUR, our_namespace="countersign"))
PER_IDENTITY = 250
FULL = SHARD_NAMES * MAX_SHARDS // PER_IDENTITY


def errors(count):
    """Of a new identity beside so many others of 250 names each."""
    identities = {
        f"crowd-{index}": AgentIdentity(
            Meta(f"crowd-{index}", created=NOW + timedelta(seconds=index)),
            tuple(account("ci", f"a{index}-{number}") for number in range(PER_IDENTITY)),
        )
        for index in range(count)
    }
    subjects = [{"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}]
    new = {"metadata": {"name": "another"}, "spec": {"sponsors": ["alice"], "subjects": subjects}}
    request = World().review(user("admin"), Operation.CREATE, "agentidentities", "another", new=new)
    return JUDGE.judge(
        request, classify(request), Snapshot(Cluster("prod", "uid"), identities=identities), NOW, {}
    ).findings.errors


def test_an_identity_past_the_last_shard_is_refused_with_the_remedy():
    (error,) = errors(FULL)
    assert "more names than the API server can match" in error
    assert "group" in error


@pytest.mark.parametrize("count", [0, 1, FULL - 1])
def test_one_for_which_there_is_room_is_taken(count):
    assert errors(count) == ()
