"""What kind of guarded change a request is. Whatever is not known is misunderstood, and refused."""

from dataclasses import replace

import pytest

from countersign.api.digests import digest_deleted, digest_written
from countersign.api.protected_kinds import fixed_losses
from countersign.api.types import Losses, Target
from countersign.decision.classify import (
    Countersigning,
    Deletion,
    Misunderstood,
    NotGuarded,
    Relabelling,
    Setting,
    Shrinking,
    classify,
)
from countersign.decision.request import Operation
from tests.support.objects import KIRO, user
from tests.support.world import World

OURS = "kube-countersign.dev"


def obj(name="x", **parts):
    labels = parts.pop("labels", {})
    return {
        "apiVersion": "v1",
        "kind": "Any",
        "metadata": {"name": name, "uid": "u-1", "labels": labels, **parts.pop("metadata", {})},
        **parts,
    }


def request(operation, kind, **fields):
    resource, _, group = kind.partition(".")
    parts = {
        "object": fields.pop("new", None),
        "old_object": fields.pop("old", None),
        "group": group,
    }
    return replace(
        World().review(user(KIRO), Operation(operation), resource, "x"), **parts, **fields
    )


OWNED = {"ownerReferences": [{"uid": "u"}]}


GUARDED = [
    ("a namespace is deleted", request("DELETE", "namespaces", old=obj(), namespace="x"), Deletion),
    ("a volume is deleted", request("DELETE", "persistentvolumes", old=obj()), Deletion),
    (
        "a claim is deleted",
        request("DELETE", "persistentvolumeclaims", old=obj(), namespace="n"),
        Deletion,
    ),
    (
        "a definition is deleted",
        request("DELETE", "customresourcedefinitions.apiextensions.k8s.io", old=obj()),
        Deletion,
    ),
    (
        "any other kind is deleted",
        request("DELETE", "configmaps", old=obj(), namespace="n"),
        Deletion,
    ),
    (
        "a collection is deleted, object by object",
        request("DELETE", "persistentvolumeclaims", old=obj(), namespace="n", name=""),
        Deletion,
    ),
    (
        "a namespace's labels change",
        request("UPDATE", "namespaces", old=obj(labels={"a": "b"}), new=obj()),
        Relabelling,
    ),
    (
        "a namespace's labels stay",
        request("UPDATE", "namespaces", old=obj(labels={"a": "b"}), new=obj(labels={"a": "b"})),
        NotGuarded,
    ),
    (
        "a namespace gets an owner",
        request("UPDATE", "namespaces", old=obj(), new=obj(metadata=OWNED)),
        Deletion,
    ),
    (
        "a namespace loses an owner",
        request("UPDATE", "namespaces", old=obj(metadata=OWNED), new=obj()),
        NotGuarded,
    ),
    ("a reviewer is created", request("CREATE", f"reviewers.{OURS}", new=obj()), Setting),
    (
        "an identity is changed",
        request("UPDATE", f"agentidentities.{OURS}", old=obj(), new=obj()),
        Setting,
    ),
    (
        "an environment is deleted",
        request("DELETE", f"protectedenvironments.{OURS}", old=obj()),
        Setting,
    ),
    (
        "a StatefulSet is created",
        request("CREATE", "statefulsets.apps", new=obj(), namespace="n"),
        Shrinking,
    ),
    (
        "a StatefulSet is scaled",
        request(
            "UPDATE", "statefulsets.apps", old=obj(), new=obj(), namespace="n", subresource="scale"
        ),
        Shrinking,
    ),
    (
        "an autoscaler is changed",
        request("UPDATE", "scaledobjects.keda.sh", old=obj(), new=obj(), namespace="n"),
        Shrinking,
    ),
    (
        "an autoscaler is deleted",
        request("DELETE", "scaledobjects.keda.sh", old=obj(), namespace="n"),
        Deletion,
    ),
    (
        "a claim gets an owner",
        request("UPDATE", "persistentvolumeclaims", old=obj(), new=obj(), namespace="n"),
        Deletion,
    ),
    (
        "a claim gets an owner through its status",
        request(
            "UPDATE",
            "persistentvolumeclaims",
            old=obj(),
            new=obj(metadata=OWNED),
            namespace="n",
            subresource="status",
        ),
        Deletion,
    ),
    (
        "a StatefulSet gets an owner",
        request("UPDATE", "statefulsets.apps", old=obj(), new=obj(), namespace="n"),
        Deletion,
    ),
    (
        "a namespace is finalized",
        request("UPDATE", "namespaces", old=obj(), new=obj(), subresource="finalize"),
        Deletion,
    ),
    ("an approval is created", request("CREATE", f"approvals.{OURS}", new=obj()), Countersigning),
]
STRANGE = [
    ("a deletion without the old object", request("DELETE", "namespaces")),
    (
        "a deletion of something without a UID",
        request("DELETE", "namespaces", old={"metadata": {"name": "x"}}),
    ),
    (
        "a deletion of something without a name",
        request("DELETE", "namespaces", old={"metadata": {"uid": "u"}}, name=""),
    ),
    ("a namespace's creation", request("CREATE", "namespaces", new=obj())),
    (
        "a namespace's status",
        request(
            "UPDATE", "namespaces", old=obj(labels={"a": "b"}), new=obj(), subresource="status"
        ),
    ),
    ("an update that hides the old object", request("UPDATE", "namespaces", new=obj())),
    ("an update that hides the new object", request("UPDATE", "namespaces", old=obj())),
    (
        "an update of something without a UID",
        request("UPDATE", "namespaces", old={"metadata": {"labels": {"a": "b"}}}, new=obj()),
    ),
    (
        "a claim's status",
        request(
            "UPDATE",
            "persistentvolumeclaims",
            old=obj(),
            new=obj(),
            namespace="n",
            subresource="status",
        ),
    ),
    (
        "a connection",
        request("CONNECT", "pods", new=obj(), namespace="n", subresource="portforward"),
    ),
    (
        "a connection to a listed kind",
        request("CONNECT", "applications.argoproj.io", new=obj(), namespace="n"),
    ),
    ("an approval is changed", request("UPDATE", f"approvals.{OURS}", old=obj(), new=obj())),
    ("an approval is deleted", request("DELETE", f"approvals.{OURS}", old=obj())),
    ("a change request is created", request("CREATE", f"changerequests.{OURS}", new=obj())),
    (
        "a reviewer's status",
        request("UPDATE", f"reviewers.{OURS}", old=obj(), new=obj(), subresource="status"),
    ),
    (
        "a reviewer without a name",
        request("CREATE", f"reviewers.{OURS}", new={"metadata": {"generateName": "r-"}}, name=""),
    ),
    ("a reviewer without an object", request("CREATE", f"reviewers.{OURS}")),
    ("a reviewer's update without the old", request("UPDATE", f"reviewers.{OURS}", new=obj())),
    ("a reviewer's deletion without the old", request("DELETE", f"reviewers.{OURS}")),
    ("settings of another group", request("CREATE", "reviewers.example.com", new=obj())),
]


