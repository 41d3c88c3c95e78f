"""How many change requests one requester may have open: past it a refusal of its own, and nothing
is written (docs/rules.md, Limits).
"""

import re
from datetime import timedelta

import pytest

from countersign.decision.response import Reason
from tests.support.metrics import shown
from tests.support.objects import HOUR, MINUTE, user
from tests.support.replicas import KIRO_USER, cause, request_in
from tests.support.world import path_of


@pytest.fixture
def small(story):
    """A replica that lets three wait."""
    return story.replica(max_open_requests=3)


def fill(story, replica, count, *, by=KIRO_USER, first=0):
    answers = []
    for number in range(first, first + count):
        story.namespace(f"team-{number}")
        answers.append(story.delete(f"team-{number}", by=by, at=replica))
    return answers


def reasons(answers):
    return [answer.reason for answer in answers]


def test_past_the_limit_nothing_is_opened_and_the_refusal_says_so(story, small):
    assert reasons(fill(story, small, 5)) == [Reason.PENDING] * 3 + [Reason.LIMITED] * 2
    assert len(story.world.requests()) == 3
    answer = story.delete("team-4", at=small)
    assert (answer.allowed, answer.code) == (False, 403)
    assert (cause(answer, "outcome"), cause(answer, "waiting"), cause(answer, "limit")) == (
        "Limited",
        "3",
        "3",
    )
    assert cause(answer, "humanActionRequired") == "true"
    assert not cause(answer, "pollSeconds")
    first, second, _ = answer.message.splitlines()
    assert first.startswith(
        "TOO MANY OPEN CHANGE REQUESTS: tell the person you work for, and end this task here."
    )
    assert (
        'Not deleted: namespace "team-4" on prod-eu-1. No change request was created for it'
        in first
    )
    assert second.startswith("3 change requests of this requester are pending, and the limit is 3.")
    assert all(request.meta.name in answer.message for request in story.world.requests())
    assert answer.audit["reason"] == "Limited"
    assert answer.audit["agents"] == "kiro"
    assert (
        shown(small.metrics)['countersign_decisions_total{allowed="false",reason="Limited"}'] == 3
    )


def test_the_limit_holds_after_a_live_look(story, small):
    """Memory takes the namespace for the agent's own work.

    The look finds a claim of somebody else in it.
    """
    fill(story, small, 3)
    story.change("protectedenvironments", "default", ownWork="1h")
    story.namespace(
        "mine", claims=1, annotations={"kube-countersign.dev/created-by": KIRO_USER.username}
    )
    assert story.delete("mine", at=small).reason is Reason.LIMITED


def test_what_is_open_already_is_still_answered_and_can_be_used(story, small):
    first, *_ = fill(story, small, 4)
    again = story.delete("team-0", at=small)
    assert (again.reason, request_in(again)) == (Reason.PENDING, request_in(first))
    assert story.sign(request_in(first), at=small).allowed
    assert story.delete("team-0", at=small).reason is Reason.APPROVED


def test_also_what_memory_does_not_know_yet(story, small):
    """Another replica opened it a moment ago."""
    fill(story, small, 2)
    for name in ("team-2", "last", "none"):
        story.namespace(name)
    small.state.freeze()
    third = story.delete("team-2", at=story.replica())
    assert story.delete("last", at=small).reason is Reason.PENDING, "it has not heard of the third"
    assert story.delete("none", at=small).reason is Reason.LIMITED
    answer = story.delete("team-2", at=small)
    assert (answer.reason, request_in(answer)) == (Reason.PENDING, request_in(third))


def test_what_memory_learns_of_while_it_is_asked_again_is_no_new_request(story, small):
    """Asked again a moment later, at the limit: the watch brings the request between the verdict
    and the count.
    """
    fill(story, small, 2)
    story.namespace("team-2")
    small.state.freeze()
    third = story.delete("team-2", at=story.replica())

    def hear(_):
        small.state.thaw()
        small.state.snapshot()

    small.live.meanwhile = hear
    again = story.delete("team-2", at=small)
    assert (again.reason, request_in(again)) == (Reason.PENDING, request_in(third))


def test_a_request_of_another_act_that_bears_the_name_is_not_taken_for_it(story, small):
    """The short name is taken: then the longer ones are looked at, and there is none."""
    fill(story, small, 3)
    story.namespace("late")
    small.state.freeze()
    late = request_in(story.delete("late", at=story.replica()))
    other = story.world.objects[
        path_of("changerequests", request_in(story.delete("team-0", at=small)))
    ]
    story.world.update("changerequests", late, lambda document: document.update(spec=other["spec"]))
    answer = story.delete("late", at=small)
    assert answer.reason is Reason.LIMITED, answer.message


