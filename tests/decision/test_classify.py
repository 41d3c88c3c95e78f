"""Tests for classifying a request as a kind of protected change. An unrecognized request is denied."""

from dataclasses import replace

import pytest

from countersign.api.digests import compute_deletion_digest, compute_write_digest
from countersign.api.protected_kinds import get_fixed_losses
from countersign.api.types import Losses, Target
from countersign.decision.classify import (
    ApprovalCreation,
    ConfigResourceWrite,
    Deletion,
    NamespaceRelabel,
    StatefulSetShrink,
    UnprotectedRequest,
    UnrecognizedRequest,
    classify_request,
)
from countersign.decision.request import Operation
from tests.support.objects import KIRO, build_user_info
from tests.support.world import InMemoryCluster

OURS = "kube-countersign.dev"


def build_object(name="x", **parts):
    labels = parts.pop("labels", {})
    return {
        "apiVersion": "v1",
        "kind": "Any",
        "metadata": {"name": name, "uid": "u-1", "labels": labels, **parts.pop("metadata", {})},
        **parts,
    }


def build_request(operation, kind, **fields):
    resource, _, group = kind.partition(".")
    parts = {
        "object": fields.pop("new", None),
        "old_object": fields.pop("old", None),
        "group": group,
    }
    return replace(
        InMemoryCluster().build_admission_request(
            build_user_info(KIRO), Operation(operation), resource, "x"
        ),
        **parts,
        **fields,
    )


OWNED = {"ownerReferences": [{"uid": "u"}]}


