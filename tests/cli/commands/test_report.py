"""Tests that `kubectl countersign report` gives the same figures from change requests and from the
decision log.
"""

import json
import tracemalloc
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from countersign.cli.commands.report import (
    ReportRow,
    build_report_rows,
    convert_request_to_reported_change,
    read_changes_from_log,
    report_command,
)
from countersign.decision_log.reader import read_records
from countersign.decision_log.record import ChainHead
from countersign.kube.errors import CountersignError
from tests.support.fake_kubectl import install_kubectl_script

KIRO = {
    "agents": ["kiro"],
    "user": "system:serviceaccount:agents:kiro",
    "environments": ["default"],
    "operation": "DELETE",
}


def build_record(time, reason, request="", **more):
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


def build_approval_record(time, request, verdict="Approve", reason="Accepted"):
    return build_record(
        time, reason, request, verdict=verdict, agents=[], user="bob", environments=[]
    )


def build_change_request(asked, outcome, *signatures):
    return {
        "metadata": {"creationTimestamp": f"2026-11-22T{asked}:00Z"},
        "spec": {"requester": {"agents": ["kiro"], "username": "x"}, "environments": ["default"]},
        "status": {
            "outcome": outcome,
            "approvals": [{"at": f"2026-11-22T{at}:00Z"} for at in signatures],
        },
    }


ROW = ReportRow(
    "kiro", "default", requested=4, audit=0, approved=2, rejected=1, median=900.0, longest=1200.0
)


def test_report_counts_outcomes_and_wait_times_from_change_requests():
    requests = [
        build_change_request("10:00", "Executed", "10:05", "10:10"),
        build_change_request("11:00", "Approved", "11:20"),
        build_change_request("12:00", "Rejected"),
        build_change_request("13:00", "Pending", "13:30"),
    ]
    assert build_report_rows(map(convert_request_to_reported_change, requests)) == [ROW]


@pytest.mark.parametrize(
    ("resource", "is_counted"), [("secrets/erase", True), ("pods/exec", True), ("secrets", False)]
)
def test_report_counts_any_access_as_approved_after_its_time_is_over(resource, is_counted):
    request = build_change_request("10:00", "Expired", "10:05")
    request["spec"] |= {"target": {"resource": resource}, "required": 1}
    request["status"]["quorum"] = {"approved": 1, "required": 1}
    assert convert_request_to_reported_change(request).approved is is_counted


def test_report_counts_outcomes_and_wait_times_from_the_decision_log():
    log = [
        build_record("10:00", "Pending", "a"),
        build_record("10:01", "Pending", "a"),
        build_approval_record("10:05", "a"),
        build_approval_record("10:07", "a", reason="Invalid"),
        build_approval_record("10:10", "a"),
        build_record("10:40", "Approved", "a"),
        build_record("11:00", "Pending", "b"),
        build_approval_record("11:20", "b"),
        build_record("11:21", "Approved", "b"),
        build_record("12:00", "Pending", "c"),
        build_approval_record("12:01", "c", verdict="Reject"),
        build_record("13:00", "Pending", "d"),
        build_approval_record("13:30", "d"),
        build_record("14:00", "DryRun", "e", dryRun=True),
        build_record("14:00", "NotGuarded"),
        {"time": "2026-11-22T09:00:00.5Z", "start": {"version": "0.1.0"}},
    ]
    assert build_report_rows(read_changes_from_log(reversed(log))) == [ROW]


@pytest.mark.parametrize(("reason", "rejected"), [("Accepted", False), ("Counted", True)])
def test_report_prefers_counted_votes_to_submitted_ones(reason, rejected):
    log = [
        build_record("10:00", "Pending", "a"),
        build_approval_record("10:05", "a"),
        build_approval_record("10:05", "a", reason="Counted"),
        build_approval_record("10:10", "a", verdict="Reject", reason=reason),
    ]
    for records in (log, log[::-1]):
        [change] = read_changes_from_log(records)
        assert change.rejected is rejected


