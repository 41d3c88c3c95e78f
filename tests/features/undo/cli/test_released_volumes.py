"""`undo`, `discard`, `unretain` and `doctor` with volumes that `retainVolumes: Always` retains."""

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli import unretain
from countersign.features.undo.cli.completion import list_restorable_names
from countersign.features.undo.cli.doctor import check_inherited_retain, recommend_retaining_volumes
from countersign.features.undo.cli.listing.restorable import print_restorable_deletions
from countersign.features.undo.cli.unretain import unretain_bound_volumes
from countersign.kube.errors import CountersignError
from countersign.kube.times import render_time
from tests.features.undo.cli._deletions import find_arguments
from tests.features.undo.cli._released import Cluster, replace_pvc_of_a_workload
from tests.features.undo.cli._retained import (
    DISCARD,
    LABEL_RETAINED,
    LATER,
    build_manifest,
    run_undo,
)
from tests.support.objects import HOUR, NOW


@pytest.fixture
def cluster(monkeypatch):
    return Cluster(monkeypatch)


def test_undo_lists_the_disks_and_recreates_their_namespace_with_its_labels(cluster):
    data = cluster.add_released_disk()
    logs = cluster.add_released_disk(2, "logs")
    print_restorable_deletions(cluster, cluster.build_interactive_terminal(), LATER)
    assert find_arguments(cluster.shown) == ["shop"]
    assert "2 PVCs in namespace shop" in cluster.shown
    assert cluster.undo("shop", yes=True) == 0
    assert cluster.get_bound_pvcs() == {"data-0": data, "logs-0": logs}
    labels = cluster.get_objects_by_name("namespaces")["shop"]["metadata"]["labels"]
    assert labels["tier"] == "production"
    assert "Nothing else returns" in cluster.shown
    assert cluster.undo("shop", yes=True) == 0


def test_undo_never_guesses_among_disks_of_one_name(cluster):
    original = cluster.add_released_disk()
    empty = cluster.add_released_disk(2)
    for name in ("shop", "shop/data-0"):
        with pytest.raises(CountersignError, match="undo VOLUME"):
            cluster.undo(name, yes=True)
    assert original in cluster.shown
    assert empty in cluster.shown
    assert cluster.get_objects_by_name("namespaces") == {}
    assert cluster.undo("shop", original, "y") == 0
    assert cluster.undo("shop", yes=True, replace=True) == 0, "repeating it must not swap them"
    assert cluster.get_bound_pvcs() == {"data-0": original}


def test_undo_takes_the_name_of_a_volume(cluster):
    original = cluster.add_released_disk()
    cluster.add_released_disk(2)
    assert cluster.undo(original, yes=True) == 0
    assert cluster.get_bound_pvcs() == {"data-0": original}


def test_undo_asks_before_restoring_into_a_namespace_that_was_recreated_before_the_record(cluster):
    cluster.add_released_disk()
    cluster.namespace("shop", created=render_time(NOW - HOUR))
    with pytest.raises(CountersignError, match="Cancelled"):
        cluster.undo("shop", "n", yes=True)
    assert cluster.get_bound_pvcs() == {}


def test_existing_pvc_needs_replace_and_its_disk_stays_for_good(cluster):
    original = cluster.add_released_disk()
    cluster.namespace("shop", uid="old")
    cluster.add_bound_disk()
    assert cluster.undo("shop", yes=True) == 1
    assert "--replace" in cluster.shown
    cluster.run_controllers()
    assert "uid" in cluster.get_objects_by_name("persistentvolumes")[original]["spec"]["claimRef"]
    assert cluster.undo("shop", yes=True, replace=True, accept_loss=True) == 0
    assert cluster.get_bound_pvcs() == {"data-0": original}
    assert cluster.patches["new-data-0"] == {
        "metadata": {"labels": {LABEL_RETAINED: None}, "annotations": {LABEL_RETAINED: None}},
        "spec": {"persistentVolumeReclaimPolicy": "Retain"},
    }


