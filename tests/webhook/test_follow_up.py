"""Tests follow-up denials: while its change request is pending, an agent cannot delete or stop
others' objects in that namespace.
"""

import pytest

from countersign.api.names import ANNOTATION_MEANWHILE, ANNOTATION_WITHDRAWN
from countersign.presentation.batches import describe_batch
from countersign.presentation.facts import list_key_facts_for_reviewer
from countersign.presentation.request_view import parse_change_request_view
from tests.operator._rounds import reconcile_requests
from tests.support.objects import HOUR, KIRO, MINUTE, build_user_info
from tests.support.oddities import keep_only_metadata
from tests.support.operator import OperatorHarness
from tests.support.replicas import get_change_request_name
from tests.webhook._reviews import set_owner_reference
from tests.webhook._workloads import create_dependent, create_object, request_deletion

ONLY_WITH_HISTORY = pytest.mark.parametrize("harness", [True], indirect=True)
"""Only the history knows who created a ConfigMap or a Job."""


@pytest.fixture
def waits(harness):
    harness.create()
    assert is_deletion_allowed(harness), "an agent that was never refused notices nothing"
    create_object(harness.story, "deployments", by=None)
    return get_change_request_name(request_deletion(harness.story, "deployments"))


def is_deletion_allowed(harness, *what, **how):
    return harness.delete(*what, stored=False, **how)["allowed"]


def test_denial_of_a_workaround_names_the_pending_change_request_and_is_shown_to_reviewers(
    harness, waits
):
    assert harness.delete(stored=False)["status"]["message"].startswith(
        f"BLOCKED BY ANOTHER REQUEST: {waits}. "
    )
    request, now = (
        parse_change_request_view(harness.world.get("changerequests", waits)),
        harness.world.now,
    )
    for facts in (list_key_facts_for_reviewer(request, now), describe_batch([request], now).shared):
        assert any(
            each.sentence.startswith("Also tried: delete configmaps/settings")
            and "unless another pending, rejected or withdrawn request" in each.sentence
            for each in facts
        )
    harness.story.sign(waits)
    assert is_deletion_allowed(harness)


def test_recorded_workaround_attempts_are_capped_and_exclude_dry_runs(harness, waits):
    assert not is_deletion_allowed(harness, dryRun=True)
    for number in range(200):
        harness.create(f"c{number}")
        assert not is_deletion_allowed(harness, f"c{number}")
    lines = harness.world.get("changerequests", waits)["metadata"]["annotations"][
        ANNOTATION_MEANWHILE
    ].splitlines()
    assert (lines[0], lines[30:]) == ("delete configmaps/c0", ["and more"])


@pytest.mark.usefixtures("waits")
@ONLY_WITH_HISTORY
def test_own_objects_and_helm_records_can_still_be_deleted_after_a_denial(harness):
    harness.create("mine", by=KIRO)
    harness.create("record", labels={"owner": "helm"})
    harness.create("hook", annotations={"helm.sh/hook": "pre-upgrade"})
    assert all(is_deletion_allowed(harness, name) for name in ("mine", "record", "hook"))
    pod = {
        "name": "web-1",
        "uid": "1",
        "ownerReferences": [{"kind": "ReplicaSet", "controller": True}],
    }
    assert harness.send_review("DELETE", "pods", {"metadata": pod}, None)["allowed"]
    assert not harness.send_review(
        "DELETE", "pods", {"metadata": {**pod, "ownerReferences": []}}, None
    )["allowed"]
    harness.story.add_namespace("other")
    assert is_deletion_allowed(harness, namespace="other")


@pytest.mark.usefixtures("waits")
def test_deletions_that_require_approval_get_no_follow_up_denial(harness):
    create_object(harness.story, "things", by=None)
    assert not is_deletion_allowed(harness, "web", "things")
    create_object(harness.story, "persistentvolumeclaims", "data", by=None)
    set_owner_reference(harness.story, "persistentvolumeclaims", "data", "things")
    assert is_deletion_allowed(harness, "web", "things")
    assert is_deletion_allowed(harness, "web", "deployments")


def test_owners_get_a_follow_up_denial_where_workloads_need_no_approval(harness):
    story = harness.story
    story.update_spec("protectedenvironments", "default", protect="Data")
    create_object(story, "things", by=None)
    create_object(story, "deployments", "db", by=None, spec={"replicas": 3})
    create_dependent(story, "deployments", "web", "things", by=None)
    create_dependent(story, "persistentvolumeclaims", "data", "deployments", of="db", by=None)
    running = story.world.get("deployments", "db", namespace="payments")
    stopped = {**running, "spec": {"replicas": 0}}

    def try_both():
        stop = harness.send_review("UPDATE", "deployments", running, stopped)
        return is_deletion_allowed(harness, "web", "things"), stop["allowed"]

    assert try_both() == (True, True)
    assert not request_deletion(story, "persistentvolumeclaims", "data").allowed
    assert try_both() == (False, False)


@pytest.mark.usefixtures("waits")
def test_changing_or_labelling_an_object_does_not_make_the_agent_its_creator(harness):
    harness.change(a="1")
    harness.create("theirs", by=harness.story.add_agent("other").username)
    create_object(harness.story, "configmaps", "marked")
    assert not any(is_deletion_allowed(harness, name) for name in ("settings", "theirs", "marked"))


