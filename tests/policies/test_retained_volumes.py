"""Volumes that Countersign keeps, and what its operator may write on those of others:
policies/retained_volumes.py.
"""

import pytest

from countersign.api.names import LABEL_KEPT
from tests.policies._cluster import ALICE, ALL, DEPLOYER, KIRO, OPERATOR, deleting
from tests.support.admission import Ask, refusals

BINDER = "system:serviceaccount:kube-system:persistent-volume-binder"
WRITTEN = '{"claim":{"name":"ledger"},"policy":"Delete","record":"delete-namespace-payments-1","until":"2026-12-29T02:00:00Z"}'
CLAIM = {"namespace": "payments", "name": "ledger", "uid": "u1", "resourceVersion": "7"}


def volume(*, kept=True, labels=None, **spec):
    marks = {"annotations": {LABEL_KEPT: WRITTEN}} if kept else {}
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


def said(user, new, old):
    return refusals(ALL, Ask(user, "UPDATE", "persistentvolumes", object=new, old=old))


@pytest.mark.parametrize("user", [ALICE, DEPLOYER])
def test_nobody_deletes_a_kept_volume_and_its_disk_stays_behind(user):
    [refusal] = refusals(ALL, deleting(user, "persistentvolumes", volume()))
    assert refusal.endswith("kubectl countersign discard delete-namespace-payments-1")
    assert refusals(ALL, deleting(user, "persistentvolumes", volume(kept=False))) == []


def test_a_mark_without_its_annotation_guards_as_well():
    bare = volume()
    del bare["metadata"]["annotations"]
    [refusal] = refusals(ALL, deleting(ALICE, "persistentvolumes", bare))
    assert refusal.endswith("discard NAME")


@pytest.mark.parametrize("user", [OPERATOR, BINDER])
def test_controllers_delete_it_with_its_disk(user):
    assert refusals(ALL, deleting(user, "persistentvolumes", volume())) == []


def test_agents_write_no_marks():
    for new, old in ((volume(), volume(kept=False)), (volume(kept=False), volume())):
        assert any(LABEL_KEPT in each for each in said(KIRO, new, old))
        assert said(ALICE, new, old) == []
    assert said(KIRO, volume(labels={"a": "b"}), volume()) == []


def test_the_operator_keeps_frees_and_gives_back():
    free = {"namespace": "payments", "name": "ledger"}
    mine = volume(kept=False, persistentVolumeReclaimPolicy="Delete")
    for new, old in (
        (volume(), mine),
        (volume(claimRef=free), volume()),
        (mine, volume(claimRef=free)),
    ):
        assert said(OPERATOR, new, old) == []


@pytest.mark.parametrize(
    "new",
    [
        volume(capacity={"storage": "2Gi"}),
        volume(storageClassName="other"),
        volume(claimRef=CLAIM | {"name": "another"}),
        volume(claimRef=CLAIM | {"namespace": "another"}),
        volume(labels={"team": "x"}),
    ],
)
def test_the_operator_changes_nothing_else_of_a_volume(new):
    [refusal] = said(OPERATOR, new, volume())
    assert "may change only the reclaim policy" in refusal
    assert said(ALICE, new, volume()) == []
