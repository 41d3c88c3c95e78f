"""Shared helpers for tests that run complete admission reviews."""

from datetime import timedelta

from countersign.decision.request import UserInfo
from tests.support.replicas import KIRO_USER, WebhookScenario, get_change_request_name

SECOND = timedelta(seconds=1)
PROD = {"tier": "prod"}


def request_and_approve_deletion(
    story: WebhookScenario, name: str = "payments", by: UserInfo = KIRO_USER
) -> str:
    """Requests the deletion of a namespace, has bob approve it, and returns the change request's
    name.
    """
    request = get_change_request_name(story.delete(name, by=by))
    assert story.sign(request).allowed
    return request


def set_owner_reference(
    story: WebhookScenario,
    plural: str,
    name: str,
    owner: str,
    of: str = "web",
    *,
    within: str = "payments",
) -> None:
    """Gives the object an owner. `owner` is a resource plural, or "Pod"."""
    live = story.world.get(owner, of, namespace=within)
    version, kind, uid = (
        (live["apiVersion"], live["kind"], live["metadata"]["uid"])
        if live
        else ("v1", owner, "gone")
    )
    reference = {"apiVersion": version, "kind": kind, "name": of, "uid": uid}
    story.world.update(
        plural,
        name,
        lambda each: each["metadata"].update(ownerReferences=[reference]),
        namespace=within,
    )