@pytest.mark.parametrize(
    ("asked", "expected"), [pytest.param(*row[1:], id=row[0]) for row in GUARDED]
)
def test_what_is_guarded(asked, expected):
    assert isinstance(classify(asked), expected)


@pytest.mark.parametrize("asked", [pytest.param(row[1], id=row[0]) for row in STRANGE])
def test_what_is_not_known_is_misunderstood(asked):
    found = classify(asked)
    assert isinstance(found, Misunderstood)
    assert found.why.endswith(".")


def test_a_deletion_binds_the_old_object():
    old = obj(
        "payments",
        labels={"team": "payments"},
        metadata={"annotations": {"n": "v"}},
        spec={"finalizers": ["kubernetes"]},
    )
    found = classify(
        request("DELETE", "namespaces", old=old, namespace="payments", name="payments")
    )
    assert found.target == Target("", "v1", "namespaces", "payments", "", "u-1"), (
        "a namespace lies in none"
    )
    assert (found.change.old, found.change.new) == (digest_deleted(old), "")
    assert (found.labels, found.annotations, found.held_in) == (
        {"team": "payments"},
        {"n": "v"},
        "",
    )


def test_the_home_of_a_claim_and_of_a_volume():
    claim = classify(request("DELETE", "persistentvolumeclaims", old=obj(), namespace="shop"))
    volume = classify(
        request("DELETE", "persistentvolumes", old=obj(spec={"claimRef": {"namespace": "shop"}}))
    )
    free = classify(request("DELETE", "persistentvolumes", old=obj(spec={})))
    assert (claim.held_in, claim.target.namespace) == ("shop", "shop")
    assert (volume.held_in, volume.target.namespace) == ("shop", "")
    assert free.held_in == ""


def test_an_update_binds_both_and_for_our_kinds_the_generation():
    old, new = obj(labels={"a": "b"}, metadata={"generation": 3}), obj(metadata={"generation": 4})
    namespace = classify(request("UPDATE", "namespaces", old=old, new=new))
    setting = classify(request("UPDATE", f"reviewers.{OURS}", old=old, new=new))
    assert (namespace.change.old, namespace.change.new) == (
        digest_written(old),
        digest_written(new),
    )
    assert setting.change.old == digest_written(old, generation=True) != digest_written(old)
    assert setting.change.new == digest_written(new)
    assert (namespace.before, namespace.after) == ({"a": "b"}, {})


def test_a_deleted_setting_binds_its_generation_and_a_created_one_what_it_is():
    old = obj(metadata={"generation": 3}, spec={"a": 1})
    gone, made = (
        classify(request("DELETE", f"reviewers.{OURS}", old=old)),
        classify(request("CREATE", f"reviewers.{OURS}", new=old)),
    )
    assert gone.change.old == digest_deleted(old, generation=True) != digest_deleted(old)
    assert (made.change.old, made.change.new, made.target.uid) == ("", digest_written(old), "")
    assert gone.change.lines
    assert made.change.lines


@pytest.mark.parametrize(
    ("name", "metadata", "generated"),
    [
        ("", {"generateName": "r-"}, True),
        ("x", {"generateName": "r-"}, False),
        ("", {}, False),
        ("x", {}, False),
    ],
)
def test_a_generated_name_is_marked(name, metadata, generated):
    found = classify(
        request("CREATE", f"reviewers.{OURS}", new=obj("x", metadata=metadata), name=name)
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
def test_losses_that_need_no_count(kind, expected):
    resource, _, group = kind.partition(".")
    assert fixed_losses(Target(group, "v1", resource, "x")) == expected
