"""Tests for quorums: how many reviewers are needed, for which environments and within what time,
and what ends a round.
"""

from dataclasses import replace
from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Losses, Requester, Subject, SubjectKind
from countersign.decision.identify import Agent, Human
from countersign.decision.quorum import RequestPhase, count_approvals, evaluate_change_request
from tests.decision._signed import (
    BOTH,
    LATER,
    ONE,
    PEOPLE,
    SRE,
    TEAMS,
    TWO,
    WEB,
    compute_request_state,
)
from tests.support.objects import (
    HOUR,
    KIRO,
    MINUTE,
    NOW,
    build_approval,
    build_change_request,
    build_environment,
    build_identity,
    build_person,
    build_snapshot,
    get_software_key,
)

T1, T2, T3 = (NOW + count * MINUTE for count in (1, 2, 3))


SECOND = timedelta(seconds=1)
HUMAN = Requester("erin@example.com", "erin@example.com")
BY_KIRO = ONE.requester
SHARED_BY_GROUP = build_identity("kiro", Subject(SubjectKind.GROUP, "bots"), shared=True)
SHARED_BY_NAME = build_identity(
    "all", Subject(SubjectKind.SERVICE_ACCOUNT, "*", "agents"), shared=True
)


# ── the quorum ────────────────────────────────────────────────────────────────────────────────────


def test_two_approvals_by_one_reviewer_count_once():
    twice = compute_request_state(
        TWO, build_approval(TWO, name="first"), build_approval(TWO, name="second")
    )
    assert twice.phase is RequestPhase.PENDING
    assert "each person counts once" in twice.tally.invalid["second"]
    keys = (get_software_key("bob"), get_software_key("spare"))
    with_two_keys = compute_request_state(
        TWO,
        build_approval(TWO, name="a"),
        build_approval(TWO, name="b", key=get_software_key("spare")),
        build_person("bob", keys=keys),
    )
    assert with_two_keys.phase is RequestPhase.PENDING


def test_approving_again_does_not_extend_the_validity_window():
    bob = build_person("bob", keys=(get_software_key("bob"), get_software_key("spare")))
    again = (
        build_approval(ONE, name="a", at=T1),
        build_approval(ONE, name="b", at=T3, key=get_software_key("spare")),
    )
    assert compute_request_state(ONE, *again, bob).tally.quorum_at == T1


def test_one_key_registered_for_two_reviewers_counts_once():
    """Registration denies a duplicate key, but two concurrent registrations could both pass."""
    found = compute_request_state(
        TWO,
        build_approval(TWO),
        build_approval(TWO, "twin", key=get_software_key("bob")),
        build_person("bob"),
        build_person("twin", keys=(get_software_key("bob"),)),
    )
    assert found.phase is RequestPhase.PENDING
    assert "each key counts once" in found.tally.invalid[f"{TWO.meta.name}-twin"]


def test_reviewers_later_approval_counts_if_their_first_is_invalid():
    found = compute_request_state(
        ONE,
        build_approval(ONE, name="a", key=get_software_key("lost")),
        build_approval(ONE, name="b", at=NOW + 2 * MINUTE),
    )
    assert [vote.approval for vote in found.tally.votes] == ["b"]


def test_change_request_keeps_its_quorum_when_the_environment_later_requires_fewer_approvals():
    assert (
        compute_request_state(TWO, build_approval(TWO), build_environment(required=1)).phase
        is RequestPhase.PENDING
    )


def test_each_environment_needs_its_quorum_and_one_approval_can_serve_several():
    only_sre = compute_request_state(BOTH, build_approval(BOTH), SRE, WEB, *TEAMS)
    assert only_sre.phase is RequestPhase.PENDING
    assert {
        each.environment: each.has_enough_approvals for each in only_sre.tally.environments
    } == {
        "a": True,
        "b": False,
    }
    assert (
        compute_request_state(
            BOTH, build_approval(BOTH), build_approval(BOTH, "carol"), SRE, WEB, *TEAMS
        ).phase
        is RequestPhase.USABLE
    )
    assert (
        compute_request_state(BOTH, build_approval(BOTH, "dave"), SRE, WEB, *TEAMS).phase
        is RequestPhase.USABLE
    )