def test_old_volume_is_free_before_a_controller_can_create_the_replaced_pvc(cluster, monkeypatch):
    original = cluster.add_released_disk()
    cluster.namespace("shop", uid="old")
    cluster.add_bound_disk()
    send = cluster.send_raw_request

    def send_and_recreate(verb, path, document=None):
        answer = send(verb, path, document)
        if verb == "delete" and "dryRun" not in path:
            cluster.add_bound_disk(uid="third")
            if "uid" not in cluster.objects["persistentvolumes", "", original]["spec"]["claimRef"]:
                del cluster.objects["persistentvolumeclaims", "shop", "data-0"]["spec"][
                    "volumeName"
                ]
                cluster.run_controllers()
        return answer

    monkeypatch.setattr(cluster, "send_raw_request", send_and_recreate)
    assert cluster.undo("shop", yes=True, replace=True, accept_loss=True) == 0
    assert cluster.get_bound_pvcs() == {"data-0": original}


def test_newer_pvc_stays_if_the_operator_does_not_free_the_old_volume(cluster):
    cluster.add_released_disk()
    cluster.namespace("shop", uid="old")
    cluster.add_bound_disk()
    cluster.operator_works = False
    with pytest.raises(CountersignError, match="operator is running"):
        cluster.undo("shop", yes=True, replace=True, accept_loss=True)
    assert cluster.get_bound_pvcs() == {"data-0": "new-data-0"}


def test_approved_deletion_of_the_namespace_comes_first_and_mentions_other_disks(cluster):
    cluster.add_retained_deletion("shop", claims=1, number=3)
    other = cluster.add_released_disk(claim="logs")
    assert cluster.undo("shop", yes=True) == 0
    assert list(cluster.get_bound_pvcs()) == ["data-0"]
    assert f"undo {other}" in cluster.shown


def test_discard_deletes_the_chosen_released_disk_and_touches_no_bound_one(cluster):
    original = cluster.add_released_disk()
    empty = cluster.add_released_disk(2)
    cluster.add_bound_disk("live")
    with pytest.raises(CountersignError, match="discard VOLUME"):
        cluster.discard("shop/data-0")
    with pytest.raises(CountersignError, match="is bound"):
        cluster.discard("new-live")
    assert cluster.discard(empty) == 0
    assert list(cluster.get_objects_by_name("persistentvolumes")) == [original, "new-live"]
    assert cluster.discard() == 0
    assert list(cluster.get_objects_by_name("persistentvolumes")) == ["new-live"]
    assert (
        "Volumes deleted: 1. Volumes still in use, with their original reclaim policy restored: 0"
        in cluster.shown
    )


def test_discard_of_one_volume_does_not_discard_the_approved_deletion_around_it(cluster):
    record = cluster.add_retained_deletion("shop")
    cluster.retain("pv-shop-1-0")
    with pytest.raises(CountersignError, match=f"discard {record}"):
        cluster.discard("pv-shop-1-0")
    assert (
        DISCARD not in cluster.get_objects_by_name("configmaps")[record]["metadata"]["annotations"]
    )


def test_unretain_changes_only_volumes_whose_pvcs_stay(cluster):
    cluster.add_released_disk()
    cluster.add_bound_disk("live")
    cluster.add_bound_disk("going", deletionTimestamp=render_time(NOW))
    assert unretain_bound_volumes(cluster, cluster.build_interactive_terminal("y"), yes=False) == 0
    metadata = {
        "resourceVersion": "7",
        "labels": {LABEL_RETAINED: None},
        "annotations": {LABEL_RETAINED: None},
    }
    patch = {"metadata": metadata, "spec": {"persistentVolumeReclaimPolicy": "Delete"}}
    assert cluster.patches == {"new-live": patch}


def test_unretain_keeps_a_persons_retain(cluster):
    cluster.add_bound_disk("live")
    cluster.retain("new-live", set_on="")
    assert unretain_bound_volumes(cluster, cluster.build_interactive_terminal(), yes=True) == 0
    assert cluster.patches["new-live"]["spec"] == {"persistentVolumeReclaimPolicy": "Retain"}


def test_unretain_leaves_the_mark_if_the_pvc_goes_during_the_question(cluster, monkeypatch):
    cluster.add_bound_disk("live")
    key = ("persistentvolumeclaims", "shop", "live")
    monkeypatch.setattr(unretain, "require_confirmation", lambda *_: cluster.objects.pop(key))
    assert unretain_bound_volumes(cluster, cluster.build_interactive_terminal(), yes=False) == 1
    assert cluster.patches == {}


