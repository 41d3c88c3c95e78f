"""The limit on a requester's pending change requests. Beyond it, the webhook denies with a specific
reason and creates no change request (docs/reference/decision-rules.md, Limits).
"""

import re
from datetime import timedelta

import pytest

from countersign.decision.response import Reason
from tests.support.metrics import read_metric_samples
from tests.support.objects import HOUR, MINUTE, build_user_info
from tests.support.replicas import KIRO_USER, get_change_request_name, get_status_cause
from tests.support.world import build_api_path


@pytest.fixture
def small(story):
    """A replica that allows three pending requests for each requester."""
    return story.add_replica(max_open_requests=3)


def request_namespace_deletions(story, replica, count, *, by=KIRO_USER, first=0):
    answers = []
    for number in range(first, first + count):
        story.add_namespace(f"team-{number}")
        answers.append(story.delete(f"team-{number}", by=by, at=replica))
    return answers


def list_reasons(answers):
    return [answer.reason for answer in answers]


def test_deletion_beyond_the_pending_request_limit_is_denied_and_opens_no_change_request(
    story, small
):
    assert (
        list_reasons(request_namespace_deletions(story, small, 5))
        == [Reason.PENDING] * 3 + [Reason.LIMITED] * 2
    )
    assert len(story.world.list_change_requests()) == 3
    answer = story.delete("team-4", at=small)
    assert (answer.allowed, answer.code) == (False, 403)
    assert (
        get_status_cause(answer, "outcome"),
        get_status_cause(answer, "waiting"),
        get_status_cause(answer, "limit"),
    ) == (
        "Limited",
        "3",
        "3",
    )
    assert get_status_cause(answer, "humanActionRequired") == "true"
    assert not get_status_cause(answer, "pollSeconds")
    first, second, _ = answer.message.splitlines()
    assert first.startswith(
        "TOO MANY OPEN CHANGE REQUESTS: tell the person you work for, and end this task here."
    )
    assert (
        'Not deleted: namespace "team-4" on prod-eu-1. No change request was created for it'
        in first
    )
    assert second.startswith("3 change requests of this requester are pending, and the limit is 3.")
    assert all(
        request.meta.name in answer.message for request in story.world.list_change_requests()
    )
    assert answer.audit["reason"] == "Limited"
    assert answer.audit["agents"] == "kiro"
    assert (
        read_metric_samples(small.metrics)[
            'countersign_decisions_total{allowed="false",reason="Limited"}'
        ]
        == 3
    )


def test_pending_request_limit_also_applies_after_an_uncached_read(story, small):
    """According to the cache, the namespace is the agent's own work.

    The live read finds somebody else's PVC in it.
    """
    request_namespace_deletions(story, small, 3)
    story.update_spec("protectedenvironments", "default", ownWork="1h")
    story.add_namespace(
        "mine", claims=1, annotations={"kube-countersign.dev/created-by": KIRO_USER.username}
    )
    assert story.delete("mine", at=small).reason is Reason.LIMITED


def test_existing_request_can_still_be_approved_and_used_at_the_pending_request_limit(story, small):
    first, *_ = request_namespace_deletions(story, small, 4)
    again = story.delete("team-0", at=small)
    assert (again.reason, get_change_request_name(again)) == (
        Reason.PENDING,
        get_change_request_name(first),
    )
    assert story.sign(get_change_request_name(first), at=small).allowed
    assert story.delete("team-0", at=small).reason is Reason.APPROVED


def test_request_missing_from_the_cache_is_still_found_at_the_pending_request_limit(story, small):
    """Another replica opened the request a moment ago."""
    request_namespace_deletions(story, small, 2)
    for name in ("team-2", "last", "none"):
        story.add_namespace(name)
    small.state.freeze()
    third = story.delete("team-2", at=story.add_replica())
    assert story.delete("last", at=small).reason is Reason.PENDING, "it has not heard of the third"
    assert story.delete("none", at=small).reason is Reason.LIMITED
    answer = story.delete("team-2", at=small)
    assert (answer.reason, get_change_request_name(answer)) == (
        Reason.PENDING,
        get_change_request_name(third),
    )


