"""The policies that protect retained volumes and limit what the operator may change on any volume:
policies/retained_volumes.py.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.advance_retention import AdvanceRetention
from countersign.api.names import LABEL_KEPT
from countersign.api.retained_volumes import RetentionAnnotation
from countersign.api.types import Subject, SubjectKind
from tests.controlplane.paths import ROOT
from tests.policies._cluster import (
    ALICE,
    ALL,
    DEFAULT,
    DEPLOYER,
    IDENTITIES,
    KIRO,
    OPERATOR,
    SITE,
    build_delete_request,
)
from tests.support.admission import SimulatedRequest, collect_denials
from tests.support.agent_rules import compile_admission_objects
from tests.support.objects import NOW

BINDER = "system:serviceaccount:kube-system:persistent-volume-binder"
LONGHORN = "system:serviceaccount:longhorn-system:longhorn-service-account"
PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"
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


def build_provisioned_volume(policy="Delete", saved="Delete", set_on="", driver="disk.example.com"):
    """Returns a bound volume that `retainVolumes: Always` has marked."""
    volume = build_volume(
        labels={LABEL_KEPT: "always"}, persistentVolumeReclaimPolicy=policy, csi={"driver": driver}
    )
    retention = AdvanceRetention(saved, timedelta(days=7), "", "payments", "ledger", "u1")
    retention = retention._replace(set_on=set_on, claim_copy='{"labels":{"policy":"Delete"}}')
    annotations = {LABEL_KEPT: retention.serialize(), PROVISIONED_BY: driver}
    volume["metadata"] |= {"uid": "pv-uid", "annotations": annotations}
    return volume | {"status": {"phase": "Bound"}}


def get_deletion_denials(user, volume):
    return collect_denials(ALL, build_delete_request(user, "persistentvolumes", volume))


@pytest.mark.parametrize("user", [ALICE, DEPLOYER])
@pytest.mark.parametrize(
    ("policy", "saved", "set_on", "is_denied"),
    [
        pytest.param("Delete", "Delete", "", True, id="held"),
        pytest.param("Retain", "Delete", "pv-uid", True, id="our Retain"),
        pytest.param("Delete", "Retain", "", True, id="just set to Delete"),
        pytest.param("Retain", "Delete", "", False, id="just set to Retain"),
        pytest.param("Retain", "Retain", "pv-uid", False, id="its own Retain"),
        pytest.param("Retain", "Delete", "other-uid", False, id="a copy"),
    ],
)
def test_bound_provisioned_volume_is_undeletable_if_its_own_policy_is_delete(
    user, policy, saved, set_on, is_denied
):
    denials = get_deletion_denials(user, build_provisioned_volume(policy, saved, set_on))
    assert ["Delete only its PVC" in each for each in denials] == [True] * is_denied


def test_denial_for_a_bound_volume_that_an_approval_retains_names_the_pvc_too():
    volume = build_provisioned_volume("Retain")
    approved = RetentionAnnotation("payments", "ledger", "u1", "Delete", "a", NOW, set_on="pv-uid")
    volume["metadata"]["labels"][LABEL_KEPT] = "true"
    volume["metadata"]["annotations"][LABEL_KEPT] = approved.serialize()
    [denial] = get_deletion_denials(ALICE, volume)
    assert "Delete only its PVC" in denial


def test_hand_made_unmarked_terminating_and_released_volumes_on_delete_may_be_deleted():
    hand_made, unmarked, terminating, released = (build_provisioned_volume() for _ in range(4))
    del hand_made["metadata"]["annotations"][PROVISIONED_BY]
    del unmarked["metadata"]["labels"][LABEL_KEPT]
    terminating["metadata"]["deletionTimestamp"] = "2026-12-29T02:00:00Z"
    released["status"]["phase"] = "Released"
    for volume in (hand_made, unmarked, terminating, released):
        assert get_deletion_denials(ALICE, volume) == []


@pytest.mark.parametrize("phase", ["Bound", "Released"])
@pytest.mark.parametrize(
    ("user", "driver", "is_denied"),
    [
        (LONGHORN, "driver.longhorn.io", False),
        (LONGHORN, "disk.example.com", True),
        (LONGHORN.replace("longhorn-system", "payments"), "driver.longhorn.io", True),
        (ALICE, "driver.longhorn.io", True),
    ],
)
def test_longhorn_may_delete_the_retained_volumes_of_its_own_driver(phase, user, driver, is_denied):
    volume = build_provisioned_volume("Retain", set_on="pv-uid", driver=driver)
    volume["status"]["phase"] = phase
    assert len(get_deletion_denials(user, volume)) == is_denied


def test_agent_with_the_name_of_longhorn_is_not_exempt():
    identity = replace(IDENTITIES[0], subjects=(Subject(SubjectKind.USER, LONGHORN),))
    policies = compile_admission_objects(SITE, [identity], [DEFAULT])
    volume = build_provisioned_volume(driver="driver.longhorn.io")
    denials = collect_denials(policies, build_delete_request(LONGHORN, "persistentvolumes", volume))
    assert any("Delete only its PVC" in each for each in denials)


def build_annotated_volume(annotations):
    volume = build_volume()
    volume["metadata"]["annotations"] |= annotations
    return volume


@pytest.mark.parametrize("saved", ["Delete", "Recycle", "Retain"])
@pytest.mark.parametrize("label", ["Delete", "Retain"])
def test_update_without_a_change_warns_unless_the_saved_policy_is_retain(saved, label):
    advance = AdvanceRetention(saved, timedelta(days=7), "", "payments", "ledger", "u1")
    advance = advance._replace(claim_copy=f'{{"labels":{{"policy":"{label}"}}}}')
    for permanent in (advance, advance._replace(set_on=None)):
        volume = build_annotated_volume({LABEL_KEPT: permanent.serialize()})
        assert get_update_denials(ALICE, volume, volume) == []
    advance = advance._replace(set_on="uid-of-the-volume")
    approved = RetentionAnnotation("payments", "ledger", "u1", saved, "record", NOW)
    for retention in (advance, approved, replace(approved, creator=KIRO)):
        volume = build_annotated_volume({LABEL_KEPT: retention.serialize()})
        assert bool(get_update_denials(ALICE, volume, volume)) == (saved != "Retain")


def test_kubectl_apply_gets_the_warning_with_the_patch_that_the_manual_shows():
    applied = build_annotated_volume({"kubectl.kubernetes.io/last-applied-configuration": "{}"})
    applied["metadata"]["managedFields"] = [{"manager": "kubectl"}]
    [warning] = get_update_denials(ALICE, applied, build_volume())
    _, command = warning.split("can run: ")
    manual = (ROOT / "docs/reference/retained-volumes.md").read_text()
    assert command in manual.replace("pv NAME", "pv pv-1")


def test_other_updates_of_volumes_get_no_warning():
    for changed in (build_annotated_volume({"a": "b"}), build_volume(storageClassName="slow")):
        assert get_update_denials(ALICE, changed, build_volume()) == []
    for same in (build_volume(kept=False), build_volume(persistentVolumeReclaimPolicy="Delete")):
        assert get_update_denials(ALICE, same, same) == []


def get_release_denials(user, policy, **request):
    old = build_volume(labels={LABEL_KEPT: "always"}, persistentVolumeReclaimPolicy=policy)
    old["status"] = {"phase": "Bound"}
    new = old | {"status": {"phase": "Released"}}
    release = SimulatedRequest(
        user, "UPDATE", "persistentvolumes/status", object=new, old=old, **request
    )
    return collect_denials(ALL, release)


@pytest.mark.parametrize("policy", ["Delete", "Recycle", "Retain"])
def test_marked_volume_is_not_released_before_it_is_on_retain(policy):
    denials = get_release_denials(BINDER, policy)
    assert ["Countersign holds" in each for each in denials] == [True] * (policy != "Retain")


def test_operator_may_write_the_status_of_a_volume_only_to_try_the_hold():
    assert "only in a dry run" in " ".join(get_release_denials(OPERATOR, "Retain"))
    [denial] = get_release_denials(OPERATOR, "Retain", dry_run=True)
    assert "Countersign holds" in denial
