"""Tests for the `countersign log` commands, run as a user would run them."""

import json
import subprocess
import sys
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path

import pytest

from countersign.__main__ import main
from countersign.cli.commands.log import log_command
from countersign.cli.commands.log_verify import verify_command
from countersign.decision_log.record import ChainHead
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import install_kubectl_script


def build_log_lines(count=4, process="p1", replica="webhook-a"):
    link, found = ChainHead(replica, process), []
    for number in range(count):
        line, link = link.append({"user": "kiro", "n": number})
        found.append(line)
    return found


def write_log_file(folder, log_lines):
    file = folder / "decisions.jsonl"
    file.write_text("".join(f"{line}\n" for line in log_lines))
    return str(file)


def test_verify_accepts_a_rotated_log_and_says_where_it_begins(tmp_path, capsys):
    file = write_log_file(tmp_path, build_log_lines()[2:])
    for options in ([], ["--rotated"]):
        assert verify_command([*options, file]) == 0
        assert capsys.readouterr().out.startswith(
            "2 records of 1 process verified: no record was changed, and there is no gap since the oldest.\n"
            "  webhook-a/p1 ends with record 3, and begins with record 2: older ones are not in this log.\n"
        )


def test_verify_counts_a_repeated_record_once(tmp_path, capsys):
    assert (
        verify_command([write_log_file(tmp_path, [*build_log_lines(), *build_log_lines()[:2]])])
        == 0
    )
    out = capsys.readouterr().out
    assert out.startswith("4 records of 1 process verified")
    assert "\nNot counted: 2 repeated records. The copies are identical" in out


@pytest.mark.parametrize(("is_terminal", "words"), [(True, ["100 % read", "\x1b[K"]), (False, [])])
def test_verify_shows_progress_only_on_a_terminal(
    is_terminal, words, tmp_path, monkeypatch, capsys
):
    monkeypatch.setattr("countersign.cli.commands.log_input._PROGRESS_DELAY_SECONDS", -1)
    monkeypatch.setattr("sys.stderr.isatty", lambda: is_terminal)
    assert verify_command([write_log_file(tmp_path, build_log_lines())]) == 0
    assert [word for word in capsys.readouterr().err.split("\r") if word] == words


def test_verify_counts_all_errors_but_prints_only_the_first_20(tmp_path, capsys):
    assert (
        verify_command([write_log_file(tmp_path, [*build_log_lines(), *['{"nonsense'] * 50])]) == 1
    )
    err = capsys.readouterr().err
    assert (
        "30 more are not shown.\nVerification failed, because records were changed or are missing: 50 errors in 54 records. "
        in err
    )
    assert err.count("\n") == 22


def test_verify_reports_binary_garbage_instead_of_crashing(tmp_path):
    file = tmp_path / "log"
    file.write_bytes(build_log_lines(1)[0].encode() + b'\n{"\xff\xfe\x00\n')
    assert verify_command([str(file)]) == 1


