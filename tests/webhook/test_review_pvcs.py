"""Changes that could delete a StatefulSet's PVCs are denied to agents, with advice on what to do
instead. They never open a change request.
"""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.objects import MINUTE, build_user_info
from tests.support.oddities import keep_only_metadata
from tests.support.replicas import KIRO_USER, WebhookScenario, get_change_request_name
from tests.webhook._emergency import build_break_glass_update
from tests.webhook._workloads import ERIN, build_creator_metadata

RETAIN, DELETE = ({"whenDeleted": "Retain", "whenScaled": each} for each in ("Retain", "Delete"))


@pytest.fixture
def story():
    """A scenario with two PVCs of the StatefulSet `db`."""
    story = WebhookScenario()
    for ordinal in range(2):
        story.world.create(
            "persistentvolumeclaims", f"data-db-{ordinal}", namespace="payments", spec={}
        )
    return story


def build_statefulset(policy, name="db"):
    templates = [{"metadata": {"name": "data"}}]
    return {
        "metadata": {"name": name},
        "spec": {"volumeClaimTemplates": templates, "persistentVolumeClaimRetentionPolicy": policy},
    }


def build_create_request(story, policy, name="db", by=KIRO_USER):
    return story.world.build_admission_request(
        by,
        Operation.CREATE,
        "statefulsets",
        name,
        namespace="payments",
        new=build_statefulset(policy, name),
    )


def build_scale_request(story, by=KIRO_USER):
    scale = {"metadata": {"name": "db"}, "spec": {"replicas": 1}}
    asked = story.world.build_admission_request(
        by, Operation.UPDATE, "statefulsets", "db", namespace="payments", old=scale, new=scale
    )
    return replace(asked, subresource="scale")


def build_autoscaler_request(story, by=KIRO_USER):
    target = {"spec": {"scaleTargetRef": {"kind": "StatefulSet", "name": "db"}}}
    return story.world.build_admission_request(
        by, Operation.CREATE, "horizontalpodautoscalers", "any", namespace="payments", new=target
    )


def assert_forbidden(story, answer):
    assert (answer.allowed, answer.reason) == (False, Reason.FORBIDDEN)
    assert "data-db-0, data-db-1" in answer.message
    assert "persistentVolumeClaimRetentionPolicy to Retain" in answer.message
    assert story.world.list_change_requests() == []


def test_statefulset_with_delete_policy_cannot_be_created_over_existing_pvcs(story):
    assert_forbidden(story, story.main.ask(build_create_request(story, DELETE)))
    assert_forbidden(story, story.main.ask(build_create_request(story, {"whenDeleted": "Delete"})))
    assert story.main.ask(build_create_request(story, RETAIN)).allowed
    assert story.main.ask(build_create_request(story, DELETE, "fresh")).allowed, (
        "charts install such ones"
    )


@pytest.mark.parametrize("ask", [build_scale_request, build_autoscaler_request])
def test_agent_cannot_scale_down_or_autoscale_a_statefulset_that_would_delete_its_pvcs(story, ask):
    assert story.main.ask(ask(story)).allowed, "there is none yet"
    story.world.create("statefulsets", "db", namespace="payments", **build_statefulset(RETAIN))
    assert story.main.ask(ask(story)).allowed
    story.world.update(
        "statefulsets",
        "db",
        lambda document: document.update(spec=build_statefulset(DELETE)["spec"]),
        namespace="payments",
    )
    assert_forbidden(story, story.main.ask(ask(story)))
    for other in (
        build_user_info("alice@example.com"),
        build_user_info("system:serviceaccount:kube-system:horizontal-pod-autoscaler"),
    ):
        assert story.main.ask(ask(story, other)).reason is Reason.NOT_HELD


def test_statefulset_denial_names_the_request_and_the_field_to_change(story):
    story.world.create("statefulsets", "db", namespace="payments", **build_statefulset(DELETE))
    message = story.main.ask(build_autoscaler_request(story)).message
    assert 'Not created: horizontalpodautoscalers "payments/any"' in message
    assert (
        "in the StatefulSet payments/db, set persistentVolumeClaimRetentionPolicy to Retain"
        in message
    )


def test_statefulset_creation_is_denied_when_pvcs_cannot_be_listed(story):
    story.main.live.broken = "list_pvc_names"
    assert story.main.ask(build_create_request(story, DELETE)).reason is Reason.UNABLE


def test_agent_missing_from_a_stale_cache_is_still_denied(story):
    behind = story.add_replica()
    behind.state.freeze()
    novice = story.add_agent("novice")
    assert_forbidden(story, behind.ask(build_create_request(story, DELETE, by=novice)))


@pytest.mark.parametrize(
    ("policy", "reason"), [(DELETE, Reason.FORBIDDEN), (RETAIN, Reason.PENDING)]
)
@pytest.mark.parametrize("subresource", ["scale", ""])
def test_people_cannot_scale_a_statefulset_to_zero_until_its_pvc_retention_policy_is_retain(
    story, subresource, policy, reason
):
    """Otherwise an approved scale to zero would delete PVCs that were not counted as losses and
    cannot be restored.
    """
    story.update_spec("protectedenvironments", "default", protectFrom="People")
    live = story.world.create(
        "statefulsets",
        "db",
        namespace="payments",
        spec={**build_statefulset(policy)["spec"], "replicas": 2},
    )
    stopped = {**live, "spec": {**live["spec"], "replicas": 0}}
    asked = story.world.build_admission_request(
        build_user_info("dave@example.com"),
        Operation.UPDATE,
        "statefulsets",
        "db",
        namespace="payments",
        old=live,
        new=stopped,
    )
    answer = story.main.ask(replace(asked, subresource=subresource))
    assert answer.reason is reason, answer.message


