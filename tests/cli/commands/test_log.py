"""`countersign log verify` as a person runs it."""

import json
import subprocess
import sys
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path

import pytest

from countersign.__main__ import main
from countersign.cli.commands.log import log_command, verify_command
from countersign.decision_log.record import Link
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import install


def lines(count=4, process="p1", replica="webhook-a"):
    link, found = Link(replica, process), []
    for number in range(count):
        line, link = link.append({"user": "kiro", "n": number})
        found.append(line)
    return found


def written(folder, found):
    file = folder / "decisions.jsonl"
    file.write_text("".join(f"{line}\n" for line in found))
    return str(file)


def test_what_a_rotation_took_is_said_and_is_no_fault(tmp_path, capsys):
    file = written(tmp_path, lines()[2:])
    for options in ([], ["--rotated"]):
        assert verify_command([*options, file]) == 0
        assert capsys.readouterr().out.startswith(
            "2 records of 1 process verified: no record was changed, and none is missing since the oldest.\n"
            "  webhook-a/p1 ends with record 3, and begins with record 2: older ones are not in this log.\n"
        )


def test_records_that_were_delivered_again_are_counted(tmp_path, capsys):
    assert verify_command([written(tmp_path, [*lines(), *lines()[:2]])]) == 0
    assert (
        "\n2 records occur more than once. The copies are identical, so this is harmless.\n"
        in capsys.readouterr().out
    )


