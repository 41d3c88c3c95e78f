from datetime import timedelta

import pytest

from countersign.cli.commands.doctor.setup import FindingState
from countersign.kube.times import format_time, render_time
from tests.cli.commands._team import NOW, build_team, check, get_spec
from tests.support.objects import get_software_key

DAY = timedelta(days=1)


def build_expiring_team(**days):
    cluster = build_team()
    for name, left in days.items():
        get_spec(cluster, "reviewers", name)["keys"][0]["notAfter"] = render_time(NOW + left * DAY)
    return cluster


def list_warnings(cluster):
    findings = [finding for finding in check(cluster) if "Keys expire" in finding.message]
    assert all(finding.state is FindingState.CHECK and not finding.bypass for finding in findings)
    return [line for finding in findings for line in finding.details]


def describe(days, names):
    time = format_time(NOW + days * DAY)
    return f"environment default, from {time}. Reviewers to renew: {names}."


@pytest.mark.parametrize(
    ("days", "warnings"),
    [
        pytest.param({}, [], id="no key expires"),
        pytest.param({"bob": 1}, [], id="one is spare"),
        pytest.param({"bob": 1, "carol": 15}, [], id="not yet"),
        pytest.param({"bob": 1, "carol": 14}, [describe(14, "bob, carol")], id="in 14 days"),
        pytest.param(
            {"alice": 9, "bob": 2, "carol": 5}, [describe(5, "alice, bob, carol")], id="all"
        ),
        pytest.param({"bob": -1, "carol": -1}, [], id="too few, but none expires"),
        pytest.param({"alice": 3, "bob": -1, "carol": -1}, [describe(3, "alice")], id="the last"),
    ],
)
def test_doctor_warns_before_keys_leave_too_few_reviewers(days, warnings):
    assert list_warnings(build_expiring_team(**days)) == warnings


def test_reviewer_with_a_lasting_second_key_stays_eligible():
    cluster = build_expiring_team(bob=1, carol=1)
    spare = {"name": "spare", "publicKey": get_software_key("spare").public_key}
    get_spec(cluster, "reviewers", "bob")["keys"].append(spare)
    assert list_warnings(cluster) == []


def test_only_the_required_team_counts():
    cluster = build_expiring_team(bob=2)
    get_spec(cluster, "protectedenvironments", "default")["approvals"]["teams"] = ["sre"]
    for name in ("bob", "carol"):
        get_spec(cluster, "reviewers", name)["teams"] = ["sre"]
    assert list_warnings(cluster) == [describe(2, "bob")]


def test_two_reviewers_of_one_person_count_once():
    cluster = build_expiring_team(alice=2)
    get_spec(cluster, "reviewers", "carol")["usernames"].append("bob@example.com")
    assert list_warnings(cluster) == [describe(2, "alice")]