def test_request_that_reaches_the_cache_during_a_retry_is_not_counted_as_new(story, small):
    """The agent retries at the limit, and the watch delivers the existing request between the
    decision and the count.
    """
    request_namespace_deletions(story, small, 2)
    story.add_namespace("team-2")
    small.state.freeze()
    third = story.delete("team-2", at=story.add_replica())

    def sync_cache(_):
        small.state.thaw()
        small.state.snapshot()

    small.live.meanwhile = sync_cache
    again = story.delete("team-2", at=small)
    assert (again.reason, get_change_request_name(again)) == (
        Reason.PENDING,
        get_change_request_name(third),
    )


def test_name_collision_with_another_request_does_not_bypass_the_pending_request_limit(
    story, small
):
    """The short name belongs to a different change, so the webhook checks the longer names and
    finds no request there.
    """
    request_namespace_deletions(story, small, 3)
    story.add_namespace("late")
    small.state.freeze()
    late = get_change_request_name(story.delete("late", at=story.add_replica()))
    other = story.world.objects[
        build_api_path("changerequests", get_change_request_name(story.delete("team-0", at=small)))
    ]
    story.world.update("changerequests", late, lambda document: document.update(spec=other["spec"]))
    answer = story.delete("late", at=small)
    assert answer.reason is Reason.LIMITED, answer.message


def test_replica_counts_requests_that_it_opened_before_its_cache_has_them(story, small):
    small.state.freeze()
    for number in range(5):
        story.add_namespace(f"team-{number}")
    small.state.thaw()
    small.state.freeze()
    answers = [story.delete(f"team-{number}", at=small) for number in range(5)]
    assert list_reasons(answers) == [Reason.PENDING] * 3 + [Reason.LIMITED] * 2
    assert "team-0" in story.delete("team-0", at=small).message


def test_request_that_could_not_be_created_does_not_count_towards_the_pending_request_limit(
    story, small
):
    small.requests.broken = "create"
    assert set(list_reasons(request_namespace_deletions(story, small, 6))) == {Reason.UNABLE}
    small.requests.broken = ""
    assert story.delete("team-0", at=small).reason is Reason.PENDING


def test_failed_create_does_not_free_the_slot_of_a_concurrent_successful_one(story, small):
    """Two reviews of the same request run at once. The second has created the change request by the
    time the first one's create fails.
    """
    for number in range(4):
        story.add_namespace(f"team-{number}")
    small.state.freeze()
    between = []

    def run_concurrent_review(_):
        small.requests.meanwhile = lambda _: None
        between.append(story.delete("team-0", at=small))
        small.requests.broken = "create"

    small.requests.meanwhile = run_concurrent_review
    assert story.delete("team-0", at=small).reason is Reason.UNABLE
    small.requests.broken = ""
    answers = [*between, *(story.delete(f"team-{number}", at=small) for number in range(1, 4))]
    assert list_reasons(answers) == [Reason.PENDING] * 3 + [Reason.LIMITED]


def test_failed_read_at_the_request_limit_is_reported_as_an_internal_error(story, small):
    request_namespace_deletions(story, small, 3)
    small.requests.broken = "get"
    assert list_reasons(request_namespace_deletions(story, small, 1, first=9)) == [Reason.UNABLE]


@pytest.mark.parametrize("how", ["rejected", "approved", "expired", "target gone"])
def test_approved_rejected_or_expired_request_does_not_count_towards_the_pending_limit(
    story, small, how
):
    first, *_ = request_namespace_deletions(story, small, 3)
    match how:
        case "rejected":
            assert story.sign(get_change_request_name(first), verdict="Reject", at=small).allowed
        case "approved":
            assert story.sign(get_change_request_name(first), at=small).allowed
        case "expired":
            story.wait(timedelta(hours=24))
        case _:
            story.world.delete("namespaces", "team-0")
    assert list_reasons(request_namespace_deletions(story, small, 2, first=10)) == [
        Reason.PENDING,
        Reason.PENDING if how == "expired" else Reason.LIMITED,
    ]


