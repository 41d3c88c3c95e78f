"""A warning for people who delete a Reviewer, while there is time to register another one."""

from dataclasses import replace

import pytest

from countersign.api.names import GROUP
from countersign.api.types import ApprovalRules, Registration
from countersign.policies.unprotect_warning import leaving_policies
from tests.policies._cluster import ADMIN, SITE
from tests.support.admission import Ask, refusals
from tests.support.objects import environment, person

CLOSED = environment(registration=Registration.CLOSED)
STUCK = "too few reviewers are left"


def reviewer(name, keys=({"name": "main"},)):
    return {"metadata": {"name": name}, "spec": {"usernames": [name], "keys": list(keys)}}


def warnings(ask, names, *environments):
    """`names`: who is registered; in capitals, without a key."""
    people = [person(name.lower(), keys=() if name.isupper() else None) for name in names.split()]
    return refusals(leaving_policies(SITE, environments or [CLOSED], people, agents=False), ask)


def deleting(name):
    return Ask(ADMIN, "DELETE", "reviewers", group=GROUP, old=reviewer(name))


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
def test_the_fewer_are_left_the_graver(names, said):
    found = warnings(deleting("bob"), names)
    assert [said in each for each in found] == ([True] if said else [])


def test_taking_the_last_key_is_the_same_and_any_other_change_is_not():
    old = reviewer("bob", [{"name": "old"}, {"name": "new"}])
    for keys, grave in (([], True), ([{"name": "new"}], False)):
        ask = Ask(ADMIN, "UPDATE", "reviewers", group=GROUP, object=reviewer("bob", keys), old=old)
        assert bool(warnings(ask, "alice bob")) is grave


def test_the_strictest_environment_counts():
    strict = replace(CLOSED, approvals=ApprovalRules(required=2))
    assert (
        STUCK
        in warnings(
            deleting("bob"),
            "alice bob carol",
            CLOSED,
            replace(strict, meta=replace(strict.meta, name="prod")),
        )[0]
    )


def test_while_people_can_register_freely_there_is_nothing_to_warn_of():
    assert warnings(deleting("bob"), "alice bob", environment()) == []
