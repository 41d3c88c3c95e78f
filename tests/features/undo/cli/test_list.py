"""What the list of `undo` shows, what its rows say, and what it reads for them."""

import shlex
from datetime import timedelta

import pytest

from countersign.features.undo.cli.listing.restorable import print_restorable_deletions
from countersign.features.undo.cli.undo import undo_command
from countersign.kube.document import get_list, get_name
from tests.features.undo.cli._deletions import (
    SHOP,
    attempt,
    create,
    delete,
    delete_namespace,
    find_arguments,
    list_deletions,
    list_rows,
)
from tests.features.undo.cli._history import FORBIDDEN, build, build_helm_revision
from tests.features.undo.cli._operators import CRD, OperatorCluster, build_definition
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR

TERMINATING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


@pytest.fixture
def cluster(monkeypatch):
    return OperatorCluster(monkeypatch)


def delete_secrets(cluster, count):
    """Each is an accident of its own, in another namespace."""
    secrets = [build("Secret", "key", f"team-{number}") for number in range(count)]
    for secret in secrets:
        cluster.add_namespace(secret["metadata"]["namespace"])
        delete(cluster, cluster.create(secret))
        cluster.time += HOUR
    return secrets


def test_old_previews_do_not_hide_the_newest_accident(cluster):
    for number in range(31):
        delete(cluster, cluster.add_namespace(f"preview-{number}"))
        cluster.time += HOUR
    delete(cluster, create(cluster, "key"), "alice")
    rows = list_rows(cluster)
    assert (rows[0], len(rows)) == ("shop/key", 30)
    assert cluster.shown.endswith(" undo --list-all\n")
    terminal = cluster.build_redirected_terminal()
    print_restorable_deletions(cluster, terminal, cluster.now(), list_all=True)
    assert find_arguments(cluster.shown) == [*rows, "preview-1", "preview-0"]
    assert "--list-all" not in cluster.shown


@pytest.mark.parametrize("arguments", ["shop", "-n shop", "--by kiro", "--since 1h"])
def test_list_all_never_restores(arguments, capsys):
    with pytest.raises(SystemExit):
        undo_command(["--list-all", *arguments.split()])
    assert "argument --list-all: " in capsys.readouterr().err


def test_older_namespaces_and_definitions_fill_the_rest(cluster):
    cluster.create(build_definition())
    cluster.add_ledger("bank")
    cluster.delete_definition()
    cluster.create(build_definition())  # Its objects are still missing.
    delete_namespace(cluster)
    cluster.time += HOUR
    delete_secrets(cluster, 40)
    assert list_rows(cluster)[-3:] == ["team-12/key", "shop", CRD]


def test_deletions_that_need_no_undo_take_no_rows(cluster):
    delete(cluster, create(cluster, "key"))
    for secret in delete_secrets(cluster, 40):
        cluster.create(secret)
    assert (list_rows(cluster), "--list-all" in cluster.shown) == (["shop/key"], False)


def test_list_reads_neither_others_secrets_nor_the_changes_of_other_namespaces(
    cluster, monkeypatch
):
    delete_secrets(cluster, 40)
    for name in ("a", "b"):
        delete(cluster, create(cluster, name))
    create(cluster, "theirs")
    change = cluster.update(cluster.create(build("ConfigMap", "a", "team-0")), data={"a": "b"})
    listed = set()
    send = cluster.send_raw_request

    def send_and_note(*request):
        answer = send(*request)
        listed.update(map(get_name, get_list(answer, "items")))
        return answer

    monkeypatch.setattr(cluster, "send_raw_request", send_and_note)
    assert len(list_rows(cluster)) == 30
    assert listed.isdisjoint({"theirs", change})


def delete_operator(cluster, by="argo", minutes=0):
    """As `kubectl delete -f` does. `by` deletes its CRD, that many minutes after the rest."""
    cluster.install()
    cluster.add_ledger("bank")
    delete_namespace(cluster)
    for kind in ("ClusterRole", "ClusterRoleBinding", "ValidatingWebhookConfiguration"):
        cluster.delete_cluster_object(cluster.parts[kind])
    cluster.time += timedelta(minutes=minutes)
    cluster.delete_definition(by)


def test_deleted_operator_is_one_row_whose_command_restores_it(cluster):
    delete_operator(cluster)
    assert (list_rows(cluster), cluster.calls) == (["shop"], [])
    assert (cluster.undo("shop", privileged=True), cluster.list_absent()) == (0, [])
    assert list_rows(cluster) == []