def request_pvc_deletions(story, replica, count, *, first=0):
    answers = []
    for name in [f"data-{number}" for number in range(first, first + count)]:
        story.world.create("persistentvolumeclaims", name, namespace="payments", spec={})
        answers.append(
            replica.ask(
                story.world.build_deletion_request(
                    KIRO_USER, "persistentvolumeclaims", name, namespace="payments"
                )
            )
        )
    return answers


def take_target_reads(replica):
    """Returns the names of the targets that the replica has read since the last call."""
    names = [about.name for port, about in replica.live.asked if port == "read_target"]
    replica.live.asked.clear()
    return names


def test_requests_for_pvcs_that_a_human_deleted_do_not_count_towards_the_pending_limit(
    story, small
):
    assert list_reasons(request_pvc_deletions(story, small, 4)) == [Reason.PENDING] * 3 + [
        Reason.LIMITED
    ]
    small.clock.skew = MINUTE
    story.world.update(
        "persistentvolumeclaims",
        "data-0",
        lambda claim: claim["metadata"].update(deletionTimestamp="x"),
        namespace="payments",
    )
    story.world.delete("persistentvolumeclaims", "data-1", namespace="payments")
    assert list_reasons(request_pvc_deletions(story, small, 3, first=10)) == [
        Reason.PENDING
    ] * 2 + [Reason.LIMITED]


def test_checks_whether_pending_requests_targets_still_exist_are_rate_limited(story):
    """An agent that keeps retrying adds no load on the API server.

    A request whose target could not be read still counts as pending.
    """
    many = story.add_replica(max_open_requests=30)
    request_pvc_deletions(story, many, 30)
    take_target_reads(many)
    many.live.broken = "read_target"
    seen = [
        sorted(take_target_reads(many))
        for _ in range(4)
        if request_pvc_deletions(story, many, 1, first=100 + _)[0].reason is Reason.LIMITED
    ]
    assert [len(each) for each in seen] == [20, 10, 0, 0]
    assert len({*seen[0], *seen[1]}) == 30


def test_requests_for_deleted_objects_are_capped_at_ten_times_the_pending_request_limit(
    story, small
):
    """An agent has a PVC created for a pod, requests its deletion, and deletes the pod. Each cycle
    leaves a change request behind.
    """
    answers = []
    for number in range(31):
        answers += request_pvc_deletions(story, small, 1, first=number)
        story.world.delete("persistentvolumeclaims", f"data-{number}", namespace="payments")
        small.clock.skew += MINUTE
    assert list_reasons(answers) == [Reason.PENDING] * 30 + [Reason.LIMITED]


def test_partly_approved_request_still_counts_towards_the_pending_request_limit(story, small):
    story.update_spec("protectedenvironments", "default", approvals={"required": 2})
    first, *_ = request_namespace_deletions(story, small, 3)
    assert story.sign(get_change_request_name(first), at=small).allowed
    assert list_reasons(request_namespace_deletions(story, small, 1, first=10)) == [Reason.LIMITED]


def test_dry_run_at_the_pending_request_limit_gets_the_ordinary_dry_run_denial(story, small):
    request_namespace_deletions(story, small, 3)
    story.add_namespace("other")
    assert story.delete("other", at=small, dry_run=True).reason is Reason.DRY_RUN


def test_usernames_matched_by_one_glob_share_one_pending_request_limit(story, small):
    story.add_agent("bots", subjects=[{"kind": "User", "name": "bot-*"}])
    answers = [
        request_namespace_deletions(
            story, small, 1, by=build_user_info(f"bot-{number}"), first=number
        )[0]
        for number in range(4)
    ]
    assert list_reasons(answers) == [Reason.PENDING] * 3 + [Reason.LIMITED]