def test_approval_that_no_environment_accepts_does_not_count_to_the_total():
    strangers = build_person("carol", teams=("web",))
    found = compute_request_state(
        TWO,
        build_approval(TWO),
        build_approval(TWO, "carol"),
        build_environment(teams=("sre",)),
        build_person("bob", teams=("sre",)),
        strangers,
    )
    assert found.phase is RequestPhase.PENDING
    assert [vote.reviewer for vote in found.tally.votes] == ["bob"]


def test_environments_that_match_now_apply_in_addition_to_those_named_in_the_request():
    more = build_environment("more", required=2)
    assert compute_request_state(ONE, build_approval(ONE)).phase is RequestPhase.USABLE
    assert (
        compute_request_state(ONE, build_approval(ONE), environments=(more,)).phase
        is RequestPhase.PENDING
    )
    gone = build_change_request(environments=("default", "gone"), required=1)
    assert compute_request_state(gone, build_approval(gone)).phase is RequestPhase.USABLE


def test_quorum_stored_in_the_request_applies_when_its_environments_were_deleted():
    bare = build_change_request(environments=("gone",), required=2)
    waiting = compute_request_state(bare, build_approval(bare))
    assert waiting.phase is RequestPhase.PENDING
    assert waiting.tally.remaining_reviewers == ("carol", "dave")
    assert (
        compute_request_state(bare, build_approval(bare), build_approval(bare, "carol")).phase
        is RequestPhase.USABLE
    )


@pytest.mark.parametrize(
    ("requester", "objects", "who", "required"),
    [
        (HUMAN, (), None, 2),
        (HUMAN, (*PEOPLE, build_person("erin")), None, 1),
        (Requester(KIRO, KIRO, ("kiro",), ("alice",)), (), None, 1),
        (
            Requester("system:serviceaccount:ci:deployer", "system:serviceaccount:ci:deployer"),
            (),
            None,
            2,
        ),
        (Requester("admin", "admin", ("kiro",), ("admin",)), (), Human("admin", ""), 2),
        (BY_KIRO, (SHARED_BY_GROUP,), None, 2),
        (BY_KIRO, (SHARED_BY_NAME,), None, 2),
        (BY_KIRO, (), Agent(KIRO, ("kiro",), ("alice",), KIRO, shared=True), 2),
    ],
)
def test_requester_who_may_be_a_reviewer_needs_one_extra_approval(
    requester, objects, who, required
):
    request = build_change_request(requester=requester)
    assert (
        count_approvals(request, build_snapshot(request, *objects), now=LATER, who=who).required
        == required
    )
    assert compute_request_state(request, build_approval(request), *objects, who=who).phase is (
        RequestPhase.USABLE if required == 1 else RequestPhase.PENDING
    )
    assert (
        compute_request_state(
            request, build_approval(request), build_approval(request, "carol"), *objects, who=who
        ).phase
        is RequestPhase.USABLE
    )


# ── time ──────────────────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("now", "phase"),
    [
        (T2 - SECOND, RequestPhase.USABLE),  # Our clock is behind the API server's.
        (T2 + HOUR - SECOND, RequestPhase.USABLE),
        (T2 + HOUR, RequestPhase.ENDED),
        (ONE.expires_at, RequestPhase.ENDED),
    ],
)
def test_validity_window_starts_with_the_approval_that_completes_the_quorum(now, phase):
    signed = (
        build_approval(TWO, at=T2),
        build_approval(TWO, "carol", at=T1),
        build_approval(TWO, "dave", at=T3),
    )
    found = compute_request_state(TWO, *signed, now=now)
    assert found.phase is phase
    assert found.tally.quorum_at == T2, "more signatures do not move it"
    assert bool(found.why) is (phase is RequestPhase.ENDED)


def test_time_when_quorum_was_reached_is_recomputed_when_an_approval_stops_counting():
    signed = (
        build_approval(TWO, at=T1),
        build_approval(TWO, "carol", at=T2),
        build_approval(TWO, "dave", at=T3),
    )
    revoked = (build_person("bob", keys=()), build_person("carol"), build_person("dave"))
    assert compute_request_state(TWO, *signed).tally.quorum_at == T2
    assert compute_request_state(TWO, *signed, *revoked).tally.quorum_at == T3


