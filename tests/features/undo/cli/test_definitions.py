"""A deleted CRD comes back with its objects, and with what those owned."""

import re

import pytest

from countersign.features.undo.history.entry import (
    OBJECTS_TOO_MANY,
    OBJECTS_TOO_SLOW,
    OBJECTS_UNREADABLE,
)
from countersign.kube.document import get_owner_uids, get_uid, is_terminating
from tests.features.undo.cli._deletions import PRUNE, delete, list_deletions, list_rows
from tests.features.undo.cli._history import STORE, build
from tests.features.undo.cli._operators import CRD, HELD, OperatorCluster, build_definition
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import NOW


@pytest.fixture
def cluster(monkeypatch):
    return OperatorCluster(monkeypatch)


@pytest.fixture
def ledgers(cluster):
    cluster.create(build_definition())
    return [cluster.add_ledger("shop"), cluster.add_ledger("bank")]


def are_linked(cluster, ledgers):
    return all(
        get_owner_uids(cluster.read(owned)) == {get_uid(cluster.read(ledger))}
        for ledger, owned in ledgers
    )


def test_one_row_and_one_command_restore_it_in_all_namespaces(cluster, ledgers):
    cluster.delete_definition("erin")
    assert "erin CRD ledgers.example.com with 4 other objects" in list_deletions(cluster)
    assert list_rows(cluster) == [CRD]
    assert cluster.undo(CRD, privileged=True, dry_run=True) == 0
    assert cluster.undo(CRD, privileged=True) == 0
    assert are_linked(cluster, ledgers)
    assert " ago " not in list_deletions(cluster)
    cluster.calls.clear()
    assert (cluster.undo(CRD), cluster.calls) == (0, [])


def test_run_without_consent_is_completed_by_one_with_it(cluster, ledgers):
    cluster.delete_definition()
    assert (cluster.undo(CRD), cluster.read(build_definition())) == (1, {})
    assert "its CRD is not restored" in cluster.shown
    entries = cluster.list_entries()
    assert (
        cluster.undo(CRD),
        "Result: 0 restored" in cluster.shown,
    ) == (1, True)
    assert cluster.list_entries() == entries
    assert (cluster.undo(CRD, privileged=True), are_linked(cluster, ledgers)) == (0, True)


def test_declined_definition_brings_nothing_into_other_namespaces(cluster):
    cluster.install(with_helm=True)
    _, owned = cluster.add_ledger("bank")
    cluster.uninstall()
    assert (cluster.undo(**PRUNE), cluster.read(owned)) == (1, {})
    assert (cluster.undo(**PRUNE, privileged=True), bool(cluster.read(owned))) == (0, True)


@pytest.mark.parametrize("cause", [OBJECTS_UNREADABLE, OBJECTS_TOO_MANY, OBJECTS_TOO_SLOW])
def test_objects_without_copies_are_said_to_be_lost(cluster, ledgers, cause):
    cluster.delete_definition("erin", objects_lost=cause)
    assert (list_rows(cluster), " erin " in cluster.shown) == ([CRD], True)
    for dry_run in (True, False, False):
        assert cluster.undo(CRD, privileged=True, dry_run=dry_run) == 1
        assert "objects of these CRDs are lost" in cluster.shown
        assert ("let Countersign list it" in cluster.shown) == (cause == OBJECTS_UNREADABLE)
    assert all(cluster.read(owned) for _, owned in ledgers)


def test_copy_that_was_never_written_is_a_failure(cluster):
    cluster.create(build_definition())
    for name in ("a", "b"):
        cluster.create(build("Ledger", name))
    cluster.delete_definition()
    del cluster.objects[max(key for key in cluster.objects if key[:2] == ("configmaps", STORE))]
    assert cluster.undo(CRD, privileged=True) == 1
    assert "had 2 objects, and the history has only 1" in cluster.shown


@pytest.mark.parametrize("is_recent", [False, True])
def test_copy_of_another_uid_is_not_passed_off_as_the_owner(cluster, ledgers, is_recent):
    ledger, owned = ledgers[0]
    older = delete(cluster, ledger)
    delete(cluster, owned, COLLECTOR)
    assert cluster.undo(older) == 0
    if not is_recent:
        cluster.time = cluster.time.replace(day=cluster.time.day + 1)
    since = cluster.now()
    cluster.delete_definition(objects_lost=OBJECTS_UNREADABLE)
    assert cluster.undo(namespace="shop", since=since, all_deletions=True, privileged=True) == 1
    missing = re.findall(r"Missing: (\S+)", cluster.shown)
    assert missing == ["CustomResourceDefinition", "ledgers.example.com"]
    assert (older in cluster.shown, cluster.read(ledger)) == (False, {})


def test_object_that_was_restored_alone_gets_its_owner_back(cluster, ledgers):
    cluster.delete_definition()
    assert cluster.undo(namespace="shop", by=COLLECTOR, since=NOW, without=["ledger/db"]) == 1
    assert get_owner_uids(cluster.read(ledgers[0][1])) == set()
    assert (cluster.undo(CRD, privileged=True), are_linked(cluster, ledgers)) == (0, True)


def test_discard_erases_the_objects_with_their_definition(cluster, ledgers):
    cluster.delete_definition()
    assert cluster.discard(CRD) == 0
    assert len(cluster.list_entries()) == len(ledgers)  # the ConfigMaps that they owned


@pytest.mark.parametrize("with_helm", [False, True])
@pytest.mark.parametrize(
    "options",
    [{}, {"privileged": True}, {"privileged": True, "without": ["ledger/db"]}, {"dry_run": True}],
    ids=str,
)
def test_operator_is_not_restored_while_it_would_finish_the_deletion(cluster, with_helm, options):
    cluster.install(with_helm=with_helm)
    ledger, _ = cluster.add_ledger("bank", **HELD)
    cluster.uninstall()
    assert cluster.undo(**PRUNE, **options) == 1
    assert "let an operator finish deleting" in cluster.shown
    assert {"ClusterRole", "ClusterRoleBinding", "Deployment"} < set(cluster.list_absent())
    held = cluster.read(ledger)
    assert (is_terminating(held), held["metadata"]["finalizers"]) == (True, HELD["finalizers"])


def test_except_does_not_make_a_terminating_definition_harmless(cluster):
    cluster.install(with_helm=True)
    cluster.add_ledger("bank", **HELD)
    cluster.uninstall()
    assert cluster.undo(**PRUNE, privileged=True, without=[CRD]) == 1
    assert "Deployment" in cluster.list_absent()


def test_same_command_restores_everything_once_the_deletion_has_ended(cluster):
    cluster.install()
    ledger, _ = cluster.add_ledger("bank", **HELD)
    cluster.uninstall()
    assert cluster.undo(**PRUNE, privileged=True) == 1
    cluster.delete(ledger, by="")
    cluster.delete(build_definition(), by="")
    assert (cluster.undo(**PRUNE, privileged=True), cluster.list_absent()) == (0, [])
    assert cluster.read(ledger)["spec"] == {"size": 2}


def test_operator_is_held_back_by_its_terminating_object_although_the_definition_stays(cluster):
    cluster.install()
    ledger, _ = cluster.add_ledger("shop", **HELD)
    cluster.uninstall(keep=["CustomResourceDefinition"])
    cluster.record("DELETE", ledger, {}, "argo", always=True)
    cluster.update(ledger, by="", metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})
    assert cluster.undo(**PRUNE, privileged=True) == 1
    assert "Deployment" in cluster.list_absent()