def test_a_replica_counts_what_it_opened_itself_before_it_hears_of_it(story, small):
    small.state.freeze()
    for number in range(5):
        story.namespace(f"team-{number}")
    small.state.thaw()
    small.state.freeze()
    answers = [story.delete(f"team-{number}", at=small) for number in range(5)]
    assert reasons(answers) == [Reason.PENDING] * 3 + [Reason.LIMITED] * 2
    assert "team-0" in story.delete("team-0", at=small).message


def test_what_it_could_not_write_does_not_count(story, small):
    small.requests.broken = "create"
    assert set(reasons(fill(story, small, 6))) == {Reason.UNABLE}
    small.requests.broken = ""
    assert story.delete("team-0", at=small).reason is Reason.PENDING


def test_a_write_that_fails_gives_back_no_room_of_one_that_did_not(story, small):
    """Two reviews of one request at a time: the second has written it when the first finds that it
    could not.
    """
    for number in range(4):
        story.namespace(f"team-{number}")
    small.state.freeze()
    between = []

    def meanwhile(_):
        small.requests.meanwhile = lambda _: None
        between.append(story.delete("team-0", at=small))
        small.requests.broken = "create"

    small.requests.meanwhile = meanwhile
    assert story.delete("team-0", at=small).reason is Reason.UNABLE
    small.requests.broken = ""
    answers = [*between, *(story.delete(f"team-{number}", at=small) for number in range(1, 4))]
    assert reasons(answers) == [Reason.PENDING] * 3 + [Reason.LIMITED]


def test_where_it_cannot_look_it_is_unable_not_limited(story, small):
    fill(story, small, 3)
    small.requests.broken = "get"
    assert reasons(fill(story, small, 1, first=9)) == [Reason.UNABLE]


@pytest.mark.parametrize("how", ["rejected", "approved", "expired", "target gone"])
def test_what_is_settled_makes_room(story, small, how):
    first, *_ = fill(story, small, 3)
    match how:
        case "rejected":
            assert story.sign(request_in(first), verdict="Reject", at=small).allowed
        case "approved":
            assert story.sign(request_in(first), at=small).allowed
        case "expired":
            story.wait(timedelta(hours=24))
        case _:
            story.world.delete("namespaces", "team-0")
    assert reasons(fill(story, small, 2, first=10)) == [
        Reason.PENDING,
        Reason.PENDING if how == "expired" else Reason.LIMITED,
    ]


def ask_for_claims(story, replica, count, *, first=0):
    answers = []
    for name in [f"data-{number}" for number in range(first, first + count)]:
        story.world.create("persistentvolumeclaims", name, namespace="payments", spec={})
        answers.append(
            replica.ask(
                story.world.deletion(
                    KIRO_USER, "persistentvolumeclaims", name, namespace="payments"
                )
            )
        )
    return answers


def looks(replica):
    """The targets that were looked at since somebody asked."""
    names = [about.name for port, about in replica.live.asked if port == "target"]
    replica.live.asked.clear()
    return names


def test_nobody_waits_for_claims_that_a_human_has_deleted(story, small):
    assert reasons(ask_for_claims(story, small, 4)) == [Reason.PENDING] * 3 + [Reason.LIMITED]
    small.clock.skew = MINUTE
    story.world.update(
        "persistentvolumeclaims",
        "data-0",
        lambda claim: claim["metadata"].update(deletionTimestamp="x"),
        namespace="payments",
    )
    story.world.delete("persistentvolumeclaims", "data-1", namespace="payments")
    assert reasons(ask_for_claims(story, small, 3, first=10)) == [Reason.PENDING] * 2 + [
        Reason.LIMITED
    ]


def test_at_the_limit_it_looks_at_each_target_now_and_then(story):
    """An agent that asks on and on costs the API server no more.

    What could not be read still waits.
    """
    many = story.replica(max_open_requests=30)
    ask_for_claims(story, many, 30)
    looks(many)
    many.live.broken = "target"
    seen = [
        sorted(looks(many))
        for _ in range(4)
        if ask_for_claims(story, many, 1, first=100 + _)[0].reason is Reason.LIMITED
    ]
    assert [len(each) for each in seen] == [20, 10, 0, 0]
    assert len({*seen[0], *seen[1]}) == 30


