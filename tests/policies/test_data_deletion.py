"""Agents cannot make a controller delete data for them: policies/data_deletion.py."""

from dataclasses import replace

import pytest

from tests.policies._cluster import AGENT_LABELS, ALICE, ALL, COLLECTOR, DEPLOYER, KIRO
from tests.policies._cluster import build_object as unmarked
from tests.support.admission import SimulatedRequest, collect_denials

CLAIM = {"namespace": "payments", "name": "ledger", "uid": "u1"}


def build_agent_object(name="x", spec=None, **metadata):
    return unmarked(name, spec, labels=AGENT_LABELS, **metadata)


def _get_claim_ref_denials(user, old, new):
    before, after = ({"claimRef": each} if each else {} for each in (old, new))
    return collect_denials(
        ALL,
        SimulatedRequest(
            user,
            "UPDATE",
            "persistentvolumes",
            object=build_agent_object(spec=after),
            old=build_agent_object(spec=before),
        ),
    )


@pytest.mark.parametrize(
    "new",
    [
        None,
        CLAIM | {"uid": "u2"},
        CLAIM | {"name": "ghost"},
        CLAIM | {"namespace": "kube-system"},
        {"name": "ledger"},
    ],
)
def test_agents_cannot_remove_or_change_a_volumes_claim_ref(new):
    [said] = _get_claim_ref_denials(KIRO, CLAIM, new)
    assert "claimRef" in said
    assert _get_claim_ref_denials(ALICE, CLAIM, new) == []


@pytest.mark.parametrize("old", [None, CLAIM])
def test_agents_may_bind_an_unclaimed_volume_or_keep_its_claim_ref(old):
    assert _get_claim_ref_denials(KIRO, old, CLAIM | {"resourceVersion": "2"}) == []
    assert _get_claim_ref_denials(KIRO, None, None) == []


def _get_reclaim_policy_denials(resource, policy, new, old=None, *, user=KIRO, group="", **spec):
    """Returns the denials for creating an object with the policy `new`, or for updating one that
    had the policy `old`.
    """
    before = build_agent_object(spec={policy: old}) if old else None
    return collect_denials(
        ALL,
        SimulatedRequest(
            user,
            "UPDATE" if old else "CREATE",
            resource,
            object=build_agent_object(spec={policy: new} | spec),
            old=before,
            group=group,
        ),
    )


@pytest.mark.parametrize(
    ("group", "resource", "policy"),
    [
        ("", "persistentvolumes", "persistentVolumeReclaimPolicy"),
        ("snapshot.storage.k8s.io", "volumesnapshotcontents", "deletionPolicy"),
        ("groupsnapshot.storage.k8s.io", "volumegroupsnapshotcontents", "deletionPolicy"),
    ],
)
def test_agents_cannot_set_a_volumes_reclaim_or_a_snapshots_deletion_policy_to_delete(
    group, resource, policy
):
    """A new object may point at somebody else's disk. That disk would be lost if the claim is
    already gone, or if the object is deleted right away.
    """
    for old in (None, "Retain"):
        [said] = _get_reclaim_policy_denials(resource, policy, "Delete", old, group=group)
        assert f"Keep spec.{policy} at Retain" in said
        assert _get_reclaim_policy_denials(resource, policy, "Retain", old, group=group) == []
        for user in (ALICE, DEPLOYER):
            assert (
                _get_reclaim_policy_denials(resource, policy, "Delete", old, user=user, group=group)
                == []
            )
    for new in ("Delete", "Retain"):
        assert _get_reclaim_policy_denials(resource, policy, new, "Delete", group=group) == []


def test_agents_cannot_set_the_recycle_reclaim_policy():
    for old in (None, "Retain", "Delete"):
        assert _get_reclaim_policy_denials(
            "persistentvolumes", "persistentVolumeReclaimPolicy", "Recycle", old
        )


def test_agents_cannot_set_claim_ref_on_a_volume_with_reclaim_policy_delete():
    [said] = _get_reclaim_policy_denials(
        "persistentvolumes", "persistentVolumeReclaimPolicy", "Delete", "Delete", claimRef=CLAIM
    )
    assert "claimRef" in said
    for old in (None, "Retain", "Delete"):
        assert (
            _get_reclaim_policy_denials(
                "persistentvolumes", "persistentVolumeReclaimPolicy", "Retain", old, claimRef=CLAIM
            )
            == []
        )


def _get_retention_policy_denials(user, old, new):
    before, after = (
        build_agent_object(spec={"persistentVolumeClaimRetentionPolicy": each} if each else {})
        for each in (old, new)
    )
    return collect_denials(
        ALL,
        SimulatedRequest(user, "UPDATE", "statefulsets", object=after, old=before, group="apps"),
    )


@pytest.mark.parametrize("when", ["whenDeleted", "whenScaled"])
def test_agents_cannot_set_a_statefulsets_pvc_retention_policy_to_delete(when):
    [said] = _get_retention_policy_denials(KIRO, {when: "Retain"}, {when: "Delete"})
    assert "Retain" in said
    assert len(_get_retention_policy_denials(KIRO, None, {when: "Delete"})) == 1
    assert _get_retention_policy_denials(KIRO, {when: "Delete"}, {when: "Delete"}) == []
    assert _get_retention_policy_denials(KIRO, {when: "Delete"}, {when: "Retain"}) == []
    assert _get_retention_policy_denials(ALICE, None, {when: "Delete"}) == []


def _build_statefulset(replicas, when_scaled="Delete", start=0):
    policy = {"whenScaled": when_scaled}
    return build_agent_object(
        "ledger",
        {
            "replicas": replicas,
            "persistentVolumeClaimRetentionPolicy": policy,
            "ordinals": {"start": start},
        },
    )


@pytest.mark.parametrize(("replicas", "start"), [(2, 0), (0, 0), (3, 1), (3, 9), (9, 1)])
def test_agents_cannot_scale_down_a_statefulset_that_deletes_pvcs_on_scale_down(replicas, start):
    asked = SimulatedRequest(
        KIRO,
        "UPDATE",
        "statefulsets",
        old=_build_statefulset(3),
        object=_build_statefulset(replicas, start=start),
        group="apps",
    )
    [said] = collect_denials(ALL, asked)
    assert "whenScaled to Retain, then" in said
    assert (
        collect_denials(
            ALL,
            replace(
                asked,
                old=_build_statefulset(3, "Retain"),
                object=_build_statefulset(replicas, "Retain", start),
            ),
        )
        == []
    )
    assert (
        collect_denials(ALL, replace(asked, object=_build_statefulset(replicas, "Retain", start)))
        == []
    ), "told to retain in the same breath"
    for user in (ALICE, DEPLOYER, COLLECTOR):
        assert collect_denials(ALL, replace(asked, user=user)) == []


@pytest.mark.parametrize(("replicas", "start"), [(3, 2), (4, 2), (5, 0), (5, 1)])
def test_agents_may_scale_up_a_statefulset_that_deletes_pvcs_on_scale_down(replicas, start):
    asked = SimulatedRequest(
        KIRO,
        "UPDATE",
        "statefulsets",
        old=_build_statefulset(3, start=2),
        object=_build_statefulset(replicas, start=start),
        group="apps",
    )
    assert collect_denials(ALL, asked) == []
