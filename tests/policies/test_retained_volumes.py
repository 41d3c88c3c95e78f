"""The policies that protect retained volumes and limit what the operator may change on any volume:
policies/retained_volumes.py.
"""

from datetime import timedelta

import pytest

from countersign.api.advance_retention import AdvanceRetention
from countersign.api.names import LABEL_KEPT
from tests.policies._cluster import ALICE, ALL, DEPLOYER, KIRO, OPERATOR, build_delete_request
from tests.support.admission import SimulatedRequest, collect_denials

BINDER = "system:serviceaccount:kube-system:persistent-volume-binder"
RETENTION_ANNOTATION = '{"claim":{"name":"ledger"},"policy":"Delete","record":"delete-namespace-payments-1","until":"2026-12-29T02:00:00Z"}'
CLAIM = {"namespace": "payments", "name": "ledger", "uid": "u1", "resourceVersion": "7"}


def build_volume(*, kept=True, labels=None, **spec):
    marks = {"annotations": {LABEL_KEPT: RETENTION_ANNOTATION}} if kept else {}
    metadata = {
        "name": "pv-1",
        "labels": {**({LABEL_KEPT: "true"} if kept else {}), **(labels or {})},
        **marks,
    }
    whole = {
        "persistentVolumeReclaimPolicy": "Retain",
        "capacity": {"storage": "1Gi"},
        "claimRef": CLAIM,
        **spec,
    }
    return {"metadata": metadata, "spec": whole}


def get_update_denials(user, new, old):
    return collect_denials(
        ALL, SimulatedRequest(user, "UPDATE", "persistentvolumes", object=new, old=old)
    )


@pytest.mark.parametrize("user", [ALICE, DEPLOYER])
def test_deleting_a_retained_volume_is_denied_and_suggests_the_discard_command(user):
    [refusal] = collect_denials(
        ALL, build_delete_request(user, "persistentvolumes", build_volume())
    )
    assert refusal.endswith("kubectl countersign discard delete-namespace-payments-1")
    assert (
        collect_denials(
            ALL, build_delete_request(user, "persistentvolumes", build_volume(kept=False))
        )
        == []
    )


def test_retention_label_protects_a_volume_even_without_its_annotation():
    bare = build_volume()
    del bare["metadata"]["annotations"]
    [refusal] = collect_denials(ALL, build_delete_request(ALICE, "persistentvolumes", bare))
    assert refusal.endswith("discard NAME")


@pytest.mark.parametrize("user", [OPERATOR, BINDER])
def test_operator_and_volume_binder_may_delete_a_retained_volume(user):
    assert (
        collect_denials(ALL, build_delete_request(user, "persistentvolumes", build_volume())) == []
    )


def test_agents_cannot_add_or_remove_the_retention_label():
    for new, old in (
        (build_volume(), build_volume(kept=False)),
        (build_volume(kept=False), build_volume()),
    ):
        assert any(LABEL_KEPT in each for each in get_update_denials(KIRO, new, old))
        assert get_update_denials(ALICE, new, old) == []
    assert get_update_denials(KIRO, build_volume(labels={"a": "b"}), build_volume()) == []


def test_operator_may_retain_a_volume_unbind_it_and_restore_its_reclaim_policy():
    free = {"namespace": "payments", "name": "ledger"}
    mine = build_volume(kept=False, persistentVolumeReclaimPolicy="Delete")
    for new, old in (
        (build_volume(), mine),
        (build_volume(claimRef=free), build_volume()),
        (mine, build_volume(claimRef=free)),
    ):
        assert get_update_denials(OPERATOR, new, old) == []


@pytest.mark.parametrize(
    "new",
    [
        build_volume(capacity={"storage": "2Gi"}),
        build_volume(storageClassName="other"),
        build_volume(claimRef=CLAIM | {"name": "another"}),
        build_volume(claimRef=CLAIM | {"namespace": "another"}),
        build_volume(labels={"team": "x"}),
    ],
)
def test_operator_cannot_change_other_fields_of_a_volume(new):
    [refusal] = get_update_denials(OPERATOR, new, build_volume())
    assert "may change only the reclaim policy" in refusal
    assert get_update_denials(ALICE, new, build_volume()) == []


@pytest.mark.parametrize(
    ("phase", "policy", "saved", "is_denied"),
    [
        ("Released", "Retain", "Delete", True),
        ("Available", "Retain", "Delete", True),
        ("Bound", "Retain", "Delete", False),
        ("Released", "Delete", "Delete", False),
        ("Released", "Retain", "Retain", False),
    ],
)
def test_volume_retained_in_advance_is_undeletable_only_where_that_would_orphan_its_disk(
    phase, policy, saved, is_denied
):
    volume = build_volume(labels={LABEL_KEPT: "always"}, persistentVolumeReclaimPolicy=policy)
    retention = AdvanceRetention(saved, timedelta(days=7), "", "payments", "ledger", "u1")
    volume["metadata"]["annotations"] = {LABEL_KEPT: retention.serialize()}
    volume["status"] = {"phase": phase}
    denials = collect_denials(ALL, build_delete_request(DEPLOYER, "persistentvolumes", volume))
    assert [each.endswith("discard pv-1") for each in denials] == ([True] if is_denied else [])
