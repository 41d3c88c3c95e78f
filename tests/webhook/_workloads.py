"""Creates, deletes and scales workloads in a story's world."""

from countersign.decision.request import Operation, Request
from tests.support.objects import user
from tests.support.replicas import KIRO_USER
from tests.support.world import path_of

ERIN = user("erin@example.com")


def made_by(who, label="agent"):
    """What the API server writes on a new object."""
    return {
        "labels": {f"kube-countersign.dev/{label}": "x"},
        "annotations": {"kube-countersign.dev/created-by": who.username},
    }


def put(story, plural, name="web", *, within="payments", by=KIRO_USER, **parts):
    story.world.create(
        plural, name, namespace=within, **{"spec": {}, **(made_by(by) if by else {}), **parts}
    )


def delete(story, plural, name="web", *, within="payments", by=KIRO_USER):
    return story.main.ask(story.world.deletion(by, plural, name, namespace=within))


def scale(story, kind, replicas, *, subresource="scale", by=KIRO_USER):
    """The API server leaves zero out of a Scale."""
    live = story.world.objects[path_of(kind, "web", namespace="payments")]
    old = (
        {"metadata": {"name": "web", "uid": live["metadata"]["uid"]}, "spec": {"replicas": 3}}
        if subresource
        else live
    )
    spec = {} if replicas is None else {"replicas": replicas}
    asked = story.world.review(
        by, Operation.UPDATE, kind, "web", namespace="payments", old=old, new={**old, "spec": spec}
    )
    return Request(
        **{**{name: getattr(asked, name) for name in asked.__slots__}, "subresource": subresource}
    )
