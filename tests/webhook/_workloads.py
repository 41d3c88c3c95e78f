"""Creates, deletes and scales workloads in a story's world."""

from countersign.decision.request import Operation, Request
from tests.support.objects import build_user_info
from tests.support.replicas import KIRO_USER, get_change_request_name
from tests.support.world import build_api_path
from tests.webhook._reviews import set_owner_reference

ERIN = build_user_info("erin@example.com")


def build_creator_metadata(creator, label="agent"):
    """Returns the label and annotation that the API server adds to a new object."""
    return {
        "labels": {f"kube-countersign.dev/{label}": "x"},
        "annotations": {"kube-countersign.dev/created-by": creator.username},
    }


def create_object(story, plural, name="web", *, within="payments", by=KIRO_USER, **parts):
    """Stores an object that is labelled and annotated as created by `by`, unless that is None."""
    story.world.create(
        plural,
        name,
        namespace=within,
        **{"spec": {}, **(build_creator_metadata(by) if by else {}), **parts},
    )


def set_pvc_manager(story, name, manager="kube-controller-manager", *, within="payments"):
    """Names the PVC's creator in `managedFields`. Kubernetes binds it, whoever that is."""
    entries = [
        {"manager": manager, "fieldsV1": {"f:spec": {"f:accessModes": {}}}},
        {"manager": "kube-controller-manager", "fieldsV1": {"f:spec": {"f:volumeName": {}}}},
    ]
    story.world.update(
        "persistentvolumeclaims",
        name,
        lambda pvc: pvc["metadata"].update(managedFields=entries),
        namespace=within,
    )


def request_deletion(story, plural, name="web", *, within="payments", by=KIRO_USER):
    """Returns the webhook's answer to the deletion. The object stays in the world."""
    return story.main.ask(story.world.build_deletion_request(by, plural, name, namespace=within))


def create_dependent(story, plural, name, owner, of="web", **options):
    """Creates an object that the object `of` with the plural `owner` owns."""
    within = options.get("within", "payments")
    create_object(story, plural, name, **options)
    set_owner_reference(story, plural, name, owner, of, within=within)
    core = {"services": "Service", "persistentvolumeclaims": "PersistentVolumeClaim"}
    served = [{"name": each, "kind": kind, "namespaced": True} for each, kind in core.items()]
    story.world.put("/api/v1", {"resources": served})


def approve_deletion(story, plural, name="web", **options):
    """Requests the deletion, has bob approve it, and returns the change request's name."""
    request = get_change_request_name(request_deletion(story, plural, name, **options))
    assert story.sign(request).allowed
    return request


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