@pytest.mark.parametrize(("is_terminal", "words"), [(True, ["100 % read", "\x1b[K"]), (False, [])])
def test_a_long_log_shows_how_far_it_is(is_terminal, words, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr("countersign.cli.commands.log._SOON", -1)
    monkeypatch.setattr("sys.stderr.isatty", lambda: is_terminal)
    assert verify_command([written(tmp_path, lines())]) == 0
    assert [word for word in capsys.readouterr().err.split("\r") if word] == words


def test_many_faults_are_counted_and_not_all_shown(tmp_path, capsys):
    assert verify_command([written(tmp_path, [*lines(), *['{"nonsense'] * 50])]) == 1
    err = capsys.readouterr().err
    assert (
        "30 more are not shown.\nVerification failed, because records were changed or are missing: 50 errors in 54 records. "
        in err
    )
    assert err.count("\n") == 22


def test_bytes_that_are_no_text_are_a_fault_and_no_crash(tmp_path):
    file = tmp_path / "log"
    file.write_bytes(lines(1)[0].encode() + b'\n{"\xff\xfe\x00\n')
    assert verify_command([str(file)]) == 1


@pytest.mark.parametrize(("found", "status"), [(lines(), 0), (lines()[::2], 1)])
def test_from_a_pipe(found, status):
    """As in `kubectl logs … | countersign log verify`, which mixes in what the webhook writes to
    stderr.
    """
    answer = subprocess.run(
        [sys.executable, "-m", "countersign", "log", "verify"],
        input="\n".join(["2026-11-22 21:00:00 INFO    countersign: listening", *found]),
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
    )
    assert answer.returncode == status, answer.stderr


def decided(**parts):
    """A line as the webhook writes it."""
    record = {
        "time": "2026-11-22T21:00:00.000001Z",
        "decision": "Refuse",
        "reason": "Pending",
        "agents": ["kiro"],
        "sponsors": ["alice"],
        "operation": "DELETE",
        "target": {"resource": "namespaces", "namespace": "payments", "name": "payments"},
        "changeRequest": "delete-namespace-payments-3f9a1c2e",
    }
    return json.dumps(record | parts)


class TestShow:
    def shown(self, capsys, *arguments):
        assert log_command(["show", *arguments]) == 0
        return capsys.readouterr().out.splitlines()

    def test_each_decision_is_one_line(self, tmp_path, capsys):
        claim = {"resource": "persistentvolumeclaims", "namespace": "shop", "name": "data"}
        approval = {
            "agents": [],
            "user": "bob@example.com",
            "verdict": "Approve",
            "decision": "Allow",
            "reason": "Accepted",
        }
        log = [
            "2026-11-22 21:00:00 INFO    countersign: listening",
            '{"time":"2026-11-22T20:00:00.5Z","start":{"version":"0.1.0"},"seq":0}',
            decided(),
            decided(**approval),
            decided(decision="Allow", reason="Approved", reviewers=["bob", "carol"]),
            decided(target=claim, dryRun=True, changeRequest="", reason="DryRun"),
            decided(
                target={},
                operation="",
                changeRequest="",
                decision="Deny",
                reason="Kubelet",
                access={"verb": "get", "path": "/logs"},
            ),
            '{"torn',
        ]
        assert self.shown(capsys, written(tmp_path, log)) == [
            '2026-11-22 20:00:00  {"start":{"version":"0.1.0"}}',
            "2026-11-22 21:00:00  Refuse  Pending      kiro (run by alice): DELETE namespaces payments (delete-namespace-payments-3f9a1c2e)",
            "2026-11-22 21:00:00  Allow   Accepted     bob@example.com: Approve delete-namespace-payments-3f9a1c2e",
            "2026-11-22 21:00:00  Allow   Approved     kiro (run by alice): DELETE namespaces payments "
            "(delete-namespace-payments-3f9a1c2e), approved by bob, carol",
            "2026-11-22 21:00:00  Refuse  DryRun       kiro (run by alice): DELETE persistentvolumeclaims shop/data (dry run)",
            "2026-11-22 21:00:00  Deny    Kubelet      kiro (run by alice): get /logs",
        ]

    @pytest.mark.parametrize("end", [",", " ,\r", "]", "],"])
    def test_a_line_that_was_copied_from_a_list_is_shown(self, tmp_path, capsys, end):
        assert len(self.shown(capsys, written(tmp_path, [decided() + end, decided()]))) == 2
        assert verify_command([written(tmp_path, [line + end for line in lines()])]) == 0

    @pytest.mark.parametrize("command", [["log", "show"], ["report", "--log"]])
    def test_records_that_are_not_whole_are_counted(self, tmp_path, capsys, command):
        assert (
            main([*command, written(tmp_path, [decided(), decided()[:40], decided() + "x"])]) == 0
        )
        assert "Skipped 2 lines that cannot be read" in capsys.readouterr().err

    @pytest.mark.parametrize(
        "time",
        [
            "2026-11-23T02:30:00.5+05:30",
            "2026-11-22 13:00:00-0800",
            "2026-11-22t21:00:00.123456789z",
        ],
    )
    def test_times_are_shown_in_utc(self, tmp_path, capsys, time):
        record = {key: value for key, value in json.loads(decided()).items() if key != "time"}
        log = [decided(time=time), json.dumps({"timestamp": time, "jsonPayload": record})]
        assert [line[:21] for line in self.shown(capsys, written(tmp_path, log))] == [
            "2026-11-22 21:00:00  "
        ] * 2

    @pytest.mark.parametrize(
        "time", ["2026-11-22T21:00:00", "0001-01-01T00:00:00+05:00", "yesterday"]
    )
    def test_a_time_that_cannot_be_placed_is_marked_and_never_left_out(
        self, tmp_path, capsys, time
    ):
        [shown] = self.shown(capsys, "--since=1h", written(tmp_path, [decided(time=time)]))
        assert shown.startswith(f"{time} (?)")

    @pytest.mark.parametrize(("offset", "age", "count"), [(-8, 1, 1), (9, 3, 0)])
    def test_since_goes_by_the_moment(self, tmp_path, capsys, offset, age, count):
        time = datetime.now(timezone(timedelta(hours=offset))) - timedelta(hours=age)
        line, _ = Link("webhook-a", "p1").append({"time": time.isoformat()})
        assert len(self.shown(capsys, "--since=2h", written(tmp_path, [line]))) == count

    def test_a_record_that_names_a_member_twice_is_shown(self, tmp_path, capsys):
        [shown] = self.shown(capsys, written(tmp_path, ['{"decision":"Allow",' + decided()[1:]]))
        assert "Refuse  Pending" in shown

    def test_what_is_older_is_left_out(self, tmp_path, capsys):
        now = datetime.now(UTC)
        file = written(
            tmp_path,
            [
                decided(time=f"{now - timedelta(days=days):%Y-%m-%dT%H:%M:%S.5Z}", user=days)
                for days in (8, 6, 1)
            ],
        )
        assert len(self.shown(capsys, "--since=7d", file)) == 2
        assert len(self.shown(capsys, file)) == 3

    def test_what_cannot_be_read_is_said(self, tmp_path):
        with pytest.raises(CountersignError, match="cannot be read: No such file"):
            log_command(["show", str(tmp_path / "absent")])


class TestAgainstWitnesses:
    def test_an_end_that_was_cut_off(self, tmp_path, capsys):
        witnesses = tmp_path / "w.json"
        last = json.loads(lines()[-1])
        position = f"webhook-a/p1:3:{last['hash']}"
        witnesses.write_text(
            json.dumps({"annotations": {"kube-countersign.dev/log": position}}, indent=4)
        )
        assert verify_command(["--against", str(witnesses), written(tmp_path, lines())]) == 0
        assert (
            "1 of 1 witnesses (from --against) refer to a record of this log"
            in capsys.readouterr().out
        )
        cut = written(tmp_path, lines()[:2])
        assert verify_command([cut]) == 0, "by itself it shows nothing"
        assert verify_command(["--against", str(witnesses), cut]) == 1
        said = capsys.readouterr().err
        assert "Line 3 of the witnesses names record 3" in said
        assert "the last record of that process is 1: the end of the log is missing." in said

    def test_the_cluster_is_asked_for_its_witnesses(self, tmp_path, monkeypatch):
        found = lines()
        position = f"webhook-a/p1:3:{json.loads(found[3])['hash']}"
        install(tmp_path, monkeypatch, f"""echo '"kube-countersign.dev/log": "{position}"'""")
        assert (
            verify_command(
                ["--against", "cluster", "--replicas", "webhook", written(tmp_path, found)]
            )
            == 0
        )
        assert verify_command(["--against", "cluster", written(tmp_path, found[:3])]) == 1

    def test_without_witnesses_there_is_nothing_to_verify_against(
        self, tmp_path, monkeypatch, capsys
    ):
        monkeypatch.chdir(tmp_path)
        Path("w.yaml").write_text("a: b")
        assert verify_command(["--against", "w.yaml", written(tmp_path, lines())]) == 2
        assert capsys.readouterr().err.startswith("w.yaml refers to no record of a decision log.")
        assert (
            verify_command(["--against", str(tmp_path / "absent"), written(tmp_path, lines())]) == 2
        )