def test_simultaneous_approvals_are_ordered_by_name():
    found = compute_request_state(
        TWO,
        build_approval(TWO, "dave", name="b", at=T1),
        build_approval(TWO, name="a", at=T1),
        build_approval(TWO, "carol", name="c", at=T1),
    )
    assert [vote.approval for vote in found.tally.votes] == ["a", "b", "c"]


def test_approval_lasts_for_the_shortest_period_of_any_environment_and_ends_with_the_request():
    short, long = (
        build_environment("a", use_within=10 * MINUTE),
        build_environment("b", use_within=100 * HOUR),
    )
    request = build_change_request(environments=("a", "b"))
    assert (
        compute_request_state(
            request, build_approval(request, at=T1), short, long
        ).tally.usable_until
        == T1 + 10 * MINUTE
    )
    assert (
        compute_request_state(request, build_approval(request, at=T1), long).tally.usable_until
        == request.expires_at
    )


def test_request_ends_at_its_expiry_time():
    assert compute_request_state(ONE, now=ONE.expires_at - SECOND).phase is RequestPhase.PENDING
    ended = compute_request_state(ONE, now=ONE.expires_at)
    assert (ended.phase, ended.why) == (RequestPhase.ENDED, "it expired at 2026-11-23 12:00:00 UTC")


# ── rejection and losses ──────────────────────────────────────────────────────────────────────────


def test_counted_rejection_ends_the_request_even_if_its_reviewer_is_removed():
    no = replace(
        build_approval(ONE, "carol", verdict=ReviewerVerdict.REJECT, at=T3),
        comment="we need it",
        counted=True,
    )
    for people in (
        PEOPLE,
        (build_person("bob"),),
        (build_person("bob"), build_person("carol", keys=())),
    ):
        found = compute_request_state(
            ONE, build_approval(ONE), build_approval(ONE, "dave"), no, *people
        )
        assert (found.phase, found.why) == (RequestPhase.REJECTED, "carol rejected it")
        assert found.tally.rejection == no
        assert "carol" not in {vote.reviewer for vote in found.tally.votes}


@pytest.mark.parametrize(
    ("now", "signed", "more"),
    [
        (Losses(2, 1), Losses(2, 1), False),
        (Losses(1, 0), Losses(2, 1), False),
        (Losses(3, 1), Losses(2, 1), True),
        (Losses(2, 2), Losses(2, 1), True),
        (Losses(0, 2), Losses(9, 1), True),
        (Losses(1, None), Losses(None, None), True),
        (Losses(None, None), Losses(None, None), False),
        (None, Losses(0, 0), False),
    ],
)
def test_approved_request_ends_when_the_deletion_would_destroy_more_than_was_approved(
    now, signed, more
):
    request = build_change_request(losses=signed)
    assert compute_request_state(request, build_approval(request), losses=now).phase is (
        RequestPhase.ENDED if more else RequestPhase.USABLE
    )


# ── Property test ──

NAMES = ("alice", "bob", "carol", "dave")


@given(
    signers=st.lists(
        st.tuples(st.sampled_from(NAMES), st.integers(0, 120), st.sampled_from(NAMES)), max_size=6
    ),
    required=st.integers(1, 3),
    gone=st.sets(st.sampled_from(NAMES), max_size=2),
    minutes=st.integers(0, 200),
)
def test_request_allows_the_change_exactly_when_enough_reviewers_approved_in_time(
    signers, required, gone, minutes
):
    """This compares with an independent count over (reviewer, time, key), of those who are not
    sponsors and are still registered with that key.
    """
    request = build_change_request(required=required)
    approvals = [
        build_approval(
            request, who, at=NOW + at * MINUTE, key=get_software_key(key), name=f"a{index}"
        )
        for index, (who, at, key) in enumerate(signers)
    ]
    people = [build_person(name) for name in NAMES if name not in gone] or [build_person("zoe")]
    now = NOW + minutes * MINUTE
    good = [
        (at, index, who)
        for index, (who, at, key) in enumerate(signers)
        if who == key and who != "alice" and who not in gone
    ]
    firsts = {}
    for at, _, who in sorted(good):
        firsts.setdefault(who, at)
    times = sorted(firsts.values())
    expected = len(times) >= required and now < NOW + times[required - 1] * MINUTE + HOUR
    found = evaluate_change_request(request, build_snapshot(request, *approvals, *people), now)
    assert (found.phase is RequestPhase.USABLE) is expected
