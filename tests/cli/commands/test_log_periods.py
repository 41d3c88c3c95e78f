"""`--since` and `--until` of `log show` and `log deletions`, and the period that a total names."""

import json
import time

import pytest

from countersign.__main__ import main
from countersign.decision_log.record import ChainHead

TIMES_BY_PROCESS = {
    "a": ["2026-09-30T12:00", "2026-09-30T22:30", "2026-10-01T00:00", "2026-10-31T12:00"],
    "within-a": ["2026-10-02T00:00", "2026-10-03T00:00"],
    "one-day-later": ["2026-11-01T12:00"],
    "b": ["2026-12-01T12:00", "2026-12-31T23:30", "2027-01-01T00:00"],
}


@pytest.fixture
def run(tmp_path, capsys):
    """Runs a subcommand on a log with a deletion at each of those times, newest first.

    The operator's records span them all.
    """
    lines = []
    for process, times in TIMES_BY_PROCESS.items():
        head = ChainHead("webhook", process)
        for moment in times:
            allowed = {"kind": "Agent", "operation": "DELETE", "decision": "Allow"}
            target = {"resource": "namespaces", "name": "shop", "uid": moment}
            record = {**allowed, "reason": "OwnWork", "time": f"{moment}:00Z", "target": target}
            line, head = head.append(record)
            lines.append(line)
    operator = ChainHead("operator", "spans-all")
    for moment in ("2026-09-01T00:00", "2027-02-01T00:00"):
        line, operator = operator.append({"time": f"{moment}:00Z", "reason": "Counted"})
        lines.append(line)
    (tmp_path / "log").write_text("\n".join(reversed(lines)))

    def run(command, *flags):
        assert main(["log", command, str(tmp_path / "log"), *flags]) == 0
        return capsys.readouterr().out.splitlines()

    return run


@pytest.fixture
def in_tokyo():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "JST-9")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.usefixtures("in_tokyo")
@pytest.mark.parametrize("command", ["show", "deletions"])
@pytest.mark.parametrize(
    ("since", "until", "first", "last"),
    [
        ("2026-10-01", "2026-12-31", "2026-10-01T00:00", "2026-12-31T23:30"),
        ("2026-10-31", "2026-10-31", "2026-10-31T12:00", "2026-10-31T12:00"),
        ("2026-10-01T00:00", "2026-12-31t23:30", "2026-10-01T00:00", "2026-12-01T12:00"),
        ("2026-10-01 00:00:00 UTC", "2027-01-01", "2026-10-01T00:00", "2027-01-01T00:00"),
        (
            "2026-10-01T00:00+02:00",
            "2027-01-01T00:00+01:00",
            "2026-09-30T22:30",
            "2026-12-01T12:00",
        ),
    ],
)
def test_period_is_in_utc_and_includes_its_start_and_its_last_date(
    run, command, since, until, first, last
):
    lines = run(command, "-o", "json", "--since", since, "--until", until)
    times = sorted(json.loads(line)["time"][:16] for line in lines)
    assert (times[0], times[-1]) == (first, last)


@pytest.mark.parametrize(
    ("flags", "total", "lists_november"),
    [
        ("", "From 2026-09-30 12:00:00 UTC to 2027-01-01 00:00:00 UTC, 10 deletions", True),
        (
            "--since 2026-01-01 --until 2026-10-31",
            "From 2026-09-30 12:00:00 UTC to 2026-11-01 00:00:00 UTC, 6 deletions",
            False,
        ),
        (
            "--since 2026-11-30 --until 2027-03-31",
            "From 2026-11-30 00:00:00 UTC to 2027-01-01 00:00:00 UTC, 3 deletions",
            True,
        ),
        (
            "--since 2027-01-02",
            "There is no total for this period, because the log covers only 2026-09-30 12:00:00 UTC to 2027-01-01 00:00:00 UTC.",
            False,
        ),
    ],
)
def test_total_names_what_the_log_covers_and_its_long_pauses(run, flags, total, lists_november):
    lines = run("deletions", *flags.split())
    assert any(line.startswith(total) for line in lines), lines
    pauses = [line.partition(". ")[0] for line in lines if "has no decision" in line]
    november = "The log has no decision from 2026-11-01 12:00:00 UTC to 2026-12-01 12:00:00 UTC"
    assert pauses == ([november] if lists_november else [])


@pytest.mark.parametrize(
    ("flags", "remedy"),
    [
        ("--since 2026-12-02 --until 2026-12-01", "--until must be a later time"),
        ("--since 1h --until 2h", "--until must be a later time"),
        ("--until 2026-11-31", "such as 24h"),
        ("--until 2026-W40", "such as 24h"),
        ("--until 9999-12-31", "such as 24h"),
        ("--since 2026-10", "such as 24h"),
        ("--since 2026-10-01+02:00", "such as 24h"),
        ("--since 01.10.2026", "such as 24h"),
        ("--since=", "such as 24h"),
        ("--since 3M", "such as 24h"),
        ("--until 1d3M", "such as 24h"),
    ],
)
def test_unclear_or_empty_period_is_wrong_usage(run, capsys, flags, remedy):
    with pytest.raises(SystemExit) as stopped:
        run("deletions", *flags.split())
    assert (stopped.value.code, remedy in capsys.readouterr().err) == (2, True)