def test_serviceaccounts_of_one_agent_identity_share_a_pending_request_limit(story, small):
    story.add_agent(
        "crowd", subjects=[{"kind": "ServiceAccount", "namespace": "crowd", "name": "*"}]
    )
    answers = [
        request_namespace_deletions(
            story,
            small,
            1,
            by=build_user_info(
                f"system:serviceaccount:crowd:minted-{number}", "system:serviceaccounts"
            ),
            first=number,
        )[0]
        for number in range(17)
    ]
    assert list_reasons(answers) == [Reason.PENDING] * 15 + [Reason.LIMITED] * 2
    assert "15 change requests of the AgentIdentity crowd are pending" in answers[-1].message


def test_pending_requests_have_a_cluster_wide_limit(story):
    """Somebody who forges AdmissionReviews can claim any username."""
    one = story.add_replica(max_open_requests=1)
    story.update_spec("protectedenvironments", "default", protectFrom="People")
    answers = [
        request_namespace_deletions(
            story, one, 1, by=build_user_info(f"forged-{number}@example.com"), first=number
        )[0]
        for number in range(52)
    ]
    assert list_reasons(answers) == [Reason.PENDING] * 50 + [Reason.LIMITED] * 2
    assert "50 change requests of all requesters together are pending" in answers[-1].message


def test_human_beyond_the_pending_request_limit_gets_a_denial_without_kubectl_commands(
    story, small
):
    story.update_spec("protectedenvironments", "default", protectFrom="People")
    answer = request_namespace_deletions(story, small, 4, by=build_user_info("alice@example.com"))[
        -1
    ]
    assert answer.reason is Reason.LIMITED
    assert not re.findall(r"kubectl \S+", answer.message)


def test_request_that_no_longer_needs_approval_does_not_count_towards_the_pending_limit(
    story, small
):
    story.add_environment(
        "prod", protectFrom="People", namespaces={"selector": {"matchLabels": {"tier": "prod"}}}
    )
    alice = build_user_info("alice@example.com")
    for number in range(4):
        story.add_namespace(f"shop-{number}", labels={"tier": "prod"})
    assert list_reasons(
        story.delete(f"shop-{number}", by=alice, at=small) for number in range(4)
    ) == [Reason.PENDING] * 3 + [Reason.LIMITED]
    story.world.update(
        "namespaces", "shop-0", lambda document: document["metadata"].update(labels={})
    )
    assert story.delete("shop-3", by=alice, at=small).reason is Reason.PENDING


def test_setting_the_clock_back_does_not_bypass_the_pending_request_limit(story, small):
    request_namespace_deletions(story, small, 3)
    small.clock.skew = -3 * HOUR
    assert (
        list_reasons(request_namespace_deletions(story, small, 2, first=10)) == [Reason.LIMITED] * 2
    )
    small.clock.skew = -3 * HOUR + MINUTE
    assert (
        list_reasons(request_namespace_deletions(story, small, 2, first=20)) == [Reason.LIMITED] * 2
    )


def test_uncached_requests_count_also_if_they_were_opened_after_this_decision_began(story, small):
    """A concurrent request can overtake one that waits for the API server."""
    for name in ("one", "two", "three", "slow"):
        story.add_namespace(name)
    small.state.freeze()
    for name in ("one", "two", "three"):
        assert story.delete(name, at=small).reason is Reason.PENDING
    small.clock.skew = -timedelta(seconds=1)
    assert story.delete("slow", at=small).reason is Reason.LIMITED


def test_clock_set_back_does_not_make_deleted_requests_count_towards_the_pending_limit(
    story, small
):
    """The operator has deleted the pending requests, so only this replica's own list of recently
    opened requests could still count them.
    """
    request_namespace_deletions(story, small, 3)
    for request in story.world.list_change_requests():
        story.world.delete("changerequests", request.meta.name)
    small.clock.skew = -3 * HOUR
    assert list_reasons(request_namespace_deletions(story, small, 1, first=10)) == [Reason.PENDING]
