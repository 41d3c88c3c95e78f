"""`undo` reverts a Helm upgrade as a whole, and deletes no data with it."""

import re

import pytest

from countersign.kube.errors import CountersignError
from tests.features.undo.cli._helm import (
    FIRST,
    SECOND,
    chart,
    install,
    upgrade,
)
from tests.features.undo.cli._history import (
    FORBIDDEN,
    STORE,
    TIMEOUT,
    build,
    build_binding,
    build_helm_revision,
    refer_to,
)
from tests.support.objects import KIRO

KINDS = ("Secret", "ConfigMap")


EXTRA = chart("ConfigMap", "extra")


def read_release(shop, kind="Secret"):
    records = [shop.read(build_helm_revision(each, "", kind=kind)) for each in (1, 2, 3)]
    statuses = [each["metadata"]["labels"]["status"] for each in records if each]
    return [shop.read(each)["data"]["tag"] for each in (FIRST, SECOND)], statuses


REVERTED = (["1", "1"], ["deployed"])


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("hook", ["", "pre", "post", "killed"])
@pytest.mark.parametrize("names", [(), ("shop/first",)])
def test_upgrade_is_reverted_as_a_whole(shop, kind, hook, names):
    install(shop, kind=kind)
    upgrade(shop, EXTRA, hook=hook, kind=kind)
    assert (shop.undo(*names), read_release(shop, kind), shop.read(EXTRA)) == (0, REVERTED, {})
    assert shop.calls[-1] == ("delete", "sh.helm.release.v1.web.v2")
    written = list(shop.calls)
    assert (shop.undo(*names), shop.calls) == (0, written)


def test_upgrade_is_reverted_as_a_whole_beyond_since_and_the_namespace(shop):
    shop.add_namespace("other")
    elsewhere = chart("ConfigMap", "elsewhere", "other")
    install(shop)
    upgrade(shop, elsewhere)
    assert shop.undo(namespace="shop", since=shop.time) == 0
    assert (read_release(shop), shop.read(elsewhere)) == (REVERTED, {})


def test_changes_before_and_after_an_upgrade_are_not_part_of_it(shop):
    install(shop)
    shop.update(SECOND, binaryData={"before": "1"})
    upgrade(shop, hook="pre")
    shop.update(SECOND, binaryData={"before": "1", "after": "1"})
    assert (shop.undo("shop/first"), read_release(shop)) == (0, REVERTED)
    assert shop.read(SECOND)["binaryData"] == {"before": "1", "after": "1"}


def test_change_after_an_upgrade_is_reverted_alone(shop):
    install(shop)
    upgrade(shop)
    shop.update(FIRST, data={"tag": "edited"})
    assert (shop.undo("shop/first"), read_release(shop)) == (
        0,
        (["2", "2"], ["superseded", "deployed"]),
    )


def test_only_the_latest_of_two_upgrades_is_reverted_by_name(shop):
    install(shop)
    upgrade(shop, hook="killed")
    upgrade(shop, revision=3)
    assert (shop.undo("shop/first"), read_release(shop)) == (
        0,
        (["2", "2"], ["deployed", "pending-upgrade"]),
    )


def test_upgrade_ends_with_its_last_update_if_the_history_lacks_the_records(shop):
    install(shop)
    upgrade(shop, hook="pre")
    shop.update(SECOND, binaryData={"after": "1"})
    for key in [each for each in shop.objects if each[:2] == ("secrets", STORE)]:
        del shop.objects[key]
    assert (shop.undo("shop/first"), read_release(shop)[0]) == (1, ["1", "1"])
    assert shop.read(SECOND)["binaryData"] == {"after": "1"}


def build_hook(kind, revision, annotation="helm.sh/hook"):
    metadata = {"annotations": {annotation: "pre-upgrade"}}
    return build(kind, "migrate", metadata=metadata, spec={"image": str(revision)})


@pytest.mark.parametrize("revisions", [[2], [2, 3]])
@pytest.mark.parametrize("kind", ["Job", "Pod", "Secret"])
@pytest.mark.parametrize("annotation", ["helm.sh/hook", "argocd.argoproj.io/hook"])
def test_latest_run_of_a_hook_stays_and_its_configuration_returns(
    shop, revisions, kind, annotation
):
    install(shop)
    first = shop.create(build_hook(kind, 1, annotation))
    for revision in revisions:
        shop.delete(first)
        [last] = upgrade(shop, build_hook(kind, revision, annotation), revision=revision)
    assert (shop.undo(), shop.undo(), read_release(shop)) == (0, 0, REVERTED)
    assert shop.read(first)["spec"] == (first if kind == "Secret" else last)["spec"]


