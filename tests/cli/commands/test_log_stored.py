"""`countersign log show|verify|deletions --stored`, with a kubectl that answers from files."""

import json
import os
import re
from datetime import timedelta
from pathlib import Path

import pytest

from countersign.__main__ import main
from countersign.api.log_segment import COLLECTION
from countersign.kube.clock import SystemClock
from countersign.kube.times import format_time
from tests.support.fake_kubectl import install_kubectl_script
from tests.support.stored_log import LoggingProcess
from tests.support.world import InMemoryCluster

_SUSPENSION = {"agent": "kiro", "by": "bob", "reason": "broke it"}


@pytest.fixture
def world():
    return InMemoryCluster(SystemClock().now() - timedelta(days=1))


@pytest.fixture
def run(world, tmp_path, monkeypatch, capsys):
    """Runs `log`. The segments come in two pages, and `pods` run; None forbids listing them."""
    script = f"""echo "$@" >> {tmp_path}/calls
case "$*" in
*continue=more*) cat {tmp_path}/second ;;
*decisionlogsegments*) cat {tmp_path}/first ;;
*pods*) grep items {tmp_path}/pods || ! echo "Error from server (Forbidden)" >&2 ;;
*) echo '{{}}' ;;
esac"""
    install_kubectl_script(tmp_path, monkeypatch, script)

    def run(command, pods=()):
        segments = world.list_collection(COLLECTION)
        answers = {
            "first": {"items": segments[:1], "metadata": {"continue": "more"}},
            "second": {"items": segments[1:]},
            "pods": {},
        }
        if pods is not None:
            answers["pods"]["items"] = [{"metadata": {"name": name}} for name in pods]
        for name, answer in answers.items():
            (tmp_path / name).write_text(json.dumps(answer))
        return main(["log", *command.split()]), *capsys.readouterr()

    return run


@pytest.fixture
async def webhook(world):
    process = LoggingProcess(world)
    shop = {"resource": "namespaces", "name": "shop"}
    process.deny(agents=["kiro"], user="sa:kiro", target=shop, changeRequest="delete-shop")
    process.accept_approval("delete-shop", user="bob")
    process.deny(agents=["fixer"], target={"resource": "services", "namespace": "shop"})
    process.deny(agents=["kiro"], user="sa:kiro", access={"namespace": "other"})
    process.log(suspension={"agent": "kiro"})
    await process.writer.flush()
    return process


@pytest.mark.parametrize(
    ("flags", "numbers"),
    [
        ("", [0, 1, 2, 3, 4]),
        ("--agent kiro", [0, 3, 4]),
        ("--agent sa:kiro", [0, 3]),
        ("--agent bob", []),
        ("-n shop", [0, 2]),
        ("--namespace other", [3]),
        ("--change-request delete-shop", [0, 1]),
        ("--change-request shop", [0, 1]),
        ("--agent kiro -n shop", [0]),
        ("--since 1h", []),
    ],
)
@pytest.mark.parametrize("is_stored", [True, False])
def test_filters_select_whole_records(run, webhook, tmp_path, flags, numbers, is_stored):
    file = tmp_path / "decisions.log"
    file.write_text("\n".join(webhook.lines))
    status, out, _ = run(f"show {'--stored' if is_stored else file} -o json {flags}")
    assert status == 0
    assert list(map(json.loads, out.splitlines())) == [
        json.loads(webhook.lines[number]) for number in numbers
    ]


def test_show_at_a_terminal_reads_the_stored_log_of_the_chosen_context(
    run, webhook, tmp_path, monkeypatch
):
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    status, out, err = run("show --context prod")
    assert (status, len(out.splitlines())) == (0, 5)
    assert err.startswith("The stored log is complete since ")
    assert "--context=prod" in (tmp_path / "calls").read_text()


async def test_show_explains_attempts_and_an_empty_result(run, webhook):
    assert run("show --stored --agent nobody")[2].startswith("No record matches.\n")
    assert "attempted" not in run("show --stored")[2]
    webhook.log(attempted=True)
    await webhook.writer.flush()
    assert run("show --stored")[2].startswith("An attempted write has no outcome")


