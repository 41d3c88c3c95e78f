"""The command lines of `undo`, `changes` and `discard`, and what `changes` prints."""

import json
import shlex

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli import changes, dialog, discard, undo
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_time, render_time
from tests.features.undo.cli._history import FORBIDDEN, STORE, build
from tests.support.objects import HOUR, KIRO, NOW

COMMANDS = {
    "undo": undo.undo_command,
    "changes": changes.changes_command,
    "discard": discard.discard_command,
}


@pytest.fixture
def run(shop, monkeypatch, capsys):
    for module in (undo, changes, discard):
        monkeypatch.setattr(module, "build_kubectl", lambda _, **__: shop)
        monkeypatch.setattr(module, "SystemClock", lambda: shop)

    def run_command(line):
        command, *arguments = shlex.split(line)
        return COMMANDS[command](arguments), capsys.readouterr().out

    return run_command


def test_undo_without_arguments_only_lists(shop, run):
    shop.add_deleted_configmap()
    status, said = run("undo")
    assert (status, "no deletion to restore" in said, shop.calls) == (0, True, [])


def test_undo_passes_its_flags_on_and_says_that_the_agent_is_active(shop, run):
    shop.create(
        build("AgentIdentity", "kiro", "", spec={"subjects": [{"kind": "User", "name": KIRO}]})
    )
    shop.add_deleted_configmap()
    shop.create(build("ConfigMap", "new"), KIRO)
    status, said = run("undo --by kiro -n Shop --created --except cm/settings --yes")
    assert (status, shop.calls, "suspend kiro" in said) == (0, [("delete", "new")], True)


@pytest.mark.parametrize("line", ["undo -n shop --yes", "changes -n shop", "discard shop --yes"])
def test_missing_permission_names_the_command_for_somebody_else(shop, run, line):
    shop.errors["get", f"{STORE}/configmaps"] = FORBIDDEN
    with pytest.raises(CountersignError) as caught:
        run(line)
    assert str(caught.value).endswith(line.removesuffix(" --yes"))


@pytest.mark.parametrize(
    "answer",
    [
        "--allow kafkatopic/orders",
        "--allow=shop/orders",
        "--allow KafkaTopic shop/orders",
        "--allow 'KafkaTopic shop/orders' --allow kafkatopics.kafka.strimzi.io/orders",
    ],
)
def test_allow_answers_but_is_not_repeated_for_somebody_else(shop, run, answer):
    topic = shop.create(build("KafkaTopic", "orders", spec={"days": 1}))
    change = shop.update(topic, spec={"days": 9})
    shop.errors["get", f"{STORE}/configmaps"] = FORBIDDEN
    with pytest.raises(CountersignError, match=f"countersign undo {change}$"):
        run(f"undo {answer} {change} --yes")
    shop.errors.clear()
    assert (run(f"undo {answer} {change} --yes")[0], shop.read(topic)["spec"]) == (0, {"days": 1})


@pytest.mark.parametrize(
    "line",
    [
        "undo ''",
        "undo '' -n shop",
        "undo '' --by kiro --since 9999d",
        "undo shop/",
        "undo /db",
        "undo --by kiro --except ''",
        "discard shop/",
        "discard /db",
        "discard --secret shop/",
        "discard --secret /db",
    ],
)
def test_name_with_an_empty_part_selects_nothing(shop, run, line):
    shop.delete(shop.create(build("Secret", "db")))
    with pytest.raises(CountersignError, match="matches"):
        run(f"{line} --yes")
    assert not shop.calls


@pytest.mark.parametrize("line", ["discard", "discard shop --all", "discard shop --secret shop/db"])
def test_discard_takes_exactly_one_target(run, line):
    with pytest.raises(SystemExit):
        run(line)


def test_discard_of_a_secrets_values_keeps_its_entry_and_other_kinds(shop, run):
    shop.add_deleted_configmap("db")
    shop.delete(shop.create(build("Secret", "db")))
    shop.errors["delete", "secrets"] = FORBIDDEN
    with pytest.raises(CountersignError, match="lack that permission"):
        run("discard --secret shop/db --yes")
    shop.errors.clear()
    assert (run("discard --secret shop/db --yes")[0], len(shop.list_entries())) == (0, 2)
    assert run("discard --secret shop/db --yes")[0] == 0
    assert "The history still has 2 changes" in run("discard --all --yes")[1]
    shop.add_deleted_configmap("plain")
    with pytest.raises(CountersignError, match="The history has no Secret"):
        run("discard --secret shop/plain --yes")