GUARDED = [
    (
        "a namespace is deleted",
        build_request("DELETE", "namespaces", old=build_object(), namespace="x"),
        Deletion,
    ),
    (
        "a volume is deleted",
        build_request("DELETE", "persistentvolumes", old=build_object()),
        Deletion,
    ),
    (
        "a claim is deleted",
        build_request("DELETE", "persistentvolumeclaims", old=build_object(), namespace="n"),
        Deletion,
    ),
    (
        "a definition is deleted",
        build_request(
            "DELETE", "customresourcedefinitions.apiextensions.k8s.io", old=build_object()
        ),
        Deletion,
    ),
    (
        "any other kind is deleted",
        build_request("DELETE", "configmaps", old=build_object(), namespace="n"),
        Deletion,
    ),
    (
        "a collection is deleted, object by object",
        build_request(
            "DELETE", "persistentvolumeclaims", old=build_object(), namespace="n", name=""
        ),
        Deletion,
    ),
    (
        "a namespace's labels change",
        build_request(
            "UPDATE", "namespaces", old=build_object(labels={"a": "b"}), new=build_object()
        ),
        NamespaceRelabel,
    ),
    (
        "a namespace's labels stay",
        build_request(
            "UPDATE",
            "namespaces",
            old=build_object(labels={"a": "b"}),
            new=build_object(labels={"a": "b"}),
        ),
        UnprotectedRequest,
    ),
    (
        "a namespace gets an owner",
        build_request("UPDATE", "namespaces", old=build_object(), new=build_object(metadata=OWNED)),
        Deletion,
    ),
    (
        "an owner keeps its UID, but gets a name that makes it count as gone",
        build_request(
            "UPDATE",
            "namespaces",
            old=build_object(metadata=OWNED),
            new=build_object(metadata={"ownerReferences": [{"uid": "u", "name": "gone"}]}),
        ),
        Deletion,
    ),
    (
        "an owner gets a newer API version",
        build_request(
            "UPDATE",
            "namespaces",
            old=build_object(metadata={"ownerReferences": [{"apiVersion": "example.com/v1"}]}),
            new=build_object(metadata={"ownerReferences": [{"apiVersion": "example.com/v2"}]}),
        ),
        UnprotectedRequest,
    ),
    (
        "a namespace loses an owner",
        build_request("UPDATE", "namespaces", old=build_object(metadata=OWNED), new=build_object()),
        UnprotectedRequest,
    ),
    (
        "a reviewer is created",
        build_request("CREATE", f"reviewers.{OURS}", new=build_object()),
        ConfigResourceWrite,
    ),
    (
        "an identity is changed",
        build_request("UPDATE", f"agentidentities.{OURS}", old=build_object(), new=build_object()),
        ConfigResourceWrite,
    ),
    (
        "an environment is deleted",
        build_request("DELETE", f"protectedenvironments.{OURS}", old=build_object()),
        ConfigResourceWrite,
    ),
    (
        "a StatefulSet is created",
        build_request("CREATE", "statefulsets.apps", new=build_object(), namespace="n"),
        StatefulSetShrink,
    ),
    (
        "a StatefulSet is scaled",
        build_request(
            "UPDATE",
            "statefulsets.apps",
            old=build_object(),
            new=build_object(),
            namespace="n",
            subresource="scale",
        ),
        StatefulSetShrink,
    ),
    (
        "an autoscaler is changed",
        build_request(
            "UPDATE", "scaledobjects.keda.sh", old=build_object(), new=build_object(), namespace="n"
        ),
        StatefulSetShrink,
    ),
    (
        "an autoscaler is deleted",
        build_request("DELETE", "scaledobjects.keda.sh", old=build_object(), namespace="n"),
        Deletion,
    ),
    (
        "a claim gets an owner",
        build_request(
            "UPDATE",
            "persistentvolumeclaims",
            old=build_object(),
            new=build_object(),
            namespace="n",
        ),
        Deletion,
    ),
    (
        "a claim gets an owner through its status",
        build_request(
            "UPDATE",
            "persistentvolumeclaims",
            old=build_object(),
            new=build_object(metadata=OWNED),
            namespace="n",
            subresource="status",
        ),
        Deletion,
    ),
    (
        "a StatefulSet gets an owner",
        build_request(
            "UPDATE", "statefulsets.apps", old=build_object(), new=build_object(), namespace="n"
        ),
        Deletion,
    ),
    (
        "a namespace is finalized",
        build_request(
            "UPDATE", "namespaces", old=build_object(), new=build_object(), subresource="finalize"
        ),
        Deletion,
    ),
    (
        "an approval is created",
        build_request("CREATE", f"approvals.{OURS}", new=build_object()),
        ApprovalCreation,
    ),
]
STRANGE = [
    ("a deletion without the old object", build_request("DELETE", "namespaces")),
    (
        "a deletion of something without a UID",
        build_request("DELETE", "namespaces", old={"metadata": {"name": "x"}}),
    ),
    (
        "a deletion of something without a name",
        build_request("DELETE", "namespaces", old={"metadata": {"uid": "u"}}, name=""),
    ),
    ("a namespace's creation", build_request("CREATE", "namespaces", new=build_object())),
    (
        "a namespace's status",
        build_request(
            "UPDATE",
            "namespaces",
            old=build_object(labels={"a": "b"}),
            new=build_object(),
            subresource="status",
        ),
    ),
    (
        "an update that hides the old object",
        build_request("UPDATE", "namespaces", new=build_object()),
    ),
    (
        "an update that hides the new object",
        build_request("UPDATE", "namespaces", old=build_object()),
    ),
    (
        "an update of something without a UID",
        build_request(
            "UPDATE", "namespaces", old={"metadata": {"labels": {"a": "b"}}}, new=build_object()
        ),
    ),
    (
        "a claim's status",
        build_request(
            "UPDATE",
            "persistentvolumeclaims",
            old=build_object(),
            new=build_object(),
            namespace="n",
            subresource="status",
        ),
    ),
    (
        "a connection",
        build_request(
            "CONNECT", "pods", new=build_object(), namespace="n", subresource="portforward"
        ),
    ),
    (
        "a connection to a listed kind",
        build_request("CONNECT", "applications.argoproj.io", new=build_object(), namespace="n"),
    ),
    (
        "an approval is changed",
        build_request("UPDATE", f"approvals.{OURS}", old=build_object(), new=build_object()),
    ),
    ("an approval is deleted", build_request("DELETE", f"approvals.{OURS}", old=build_object())),
    (
        "a change request is created",
        build_request("CREATE", f"changerequests.{OURS}", new=build_object()),
    ),
    (
        "a reviewer's status",
        build_request(
            "UPDATE",
            f"reviewers.{OURS}",
            old=build_object(),
            new=build_object(),
            subresource="status",
        ),
    ),
    (
        "a reviewer without a name",
        build_request(
            "CREATE", f"reviewers.{OURS}", new={"metadata": {"generateName": "r-"}}, name=""
        ),
    ),
    ("a reviewer without an object", build_request("CREATE", f"reviewers.{OURS}")),
    (
        "a reviewer's update without the old",
        build_request("UPDATE", f"reviewers.{OURS}", new=build_object()),
    ),
    ("a reviewer's deletion without the old", build_request("DELETE", f"reviewers.{OURS}")),
    (
        "settings of another group",
        build_request("CREATE", "reviewers.example.com", new=build_object()),
    ),
]


@pytest.mark.parametrize(
    ("asked", "expected"), [pytest.param(*row[1:], id=row[0]) for row in GUARDED]
)
def test_classify_returns_the_type_of_protected_change_for_an_admission_request(asked, expected):
    assert isinstance(classify_request(asked), expected)