@pytest.mark.parametrize(("old", "new"), [("other", "helm.sh/hook"), ("helm.sh/hook", "other")])
def test_job_is_a_conflict_unless_both_versions_are_hooks(shop, old, new):
    shop.delete(shop.create(build_hook("Job", 1, old)))
    shop.create(build_hook("Job", 2, new), KIRO)
    assert (shop.undo(), shop.calls) == (1, [])


def test_release_with_a_later_revision_is_left_to_its_owner(shop):
    install(shop)
    upgrade(shop, EXTRA)
    upgrade(shop, revision=3, by="")
    assert (shop.undo(), shop.calls) == (1, [])
    assert "revision 2 is not reverted" in shop.shown
    assert "Ask the release's owner to deploy" in shop.shown
    assert "helm " not in shop.shown


def test_installation_with_a_later_revision_is_not_deleted(shop):
    install(shop, KIRO)
    shop.create(build_helm_revision(2, "deployed"))
    assert (shop.undo(created=True), shop.calls) == (1, [])
    assert "has a later revision" in shop.shown
    assert "owner" not in shop.shown


def test_installation_is_deleted_only_with_the_created_flag(shop):
    install(shop, KIRO)
    assert (shop.undo(), shop.calls) == (0, [])
    assert (shop.undo(created=True), len(shop.calls)) == (0, 3)


@pytest.mark.parametrize(
    ("path", "error", "remedy"),
    [
        ("/secrets", FORBIDDEN, "Ask a cluster administrator to run"),
        ("/shop/secrets", FORBIDDEN, "Ask a cluster administrator to run"),
        ("/shop/secrets", TIMEOUT, "Once the API server answers, run"),
    ],
)
def test_unreadable_revisions_lead_to_a_command_that_works(shop, path, error, remedy):
    install(shop)
    upgrade(shop)
    shop.errors["get", path] = error
    assert (shop.undo("shop/first"), shop.calls) == (1, [])
    assert re.search(f"Next: {remedy}:\n.* undo shop/first$", shop.shown)
    shop.errors.clear()
    assert (shop.undo("shop/first"), read_release(shop)) == (0, REVERTED)


def test_administrators_command_keeps_the_cluster_but_impersonates_nobody(shop, monkeypatch):
    flags = ["--as", "dana", "--context", "prod", "--as-group=on call"]
    monkeypatch.setattr("sys.argv", ["kubectl-countersign", "undo", *flags])
    install(shop)
    upgrade(shop)
    shop.errors["get", "/secrets"] = FORBIDDEN
    assert shop.undo() == 1
    assert shop.shown.endswith(" undo --by kiro --context prod\n")


def uninstall(shop, revisions):
    for each in (FIRST, SECOND, *(build_helm_revision(each, "") for each in revisions)):
        shop.delete(each)


def test_release_that_the_agent_upgraded_and_uninstalled_returns_as_it_was(shop):
    install(shop)
    upgrade(shop)
    uninstall(shop, [1, 2])
    assert (shop.undo(), read_release(shop)) == (0, REVERTED)


def test_uninstalled_release_is_not_mixed_into_a_new_installation(shop):
    install(shop)
    uninstall(shop, [1])
    shop.create(build_helm_revision(1, "pending-install"))
    assert (shop.undo(), shop.calls) == (1, [])
    assert "has been installed again" in shop.shown


REAL = build_helm_revision(2, "deployed")


@pytest.mark.parametrize(
    "imitation",
    [
        REAL | {"type": "Opaque"},
        REAL | {"data": {"release": "AAAA"}},
        REAL | {"data": build_helm_revision(7, "deployed")["data"]},
        REAL | {"kind": "ServiceAccount"},
        REAL | {"kind": "ConfigMap"},
        build_helm_revision(2, "deployed", release="x" * 64, kind="ConfigMap"),
    ],
)
def test_object_with_only_the_name_of_a_record_is_an_ordinary_object(shop, imitation):
    shop.add_deleted_configmap()
    shop.create(imitation, KIRO)
    shop.create(EXTRA, KIRO)
    assert (shop.undo(), shop.calls) == (0, [("create", "settings")])


def test_imitation_of_a_later_record_does_not_block_the_revert(shop):
    install(shop)
    upgrade(shop)
    shop.create(build_helm_revision(9, "deployed") | {"type": "Opaque"})
    assert (shop.undo(), read_release(shop)) == (0, REVERTED)


def test_record_that_is_gone_without_a_copy_deletes_nothing(shop):
    record = shop.create(REAL | {"type": "Opaque"}, KIRO)
    shop.update(record, data={})
    shop.create(EXTRA, KIRO)
    shop.delete(record, by="")
    shop.undo()
    assert shop.calls == []


