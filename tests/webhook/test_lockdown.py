"""After tampering, agents are denied every protected change, approved or not, until a second human
approves lifting the lockdown.
"""

from countersign.decision.response import Reason
from tests.support.replicas import KIRO_USER, get_change_request_name, get_status_cause
from tests.webhook._emergency import ADMIN, INCIDENT, build_lift_lockdown_update, start_lockdown
from tests.webhook._reviews import request_and_approve_deletion


def test_lockdown_denies_an_agents_approved_deletion(story):
    request_and_approve_deletion(story)
    assert story.delete().allowed
    start_lockdown(story)
    answer = story.delete()
    assert (answer.allowed, answer.reason, answer.code) == (False, Reason.LOCKED, 403)
    assert answer.message.startswith("LOCKED DOWN: tell the person you work for")
    assert INCIDENT in answer.message.splitlines()[0][:200]
    assert (get_status_cause(answer, "outcome"), get_status_cause(answer, "incident")) == (
        "Locked",
        INCIDENT,
    )
    assert answer.log_fields["agents"] == ["kiro"]


def test_lockdown_denies_an_agent_the_deletion_of_objects_that_it_created(story):
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    story.add_namespace("mine", annotations={"kube-countersign.dev/created-by": KIRO_USER.username})
    assert story.delete("mine").reason is Reason.OWN_WORK
    start_lockdown(story)
    assert story.delete("mine").reason is Reason.LOCKED


def test_no_change_request_is_opened_during_a_lockdown(story):
    start_lockdown(story)
    assert story.delete().reason is Reason.LOCKED
    assert story.delete(dry_run=True).reason is Reason.LOCKED
    assert story.world.list_change_requests() == []


def test_lockdown_does_not_affect_people(story):
    start_lockdown(story)
    assert story.delete(by=ADMIN).allowed


def test_lockdown_does_not_apply_to_audit_mode_environments(story):
    story.update_spec("protectedenvironments", "default", mode="Audit")
    start_lockdown(story)
    assert story.delete().reason is Reason.AUDIT


def test_lifting_a_lockdown_requires_approval_even_for_an_exempt_user(story):
    exempt = {"kind": "User", "name": ADMIN.username}
    story.update_spec("protectedenvironments", "default", **{"except": [exempt]})
    start_lockdown(story)
    held = story.write(
        "protectedenvironments", "default", build_lift_lockdown_update(INCIDENT), by=ADMIN
    )
    assert held.reason is Reason.PENDING
    assert story.delete().reason is Reason.LOCKED
    request = get_change_request_name(held)
    (stored,) = [
        each
        for each in story.world.list_objects("changerequests")
        if each["metadata"]["name"] == request
    ]
    assert stored["spec"]["change"]["lines"] == [f'spec.lockdownLifted: absent -> "{INCIDENT}"']
    assert story.sign(request).allowed
    # the requester is not a registered Reviewer, so one more approval is needed
    assert story.sign(request, "carol").allowed
    assert (
        story.write(
            "protectedenvironments", "default", build_lift_lockdown_update(INCIDENT), by=ADMIN
        ).reason
        is Reason.APPROVED
    )
    assert story.delete().reason is Reason.PENDING


def test_lifting_a_lockdown_requires_approval_even_if_default_environment_is_in_audit_mode(story):
    """A lockdown blocks agents in every environment in Enforce mode, so each of them must approve
    lifting it.
    """
    story.add_environment("prod")
    story.update_spec("protectedenvironments", "default", mode="Audit")
    start_lockdown(story)
    assert (
        story.write(
            "protectedenvironments", "default", build_lift_lockdown_update(INCIDENT), by=ADMIN
        ).reason
        is Reason.PENDING
    )


def test_switching_to_audit_mode_and_back_does_not_lift_a_lockdown(story):
    start_lockdown(story)
    assert story.write(
        "protectedenvironments",
        "default",
        lambda document: document["spec"].update(mode="Audit"),
        by=ADMIN,
    ).allowed
    assert (
        story.write(
            "protectedenvironments", "default", build_lift_lockdown_update(INCIDENT), by=ADMIN
        ).reason
        is Reason.PENDING
    )
    assert story.write(
        "protectedenvironments",
        "default",
        lambda document: document["spec"].update(mode="Enforce"),
        by=ADMIN,
    ).allowed
    assert story.delete().reason is Reason.LOCKED


def test_new_policy_tampering_starts_a_new_lockdown_after_one_was_lifted(story):
    story.update_spec("protectedenvironments", "default", lockdownLifted=INCIDENT)
    start_lockdown(story)
    assert story.delete().reason is Reason.PENDING
    start_lockdown(story, "77aa")
    assert story.delete().reason is Reason.LOCKED


def test_removing_the_field_that_lifted_a_lockdown_needs_no_approval_and_restores_it(story):
    story.update_spec("protectedenvironments", "default", lockdownLifted=INCIDENT)
    start_lockdown(story)
    assert story.write(
        "protectedenvironments",
        "default",
        lambda document: document["spec"].pop("lockdownLifted"),
        by=ADMIN,
    ).allowed
    assert story.delete().reason is Reason.LOCKED
