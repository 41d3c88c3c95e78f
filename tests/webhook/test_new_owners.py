"""The owners that an agent may give a protected custom resource, or leave to a protected object."""

import pytest

from countersign.decision.request import Operation
from countersign.kube.api import ApiError
from tests.e2e._owners import refer_to
from tests.support.replicas import KIRO_USER
from tests.support.world import build_api_path
from tests.webhook._workloads import create_dependent, create_object

FINALIZERS = ["example.com/delete-instance"]
JOB = {"apiVersion": "batch/v1", "kind": "Job", "name": "setup", "uid": "1"}
protected_kinds = pytest.mark.parametrize(
    ("plural", "finalizers"), [("kafkatopics", []), ("httproutes", []), ("things", FINALIZERS)]
)


def get_reference(story, plural):
    return refer_to(story.world.get(plural, "web", namespace="payments"))


def create_owner(story, plural, *, by=None, **parts):
    create_object(story, plural, by=by, **parts)
    return get_reference(story, plural)


def is_allowed(story, plural, metadata, old=None):
    new = {"metadata": {**(old or {}).get("metadata", {}), "name": "orders", **metadata}}
    operation = Operation.UPDATE if old else Operation.CREATE
    request = story.world.build_admission_request(
        KIRO_USER, operation, plural, "orders", namespace="payments", old=old, new=new
    )
    answer = story.main.ask(request, rules=True)
    assert answer.allowed or "with this owner" in answer.message, answer.message
    return answer.allowed


def may_create(story, plural, finalizers, *owners):
    return is_allowed(story, plural, {"finalizers": finalizers, "ownerReferences": owners})


@protected_kinds
@pytest.mark.parametrize(
    ("owner", "parts"),
    [("rabbitmqclusters", {}), ("deployments", {}), ("things", {"finalizers": FINALIZERS})],
)
def test_persons_protected_resource_may_be_the_owner(story, plural, finalizers, owner, parts):
    reference = create_owner(story, owner, **parts)
    assert may_create(story, plural, finalizers, reference)
    assert not may_create(story, plural, finalizers, reference, JOB)
    assert not may_create(story, plural, finalizers, reference | {"uid": "gone"})
    story.world.update(
        owner,
        "web",
        lambda each: each["metadata"].update(deletionTimestamp="2026-11-22T12:00:00Z"),
        namespace="payments",
    )
    assert not may_create(story, plural, finalizers, reference)


@protected_kinds
@pytest.mark.parametrize("is_readable", [True, False])
def test_unknown_kind_may_be_the_owner_only_if_the_operator_protects_it(
    story, plural, finalizers, is_readable
):
    reference = create_owner(story, "things")
    if not is_readable:
        path = build_api_path("things", "web", namespace="payments")
        story.main.api.failing["GET", path] = ApiError(403, "no")
    create_dependent(story, "kafkatopics", "other", "things", by=None)
    assert not may_create(story, plural, finalizers, reference)
    create_dependent(story, "deployments", "server", "things", by=None)
    assert may_create(story, plural, finalizers, reference)


def test_own_work_may_own_only_what_its_deletion_would_show(story):
    story.update_spec("protectedenvironments", "default", ownWork="24h")
    reference = create_owner(story, "deployments", by=KIRO_USER)
    assert may_create(story, "kafkatopics", [], reference)
    assert not may_create(story, "things", FINALIZERS, reference)


def test_listed_kind_may_have_no_owner_even_with_a_finalizer(story):
    listed = [{"group": "example.com", "resource": "things"}]
    story.update_spec("protectedenvironments", "default", resources=listed)
    assert not may_create(story, "things", FINALIZERS, create_owner(story, "rabbitmqclusters"))


def test_unprotected_custom_resource_may_have_any_owner(story):
    assert may_create(story, "things", [], JOB)


@pytest.mark.parametrize(
    "plural", ["kafkatopics", "persistentvolumeclaims", "deployments", "things"]
)
def test_update_may_not_leave_only_unprotected_owners(story, plural):
    """`things` is protected here because it owns a Deployment."""
    protected = create_owner(story, "rabbitmqclusters")
    other_job = JOB | {"uid": "2"}
    create_object(story, plural, "orders", by=None)
    if plural == "things":
        create_dependent(story, "deployments", "server", "things", of="orders", by=None)
    old = story.world.update(
        plural,
        "orders",
        lambda each: each["metadata"].update(ownerReferences=[protected, JOB, other_job]),
        namespace="payments",
    )
    assert not is_allowed(story, plural, {"ownerReferences": [JOB, other_job]}, old)
    assert is_allowed(story, plural, {"ownerReferences": [protected, JOB]}, old)
