"""Tests that registration closes permanently. From then on, adding a reviewer requires other
reviewers' approval.
"""

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Registration
from countersign.decision.registration import do_new_reviewers_need_approval
from tests.support.objects import (
    NOW,
    build_approval,
    build_change_request,
    build_environment,
    build_person,
    build_snapshot,
)

ONE, TWO = build_change_request(), build_change_request(required=2)


@pytest.mark.parametrize(
    ("objects", "closed"),
    [
        pytest.param((build_environment(),), False, id="nothing has happened yet"),
        pytest.param((build_environment(registration=Registration.OPEN),), False, id="open"),
        pytest.param(
            (build_environment(registration=Registration.CLOSED),), True, id="closed by its field"
        ),
        pytest.param((build_environment("other"),), True, id="default is missing"),
        pytest.param(
            (build_environment(), TWO, build_approval(TWO)), False, id="one signature of two"
        ),
        pytest.param(
            (build_environment(), TWO, build_approval(TWO), build_approval(TWO, name="again")),
            False,
            id="one person twice",
        ),
        pytest.param(
            (
                build_environment(),
                TWO,
                build_approval(TWO),
                build_approval(TWO, "carol", verdict=ReviewerVerdict.REJECT),
            ),
            False,
            id="one and a rejection",
        ),
        pytest.param(
            (build_environment(), TWO, build_approval(TWO), build_approval(TWO, "carol")),
            True,
            id="approved",
        ),
        pytest.param(
            (build_environment(registration=Registration.OPEN), ONE, build_approval(ONE)),
            True,
            id="approved, field open",
        ),
        pytest.param(
            (
                build_environment(),
                ONE,
                build_approval(ONE),
                build_person("carol"),
                build_person("dave"),
            ),
            True,
            id="the signer was removed since",
        ),
        pytest.param(
            (
                build_environment(),
                ONE,
                build_approval(ONE),
                build_person("bob", keys=()),
                build_person("carol"),
                build_person("dave"),
            ),
            True,
            id="so were the signer's keys",
        ),
        pytest.param(
            (build_environment(), ONE, build_approval(ONE), build_person("bob")),
            False,
            id="nobody else could sign for a second person",
        ),
        pytest.param(
            (build_environment(registration=Registration.CLOSED), build_person("bob")),
            True,
            id="once closed, few people open nothing",
        ),
        pytest.param(
            (
                build_environment(),
                build_environment("sre", teams=("sre",)),
                ONE,
                build_approval(ONE),
            ),
            False,
            id="nobody could sign for a team's first person",
        ),
    ],
)
def test_initial_reviewer_setup_ends_once_enough_reviewers_could_approve_a_new_one(objects, closed):
    assert do_new_reviewers_need_approval(build_snapshot(*objects), NOW) is closed
