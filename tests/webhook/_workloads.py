"""Creates, deletes and scales workloads in a story's world."""

from countersign.decision.request import Operation, Request
from tests.support.objects import build_user_info
from tests.support.replicas import KIRO_USER
from tests.support.world import build_api_path

ERIN = build_user_info("erin@example.com")


def build_creator_metadata(creator, label="agent"):
    """Returns the label and annotation that the API server adds to a new object."""
    return {
        "labels": {f"kube-countersign.dev/{label}": "x"},
        "annotations": {"kube-countersign.dev/created-by": creator.username},
    }


def create_object(story, plural, name="web", *, within="payments", by=KIRO_USER, **parts):
    story.world.create(
        plural,
        name,
        namespace=within,
        **{"spec": {}, **(build_creator_metadata(by) if by else {}), **parts},
    )


def request_deletion(story, plural, name="web", *, within="payments", by=KIRO_USER):
    return story.main.ask(story.world.build_deletion_request(by, plural, name, namespace=within))


def build_scale_request(story, kind, replicas, *, subresource="scale", by=KIRO_USER):
    """The API server omits `replicas` from a Scale object when it is zero."""
    live = story.world.objects[build_api_path(kind, "web", namespace="payments")]
    old = (
        {"metadata": {"name": "web", "uid": live["metadata"]["uid"]}, "spec": {"replicas": 3}}
        if subresource
        else live
    )
    spec = {} if replicas is None else {"replicas": replicas}
    asked = story.world.build_admission_request(
        by, Operation.UPDATE, kind, "web", namespace="payments", old=old, new={**old, "spec": spec}
    )
    return Request(
        **{**{name: getattr(asked, name) for name in asked.__slots__}, "subresource": subresource}
    )