def test_what_vanishes_by_itself_makes_room_for_ten_times_as_many(story, small):
    """An agent has a pod's own claim made, asks for its deletion and deletes the pod: each time a
    change request stays.
    """
    answers = []
    for number in range(31):
        answers += ask_for_claims(story, small, 1, first=number)
        story.world.delete("persistentvolumeclaims", f"data-{number}", namespace="payments")
        small.clock.skew += MINUTE
    assert reasons(answers) == [Reason.PENDING] * 30 + [Reason.LIMITED]


def test_an_approval_short_of_the_quorum_makes_no_room(story, small):
    story.change("protectedenvironments", "default", approvals={"required": 2})
    first, *_ = fill(story, small, 3)
    assert story.sign(request_in(first), at=small).allowed
    assert reasons(fill(story, small, 1, first=10)) == [Reason.LIMITED]


def test_a_dry_run_is_a_dry_run(story, small):
    fill(story, small, 3)
    story.namespace("other")
    assert story.delete("other", at=small, dry_run=True).reason is Reason.DRY_RUN


def test_sessions_that_only_a_glob_knows_share_one_room(story, small):
    story.agent("bots", subjects=[{"kind": "User", "name": "bot-*"}])
    answers = [
        fill(story, small, 1, by=user(f"bot-{number}"), first=number)[0] for number in range(4)
    ]
    assert reasons(answers) == [Reason.PENDING] * 3 + [Reason.LIMITED]


def test_minted_accounts_of_one_identity_share_a_bound(story, small):
    story.agent("crowd", subjects=[{"kind": "ServiceAccount", "namespace": "crowd", "name": "*"}])
    answers = [
        fill(
            story,
            small,
            1,
            by=user(f"system:serviceaccount:crowd:minted-{number}", "system:serviceaccounts"),
            first=number,
        )[0]
        for number in range(17)
    ]
    assert reasons(answers) == [Reason.PENDING] * 15 + [Reason.LIMITED] * 2
    assert "15 change requests of the AgentIdentity crowd are pending" in answers[-1].message


def test_all_requesters_together_are_bounded(story):
    """Whoever forges reviews can be anybody."""
    one = story.replica(max_open_requests=1)
    story.change("protectedenvironments", "default", protectFrom="People")
    answers = [
        fill(story, one, 1, by=user(f"forged-{number}@example.com"), first=number)[0]
        for number in range(52)
    ]
    assert reasons(answers) == [Reason.PENDING] * 50 + [Reason.LIMITED] * 2
    assert "50 change requests of all requesters together are pending" in answers[-1].message


def test_a_human_past_the_limit_reads_the_same_facts(story, small):
    story.change("protectedenvironments", "default", protectFrom="People")
    answer = fill(story, small, 4, by=user("alice@example.com"))[-1]
    assert answer.reason is Reason.LIMITED
    assert not re.findall(r"kubectl \S+", answer.message)


def test_what_nobody_has_to_sign_any_more_does_not_count(story, small):
    story.environment(
        "prod", protectFrom="People", namespaces={"selector": {"matchLabels": {"tier": "prod"}}}
    )
    alice = user("alice@example.com")
    for number in range(4):
        story.namespace(f"shop-{number}", labels={"tier": "prod"})
    assert reasons(story.delete(f"shop-{number}", by=alice, at=small) for number in range(4)) == [
        Reason.PENDING
    ] * 3 + [Reason.LIMITED]
    story.world.update(
        "namespaces", "shop-0", lambda document: document["metadata"].update(labels={})
    )
    assert story.delete("shop-3", by=alice, at=small).reason is Reason.PENDING


def test_a_clock_that_is_set_back_opens_no_more_than_once_over(story, small):
    fill(story, small, 3)
    small.clock.skew = -3 * HOUR
    assert reasons(fill(story, small, 2, first=10)) == [Reason.LIMITED] * 2
    small.clock.skew = -3 * HOUR + MINUTE
    assert reasons(fill(story, small, 2, first=20)) == [Reason.LIMITED] * 2


def test_and_when_it_is_set_back_what_was_opened_is_not_remembered_until_then(story, small):
    """The operator has deleted what was open; nothing but this replica's memory would count it."""
    fill(story, small, 3)
    for request in story.world.requests():
        story.world.delete("changerequests", request.meta.name)
    small.clock.skew = -3 * HOUR
    assert reasons(fill(story, small, 1, first=10)) == [Reason.PENDING]
