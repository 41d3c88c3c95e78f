"""People who delete one of the last Reviewers get a warning while they can still register another."""

from dataclasses import replace

import pytest

from countersign.api.names import GROUP
from countersign.api.types import ApprovalRules, Registration
from countersign.policies.unprotect_warning import build_lost_protection_warning_policies
from tests.policies._cluster import ADMIN, SITE
from tests.support.admission import SimulatedRequest, collect_denials
from tests.support.objects import build_environment, build_person

CLOSED = build_environment(registration=Registration.CLOSED)
STUCK = "too few reviewers are left"


def build_reviewer(name, keys=({"name": "main"},)):
    return {"metadata": {"name": name}, "spec": {"usernames": [name], "keys": list(keys)}}


def collect_warnings(ask, names, *environments):
    """`names` lists the registered reviewers. A name in capitals is a reviewer without a key."""
    people = [
        build_person(name.lower(), keys=() if name.isupper() else None) for name in names.split()
    ]
    return collect_denials(
        build_lost_protection_warning_policies(
            SITE, environments or [CLOSED], people, agents=False
        ),
        ask,
    )


def build_reviewer_deletion(name):
    return SimulatedRequest(ADMIN, "DELETE", "reviewers", group=GROUP, old=build_reviewer(name))


@pytest.mark.parametrize(
    ("names", "said"),
    [
        ("alice bob carol dave", ""),
        (
            "alice bob carol",
            "without bob, 2 of the reviewers can approve in the environment default. If you remove one more, ",
        ),
        ("alice bob", STUCK),
        ("ALICE bob carol", "without bob, 1 of the reviewers can approve"),
        ("bob", STUCK),
    ],
)
def test_warning_gets_more_severe_as_fewer_reviewers_remain(names, said):
    found = collect_warnings(build_reviewer_deletion("bob"), names)
    assert [said in each for each in found] == ([True] if said else [])


def test_removing_a_reviewers_last_key_warns_but_other_updates_do_not():
    old = build_reviewer("bob", [{"name": "old"}, {"name": "new"}])
    for keys, grave in (([], True), ([{"name": "new"}], False)):
        ask = SimulatedRequest(
            ADMIN, "UPDATE", "reviewers", group=GROUP, object=build_reviewer("bob", keys), old=old
        )
        assert bool(collect_warnings(ask, "alice bob")) is grave


def test_last_reviewer_warning_uses_the_strictest_environments_quorum():
    strict = replace(CLOSED, approvals=ApprovalRules(required=2))
    assert (
        STUCK
        in collect_warnings(
            build_reviewer_deletion("bob"),
            "alice bob carol",
            CLOSED,
            replace(strict, meta=replace(strict.meta, name="prod")),
        )[0]
    )


def test_no_last_reviewer_warning_while_reviewers_can_still_be_added_without_approval():
    assert collect_warnings(build_reviewer_deletion("bob"), "alice bob", build_environment()) == []