@pytest.mark.parametrize(("by", "minutes"), [("erin", 0), ("argo", 6)])
def test_deletion_by_another_or_at_another_time_keeps_its_row(cluster, by, minutes):
    delete_operator(cluster, by, minutes)
    assert list_rows(cluster) == [CRD, "shop"]


def test_what_no_other_command_restores_shares_a_row_that_names_each(cluster):
    for name, by in (("as.other.io", "argo"), ("bs.other.io", "argo"), ("cs.other.io", "erin")):
        cluster.delete_cluster_object(
            cluster.create(build("CustomResourceDefinition", name, "")), by
        )
    cluster.delete_cluster_object(cluster.create(build("ClusterRole", "a $(b)", "")))
    delete_operator(cluster)
    shared = "'clusterroles/a $(b)' crd/as.other.io crd/bs.other.io"
    assert list_rows(cluster) == ["shop", shared, "crd/cs.other.io"]
    cluster.undo(*shlex.split(shared), privileged=True)
    assert list_rows(cluster) == ["shop", "crd/cs.other.io"]


@pytest.mark.parametrize("kind", ["Secret", "ConfigMap"])
@pytest.mark.parametrize(
    ("status", "words"),
    [
        ("uninstalling", "Helm release shop/web uninstalled with"),
        ("deployed", "revision 9 of Helm release shop/web with"),
    ],
)
def test_row_names_the_release_and_not_its_secret(cluster, kind, status, words):
    delete(cluster, cluster.create(build_helm_revision(10, status, kind=kind)))
    delete(cluster, cluster.create(build_helm_revision(9, "superseded", kind=kind)))
    assert words in list_deletions(cluster)


@pytest.mark.parametrize(
    ("newer", "is_listed"),
    [
        ((1, "deployed"), False),
        ((11, "deployed"), False),
        ((1, "failed"), True),
        ((1, "deployed", "other"), True),
    ],
)
def test_old_record_of_a_release_that_is_deployed_again_has_no_row(cluster, newer, is_listed):
    delete(cluster, cluster.create(build_helm_revision(1, "superseded")))
    delete(cluster, cluster.create(build_helm_revision(2, "uninstalling")))
    cluster.create(build_helm_revision(*newer))
    assert bool(list_rows(cluster)) is is_listed
    cluster.errors["get", "shop/secrets"] = FORBIDDEN
    assert list_rows(cluster)


@pytest.mark.parametrize("case", ["namespace", "approved", "dependent"])
def test_row_says_that_something_is_still_terminating(cluster, case):
    held = cluster.read(SHOP)
    if case == "namespace":
        attempt(cluster, held)
    elif case == "approved":
        cluster.approve_deletion(held)
        cluster.record("DELETE", held, {})
    else:
        owner = create(cluster, "db", "StatefulSet")
        held = create(cluster, "key", owner=owner)
        delete(cluster, owner)
        attempt(cluster, held, COLLECTOR)
    cluster.update(held, by="", metadata=TERMINATING)
    assert "(still terminating)" in list_deletions(cluster)
    cluster.delete(held, by="")
    assert (len(list_rows(cluster)), "terminating" in cluster.shown) == (1, False)


@pytest.mark.parametrize("is_back", [True, False])
def test_undone_deletion_stays_listed_only_for_what_never_came_back(cluster, is_back):
    create(cluster, "unwanted")
    delete_namespace(cluster)
    assert cluster.undo("shop", without=["secret/unwanted"]) == 0
    if is_back:
        create(cluster, "unwanted")
    cluster.time += HOUR
    delete_namespace(cluster)
    assert len(list_rows(cluster)) == (1 if is_back else 2)


def test_name_that_cannot_be_printed_does_not_spoil_its_row(cluster):
    roles = [cluster.create(build("ClusterRole", name, "")) for name in ("a\nb", "c")]
    for role in roles:
        cluster.delete_cluster_object(role)
    assert cluster.undo(*shlex.split(list_rows(cluster)[0]), privileged=True) == 0
    assert all(map(cluster.read, roles))


def test_commands_have_the_users_context(cluster, monkeypatch):
    monkeypatch.setattr("sys.argv", ["countersign", "undo", "--context=prod"])
    delete_secrets(cluster, 31)
    assert list_deletions(cluster).count("--context prod") == 31