def test_doctor_names_only_the_retain_that_an_earlier_version_set_on_a_bound_volume(cluster):
    cluster.add_released_disk()
    cluster.add_bound_disk("inherited")
    cluster.add_bound_disk("own")
    cluster.retain("new-own", set_on="")
    volumes = list(cluster.get_objects_by_name("persistentvolumes").values())
    [finding] = check_inherited_retain(volumes)
    assert "to Retain: new-inherited. " in finding.message
    assert finding.remedy.endswith("unretain")


@pytest.mark.parametrize(
    ("account", "setting", "is_recommended"),
    [
        ("cd-argocd-application-controller", "OnApproval", True),
        ("kustomize-controller", None, True),
        ("kustomize-controller", "Always", False),
        ("default", None, False),
    ],
)
def test_doctor_recommends_the_setting_beside_a_gitops_tool(account, setting, is_recommended):
    findings = recommend_retaining_volumes(
        [{"spec": {"retainVolumes": setting}}], [{"metadata": {"name": account}}]
    )
    expected = [True] if is_recommended else []
    assert ["--retain-volumes Always" in each.remedy for each in findings] == expected


@pytest.mark.parametrize(
    ("finalizers", "is_gone"), [(["resources-finalizer.argocd.argoproj.io"], True), ([], False)]
)
def test_undo_of_an_application_says_whether_its_data_is_gone(cluster, finalizers, is_gone):
    application = build_manifest(
        "Application", "pay", "argocd", "argoproj.io/v1alpha1", project="x"
    )
    application["metadata"]["finalizers"] = finalizers
    target = {
        "group": "argoproj.io",
        "resource": "applications",
        "namespace": "argocd",
        "name": "pay",
        "uid": "gone",
    }
    cluster.namespace("argocd", created=render_time(NOW - HOUR))
    cluster.add_retained_deletion(claims=0, target=target, copies=[application], notCopied=[])
    assert cluster.undo("argocd/pay", yes=True) == int(is_gone)
    assert ("cannot tell what" in cluster.shown) is is_gone
    assert ("is restored." in cluster.shown) is not is_gone


def test_undo_of_disks_leaves_out_an_excepted_pvc_and_says_what_is_restored(cluster):
    data = cluster.add_released_disk()
    cluster.add_released_disk(2, claim="logs")
    assert list_restorable_names(cluster) == ["shop/logs-0", "shop", "shop/data-0"]
    with pytest.raises(CountersignError, match="matches none of the selected objects"):
        cluster.undo("shop", yes=True, without=["pvc/other"])
    with pytest.raises(CountersignError, match="Cancelled"):
        cluster.undo("shop", "n")
    assert cluster.undo("shop", yes=True, without=["pvc/logs-0"]) == 0
    assert cluster.get_bound_pvcs() == {"data-0": data}
    assert cluster.undo("shop/data-0", yes=True) == 0
    assert "Nothing was changed: 1 already" in cluster.shown


def test_disk_that_is_being_discarded_cannot_be_restored(cluster):
    cluster.add_released_disk()
    cluster.get_objects_by_name("configmaps")["released-1"]["metadata"]["annotations"][DISCARD] = (
        "true"
    )
    with pytest.raises(CountersignError, match="being deleted now"):
        cluster.undo("shop", yes=True)


@pytest.mark.parametrize("name", ["shop", "shop/data-0"])
def test_volume_that_its_storage_system_is_deleting_is_not_restored(cluster, name):
    volume = cluster.add_released_disk()
    erased = cluster.get_objects_by_name("persistentvolumes")[volume]
    erased["metadata"]["deletionTimestamp"] = render_time(NOW)
    assert cluster.undo(name, yes=True) == 1
    assert f"is being deleted: {volume}" in cluster.shown
    assert cluster.get_objects_by_name("persistentvolumeclaims") == {}


def hold_disk(cluster, number=1):
    """Returns a volume whose PVC is gone, and the record that the operator has yet to write."""
    volume = cluster.add_released_disk(number)
    cluster.get_objects_by_name("persistentvolumes")[volume]["status"] = {"phase": "Bound"}
    return volume, cluster.objects.pop(("configmaps", "countersign", f"released-{number}"))