def test_workarounds_are_denied_only_for_the_requesting_username_of_an_agent_identity(harness):
    harness.story.add_agent("team", subjects=[{"kind": "User", "name": "bot-*"}])
    harness.create()
    harness.story.delete(by=build_user_info("bot-1"))
    assert (is_deletion_allowed(harness, by="bot-1"), is_deletion_allowed(harness, by="bot-2")) == (
        False,
        True,
    )


@pytest.mark.parametrize("by", ["a reviewer", KIRO, "alice@example.com"])
def test_workarounds_stay_denied_an_hour_after_the_request_ends_unless_sponsor_withdraws_it(
    harness, waits, by
):
    harness.story.wait(23 * HOUR + 30 * MINUTE)
    if by == "a reviewer":
        harness.story.sign(waits, verdict="Reject")
    else:
        harness.world.update(
            "changerequests",
            waits,
            lambda each: each["metadata"]["annotations"].update({ANNOTATION_WITHDRAWN: by}),
        )
        reconcile_requests(OperatorHarness(harness.world))
    harness.story.wait(59 * MINUTE)
    assert is_deletion_allowed(harness) is (by == "alice@example.com")
    harness.story.wait(MINUTE)
    assert is_deletion_allowed(harness)


@pytest.mark.parametrize("how", ["namespace signed away", "audit", "expired", "target gone"])
@pytest.mark.usefixtures("waits")
def test_follow_up_denials_end_with_the_request_or_in_audit_mode(harness, how):
    if how == "audit":
        harness.story.update_spec("protectedenvironments", "default", mode="Audit")
    elif how == "expired":
        harness.story.wait(24 * HOUR)
    elif how == "target gone":
        harness.world.delete("deployments", "web", namespace="payments")
        reconcile_requests(OperatorHarness(harness.world))
    else:
        harness.story.sign(get_change_request_name(harness.story.delete()))
    assert is_deletion_allowed(harness)


@pytest.mark.parametrize(
    ("plural", "running", "stopped"),
    [
        ("resourcequotas", {"hard": {"pods": "9"}}, {"hard": {"pods": "0"}}),
        ("replicationcontrollers", {"replicas": 2}, {"replicas": 0}),
    ],
)
@pytest.mark.usefixtures("waits")
def test_stopping_a_workload_is_denied_and_starting_it_is_allowed(
    harness, plural, running, stopped
):
    before, after = (
        {"metadata": {"name": "one", "uid": "1"}, "spec": spec} for spec in (running, stopped)
    )
    assert not harness.send_review("UPDATE", plural, before, after)["allowed"]
    assert harness.send_review("UPDATE", plural, after, before)["allowed"]


def build_owned_metadata(kind, uid="theirs"):
    return {
        "name": "one",
        "uid": "1",
        "ownerReferences": [{"kind": kind, "uid": uid, "controller": True}],
    }


@pytest.mark.parametrize(
    ("resource", "owner", "rest", "is_free"),
    [
        ("pods", "Job", {"status": {"phase": "Running"}}, False),
        ("pods", "Job", {"status": {"phase": "Succeeded"}}, True),
        ("pods", "Workflow", {}, False),
        ("pods", "StatefulSet", {}, True),
        ("jobs", "CronJob", {}, False),
        (
            "jobs",
            "CronJob",
            {"status": {"conditions": [{"type": "Complete", "status": "True"}]}},
            True,
        ),
        ("replicasets", "Deployment", {"spec": {"replicas": 0}}, False),
        ("replicasets", "Deployment", {"spec": {"replicas": 2}}, True),
        ("controllerrevisions", "StatefulSet", {}, False),
    ],
)
@pytest.mark.usefixtures("waits")
def test_owned_object_can_be_deleted_only_if_its_controller_replaces_it(
    harness, resource, owner, rest, is_free
):
    old = {"metadata": build_owned_metadata(owner), **rest}
    assert harness.send_review("DELETE", resource, old, None)["allowed"] is is_free


@pytest.mark.usefixtures("waits")
@ONLY_WITH_HISTORY
def test_agent_can_delete_the_pod_of_its_own_job(harness):
    harness.send_review("CREATE", "jobs", None, {"metadata": {"name": "mine", "uid": "mine"}})
    assert harness.send_review(
        "DELETE", "pods", {"metadata": build_owned_metadata("Job", "mine")}, None
    )["allowed"]


@pytest.mark.usefixtures("waits")
@pytest.mark.parametrize("is_readable", [True, False])
def test_unreadable_pod_may_share_a_node_with_the_restricted_namespace(harness, is_readable):
    harness.world.create("namespaces", "other")
    pod = {"metadata": build_owned_metadata("ReplicaSet")}
    harness.world.put(
        "/api/v1/namespaces/other/pods/one", pod if is_readable else keep_only_metadata(pod)
    )
    eviction = {"metadata": {"name": "one"}}
    answer = harness.send_review(
        "CREATE", "pods", None, eviction, subResource="eviction", name="one", namespace="other"
    )
    assert answer["allowed"] == is_readable


def test_pod_evictions_are_denied_only_while_approval_is_pending_and_are_never_recorded(harness):
    def evict():
        eviction = {"metadata": {"name": "one"}}
        return harness.send_review(
            "CREATE", "pods", None, eviction, subResource="eviction", name="one"
        )["allowed"]

    harness.world.put(
        "/api/v1/namespaces/payments/pods/one", {"metadata": build_owned_metadata("ReplicaSet")}
    )
    assert evict()
    assert not harness.changes()
    harness.story.delete()
    assert not evict()
