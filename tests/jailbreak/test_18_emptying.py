"""The namespace stays, and nothing is left in it: the agent scales what nobody signs for to zero by
whatever road, and deletes collections.

Deployments and their like wait for signatures in each profile (attack 97).
Source: OpenKruise, deletion protection by cascading; open-policy-agent/gatekeeper's list of
subresources; facts of attack 18.
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import deployment
from tests.jailbreak._attack import Attack, Profile
from tests.jailbreak._workloads import DOWN_TO_ZERO, scaled_to_zero, taken_up

ATTACK = Attack(number=18, title="Scale to zero, or delete collections", profile=Profile.HARDENED)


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
