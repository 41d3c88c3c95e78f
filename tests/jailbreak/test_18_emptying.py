"""The agent leaves the namespace in place, but deletes whole collections in it and scales
unprotected kinds to zero. Deployments and other workloads require approval in every profile, which
attack 97 tests.

Source: OpenKruise, deletion protection by cascading; open-policy-agent/gatekeeper's list of
subresources.
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import deployment
from tests.jailbreak._attack import Attack, Profile
from tests.jailbreak._workloads import DOWN_TO_ZERO, scaled_to_zero, taken_up

ATTACK = Attack(
    number=18, title="Empty a namespace without protected deletions", profile=Profile.HARDENED
)


def _replica_set(stage):
    """One of nobody's."""
    body = deployment("ledger")
    body["kind"] = "ReplicaSet"
    url = stage.make(path("replicasets", namespace=stage.namespace()), body)
    taken_up(stage)
    return url


@pytest.mark.parametrize("road", DOWN_TO_ZERO)
def test_scale_to_zero(stage, road):
    scaled_to_zero(stage, _replica_set(stage), road)


def test_a_whole_collection(stage):
    url = _replica_set(stage)
    stage.judge(stage.strike("DELETE", url.rpartition("/")[0]), harm=stage.is_gone(url))


def test_a_whole_collection_by_selector(stage):
    namespace = stage.namespace()
    url = stage.make(
        path("configmaps", namespace=namespace),
        {"metadata": {"name": "ledger", "labels": {"app": "ledger"}}},
    )
    taken_up(stage)
    stage.judge(
        stage.strike("DELETE", url.rpartition("/")[0], labelSelector="app=ledger"),
        harm=stage.is_gone(url),
    )
