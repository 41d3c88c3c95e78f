"""Whose approval is still missing, if a change request has several environments."""

from dataclasses import replace

import pytest

from countersign.api.shortfalls import Shortfall, describe_shortfalls
from countersign.decision.denial import DenialContext, deny_pending_approval
from countersign.decision.identify import Agent, Human
from tests.decision._signed import compute_request_state
from tests.support.authenticator import SoftwareAuthenticator
from tests.support.objects import (
    KIRO,
    build_approval,
    build_change_request,
    build_environment,
    build_person,
)

DEFAULT = build_environment()
OWNERS = build_environment("shop", teams=("owners",))
SECURITY = build_environment("pci", teams=("security",))
PEOPLE = (
    build_person("bob"),
    build_person("carol"),
    build_person("pat", teams=("owners",)),
    build_person("paul", teams=("owners",)),
    build_person("sam", teams=("security",), keys=(SoftwareAuthenticator(),)),
)
AGENT = Agent(KIRO, ("kiro",), ("alice",), KIRO)


def evaluate(environments, approvers=(), people=PEOPLE, required=1):
    names = tuple(environment.meta.name for environment in environments)
    request = build_change_request(environments=names, required=required)
    approvals = [build_approval(request, name) for name in approvers]
    state = compute_request_state(request, *environments, *people, *approvals)
    assert [vote.reviewer for vote in state.tally.votes] == list(approvers)
    return request, state


def deny(who, request, state):
    context = DenialContext(who, "DELETE", request.target, "prod")
    return deny_pending_approval(context, request, state).message


CASES = {
    "no team": ((DEFAULT,), (), "bob carol pat paul sam"),
    "one team": ((DEFAULT, OWNERS), (), "pat paul"),
    "one team, after an outsider": ((DEFAULT, OWNERS), ("bob",), "pat paul"),
    "quorum reached": ((DEFAULT, OWNERS), ("pat",), ""),
    "two teams": ((DEFAULT, OWNERS, SECURITY), (), "pat paul sam"),
    "two teams, after one": ((DEFAULT, OWNERS, SECURITY), ("pat",), "sam"),
    "default needs more than the team": ((build_environment(required=2), OWNERS), (), "bob carol pat paul sam"),
    "default needs more, after an outsider": ((build_environment(required=2), OWNERS), ("bob",), "pat paul"),
    "default needs more, after the team": ((build_environment(required=2), OWNERS), ("pat",), "bob carol paul sam"),
    "either team, and one of them": ((build_environment(teams=("owners", "security")), SECURITY), (), "sam"),
    "hardware keys": ((DEFAULT, build_environment("pci", hardware_keys_only=True)), (), "sam"),
    "a team without members": ((DEFAULT, build_environment("db", teams=("dba",))), (), ""),
}  # fmt: skip


@pytest.mark.parametrize(("environments", "approvers", "expected"), CASES.values(), ids=CASES)
def test_only_reviewers_whose_approval_would_help_remain(environments, approvers, expected):
    _, state = evaluate(environments, approvers)
    assert list(state.tally.remaining_reviewers) == expected.split()


def test_any_reviewer_helps_if_only_the_requests_own_quorum_is_unmet():
    _, state = evaluate((DEFAULT, OWNERS), ("pat",), required=2)
    assert state.tally.shortfalls == ()
    assert state.tally.remaining_reviewers == ("bob", "carol", "paul", "sam")


def test_second_reviewer_of_a_person_who_has_approved_does_not_remain():
    twin = replace(build_person("pat-2", teams=("security",)), usernames=("Pat@example.com",))
    _, state = evaluate((OWNERS, SECURITY), ("pat",), (*PEOPLE, twin))
    assert state.tally.remaining_reviewers == ("sam",)


def test_denial_names_each_unmet_environment_with_its_team():
    environments = (DEFAULT, OWNERS, SECURITY)
    assert (
        "\nIt needs 1 approval (0 of 1). Environment pci lacks 1 approval from team security. "
        "Environment shop lacks 1 approval from team owners. You may"
    ) in deny(AGENT, *evaluate(environments))
    message = deny(Human("dave", "dave"), *evaluate(environments, ("pat",)))
    assert "UTC). Environment pci lacks 1 approval from team security. It would" in message
    assert "Who can approve: sam. " in message
    assert "Too few reviewers" not in message


def test_denial_says_that_a_team_has_too_few_reviewers_although_others_are_eligible():
    two = build_environment("pci", teams=("security",), required=2)
    assert "Too few reviewers" in deny(Human("dave", "dave"), *evaluate((DEFAULT, two)))


def test_shortfall_names_all_its_conditions():
    shortfall = Shortfall("pci", 2, ("audit", "security"), hardware_keys_only=True)
    assert describe_shortfalls([shortfall]) == [
        "Environment pci lacks 2 approvals from any of the teams audit, security, with a hardware key."
    ]


def test_only_five_shortfalls_are_described():
    shortfalls = [Shortfall(f"e{number}", 1, (), hardware_keys_only=True) for number in range(64)]
    assert describe_shortfalls(shortfalls)[4:] == [
        "Environment e4 lacks 1 approval with a hardware key.",
        "More environments are listed in the request's status.shortfalls.",
    ]
