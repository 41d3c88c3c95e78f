"""`kubectl countersign report`: change requests and the decision log tell the same story."""

import json
import tracemalloc
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from countersign.cli.commands.report import Row, case_of, cases_in_log, report_command, rows_of
from countersign.decision_log.reader import records_in
from countersign.decision_log.record import Link
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import install

KIRO = {
    "agents": ["kiro"],
    "user": "system:serviceaccount:agents:kiro",
    "environments": ["default"],
    "operation": "DELETE",
}


def record(time, reason, request="", **more):
    day = f"2026-11-22T{time}:00.000001Z"
    return {
        "time": day,
        "decision": "Refuse",
        "reason": reason,
        "changeRequest": request,
        "target": {"name": request},
        **KIRO,
        **more,
    }


def signed(time, request, verdict="Approve", reason="Accepted"):
    return record(time, reason, request, verdict=verdict, agents=[], user="bob", environments=[])


def change_request(asked, outcome, *signatures):
    return {
        "metadata": {"creationTimestamp": f"2026-11-22T{asked}:00Z"},
        "spec": {"requester": {"agents": ["kiro"], "username": "x"}, "environments": ["default"]},
        "status": {
            "outcome": outcome,
            "approvals": [{"at": f"2026-11-22T{at}:00Z"} for at in signatures],
        },
    }


ROW = Row("kiro", "default", held=4, audit=0, approved=2, rejected=1, median=900.0, longest=1200.0)


def test_from_change_requests():
    requests = [
        change_request("10:00", "Executed", "10:05", "10:10"),
        change_request("11:00", "Approved", "11:20"),
        change_request("12:00", "Rejected"),
        change_request("13:00", "Pending", "13:30"),
    ]
    assert rows_of(map(case_of, requests)) == [ROW]


def test_from_the_decision_log():
    log = [
        record("10:00", "Pending", "a"),
        record("10:01", "Pending", "a"),
        signed("10:05", "a"),
        signed("10:07", "a", reason="Invalid"),
        signed("10:10", "a"),
        record("10:40", "Approved", "a"),
        record("11:00", "Pending", "b"),
        signed("11:20", "b"),
        record("11:21", "Approved", "b"),
        record("12:00", "Pending", "c"),
        signed("12:01", "c", verdict="Reject"),
        record("13:00", "Pending", "d"),
        signed("13:30", "d"),
        record("14:00", "DryRun", "e", dryRun=True),
        record("14:00", "NotGuarded"),
        {"time": "2026-11-22T09:00:00.5Z", "start": {"version": "0.1.0"}},
    ]
    assert rows_of(cases_in_log(reversed(log))) == [ROW]


def test_a_change_counts_when_it_was_first_asked_for():
    """The records of replicas are mixed, or come newest first."""
    log = [
        record("11:00", "Pending", "old"),
        record("11:01", "Pending", "new"),
        record("09:00", "Pending", "old"),
        signed("09:30", "old"),
    ]
    since = datetime(2026, 11, 22, 10, tzinfo=UTC)
    for records in (log, log[::-1]):
        assert [case.asked.minute for case in cases_in_log(records, since)] == [1]
        assert [row.held for row in rows_of(cases_in_log(records))] == [2]


def test_a_signature_from_before_the_first_record_tells_no_time():
    """The log was rotated in between."""
    [case] = cases_in_log([signed("09:00", "a"), record("10:00", "Approved", "a")])
    assert (case.approved, case.signed) == (True, None)


@pytest.mark.parametrize("request_of", ["", "delete-{}"], ids=["not held", "held long ago"])
def test_a_long_log_takes_little_memory(request_of):
    """What does not count is dropped while it is read."""

    def log():
        link = Link("webhook-a", "p1")
        for number in range(5000):
            line, link = link.append(
                record("10:00", "Pending" if request_of else "NotHeld", request_of.format(number))
            )
            yield line

    tracemalloc.start()
    cases = cases_in_log(records_in(log(), held=True), datetime(2026, 12, 1, tzinfo=UTC))
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert cases == []
    assert peak < 2_000_000, "5000 whole records take 10 MB"


