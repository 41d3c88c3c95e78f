"""`undo` says each cause once, names objects as people do, and prints the next command whole."""

import shlex
import sys
from datetime import timedelta

import pytest

from countersign.features.undo.cli.read.history_filter import is_name_of_object
from countersign.features.undo.cli.read.object_names import ObjectNames, join_printed_names
from countersign.features.undo.cli.undo import _build_parser, _parse_arguments
from countersign.features.undo.history.entry import ObjectLocation
from tests.features.undo.cli._history import build

SERVICE = ObjectLocation("", "v1", "services", "shop", "web")
KNATIVE = SERVICE._replace(group="serving.knative.dev")
ROUTE = SERVICE._replace(group="gateway.networking.k8s.io", resource="httproutes")
DATABASE = SERVICE._replace(group="postgresql.cnpg.io", resource="clusters")
MACHINES = DATABASE._replace(group="cluster.x-k8s.io")
ROLE = ObjectLocation("rbac.authorization.k8s.io", "v1", "clusterroles", "", "system:web")
PRINTED = {
    SERVICE: "Service shop/web",
    KNATIVE: "Service.serving.knative.dev shop/web",
    ROUTE: "HTTPRoute shop/web",
    DATABASE: "Cluster.postgresql.cnpg.io shop/web",
    MACHINES: "Cluster.cluster.x-k8s.io shop/web",
    ROLE: "ClusterRole system:web",
}


def add_conflict(shop, name, key="a"):
    shop.delete(shop.create(build("ConfigMap", name, data={key: "old"})))
    return shop.create(build("ConfigMap", name, data={key: "newer"}))


def parse_last_line(shop):
    return _parse_arguments(_build_parser(), shlex.split(shop.shown.splitlines()[-1])[2:])


def run_last_line(shop):
    typed = parse_last_line(shop)
    return shop.undo(
        *typed.name, by=typed.by, since=typed.since, replace=typed.replace, without=typed.without
    )


@pytest.mark.parametrize("dry_run", [False, True])
def test_cause_and_remedy_are_said_once_for_all_their_objects(shop, dry_run):
    shop.add_deleted_configmap()
    newer = [add_conflict(shop, "one"), add_conflict(shop, "two"), add_conflict(shop, "three", "b")]
    assert shop.undo(dry_run=dry_run) == 1
    for words in ("newer object has its name", "--replace", "shop/one", "shop/three"):
        assert shop.shown.count(words) == 1
    assert "\n  ConfigMap shop/one, ConfigMap shop/two: it differs in data.a.\n" in shop.shown
    assert run_last_line(shop) == 0
    assert [list(shop.read(document)["data"].values()) for document in newer] == [["old"]] * 3


def test_one_quota_is_one_cause(shop):
    for kind, resource in (("ConfigMap", "configmaps"), ("Secret", "secrets")):
        shop.delete(shop.create(build(kind, "a")))
        denial = f'Error from server (Forbidden): {resource} "a" is forbidden: exceeded quota: q'
        shop.errors["create", f"shop/{resource}"] = denial
    assert shop.undo() == 1
    assert "  ConfigMap shop/a, Secret shop/a: exceeded quota: q.\n" in shop.shown


def test_what_cannot_be_undone_is_said_before_the_question(shop):
    shop.add_deleted_configmap()
    add_conflict(shop, "one")
    shop.undo(answers=["y"])
    assert shop.shown.index("Cannot undo") < shop.shown.index("[y/N]")


def test_commands_keep_the_context_and_answer_no_question(shop, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["countersign", "--context", "my prod", "undo", "--as=dan"])
    shop.add_deleted_configmap()
    add_conflict(shop, "one")
    shop.undo(privileged=True, finish_deletions=True, accept_loss=True)
    assert "--created --context 'my prod' --as dan\n" in shop.shown
    assert shop.shown.endswith(" --replace --context 'my prod' --as dan\n")
    typed = parse_last_line(shop)
    assert not any([typed.yes, typed.privileged, typed.finish_deletions, typed.accept_loss])


def test_command_selects_nothing_from_before_the_given_time(shop):
    shop.add_deleted_configmap()
    since = shop.time + timedelta(milliseconds=1)
    shop.delete(shop.create(build("Deployment", "web")))
    shop.undo(since=since)
    assert parse_last_line(shop).since == since


def test_command_does_not_replace_a_conflict_that_arises_later(shop):
    add_conflict(shop, "one")
    shop.undo()
    later = add_conflict(shop, "two")
    assert (run_last_line(shop), shop.read(later)) == (0, later)


@pytest.mark.parametrize("names", [(), ("shop/one", "shop/db")])
def test_command_does_not_replace_what_could_not_be_compared(shop, names):
    add_conflict(shop, "one")
    shop.delete(shop.create(build("Ledger", "db", spec={"a": "old"})))
    newer = shop.create(build("Ledger", "db", spec={"a": "newer"}))
    shop.errors["get", "/ledgers"] = "Error from server (InternalError): failed"
    assert shop.undo(*names) == 1
    shop.errors.clear()
    assert (run_last_line(shop), shop.read(newer)) == (0, newer)


def test_plan_names_what_was_deleted_beside_the_approved_namespace(shop):
    trial = shop.create(build("Deployment", "trial"))
    namespace = shop.read(build("Namespace", "shop", ""))
    shop.approve_deletion(namespace)
    shop.delete(trial)
    shop.delete(namespace)
    shop.undo("shop", dry_run=True, privileged=True)
    assert "Deployment: 1" not in shop.shown
    assert "Deployment shop/trial: kiro deleted it separately" in shop.shown


@pytest.mark.parametrize("place", PRINTED)
def test_printed_name_means_only_its_object_with_or_without_quotes(place):
    kinds = {other: name.split()[0].partition(".")[0] for other, name in PRINTED.items()}
    name = ObjectNames((other, {"kind": kind}) for other, kind in kinds.items()).describe(place)
    assert name == PRINTED[place]
    for typed in (name, place.key):
        assert [other for other in PRINTED if is_name_of_object(typed, other)] == [place]
        assert _parse_arguments(_build_parser(), ["--except", *typed.split()]).without == [typed]
    words = [*name.split(), "tls.crt", "a/b"]
    assert join_printed_names(words, lambda *_: False) == [name, "tls.crt", "a/b"]


@pytest.mark.parametrize("kind", ["ConfigMap", "Cluster\nrestore", ""])
def test_copy_cannot_pass_for_another_kind(kind):
    assert ObjectNames([(DATABASE, {"kind": kind})]).describe(DATABASE) == DATABASE.key


def test_changes_and_undo_accept_the_printed_name(shop):
    shop.delete(shop.create(build("Ledger", "db")))
    shop.delete(shop.create(build("Secret", "db")))
    assert "deleted Ledger shop/db" in shop.changes("Ledger shop/db")
    assert (shop.undo("Ledger shop/db"), "Result: 1 restored." in shop.shown) == (0, True)