@pytest.mark.parametrize("name", ["shop", "shop/data-0", "pvc/data-0", "pv-shop-2-0"])
@pytest.mark.parametrize("has_older_disk", [False, True])
def test_undo_names_a_held_volume_that_has_no_record_yet(cluster, name, has_older_disk):
    if has_older_disk:
        cluster.add_released_disk()
    volume, _ = hold_disk(cluster, 2)
    with pytest.raises(
        CountersignError, match=rf"{volume} \(PVC shop/data-0\).*operator is running"
    ):
        cluster.undo(name, yes=True)
    assert volume in cluster.shown
    assert cluster.get_objects_by_name("persistentvolumeclaims") == {}


def test_undo_restores_a_held_volume_once_the_operator_has_recorded_it(cluster, monkeypatch):
    volume, record = hold_disk(cluster)
    run_controllers = cluster.run_controllers

    def record_volume():
        cluster.get_objects_by_name("persistentvolumes")[volume]["status"] = {"phase": "Released"}
        cluster.put(record)
        monkeypatch.setattr(cluster, "run_controllers", run_controllers)

    monkeypatch.setattr(cluster, "run_controllers", record_volume)
    assert cluster.undo("shop/data-0", yes=True) == 0
    assert cluster.get_bound_pvcs() == {"data-0": volume}


@pytest.mark.parametrize("name", ["other", "shop/live", "new-live"])
def test_undo_waits_neither_for_a_volume_in_use_nor_for_one_with_another_name(cluster, name):
    hold_disk(cluster)
    cluster.add_bound_disk("live")
    with pytest.raises(CountersignError, match="No recorded change"):
        cluster.undo(name, yes=True)


def test_name_that_matches_no_disk_is_looked_up_in_the_history(cluster):
    cluster.add_released_disk()
    with pytest.raises(CountersignError, match="No recorded change"):
        cluster.undo("other", yes=True)


def test_disk_is_not_chosen_without_a_terminal(cluster):
    cluster.add_released_disk()
    cluster.add_released_disk(2)
    with pytest.raises(CountersignError, match="undo VOLUME"):
        run_undo(cluster, cluster.build_redirected_terminal(), "shop", LATER)
    assert "pv-shop-2-0   50Gi   unknown   23h ago" in cluster.shown


def test_discard_of_a_namespace_deletes_all_its_released_disks(cluster):
    cluster.add_released_disk()
    cluster.add_released_disk(2, claim="logs")
    assert (cluster.discard("shop"), cluster.get_objects_by_name("persistentvolumes")) == (0, {})
    assert "the retained data of namespace shop" in cluster.shown


@pytest.mark.parametrize("owns", ["", "data-0"])
def test_replaced_pvc_keeps_its_disk_and_its_workload_is_recreated(cluster, owns):
    assert replace_pvc_of_a_workload(cluster, owns) == 0
    assert cluster.get_bound_pvcs() == {"data-0": "pv-shop-1-0"}
    assert cluster.patches["new-data-0"]["spec"] == {"persistentVolumeReclaimPolicy": "Retain"}
    assert "whose reclaim policy is now Retain" in cluster.shown
    assert cluster.get_objects_by_name("statefulsets")["db"]["metadata"]["uid"] != "newer"


def test_pvc_is_not_replaced_if_its_workload_owns_another_pvc(cluster):
    assert replace_pvc_of_a_workload(cluster, owns="other") == 1
    assert "would also delete PVC" in cluster.shown
    assert cluster.get_bound_pvcs()["data-0"] == "new-data-0"
    assert "new-data-0" not in cluster.patches


def test_unretain_asks_first_and_reports_a_volume_that_it_cannot_change(
    cluster, monkeypatch, capsys
):
    monkeypatch.setattr(unretain, "build_kubectl", lambda _: cluster)
    cluster.add_released_disk()
    assert unretain.unretain_command([]) == 0
    said = capsys.readouterr().out
    assert ("being deleted: 1." in said, "No bound volume" in said) == (True, True)
    cluster.add_bound_disk("live")
    with pytest.raises(CountersignError, match="add --yes"):
        unretain.unretain_command([])

    def fail(*_):
        raise KubectlError("It was modified.", "Error from server (Conflict)")

    monkeypatch.setattr(cluster, "run_text", fail)
    assert unretain.unretain_command(["--yes"]) == 1
    said = capsys.readouterr().out
    for words in (
        "new-live   shop/live   Delete",
        "Not changed: new-live.",
        "again: 0.",
        "Fix the errors",
    ):
        assert words in said