@pytest.mark.parametrize("asked", [pytest.param(row[1], id=row[0]) for row in STRANGE])
def test_unknown_admission_request_is_classified_as_unrecognized_with_an_explanation(asked):
    found = classify_request(asked)
    assert isinstance(found, UnrecognizedRequest)
    assert found.why.endswith(".")


def test_classified_deletion_contains_the_target_and_a_hash_of_the_old_object():
    old = build_object(
        "payments",
        labels={"team": "payments"},
        metadata={"annotations": {"n": "v"}},
        spec={"finalizers": ["kubernetes"]},
    )
    found = classify_request(
        build_request("DELETE", "namespaces", old=old, namespace="payments", name="payments")
    )
    assert found.target == Target("", "v1", "namespaces", "payments", "", "u-1"), (
        "a namespace lies in none"
    )
    assert (found.digests.old, found.digests.new) == (compute_deletion_digest(old), "")
    assert (found.labels, found.annotations, found.protecting_namespace) == (
        {"team": "payments"},
        {"n": "v"},
        "",
    )


def test_pvc_and_bound_volume_belong_to_the_pvcs_namespace():
    claim = classify_request(
        build_request("DELETE", "persistentvolumeclaims", old=build_object(), namespace="shop")
    )
    volume = classify_request(
        build_request(
            "DELETE",
            "persistentvolumes",
            old=build_object(spec={"claimRef": {"namespace": "shop"}}),
        )
    )
    free = classify_request(build_request("DELETE", "persistentvolumes", old=build_object(spec={})))
    assert (claim.protecting_namespace, claim.target.namespace) == ("shop", "shop")
    assert (volume.protecting_namespace, volume.target.namespace) == ("shop", "")
    assert free.protecting_namespace == ""


def test_update_hashes_old_and_new_object_and_includes_generation_for_our_custom_resources():
    old, new = (
        build_object(labels={"a": "b"}, metadata={"generation": 3}),
        build_object(metadata={"generation": 4}),
    )
    namespace = classify_request(build_request("UPDATE", "namespaces", old=old, new=new))
    setting = classify_request(build_request("UPDATE", f"reviewers.{OURS}", old=old, new=new))
    assert (namespace.digests.old, namespace.digests.new) == (
        compute_write_digest(old),
        compute_write_digest(new),
    )
    assert (
        setting.digests.old
        == compute_write_digest(old, generation=True)
        != compute_write_digest(old)
    )
    assert setting.digests.new == compute_write_digest(new)
    assert (namespace.before, namespace.after) == ({"a": "b"}, {})


def test_hash_of_our_custom_resource_covers_generation_on_delete_and_content_on_create():
    old = build_object(metadata={"generation": 3}, spec={"a": 1})
    gone, made = (
        classify_request(build_request("DELETE", f"reviewers.{OURS}", old=old)),
        classify_request(build_request("CREATE", f"reviewers.{OURS}", new=old)),
    )
    assert (
        gone.digests.old
        == compute_deletion_digest(old, generation=True)
        != compute_deletion_digest(old)
    )
    assert (made.digests.old, made.digests.new, made.target.uid) == (
        "",
        compute_write_digest(old),
        "",
    )
    assert gone.digests.lines
    assert made.digests.lines


@pytest.mark.parametrize(
    ("name", "metadata", "generated"),
    [
        ("", {"generateName": "r-"}, True),
        ("r-x7k2p", {"generateName": "r-"}, True),
        ("r" * 58 + "x7k2p", {"generateName": "r" * 70}, True),
        ("r-mine", {"generateName": "r-"}, False),
        ("s-x7k2p", {"generateName": "r-"}, False),
        ("x7k2p", {}, False),
        ("x", {"generateName": "r-"}, False),
        ("", {}, False),
        ("x", {}, False),
    ],
)
def test_creation_with_generate_name_is_flagged(name, metadata, generated):
    found = classify_request(
        build_request(
            "CREATE", f"reviewers.{OURS}", new=build_object("x", metadata=metadata), name=name
        )
    )
    assert found.generated is generated


@pytest.mark.parametrize(
    ("kind", "expected"),
    [
        ("namespaces", None),
        ("persistentvolumes", Losses(volumes=1)),
        ("persistentvolumeclaims", Losses(volumes=1)),
        ("customresourcedefinitions.apiextensions.k8s.io", Losses()),
        ("clusters.postgresql.cnpg.io", None),
        ("statefulsets.apps", None),
        ("namespaces.example.com", None),
    ],
)
def test_data_lost_by_deleting_some_kinds_is_known_without_querying_the_cluster(kind, expected):
    resource, _, group = kind.partition(".")
    assert get_fixed_losses(Target(group, "v1", resource, "x")) == expected