@pytest.mark.parametrize("command", ["show", "verify", "deletions"])
def test_empty_input_suggests_the_stored_log(run, command, monkeypatch):
    with Path(os.devnull).open() as empty:
        monkeypatch.setattr("sys.stdin", empty)
        monkeypatch.setattr(empty, "fileno", lambda: os.open(os.devnull, os.O_RDONLY))
        status, _, err = run(command)
    assert (status, err.endswith("add --stored.\n")) == (2, True)


@pytest.mark.parametrize(
    ("record", "words"),
    [
        ({"suspension": {**_SUSPENSION, "state": "Suspended"}}, "Suspended kiro, by bob: broke it"),
        ({"suspension": {**_SUSPENSION, "state": "Resumed"}}, "Resumed kiro"),
        ({"glass": {"state": "GlassWhole", "what": "It ended."}}, "GlassWhole It ended."),
        ({"start": {"version": "1.2"}}, "Started webhook-a, version 1.2"),
    ],
)
async def test_records_of_events_are_shown_in_words(run, world, record, words):
    operator = LoggingProcess(world)
    operator.log(**record)
    await operator.writer.flush()
    assert run("show --stored")[1].split()[2:] == words.split()


def test_json_output_verifies_as_a_file(run, webhook, tmp_path):
    (tmp_path / "saved").write_text(run("show --stored -o json")[1])
    assert run(f"verify {tmp_path}/saved")[0] == 0


@pytest.mark.parametrize(
    ("pods", "words"),
    [
        (["webhook-a"], None),
        (["webhook-b"], "A process of webhook-a was killed"),
        ([], "No pod of Countersign runs."),
        (None, "These replicas still run, or were killed"),
    ],
)
def test_verify_names_a_killed_pod_and_passes(run, webhook, pods, words):
    status, out, _ = run("verify --stored", pods)
    verified, _complete, *rest, _unproven, vote = out.splitlines()
    assert (status, vote) == (0, "  bob: Approve delete-shop")
    assert verified.startswith("5 stored records of 1 process verified")
    assert [line[: len(words)] for line in rest] == ([words] if words else [])


@pytest.mark.parametrize("is_stopped", [True, False])
async def test_verify_tells_a_crash_from_a_stop_of_a_restarted_container(
    run, world, webhook, is_stopped
):
    if is_stopped:
        await webhook.writer.stop()
    restarted = LoggingProcess(world, process="second")
    restarted.deny()
    await restarted.writer.flush()
    assert ("was killed" in run("verify --stored", ["webhook-a"])[1]) != is_stopped


async def test_commands_say_since_when_each_share_is_complete(run, world, webhook):
    world.now += timedelta(hours=1)
    webhook.log(user="x" * 30_000)
    await webhook.writer.flush()
    status, out, _ = run("verify --stored")
    assert status == 0
    assert "Before that, 1 of its records were dropped" in out
    assert "break-glass and suspensions are complete since" in out


async def start_an_hour_later(world, replica):
    world.now += timedelta(hours=1)
    process = LoggingProcess(world, replica, "later")
    process.log(start={})
    await process.writer.flush()


@pytest.mark.parametrize("pods", [["webhook-b"], None])
@pytest.mark.parametrize("is_stopped", [True, False])
async def test_log_is_not_complete_across_a_rollback(run, world, webhook, is_stopped, pods):
    if is_stopped:
        await webhook.writer.stop()
    rollback = format_time(world.now)
    assert f"up to its last write at {rollback}" in run("verify --stored", pods)[1]
    await start_an_hour_later(world, "webhook-b")
    upgrade = format_time(world.now)
    for text in (run("verify --stored", pods)[1], run("show --stored", pods)[2]):
        assert text.count("complete since") == 1
        assert f"complete since {upgrade}" in text
        assert f"from {rollback} to {upgrade}" in text