@pytest.mark.parametrize(
    ("new", "status"),
    [
        (chart("PersistentVolumeClaim", "data"), 0),
        (chart("Ledger", "db"), 0),
        (chart("VolumeSnapshot", "db") | {"apiVersion": "snapshot.storage.k8s.io/v1"}, 0),
        (
            chart(
                "StatefulSet",
                "db",
                spec={"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}},
            ),
            1,
        ),
    ],
)
def test_new_object_that_may_hold_data_stays(shop, new, status):
    install(shop)
    upgrade(shop, new)
    assert (shop.undo(), read_release(shop), bool(shop.read(new))) == (status, REVERTED, True)


@pytest.mark.parametrize("created", [False, True])
@pytest.mark.parametrize("depth", [0, 2])
def test_new_object_that_owns_a_pvc_stays(shop, depth, created):
    install(shop)
    [owner] = upgrade(shop, EXTRA)
    for number in range(depth):
        owner = shop.create(
            build("Ledger", f"l{number}", metadata={"ownerReferences": [refer_to(owner)]})
        )
    shop.create(
        build("PersistentVolumeClaim", "data", metadata={"ownerReferences": [refer_to(owner)]})
    )
    assert (shop.undo(created=created), read_release(shop), bool(shop.read(EXTRA))) == (
        1,
        REVERTED,
        True,
    )
    assert "deleting it would delete its PVCs" in shop.shown


def test_ephemeral_volume_of_a_pod_does_not_keep_its_workload(shop):
    install(shop)
    [owner] = upgrade(shop, chart("StatefulSet", "worker"))
    pod = shop.create(build("Pod", "worker-0", metadata={"ownerReferences": [refer_to(owner)]}))
    shop.create(
        build("PersistentVolumeClaim", "scratch", metadata={"ownerReferences": [refer_to(pod)]})
    )
    assert (shop.undo(), shop.read(owner)) == (0, {})


def test_nothing_is_deleted_if_the_pvcs_cannot_be_read(shop):
    shop.create(EXTRA, KIRO)
    shop.errors["get", "persistentvolumeclaims"] = FORBIDDEN
    assert (shop.undo(created=True), shop.calls) == (1, [])


def test_nothing_is_deleted_if_an_owner_of_a_pvc_cannot_be_read(shop):
    new = shop.create(EXTRA, KIRO)
    between = shop.create(build("Ledger", "books", metadata={"ownerReferences": [refer_to(new)]}))
    shop.create(
        build("PersistentVolumeClaim", "data", metadata={"ownerReferences": [refer_to(between)]})
    )
    shop.unreadable = {"ledgers"}
    assert (shop.undo(created=True), shop.calls) == (1, [])
    assert "cannot read which PVCs would be deleted with it" in shop.shown


def test_new_object_that_a_person_has_changed_stays(shop):
    install(shop)
    upgrade(shop, EXTRA)
    shop.update(EXTRA, by="", data={"hers": "1"})
    assert (shop.undo(), read_release(shop), bool(shop.read(EXTRA))) == (0, REVERTED, True)


def test_upgrade_with_a_privileged_step_is_skipped_as_a_whole(shop):
    binding = shop.create(
        build_binding() | {"metadata": chart("RoleBinding", "readers")["metadata"]}
    )
    install(shop)
    upgrade(shop, hook="killed")
    shop.delete(binding)
    with pytest.raises(CountersignError, match="add --privileged"):
        shop.undo()
    assert shop.calls == []
    assert (shop.undo(privileged=True), read_release(shop), bool(shop.read(binding))) == (
        0,
        REVERTED,
        True,
    )


@pytest.mark.parametrize("field", ["kind", "name"])
def test_owner_reference_cannot_choose_the_path_of_a_request(shop, monkeypatch, field):
    owner = refer_to(shop.create(EXTRA, KIRO)) | {field: "../secrets?--flag"}
    shop.create(build("PersistentVolumeClaim", "data", metadata={"ownerReferences": [owner]}))
    paths = []
    send = shop.send_raw_request
    monkeypatch.setattr(
        shop, "send_raw_request", lambda *sent: paths.append(sent[1]) or send(*sent)
    )
    assert (shop.undo(created=True), shop.calls) == (1, [])
    assert [path for path in paths if "../" in path or "?--flag" in path] == []


def test_advised_replacement_spares_the_records_of_a_reinstalled_release(shop):
    records = [build_helm_revision(1, "superseded"), build_helm_revision(2, "deployed")]
    names = [shop.delete(shop.create(document)) for document in (*records, FIRST, EXTRA)]
    for document in (build_helm_revision(1, "deployed"), FIRST | {"data": {"tag": "new"}}, SECOND):
        shop.create(document)
    assert shop.undo(*names) == 1
    command = shop.shown.splitlines()[-1]
    assert "--replace" in command
    assert shop.undo(replace=True, without=re.findall("--except '(.*?)'", command)) == 0
    assert (read_release(shop), shop.read(EXTRA)) == (REVERTED, {})
    assert (shop.undo(), "--replace" in shop.shown) == (1, False)
