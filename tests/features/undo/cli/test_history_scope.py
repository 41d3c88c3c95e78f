"""`undo` reads the part of the history that it needs, before its first write."""

from urllib.parse import parse_qs, urlsplit

import pytest

from countersign.features.undo.cli.read.history import (
    EVERYTHING,
    HistoryScope,
    OutOfScopeError,
    build_scope,
)
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.kube.document import get_owner_uids, get_uid
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._deletions import PRUNE, create, delete, list_deletions, record_always
from tests.features.undo.cli._history import FORBIDDEN, STORE, build, build_helm_revision, refer_to
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import NOW

SHOP = build_scope(["shop"])
WRITE = "a write"


@pytest.fixture
def reads(shop, monkeypatch):
    """The selectors of the requests that list history entries, and WRITE for each write."""
    seen = []
    send = shop.send_raw_request

    def send_and_note(verb, path, document=None):
        [selector] = parse_qs(urlsplit(path).query).get("labelSelector", [""])
        if f"{STORE}/configmaps?" in path and "/history in" in selector:
            seen.append(selector)
        elif verb != "get" and "dryRun" not in path:
            seen.append(WRITE)
        return send(verb, path, document)

    monkeypatch.setattr(shop, "send_raw_request", send_and_note)
    shop.add_namespace("bank")
    shop.add_deleted_configmap("theirs", "bank")
    return seen


def list_names(history, scope):
    return [entry.place.namespaced_name for entry in history.list_entries(scope)]


@pytest.mark.parametrize(
    ("read", "asked"),
    [
        (SHOP, build_scope(["bank"])),
        (SHOP, build_scope(["shop", ""])),
        (SHOP, EVERYTHING),
        (HistoryScope(since=NOW), SHOP),
        (HistoryScope(is_ordinary=True), SHOP),
    ],
)
def test_question_outside_the_scope_is_an_error(shop, read, asked):
    history = HistoryReader(shop).read(read)
    for ask in (history.list_entries, history.list_stored_entries, history.has_always_recorded):
        with pytest.raises(OutOfScopeError):
            ask(asked)


def test_later_reads_leave_a_history_as_it_is(shop, reads):
    reader = HistoryReader(shop)
    shop.add_deleted_configmap("first")
    history = reader.read(SHOP)
    shop.add_deleted_configmap("second")
    both = build_scope(["shop", "bank"])
    wider = reader.widen(history, both)
    fresh = reader.refresh(wider, SHOP)
    assert list_names(history, SHOP) == ["shop/first"]
    assert list_names(wider, both) == ["bank/theirs", "shop/first"]
    assert list_names(fresh, both) == ["bank/theirs", "shop/first", "shop/second"]
    assert [selector.rpartition(" in ")[2] for selector in reads] == ["(shop)", "(bank)", "(shop)"]


def lose_application(shop):
    """Returns the name of one change, and that of a record. The release lists a ClusterRole."""
    service = create(shop, "db", "Service")
    record = shop.approve_deletion(service)
    shop.delete(service)
    manifest = "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: a}}"
    delete(shop, shop.create(build_helm_revision(1, "uninstalling", manifest=manifest)))
    return delete(shop, create(shop, "key")), record


@pytest.mark.parametrize("name", ["shop/db", "shop/key", "CHANGE", "RECORD", "shop", "", "nothing"])
def test_undo_in_one_namespace_reads_no_other_and_nothing_after_a_write(shop, reads, name):
    change, record = lose_application(shop)
    if name == "shop":
        with pytest.raises(CountersignError, match="no deletion of a namespace"):
            shop.undo(name)
    elif name == "nothing":
        record_always(shop)
        assert shop.undo(namespace="shop", by="nobody") == 0
    elif name:
        assert shop.undo({"CHANGE": change, "RECORD": record}.get(name, name)) == 0
    else:
        assert shop.undo(**PRUNE) == 1
    first_write = [*reads, WRITE].index(WRITE)
    assert first_write
    assert set(reads[first_write:]) <= {WRITE}
    for selector in reads[:first_write]:
        assert selector.endswith(
            ("/namespace in (shop)", "/namespace in (,shop)", "/namespace in ()")
        )


def test_list_and_changes_read_no_entries_that_they_cannot_show(shop, reads):
    list_deletions(shop)
    assert reads == []
    shop.changes()
    assert reads == ["kube-countersign.dev/history in (1)"]


def test_filter_with_a_time_reads_earlier_entries_only_where_it_matches(shop, reads):
    since = shop.now()
    lost = shop.add_deleted_configmap()
    assert (shop.undo(since=since), bool(shop.read(lost))) == (0, True)
    recent, whole, cluster_scoped = [selector for selector in reads if selector != WRITE]
    assert "/second>" in recent
    assert whole.endswith("/namespace in (shop)")
    assert cluster_scoped.endswith("/namespace in ()")


@pytest.mark.parametrize("by_name_of", ["object", "change", "dependent"])
def test_cluster_scoped_owner_returns_with_its_dependents_in_all_namespaces(shop, by_name_of):
    shop.add_namespace("bank")
    owner = shop.create(build("Ledger", "books", ""))
    owned = {"ownerReferences": [refer_to(owner)]}
    parts = [shop.create(build("Secret", "a", name, metadata=owned)) for name in ("shop", "bank")]
    shop.discovery["/apis/example.com/v1"] = {"resources": [{"name": "ledgers", "kind": "Ledger"}]}
    change = shop.delete(owner)
    for part in parts:
        delete(shop, part, COLLECTOR)
    name = {"object": "books", "change": change, "dependent": "shop/a"}[by_name_of]
    if by_name_of == "dependent":  # A tenant could name any owner, so that one is only offered.
        assert (shop.undo(name, privileged=True), shop.read(owner)) == (1, {})
        assert f"countersign undo {change}" in shop.shown
        name = change
    assert shop.undo(name, privileged=True) == 0
    for part in parts:
        assert get_owner_uids(shop.read(part)) == {get_uid(shop.read(owner))}


def test_need_that_goes_during_the_undo_in_an_unread_namespace_is_named(shop):
    shop.add_namespace("bank")
    theirs = shop.create(build("Secret", "theirs", "bank"))
    manifest = "{apiVersion: v1, kind: Secret, metadata: {name: theirs, namespace: bank}}"
    delete(shop, shop.create(build_helm_revision(1, "uninstalling", manifest=manifest)))
    owner = shop.create(build("ClusterRole", "reader", ""))
    delete(shop, create(shop, "key", owner=owner))
    shop.meanwhile = lambda: [shop.delete(theirs), shop.delete(owner)]
    assert shop.undo(**PRUNE) == 1
    assert "Missing: Secret bank/theirs" in shop.shown
    assert "ClusterRole reader: To look for a copy in the history, run:" in shop.shown


@pytest.mark.parametrize(
    "arguments", [{}, {"since": NOW}, {**PRUNE, "by": "", "all_deletions": True}]
)
def test_history_that_may_not_be_read_is_an_error_and_not_empty(shop, arguments):
    shop.add_deleted_configmap()
    shop.errors["get", f"{STORE}/configmaps"] = FORBIDDEN
    with pytest.raises(CountersignError, match="Forbidden"):
        shop.undo(**arguments)