@pytest.mark.parametrize("time", ["later", "2026-11-22T10:00:00", ""])
def test_a_changed_time_is_said(time):
    with pytest.raises(CountersignError, match="log verify"):
        cases_in_log([{**record("10:00", "Pending", "a"), "time": time}])


def test_audit_mode_counts_a_change_once_and_people_by_their_name():
    alice = {"agents": [], "user": "alice", "environments": ["trial"]}
    log = [record("10:00", "WouldRefuse", **alice), record("10:01", "WouldRefuse", **alice)]
    expected = Row(
        "alice",
        "trial",
        held=0,
        audit=1,
        approved=0,
        rejected=0,
        median=None,
        longest=None,
        uncounted=1,
    )
    assert rows_of(cases_in_log(log)) == [expected]


@pytest.mark.parametrize(
    ("losses", "says"),
    [
        (
            (
                {"volumes": 0, "loadBalancers": 0},
                {"volumes": 2.0, "loadBalancers": 0},
                {"volumes": 0},
            ),
            "3 would have been denied by trial, 1 of them with 2 volumes",
        ),
        (
            ({"volumes": 1}, {"volumes": 2, "loadBalancers": 1}),
            "2 would have been denied by trial, 2 of them with 3 volumes, 1 load balancer",
        ),
        (({"volumes": 0},), "1 would have been denied by trial, none of them with a volume"),
        (
            (None, {}, {"volumes": 1}),
            "3 would have been denied by trial, 1 of them with 1 volume, 2 with unknown losses",
        ),
    ],
    ids=["some", "all", "none", "older versions, and what is not counted"],
)
def test_a_trial_says_what_would_have_been_lost(tmp_path, capsys, losses, says):
    log = tmp_path / "log"
    dave = {"agents": [], "user": "dave@corp.example", "environments": ["trial"]}
    now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.5Z}"
    told = [
        {
            **record("10:00", "WouldRefuse", str(number), **dave),
            "changeRequest": "",
            "time": now,
            **({} if lost is None else {"losses": lost}),
        }
        for number, lost in enumerate(losses)
    ]
    log.write_text("".join(json.dumps(each) + "\n" for each in told))
    assert report_command(["--log", str(log)]) == 0
    assert capsys.readouterr().out.splitlines()[-1] == f"In Audit mode   dave@corp.example: {says}"


def test_the_command_looks_back_so_far(tmp_path, capsys):
    log = tmp_path / "log"
    now = datetime.now(UTC)
    times = [f"{now - timedelta(days=days):%Y-%m-%dT%H:%M:%S.5Z}" for days in (1, 8)]
    log.write_text(
        "".join(
            json.dumps({**record("10:00", "Pending", time), "time": time}) + "\n" for time in times
        )
    )
    assert report_command(["--log", str(log)]) == 0
    title, row = capsys.readouterr().out.splitlines()
    assert title.split()[:4] == ["REQUESTER", "ENVIRONMENTS", "DENIED", "AUDIT"]
    assert row.split() == ["kiro", "default", "1", "0", "0", "0", "-", "-"]
    assert report_command(["--log", str(log), "--since=30d", "-o", "json"]) == 0
    [found] = json.loads(capsys.readouterr().out)
    assert report_command(["--log", str(log), "--since=30d", "-o", "yaml"]) == 0
    assert yaml.safe_load(capsys.readouterr().out) == [found]
    assert (found["held"], found["environments"], found["medianSecondsToSign"]) == (
        2,
        ["default"],
        None,
    )
    assert report_command(["--log", str(log), "--since=1h"]) == 0
    assert capsys.readouterr().out.startswith("No change was denied or required approval since ")


@pytest.mark.parametrize(
    ("since", "told"), [((), False), (("--since=30d",), True)], ids=["a week", "a month"]
)
def test_the_cluster_says_how_long_it_keeps_requests(tmp_path, monkeypatch, capsys, since, told):
    """Otherwise a week's numbers pass for a month's."""
    install(tmp_path, monkeypatch, """echo '{"items": []}'""")
    assert report_command(since) == 0
    assert ("keepEnded" in capsys.readouterr().out) is told