@pytest.mark.parametrize("pods", [["webhook-a", "webhook-b"], ["webhook-b"]])
async def test_new_replica_or_rolling_update_leaves_no_gap(run, world, webhook, pods):
    installed = format_time(world.now)
    await start_an_hour_later(world, "webhook-b")
    if "webhook-a" not in pods:
        await webhook.writer.stop()
    [note] = run("show --stored", pods)[2].splitlines()
    assert note.startswith(f"The stored log is complete since {installed}")


def test_changed_segment_fails_verify_and_show_warns(run, world, webhook):
    world.objects[f"{COLLECTION}/all-0"]["spec"]["data"] = "AAAA"
    status, _, err = run("verify --stored")
    assert (status, "Segment all-0 was changed" in err) == (1, True)
    status, out, err = run("show --stored")
    assert (status, len(out.splitlines())) == (0, 2)
    assert "log verify --stored" in err
    assert "complete" not in err


def log_deletion(process, name, reason):
    target = {"resource": "namespaces", "name": name, "uid": name}
    allowed = {"kind": "Agent", "operation": "DELETE", "decision": "Allow"}
    process.log(**allowed, target=target, reason=reason, changeRequest=name, reviewers=["bob"])


async def test_total_of_deletions_leaves_out_what_only_the_reserved_share_still_has(run, world):
    process = LoggingProcess(world)
    log_deletion(process, "old-approved", "Approved")
    log_deletion(process, "old-own", "OwnWork")
    await process.fill_segments(26)
    log_deletion(process, "new-own", "OwnWork")
    await process.writer.flush()
    status, out, _ = run("deletions --stored")
    assert (status, "old-approved" in out, "old-own" in out) == (0, True, False)
    start, end = re.findall(r"complete since (.*), up to its last write at (.*)\.", out)[0]
    assert (
        f"From {start} to {end}, 1 deletion of a protected object was allowed: 0 signed, 0 unproven, 1 without approval.\n"
        "Warning: the total leaves out 1 older row."
    ) in out
    recent = run("deletions --stored --since 1h")[1]
    assert recent.startswith(
        f"There is no total for this period, because the log covers only {start} to {end}."
    )


async def test_damaged_log_has_rows_but_no_total(run, world, webhook, monkeypatch):
    log_deletion(webhook, "shop", "Approved")
    await webhook.writer.flush()
    world.objects[f"{COLLECTION}/all-0"]["spec"]["data"] = "AAAA"
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)  # At a terminal, --stored is the default.
    status, out, _ = run("deletions")
    assert (status, "namespace shop" in out, "There is no total" in out) == (1, True, True)
    assert "Unproven votes" in out


@pytest.mark.parametrize("command", ["show", "verify", "deletions"])
def test_missing_log_is_an_error_with_a_remedy(run, command, tmp_path, monkeypatch):
    status, _, err = run(f"{command} --stored")
    assert (status, "doctor" in err) == (2, True)
    install_kubectl_script(tmp_path, monkeypatch, "echo 'Error from server (NotFound)' >&2; exit 1")
    status, _, err = run(f"{command} --stored")
    assert (status, "not installed there" in err) == (2, True)


@pytest.mark.parametrize("damage", ["comma", "cut", "cut in a wrapper", "comma in a document"])
def test_verify_counts_the_audit_events_that_it_cannot_read(run, webhook, tmp_path, damage):
    annotations = {"kube-countersign.dev/log": webhook.chain.position}
    event = json.dumps({"auditID": "1", "annotations": annotations})
    exports = {
        "comma": f"{event}\n{event[:-1]},}}",
        "cut": f"{event}\n{event[:20]}",
        "cut in a wrapper": f"{event}\n{json.dumps({'message': event[:20]})}",
        "comma in a document": f"[{event},{event[:-2]},}}}}]",
    }
    (tmp_path / "audit").write_text(exports[damage])
    status, _, err = run(f"verify --stored --against {tmp_path}/audit")
    assert status == 0
    assert err.startswith("Skipped 1 event (from --against)")
