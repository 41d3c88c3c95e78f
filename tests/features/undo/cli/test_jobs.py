"""What an agent has deleted in one go is one row of the list, whose command reverts nothing else."""

import re

import pytest
import yaml

from countersign.api.names import API_VERSION
from tests.features.undo.cli._databases import CLAIM, build_claim, delete_claim
from tests.features.undo.cli._deletions import (
    SHOP,
    create,
    list_deletions,
    list_names,
    list_rows,
    run_printed,
    spy_on_reads,
)
from tests.features.undo.cli._helm import FIRST, chart, install, upgrade
from tests.features.undo.cli._history import FORBIDDEN, STORE, build, build_helm_revision
from tests.support.objects import HOUR, KIRO, MINUTE


def destroy(shop, document):
    """The agent deletes a person's object, which needs no approval."""
    name = shop.record("DELETE", shop.read(document), {}, destroys="object")
    shop.delete(document, by="")
    return name


def delete_with_approval(shop, document):
    shop.approve_deletion(shop.read(document))
    return destroy(shop, document)


def ask(shop, namespace="shop"):
    target = {"resource": "services", "namespace": namespace, "name": "web"}
    request = build("ChangeRequest", f"delete-{namespace}", "", spec={"target": target})
    shop.put(request | {"apiVersion": API_VERSION})


class Release:
    """A person's release with a Deployment, which is protected, a Secret, and `more`."""

    def __init__(self, shop, name="web", *more, kind="Secret", password="b2xk"):
        self.shop = shop
        annotations = {"meta.helm.sh/release-name": name, "meta.helm.sh/release-namespace": "shop"}
        self.secret = build("Secret", name, data={"password": password})
        self.objects = [build("Deployment", name, spec={"replicas": 0}), self.secret, *more]
        manifest = yaml.safe_dump_all(self.objects)
        self.build_record = lambda status: build_helm_revision(1, status, name, kind, manifest)
        self.record = shop.create(self.build_record("deployed"))
        for document in self.objects:
            shop.create(
                document | {"metadata": document["metadata"] | {"annotations": annotations}}
            )

    def set_status(self, status):
        record = self.build_record(status)
        labels = record["metadata"]["labels"]
        self.shop.update(record, data=record["data"], metadata={"labels": labels})

    def uninstall(self, ending="purged", wait=0 * MINUTE):
        self.set_status("uninstalling")
        delete_with_approval(self.shop, self.objects[0])
        for document in self.objects[1:]:
            self.shop.delete(document)
        self.shop.time += wait
        if ending == "purged":
            self.deletion = self.shop.delete(self.record)
        elif ending == "kept":
            self.set_status("uninstalled")

    def is_whole(self):
        is_deployed = self.shop.read(self.record)["metadata"]["labels"]["status"] == "deployed"
        return is_deployed and all(map(self.shop.read, self.objects))


# --- uninstallations ---


@pytest.mark.parametrize("kind", ["Secret", "ConfigMap"])
@pytest.mark.parametrize("ending", ["purged", "kept", "interrupted"])
@pytest.mark.parametrize("has_worked_since", [False, True])
def test_one_row_restores_a_release_as_deployed(shop, kind, ending, has_worked_since):
    settings = create(shop, "settings", "ConfigMap")
    release = Release(shop, kind=kind)
    shop.update(settings, data={"a": "earlier"})
    release.uninstall(ending)
    if has_worked_since:
        shop.update(settings, data={"a": "later"})
    [row] = list_rows(shop)
    assert "Helm release shop/web uninstalled" in shop.shown
    assert ("--since" in row) != has_worked_since
    assert run_printed(shop, row) == 0
    assert release.is_whole()
    assert shop.read(settings)["data"] == {"a": "later" if has_worked_since else "earlier"}
    assert list_rows(shop) == []


def test_record_returns_as_deployed_without_its_update(shop):
    release = Release(shop)
    release.uninstall()
    assert shop.undo(release.deletion, privileged=True) == 0
    assert release.is_whole()


def test_row_has_the_objects_outside_the_namespace_however_long_helm_waits(shop):
    for namespace in ("edge", "bank"):
        shop.add_namespace(namespace)
    outside = [build("ConfigMap", "route", "edge"), build("ClusterRole", "web", "")]
    outside.append(build("Namespace", "jobs", ""))
    release = Release(shop, "web", *outside, build("Service", "web", "bank"))
    shop.approve_deletion(shop.read(release.objects[-1]))
    release.uninstall(wait=20 * MINUTE)
    unrelated = shop.add_deleted_configmap("scratch", "edge")
    [row] = list_rows(shop)
    assert "shop/web uninstalled with 6 other objects" in shop.shown
    assert run_printed(shop, row) == 0
    assert (release.is_whole(), shop.read(unrelated)) == (True, {})


def test_three_previews_are_one_row_and_a_later_one_is_another(shop):
    *previews, later = [Release(shop, name) for name in ("a", "b", "c", "d")]
    for preview in previews:
        preview.uninstall()
        shop.time += 2 * MINUTE
    shop.time += 4 * MINUTE
    later.uninstall()
    _, row = list_rows(shop)
    assert run_printed(shop, row) == 0
    assert all(preview.is_whole() for preview in previews)
    assert not any(map(shop.read, [later.record, *later.objects]))