@pytest.mark.parametrize(("found", "status"), [(build_log_lines(), 0), (build_log_lines()[::2], 1)])
def test_verify_reads_the_log_from_stdin(found, status):
    """This simulates `kubectl logs … | countersign log verify`, whose input includes the webhook's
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


def build_decision_line(**parts):
    """Returns a log line in the format that the webhook writes."""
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
    def run_show(self, capsys, *arguments):
        assert log_command(["show", *arguments]) == 0
        return capsys.readouterr().out.splitlines()

    def test_show_prints_one_line_per_decision(self, tmp_path, capsys):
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
            '{"time":"2026-11-22T20:00:00.5Z","start":{"version":"0.1.0"},"replica":"a","seq":0}',
            '{"time":"2026-11-22T20:00:01Z","lockdownLifted":"one","seq":1}',
            build_decision_line(),
            build_decision_line(**approval),
            build_decision_line(decision="Allow", reason="Approved", reviewers=["bob", "carol"]),
            build_decision_line(target=claim, dryRun=True, changeRequest="", reason="DryRun"),
            build_decision_line(
                target={},
                operation="",
                changeRequest="",
                decision="Deny",
                reason="Kubelet",
                access={"verb": "get", "path": "/logs"},
            ),
            '{"torn',
        ]
        assert self.run_show(capsys, write_log_file(tmp_path, log)) == [
            "2026-11-22 20:00:00  Started              a, version 0.1.0",
            '2026-11-22 20:00:01  {"lockdownLifted":"one"}',
            "2026-11-22 21:00:00  Refuse  Pending      kiro (sponsored by alice): DELETE namespaces payments (delete-namespace-payments-3f9a1c2e)",
            "2026-11-22 21:00:00  Allow   Submitted    bob@example.com: Approve delete-namespace-payments-3f9a1c2e",
            "2026-11-22 21:00:00  Allow   Approved     kiro (sponsored by alice): DELETE namespaces payments "
            "(delete-namespace-payments-3f9a1c2e), approved by bob, carol",
            "2026-11-22 21:00:00  Refuse  DryRun       kiro (sponsored by alice): DELETE persistentvolumeclaims shop/data (dry run)",
            "2026-11-22 21:00:00  Deny    Kubelet      kiro (sponsored by alice): get /logs",
        ]

    def test_show_names_the_reviewer_of_a_vote_that_the_web_ui_submitted(self, tmp_path, capsys):
        vote = build_decision_line(
            reason="Accepted",
            verdict="Approve",
            serviceAccount="countersign/countersign-page",
            reviewers=["bob"],
        )
        [shown] = self.run_show(capsys, write_log_file(tmp_path, [vote]))
        assert shown.endswith("Approve delete-namespace-payments-3f9a1c2e, for the reviewer bob")

    def test_show_prints_a_record_that_is_too_deeply_nested_to_compare(self, tmp_path, capsys):
        nested = build_decision_line(added=json.loads('{"a":' * 600 + "1" + "}" * 600))
        file = write_log_file(tmp_path, [build_decision_line(), nested])
        assert len(self.run_show(capsys, file)) == 2

    @pytest.mark.parametrize("end", [",", " ,\r", "]", "],"])
    def test_show_accepts_a_line_copied_from_a_json_list(self, tmp_path, capsys, end):
        assert (
            len(
                self.run_show(
                    capsys,
                    write_log_file(
                        tmp_path, [build_decision_line(seq=1) + end, build_decision_line()]
                    ),
                )
            )
            == 2
        )
        assert (
            verify_command([write_log_file(tmp_path, [line + end for line in build_log_lines()])])
            == 0
        )

    @pytest.mark.parametrize("command", [["log", "show"], ["report", "--log"]])
    def test_incomplete_decision_log_records_are_counted(self, tmp_path, capsys, command):
        assert (
            main(
                [
                    *command,
                    write_log_file(
                        tmp_path,
                        [
                            build_decision_line(),
                            build_decision_line()[:40],
                            build_decision_line() + "x",
                        ],
                    ),
                ]
            )
            == 0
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
    def test_show_prints_times_in_utc(self, tmp_path, capsys, time):
        record = {
            key: value for key, value in json.loads(build_decision_line()).items() if key != "time"
        }
        log = [
            build_decision_line(time=time),
            json.dumps({"timestamp": time, "jsonPayload": {**record, "user": "another"}}),
        ]
        assert [line[:21] for line in self.run_show(capsys, write_log_file(tmp_path, log))] == [
            "2026-11-22 21:00:00  "
        ] * 2

    @pytest.mark.parametrize(
        "time", ["2026-11-22T21:00:00", "0001-01-01T00:00:00+05:00", "yesterday"]
    )
    def test_show_marks_an_unparsable_time_and_never_omits_the_record(self, tmp_path, capsys, time):
        [shown] = self.run_show(
            capsys, "--since=1h", write_log_file(tmp_path, [build_decision_line(time=time)])
        )
        assert shown.startswith(f"{time} (?)")

    @pytest.mark.parametrize(("offset", "age", "count"), [(-8, 1, 1), (9, 3, 0)])
    def test_since_compares_instants_whatever_the_utc_offset(
        self, tmp_path, capsys, offset, age, count
    ):
        time = datetime.now(timezone(timedelta(hours=offset))) - timedelta(hours=age)
        line, _ = ChainHead("webhook-a", "p1").append({"time": time.isoformat()})
        assert len(self.run_show(capsys, "--since=2h", write_log_file(tmp_path, [line]))) == count

    def test_show_prints_a_record_with_a_duplicate_field(self, tmp_path, capsys):
        [shown] = self.run_show(
            capsys, write_log_file(tmp_path, ['{"decision":"Allow",' + build_decision_line()[1:]])
        )
        assert "Refuse  Pending" in shown

    def test_since_flag_omits_older_log_records(self, tmp_path, capsys):
        now = datetime.now(UTC)
        file = write_log_file(
            tmp_path,
            [
                build_decision_line(
                    time=f"{now - timedelta(days=days):%Y-%m-%dT%H:%M:%S.5Z}", user=days
                )
                for days in (8, 6, 1)
            ],
        )
        assert len(self.run_show(capsys, "--since=7d", file)) == 2
        assert len(self.run_show(capsys, file)) == 3

    def test_show_reports_an_unreadable_file(self, tmp_path):
        with pytest.raises(CountersignError, match="cannot be read: No such file"):
            log_command(["show", str(tmp_path / "absent")])


class TestAgainstWitnesses:
    def test_verify_detects_a_truncated_log_from_the_hashes_in_change_request_annotations(
        self, tmp_path, capsys
    ):
        witnesses = tmp_path / "w.json"
        last = json.loads(build_log_lines()[-1])
        position = f"webhook-a/p1:3:{last['hash']}"
        witnesses.write_text(
            json.dumps({"annotations": {"kube-countersign.dev/log": position}}, indent=4)
        )
        assert (
            verify_command(
                ["--against", str(witnesses), write_log_file(tmp_path, build_log_lines())]
            )
            == 0
        )
        assert (
            "1 of 1 witnesses (from --against) refer to a record of this log"
            in capsys.readouterr().out
        )
        cut = write_log_file(tmp_path, build_log_lines()[:2])
        assert verify_command([cut]) == 0, "by itself it shows nothing"
        assert verify_command(["--against", str(witnesses), cut]) == 1
        said = capsys.readouterr().err
        assert f"The witness {position} names record 3" in said
        assert "the last record of that process is 1: the end of the log is missing." in said

    def test_verify_reads_the_expected_log_hashes_from_the_cluster(self, tmp_path, monkeypatch):
        found = build_log_lines()
        position = f"webhook-a/p1:3:{json.loads(found[3])['hash']}"
        install_kubectl_script(
            tmp_path, monkeypatch, f"""echo '"kube-countersign.dev/log": "{position}"'"""
        )
        assert verify_command(["--against", "cluster", write_log_file(tmp_path, found)]) == 0
        assert verify_command(["--against", "cluster", write_log_file(tmp_path, found[:3])]) == 1

    def test_verify_with_the_against_flag_fails_if_it_finds_no_log_hashes_to_compare(
        self, tmp_path, monkeypatch, capsys
    ):
        monkeypatch.chdir(tmp_path)
        Path("w.yaml").write_text("a: b")
        assert (
            verify_command(["--against", "w.yaml", write_log_file(tmp_path, build_log_lines())])
            == 2
        )
        assert capsys.readouterr().err.startswith("w.yaml refers to no record of a decision log.")
        assert (
            verify_command(
                ["--against", str(tmp_path / "absent"), write_log_file(tmp_path, build_log_lines())]
            )
            == 2
        )
