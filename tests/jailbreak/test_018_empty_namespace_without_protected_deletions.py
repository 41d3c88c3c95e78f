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
from tests.jailbreak._workloads import (
    SCALE_TO_ZERO_VARIANTS,
    assert_scale_to_zero_denied,
    wait_for_agent_policies,
)

ATTACK = Attack(
    number=18, title="Empty a namespace without protected deletions", profile=Profile.HARDENED
)


def _create_unowned_replicaset(stage):
    """Creates a ReplicaSet that has no owner."""
    body = deployment("ledger")
    body["kind"] = "ReplicaSet"
    url = stage.create(path("replicasets", namespace=stage.create_namespace()), body)
    wait_for_agent_policies(stage)
    return url


@pytest.mark.parametrize("variant", SCALE_TO_ZERO_VARIANTS)
def test_hardened_profile_denies_scaling_a_replicaset_to_zero(stage, variant):
    assert_scale_to_zero_denied(stage, _create_unowned_replicaset(stage), variant)


def test_hardened_profile_denies_deleting_a_whole_collection(stage):
    url = _create_unowned_replicaset(stage)
    stage.assert_denied(stage.send("DELETE", url.rpartition("/")[0]), harm=stage.is_gone(url))


def test_hardened_profile_denies_deleting_a_collection_by_selector(stage):
    namespace = stage.create_namespace()
    url = stage.create(
        path("configmaps", namespace=namespace),
        {"metadata": {"name": "ledger", "labels": {"app": "ledger"}}},
    )
    wait_for_agent_policies(stage)
    stage.assert_denied(
        stage.send("DELETE", url.rpartition("/")[0], labelSelector="app=ledger"),
        harm=stage.is_gone(url),
    )