def build_scale_to_zero_update(story, live, by, policy):
    """Builds an update that scales to zero and also sets the PVC retention policy."""
    spec = {**live["spec"], "replicas": 0, "persistentVolumeClaimRetentionPolicy": policy}
    return story.world.build_admission_request(
        by,
        Operation.UPDATE,
        "statefulsets",
        "db",
        namespace="payments",
        old=live,
        new={**live, "spec": spec},
    )


@pytest.mark.parametrize(
    ("mode", "second_mode", "reason"),
    [
        ("Enforce", "", Reason.FORBIDDEN),
        ("Audit", "", Reason.OWN_WORK),
        ("Enforce", "Audit", Reason.FORBIDDEN),
    ],
)
def test_own_scale_to_zero_that_deletes_pvcs_is_denied_exactly_if_an_environment_enforces(
    story, mode, second_mode, reason
):
    story.update_spec(
        "protectedenvironments", "default", protectFrom="People", ownWork="1h", mode=mode
    )
    if second_mode:
        spec = {"protectFrom": "People", "mode": second_mode}
        story.world.create("protectedenvironments", "second", spec=spec)
    live = story.world.create(
        "statefulsets",
        "db",
        namespace="payments",
        spec={**build_statefulset(DELETE)["spec"], "replicas": 2},
        metadata=build_creator_metadata(ERIN),
    )
    assert story.main.ask(build_scale_to_zero_update(story, live, ERIN, DELETE)).reason is reason


def test_break_glass_allows_a_scale_to_zero_that_deletes_pvcs(story):
    story.update_spec("protectedenvironments", "default", protectFrom="People")
    spec = {**build_statefulset(DELETE)["spec"], "replicas": 2}
    live = story.world.create("statefulsets", "db", namespace="payments", spec=spec)
    story.world.update("protectedenvironments", "default", build_break_glass_update(story))
    story.wait(10 * MINUTE)
    answer = story.main.ask(build_scale_to_zero_update(story, live, ERIN, DELETE))
    assert answer.reason is Reason.GLASS_BROKEN


@pytest.mark.parametrize(
    ("before", "after"), [(DELETE, DELETE), (RETAIN, DELETE), (DELETE, RETAIN)]
)
def test_deletion_approval_does_not_allow_a_scale_to_zero_that_deletes_pvcs(story, before, after):
    """An approved deletion of the StatefulSet leaves its PVCs in place.

    Nobody has approved deleting them, and their volumes are not retained.
    """
    story.update_spec("protectedenvironments", "default", protectFrom="People")
    live = story.world.create(
        "statefulsets",
        "db",
        namespace="payments",
        spec={**build_statefulset(before)["spec"], "replicas": 2},
    )
    bob = build_user_info("bob@example.com")
    assert_forbidden(story, story.main.ask(build_scale_to_zero_update(story, live, bob, after)))
    deletion = story.world.build_deletion_request(bob, "statefulsets", "db", namespace="payments")
    assert story.sign(get_change_request_name(story.main.ask(deletion)), "carol").allowed
    assert (
        story.main.ask(build_scale_to_zero_update(story, live, bob, after)).reason
        is Reason.FORBIDDEN
    )
    assert story.main.ask(build_scale_to_zero_update(story, live, bob, RETAIN)).allowed is (
        before is RETAIN
    )
    owned = build_scale_to_zero_update(
        story,
        {**live, "metadata": {**live["metadata"], "ownerReferences": [{"uid": "new"}]}},
        bob,
        after,
    )
    assert story.main.ask(replace(owned, old_object=live)).reason is Reason.FORBIDDEN, (
        "with a new owner, too"
    )
    assert story.main.ask(deletion).reason is Reason.APPROVED


def test_scaling_own_statefulset_to_zero_cannot_delete_older_pvcs(story):
    story.update_spec("protectedenvironments", "default", protectFrom="People", ownWork="1h")
    marks = {
        "labels": {"kube-countersign.dev/made-by": "person"},
        "annotations": {"kube-countersign.dev/created-by": "person:bob@example.com"},
    }
    live = story.world.create(
        "statefulsets",
        "db",
        namespace="payments",
        spec={**build_statefulset(DELETE)["spec"], "replicas": 2},
        **marks,
    )
    assert_forbidden(
        story,
        story.main.ask(
            build_scale_to_zero_update(story, live, build_user_info("bob@example.com"), DELETE)
        ),
    )


@pytest.mark.parametrize("ask", [build_scale_request, build_autoscaler_request])
def test_only_people_may_scale_down_an_unreadable_statefulset(story, ask):
    story.world.create("statefulsets", "db", namespace="payments", spec={})
    story.world.update("statefulsets", "db", keep_only_metadata, namespace="payments")
    answer = story.main.ask(ask(story))
    assert answer.reason is Reason.FORBIDDEN
    assert "statefulsets payments/db, because it has too many values. A person" in answer.message
    assert story.main.ask(ask(story, ERIN)).allowed


def test_unreadable_statefulset_is_not_scaled_to_zero_as_own_work(story):
    metadata = build_creator_metadata(ERIN)
    live = story.world.create(
        "statefulsets", "db", namespace="payments", spec={"replicas": 2}, metadata=metadata
    )
    story.world.update("statefulsets", "db", keep_only_metadata, namespace="payments")
    request = replace(build_scale_to_zero_update(story, live, ERIN, RETAIN), subresource="scale")
    assert story.main.ask(request).allowed
    story.update_spec("protectedenvironments", "default", protectFrom="People", ownWork="1h")
    assert "only the metadata" in story.main.ask(request).message