def test_second_uninstallation_of_a_name_leaves_the_first_its_row(shop):
    original = Release(shop)
    original.uninstall()
    Release(shop, password="bmV3").uninstall()
    _, row = list_rows(shop)
    assert run_printed(shop, row) == 0
    assert shop.read(original.secret)["data"] == {"password": "b2xk"}


def test_row_of_a_reinstalled_release_offers_to_replace_its_password(shop):
    original = Release(shop)
    original.uninstall()
    Release(shop, password="bmV3")
    shop.create(build("ConfigMap", "later"), KIRO)
    [row] = list_rows(shop)
    assert (run_printed(shop, row), "--replace" in shop.shown) == (1, True)
    assert "sh.helm.release" not in shop.shown
    assert shop.undo(*row.split(), replace=True, privileged=True) == 0
    assert (original.is_whole(), list_rows(shop)) == (True, [])
    assert shop.read(original.secret)["data"] == {"password": "b2xk"}


def test_user_who_may_not_read_secrets_gets_one_row_too(shop):
    Release(shop).uninstall()
    shop.errors["get", "/secrets"] = FORBIDDEN
    assert len(list_rows(shop)) == 1
    assert "with 2 other objects" in shop.shown


def test_namespace_that_went_with_the_release_keeps_its_simple_command(shop):
    release = Release(shop)
    shop.approve_deletion(shop.read(SHOP))
    release.uninstall()
    shop.delete(SHOP)
    assert list_rows(shop) == ["shop"]
    assert run_printed(shop, "shop") == 0
    assert release.is_whole()


# --- other deletions ---


def test_deletion_without_approval_has_a_row_until_the_object_is_back(shop):
    ask(shop)
    destroy(shop, create(shop, "settings", "ConfigMap"))
    destroy(shop, create(shop, "key"))
    assert "Secret shop/key with 1 other object" in list_deletions(shop)
    create(shop, "key")
    [row] = list_rows(shop)
    assert (run_printed(shop, row), list_names(shop)) == (0, ["key", "settings"])
    assert list_rows(shop) == []


def test_own_work_has_no_row(shop):
    ask(shop)
    shop.delete(create(shop, "scratch", by=KIRO))
    destroy(shop, create(shop, "just-created", by=KIRO))
    assert list_rows(shop) == []


def test_each_agent_has_its_own_row(shop):
    delete_with_approval(shop, create(shop, "web", "Service"))
    key = create(shop, "key")
    shop.record("DELETE", key, {}, "other", agents=("other",), destroys="object")
    shop.delete(key, by="")
    row, approved = list_rows(shop)
    assert (approved, run_printed(shop, row), list_names(shop)) == ("shop/web", 0, ["key"])


def test_row_of_a_pruned_object_does_not_revert_the_upgrade(shop):
    ask(shop)
    install(shop)
    pruned = shop.create(chart("Secret", "db"))
    upgrade(shop, hook="killed")
    destroy(shop, pruned)
    [row] = list_rows(shop)
    assert run_printed(shop, row) == 0
    assert (bool(shop.read(pruned)), shop.read(FIRST)["data"]) == (True, {"tag": "2"})


def test_list_reads_only_namespaces_with_a_request_or_a_record(shop):
    for namespace in ("asked", "quiet"):
        shop.add_namespace(namespace)
        destroy(shop, shop.create(build("Secret", "key", namespace)))
    ask(shop, "asked")
    Release(shop).uninstall()
    reads = spy_on_reads(shop)
    assert len(list_rows(shop)) == 2
    entries = [str(items) for path, items in reads if f"/{STORE}/" in path]
    assert "asked" in str(entries)
    assert "quiet" not in str(entries)


def test_ten_times_the_releases_need_no_more_reads_of_the_history(shop):
    reads = spy_on_reads(shop)
    costs = []
    for numbers in (range(3), range(3, 30)):
        for number in numbers:
            Release(shop, f"preview-{number}").uninstall()
        reads.clear()
        assert len(list_rows(shop)) == 1
        costs.append(sum(f"/{STORE}/" in path for path, _ in reads))
    assert costs[1] <= costs[0]


# --- a disk without its Secret ---


def delete_disk(shop):
    claim = build_claim(CLAIM, f"old-{CLAIM}", uid=CLAIM)
    record = shop.approve_deletion(claim)
    shop.record("DELETE", claim, {}, destroys="object")
    delete_claim(shop, by="", listed_by=record)


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize("has_more", [False, True], ids=["alone", "in a job"])
def test_disk_without_the_secret_that_went_earlier_fails_with_the_command(shop, has_more, dry_run):
    destroy(shop, create(shop, "password"))
    shop.time += 2 * HOUR
    delete_disk(shop)
    if has_more:
        destroy(shop, create(shop, "settings", "ConfigMap"))
        shop.create(build("ConfigMap", "later"), KIRO)
    row, _ = list_rows(shop)
    assert shop.undo(*row.split(), dry_run=dry_run) == 1
    assert "Still absent: Secret shop/password" in shop.shown
    [arguments] = re.findall(r"undo (change-\w+)", shop.shown)
    assert run_printed(shop, arguments) == 0
    assert "password" in list_names(shop)


def test_disk_needs_no_secret_that_is_back_or_is_helms_or_that_another_deleted(shop):
    destroy(shop, create(shop, "password"))
    create(shop, "password")
    shop.delete(shop.create(build_helm_revision(1, "superseded")))
    shop.delete(create(shop, "leaked"), "erin")
    shop.time += 2 * HOUR
    delete_disk(shop)
    assert shop.undo(f"shop/{CLAIM}") == 0
