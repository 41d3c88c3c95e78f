"""What may cost a StatefulSet its claims: refused to agents with a way out, and never waiting for
signatures.
"""

from dataclasses import replace

import pytest

from countersign.decision.request import Operation
from countersign.decision.response import Reason
from tests.support.objects import user
from tests.support.replicas import KIRO_USER, Story, request_in

RETAIN, DELETE = ({"whenDeleted": "Retain", "whenScaled": each} for each in ("Retain", "Delete"))


@pytest.fixture
def story():
    """Two claims of the StatefulSet db."""
    story = Story()
    for ordinal in range(2):
        story.world.create(
            "persistentvolumeclaims", f"data-db-{ordinal}", namespace="payments", spec={}
        )
    return story


def body(policy, name="db"):
    templates = [{"metadata": {"name": "data"}}]
    return {
        "metadata": {"name": name},
        "spec": {"volumeClaimTemplates": templates, "persistentVolumeClaimRetentionPolicy": policy},
    }


def creation(story, policy, name="db", by=KIRO_USER):
    return story.world.review(
        by, Operation.CREATE, "statefulsets", name, namespace="payments", new=body(policy, name)
    )


def scaling(story, by=KIRO_USER):
    scale = {"metadata": {"name": "db"}, "spec": {"replicas": 1}}
    asked = story.world.review(
        by, Operation.UPDATE, "statefulsets", "db", namespace="payments", old=scale, new=scale
    )
    return replace(asked, subresource="scale")


def autoscaler(story, by=KIRO_USER):
    target = {"spec": {"scaleTargetRef": {"kind": "StatefulSet", "name": "db"}}}
    return story.world.review(
        by, Operation.CREATE, "horizontalpodautoscalers", "any", namespace="payments", new=target
    )


def is_refused(story, answer):
    assert (answer.allowed, answer.reason) == (False, Reason.FORBIDDEN)
    assert "data-db-0, data-db-1" in answer.message
    assert "persistentVolumeClaimRetentionPolicy to Retain" in answer.message
    assert story.world.requests() == []


def test_a_new_one_over_claims_that_are_there(story):
    is_refused(story, story.main.ask(creation(story, DELETE)))
    is_refused(story, story.main.ask(creation(story, {"whenDeleted": "Delete"})))
    assert story.main.ask(creation(story, RETAIN)).allowed
    assert story.main.ask(creation(story, DELETE, "fresh")).allowed, "charts install such ones"


@pytest.mark.parametrize("ask", [scaling, autoscaler])
def test_one_that_is_there(story, ask):
    assert story.main.ask(ask(story)).allowed, "there is none yet"
    story.world.create("statefulsets", "db", namespace="payments", **body(RETAIN))
    assert story.main.ask(ask(story)).allowed
    story.world.update(
        "statefulsets",
        "db",
        lambda document: document.update(spec=body(DELETE)["spec"]),
        namespace="payments",
    )
    is_refused(story, story.main.ask(ask(story)))
    for other in (
        user("alice@example.com"),
        user("system:serviceaccount:kube-system:horizontal-pod-autoscaler"),
    ):
        assert story.main.ask(ask(story, other)).reason is Reason.NOT_HELD


def test_the_refusal_names_what_was_sent_and_what_to_change(story):
    story.world.create("statefulsets", "db", namespace="payments", **body(DELETE))
    message = story.main.ask(autoscaler(story)).message
    assert 'Not created: horizontalpodautoscalers "payments/any"' in message
    assert (
        "in the StatefulSet payments/db, set persistentVolumeClaimRetentionPolicy to Retain"
        in message
    )


def test_what_cannot_be_looked_at_is_refused(story):
    story.main.live.broken = "claims"
    assert story.main.ask(creation(story, DELETE)).reason is Reason.UNABLE


def test_an_agent_that_a_frozen_replica_has_not_heard_of_is_refused(story):
    behind = story.replica()
    behind.state.freeze()
    novice = story.agent("novice")
    is_refused(story, behind.ask(creation(story, DELETE, by=novice)))


@pytest.mark.parametrize(
    ("policy", "reason"), [(DELETE, Reason.FORBIDDEN), (RETAIN, Reason.PENDING)]
)
@pytest.mark.parametrize("subresource", ["scale", ""])
def test_people_who_are_held_back_first_say_that_the_claims_stay(
    story, subresource, policy, reason
):
    """Nobody would have counted what a signed scale to zero deletes, and nobody could bring it
    back.
    """
    story.change("protectedenvironments", "default", protectFrom="People")
    live = story.world.create(
        "statefulsets", "db", namespace="payments", spec={**body(policy)["spec"], "replicas": 2}
    )
    stopped = {**live, "spec": {**live["spec"], "replicas": 0}}
    asked = story.world.review(
        user("dave@example.com"),
        Operation.UPDATE,
        "statefulsets",
        "db",
        namespace="payments",
        old=live,
        new=stopped,
    )
    answer = story.main.ask(replace(asked, subresource=subresource))
    assert answer.reason is reason, answer.message


def stopping(story, live, by, policy):
    """Scaled to zero by an update that also says what becomes of the claims."""
    spec = {**live["spec"], "replicas": 0, "persistentVolumeClaimRetentionPolicy": policy}
    return story.world.review(
        by,
        Operation.UPDATE,
        "statefulsets",
        "db",
        namespace="payments",
        old=live,
        new={**live, "spec": spec},
    )


@pytest.mark.parametrize(
    ("before", "after"), [(DELETE, DELETE), (RETAIN, DELETE), (DELETE, RETAIN)]
)
def test_no_signature_lets_people_scale_the_claims_away(story, before, after):
    """A signed deletion of the set leaves its claims.

    So nobody has signed for them, and nobody keeps them.
    """
    story.change("protectedenvironments", "default", protectFrom="People")
    live = story.world.create(
        "statefulsets", "db", namespace="payments", spec={**body(before)["spec"], "replicas": 2}
    )
    bob = user("bob@example.com")
    is_refused(story, story.main.ask(stopping(story, live, bob, after)))
    deletion = story.world.deletion(bob, "statefulsets", "db", namespace="payments")
    assert story.sign(request_in(story.main.ask(deletion)), "carol").allowed
    assert story.main.ask(stopping(story, live, bob, after)).reason is Reason.FORBIDDEN
    assert story.main.ask(stopping(story, live, bob, RETAIN)).allowed is (before is RETAIN)
    owned = stopping(
        story,
        {**live, "metadata": {**live["metadata"], "ownerReferences": [{"uid": "new"}]}},
        bob,
        after,
    )
    assert story.main.ask(replace(owned, old_object=live)).reason is Reason.FORBIDDEN, (
        "with a new owner, too"
    )
    assert story.main.ask(deletion).reason is Reason.APPROVED


def test_nor_does_a_set_of_ones_own_take_claims_that_were_there(story):
    story.change("protectedenvironments", "default", protectFrom="People", ownWork="1h")
    marks = {
        "labels": {"kube-countersign.dev/made-by": "person"},
        "annotations": {"kube-countersign.dev/created-by": "person:bob@example.com"},
    }
    live = story.world.create(
        "statefulsets",
        "db",
        namespace="payments",
        spec={**body(DELETE)["spec"], "replicas": 2},
        **marks,
    )
    is_refused(story, story.main.ask(stopping(story, live, user("bob@example.com"), DELETE)))