def test_report_dates_a_change_by_its_first_request():
    """Records may be out of order, because replicas are interleaved or the log is sorted newest
    first.
    """
    log = [
        build_record("11:00", "Pending", "old"),
        build_record("11:01", "Pending", "new"),
        build_record("09:00", "Pending", "old"),
        build_approval_record("09:30", "old"),
    ]
    since = datetime(2026, 11, 22, 10, tzinfo=UTC)
    for records in (log, log[::-1]):
        assert [case.requested_at.minute for case in read_changes_from_log(records, since)] == [1]
        assert [row.requested for row in build_report_rows(read_changes_from_log(records))] == [2]


def test_report_has_no_wait_time_if_the_approval_is_older_than_the_first_logged_request():
    """This happens if the log was rotated in between."""
    [case] = read_changes_from_log(
        [build_approval_record("09:00", "a"), build_record("10:00", "Approved", "a")]
    )
    assert (case.approved, case.signed_at) == (True, None)


@pytest.mark.parametrize("request_of", ["", "delete-{}"], ids=["not held", "held long ago"])
def test_report_on_a_long_log_uses_little_memory(request_of):
    """Irrelevant records are dropped while the log is read."""

    def log():
        link = ChainHead("webhook-a", "p1")
        for number in range(5000):
            line, link = link.append(
                build_record(
                    "10:00", "Pending" if request_of else "NotHeld", request_of.format(number)
                )
            )
            yield line

    tracemalloc.start()
    cases = read_changes_from_log(
        read_records(log(), approval_related_only=True), datetime(2026, 12, 1, tzinfo=UTC)
    )
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert cases == []
    assert peak < 2_000_000, "5000 whole records take 10 MB"


@pytest.mark.parametrize("time", ["later", "2026-11-22T10:00:00", ""])
def test_invalid_record_time_raises_an_error_that_suggests_log_verify(time):
    with pytest.raises(CountersignError, match="log verify"):
        read_changes_from_log([{**build_record("10:00", "Pending", "a"), "time": time}])


def test_audit_mode_counts_each_change_once_and_humans_by_username():
    alice = {"agents": [], "user": "alice", "environments": ["trial"]}
    log = [
        build_record("10:00", "WouldRefuse", **alice),
        build_record("10:01", "WouldRefuse", **alice),
    ]
    expected = ReportRow(
        "alice",
        "trial",
        requested=0,
        audit=1,
        approved=0,
        rejected=0,
        median=None,
        longest=None,
        uncounted=1,
    )
    assert build_report_rows(read_changes_from_log(log)) == [expected]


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
def test_report_shows_what_would_have_been_lost_in_audit_mode(tmp_path, capsys, losses, says):
    log = tmp_path / "log"
    dave = {"agents": [], "user": "dave@corp.example", "environments": ["trial"]}
    now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.5Z}"
    told = [
        {
            **build_record("10:00", "WouldRefuse", str(number), **dave),
            "changeRequest": "",
            "time": now,
            **({} if lost is None else {"losses": lost}),
        }
        for number, lost in enumerate(losses)
    ]
    log.write_text("".join(json.dumps(each) + "\n" for each in told))
    assert report_command(["--log", str(log)]) == 0
    assert capsys.readouterr().out.splitlines()[-1] == f"In Audit mode   dave@corp.example: {says}"


def test_report_covers_only_the_requested_period(tmp_path, capsys):
    log = tmp_path / "log"
    now = datetime.now(UTC)
    times = [f"{now - timedelta(days=days):%Y-%m-%dT%H:%M:%S.5Z}" for days in (1, 8)]
    log.write_text(
        "".join(
            json.dumps({**build_record("10:00", "Pending", time), "time": time}) + "\n"
            for time in times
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
def test_report_warns_if_period_exceeds_change_request_retention(
    tmp_path, monkeypatch, capsys, since, told
):
    """Otherwise users would mistake one week's figures for a month's."""
    install_kubectl_script(tmp_path, monkeypatch, """echo '{"items": []}'""")
    assert report_command(since) == 0
    assert ("keepEnded" in capsys.readouterr().out) is told