def test_discard_leaves_a_copy_to_the_garbage_collector_but_not_an_entry(shop, run):
    name = shop.delete(shop.create(build("Secret", "db")))
    shop.errors["delete", STORE] = FORBIDDEN
    with pytest.raises(CountersignError, match="lack that permission"):
        run("discard shop --yes")
    shop.errors = {("delete", "secrets"): FORBIDDEN}
    assert (run("discard shop --yes")[0], shop.calls) == (0, [("delete", name)])


def test_changes_has_one_row_for_each_object_and_a_diff_for_each_change(shop, run):
    settings = shop.create(build("ConfigMap", "settings", data={"a": "1"}))
    shop.update(settings, data={"a": "2"})
    name = shop.delete(settings)
    rows = [" ".join(each.split()) for each in run("changes")[1].splitlines()]
    assert rows[1:3] == [
        f"{name} 1s kiro changed, deleted ConfigMap shop/settings 2 yes data.a",
        "Changes: 2. Objects: 1. NAME is each object's latest change.",
    ]
    said = run("changes cm/settings -n shop")[1]
    assert '-  a: "1"\n+  a: "2"\n' in said
    assert "-kind: ConfigMap" in said
    assert "To undo one change" not in said


def test_changes_lists_a_controllers_deletions_only_for_a_namespace(shop, run):
    shop.delete(shop.create(build("ConfigMap", "old")), by="system:kube-controller-manager")
    assert "No recorded change matches" in run("changes")[1]
    assert " Kubernetes " in run("changes -n shop")[1]


def test_changes_warns_of_evictions_that_concern_the_selection(shop, run):
    shop.add_deleted_configmap()
    evicted = render_time(NOW - HOUR)
    reach = {"deletions": {"kiro": evicted}, "updates": {"codex": evicted}}
    shop.put(build("ConfigMap", "reach", STORE, data={"reach": json.dumps(reach)}))
    said = run("changes --by kiro")[1]
    assert (
        f"evicted some deletions by kiro up to {format_time(NOW - HOUR)}" in said,
        "codex" in said,
    ) == (
        True,
        False,
    )
    for since in (render_time(NOW), format_time(NOW)):
        assert "evicted" not in run(f"changes --since '{since}'")[1]
    assert json.loads(run("changes -o json")[1])["reach"] == {
        "codex": {"updates": evicted},
        "kiro": {"oldest": "2026-11-22T12:00:05Z", "deletions": evicted},
    }


@pytest.mark.parametrize("line", ["undo", "undo -n shop", "undo --by kiro"])
def test_undo_that_finds_nothing_says_that_the_history_is_off(shop, run, line):
    assert "turned off" not in run(line)[1]
    shop.objects["clusterrolebindings", "", STORE]["metadata"]["annotations"] = {}
    assert "The history is turned off" in run(line)[1]


@pytest.mark.parametrize("line", ["undo shop", "undo shop/a shop/b", "changes shop/a"])
def test_unknown_name_is_not_blamed_while_the_history_is_off(shop, run, line):
    with pytest.raises(CountersignError, match="Check the name"):
        run(line)
    shop.objects["clusterrolebindings", "", STORE]["metadata"]["annotations"] = {}
    with pytest.raises(CountersignError, match="The history is turned off") as caught:
        run(line)
    assert "Check the name" not in str(caught.value)


def test_commands_warn_if_the_history_is_off_or_cannot_be_written(shop, run):
    shop.delete(shop.create(build("Secret", "db")))
    assert "turned off" not in run("changes")[1]
    shop.objects["clusterrolebindings", "", STORE]["metadata"]["annotations"] = {}
    condition = {"type": "HistoryWritable", "status": "False", "message": "The quota is used up."}
    shop.objects["protectedenvironments", "", "default"]["status"] = {"conditions": [condition]}
    said = run("changes")[1]
    assert ("turned off" in said, "The quota is used up." in said) == (True, True)
    status, said = run("undo -n shop --yes")
    assert (status, "The quota is used up." in said, len(shop.list_entries())) == (0, True, 2)


def test_cluster_without_a_history_is_named(shop, run):
    del shop.objects["clusterrolebindings", "", STORE]
    with pytest.raises(CountersignError, match="has no change history"):
        run("changes")


def test_help_groups_the_flags_that_can_lose_data(capsys):
    with pytest.raises(SystemExit):
        undo.undo_command(["--help"])
    group = capsys.readouterr().out.partition("flags that can lose data:")[2].partition("\n\n")[0]
    flags = [word for word in group.split() if word.startswith("--")]
    assert flags == ["--accept-loss", "--allow", "--finish-deletions"]


def test_denied_command_is_repeated_for_an_administrator_without_impersonation(shop):
    explained = dialog.explain_permission_errors(shop, "undo --as=dan shop --as-group ops")
    with pytest.raises(CountersignError, match=r"countersign undo shop$"), explained:
        raise KubectlError(FORBIDDEN, FORBIDDEN)
