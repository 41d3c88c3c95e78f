"""What the tests of whole reviews have in common."""

from datetime import timedelta

from countersign.decision.request import UserInfo
from tests.support.replicas import KIRO_USER, Story, request_in

SECOND = timedelta(seconds=1)
PROD = {"tier": "prod"}


def approved(story: Story, name: str = "payments", by: UserInfo = KIRO_USER) -> str:
    """A deletion that has been asked for and signed by bob; its change request."""
    request = request_in(story.delete(name, by=by))
    assert story.sign(request).allowed
    return request


def own(
    story: Story, plural: str, name: str, owner: str, of: str = "web", *, within: str = "payments"
) -> None:
    """Give it an owner: an object by its plural, or a Pod."""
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
