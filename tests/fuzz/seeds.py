"""The seed inputs for each fuzz target: those generated here, and earlier findings of the fuzzer."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from tests.fuzz.readers.review import REQUEST, SIGNED, STORY
from tests.support.kinds import GROUP, Json
from tests.support.objects import KIRO
from tests.support.oddities import MANAGED_FIELDS, ODDITIES, nest, plant

FOUND: Final = Path(__file__).parent / "corpus"
WIRE_CASES: Final = Path(__file__).parents[1] / "http" / "cases"
_KIRO: Final = {"username": KIRO, "groups": ["system:serviceaccounts", "system:authenticated"]}
_BOB: Final = {"username": "bob@example.com", "groups": ["system:authenticated"]}
_CONTROLLER: Final = {"username": "system:serviceaccount:kube-system:namespace-controller"}


def _review(
    user: Json,
    operation: str,
    kind: tuple[str, str],
    old: Json | None = None,
    new: Json | None = None,
    **more: Any,
) -> bytes:
    request: Json = {
        "uid": "u",
        "resource": {"group": kind[0], "version": "v1", "resource": kind[1]},
        "operation": operation,
        "userInfo": user,
        **({"name": (old or new or {})["metadata"]["name"]} if old or new else {}),
        **more,
        **({"oldObject": old} if old else {}),
        **({"object": new} if new else {}),
    }
    return json.dumps(
        {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request},
        separators=(",", ":"),
    ).encode()


def _stored(plural: str, name: str, namespace: str = "") -> Json:
    found = STORY.world.get(plural, name, namespace=namespace)
    assert found is not None
    return found


def _approval(**spec: Any) -> Json:
    full = {
        "changeRequest": REQUEST,
        "reviewer": "bob",
        "decision": "Approve",
        "signature": SIGNED["Approve"],
        **spec,
    }
    return {
        "apiVersion": f"{GROUP}/v1alpha1",
        "kind": "Approval",
        "metadata": {"name": "a"},
        "spec": full,
    }


def generate_admission_reviews() -> Iterator[tuple[str, bytes]]:
    for case in sorted(WIRE_CASES.iterdir()):
        yield case.name, (case / "request.json").read_bytes()
    payments, orders = _stored("namespaces", "payments"), _stored("namespaces", "orders")
    spaces = ("", "namespaces")
    yield (
        "an-agent-deletes-a-namespace",
        _review(_KIRO, "DELETE", spaces, payments, namespace="payments"),
    )
    yield (
        "a-controller-deletes-a-namespace",
        _review(_CONTROLLER, "DELETE", spaces, payments, namespace="payments"),
    )
    claim = _stored("persistentvolumeclaims", "data-0", "orders")
    yield (
        "an-agent-deletes-a-claim",
        _review(_KIRO, "DELETE", ("", "persistentvolumeclaims"), claim, namespace="orders"),
    )
    volume: Json = {
        "metadata": {"name": "v", "uid": "v"},
        "spec": {"claimRef": {"namespace": "orders"}},
    }
    yield "an-agent-deletes-a-volume", _review(_KIRO, "DELETE", ("", "persistentvolumes"), volume)
    definition: Json = {"metadata": {"name": "things.example.com", "uid": "d"}, "spec": {}}
    yield (
        "an-agent-deletes-a-definition",
        _review(_KIRO, "DELETE", ("apiextensions.k8s.io", "customresourcedefinitions"), definition),
    )
    thing: Json = {"metadata": {"name": "t", "uid": "t"}, "spec": {"size": 1.50}}
    yield (
        "an-agent-deletes-what-owns-nothing",
        _review(_KIRO, "DELETE", ("example.com", "others"), thing, namespace="orders"),
    )
    yield (
        "an-agent-deletes-a-listed-thing",
        _review(_KIRO, "DELETE", ("example.com", "things"), thing, namespace="orders"),
    )
    out = {**orders, "metadata": {**orders["metadata"], "labels": {"team": "none"}}}
    yield (
        "a-namespace-leaves-its-environment",
        _review(_KIRO, "UPDATE", spaces, orders, out, namespace="orders"),
    )
    yield (
        "a-namespace-is-labelled-in",
        _review(_KIRO, "UPDATE", spaces, out, orders, namespace="orders"),
    )
    yield (
        "a-namespace-with-the-same-labels",
        _review(_KIRO, "UPDATE", spaces, orders, orders, namespace="orders"),
    )
    sound = _review(_KIRO, "DELETE", spaces, payments, namespace="payments")
    yield "an-object-with-bytes-that-are-no-text", sound.replace(b"2026-11-22", b"2026-\xfc1-22")
    yield "a-lone-surrogate", sound.replace(b"2026-11-22", b"\\ud800")
    for plural, name in (
        ("agentidentities", "kiro"),
        ("reviewers", "bob"),
        ("protectedenvironments", "orders"),
    ):
        kept, weaker = _stored(plural, name), _stored(plural, name)
        weaker["spec"] |= {
            "agentidentities": {"sponsors": ["bob"]},
            "reviewers": {"usernames": ["x"]},
            "protectedenvironments": {"mode": "Audit"},
        }[plural]
        for word, user in (("an-agent", _KIRO), ("bob", _BOB)):
            yield f"{word}-changes-{plural}", _review(user, "UPDATE", (GROUP, plural), kept, weaker)
            yield f"{word}-deletes-{plural}", _review(user, "DELETE", (GROUP, plural), kept)
        yield (
            f"bob-creates-{plural}",
            _review(_BOB, "CREATE", (GROUP, plural), None, {**kept, "metadata": {"name": "new"}}),
        )
    approvals = (GROUP, "approvals")
    yield "an-approval-that-counts", _review(_BOB, "CREATE", approvals, None, _approval())
    yield (
        "a-rejection-that-counts",
        _review(
            _BOB,
            "CREATE",
            approvals,
            None,
            _approval(decision="Reject", signature=SIGNED["Reject"]),
        ),
    )
    yield (
        "an-approval-with-the-signature-of-a-rejection",
        _review(_BOB, "CREATE", approvals, None, _approval(signature=SIGNED["Reject"])),
    )
    yield (
        "an-approval-for-another-request",
        _review(_BOB, "CREATE", approvals, None, _approval(changeRequest="other")),
    )
    yield "an-approval-brought-by-the-agent", _review(_KIRO, "CREATE", approvals, None, _approval())


def generate_access_reviews() -> Iterator[tuple[str, bytes]]:
    def access(
        user: str, groups: list[str] | None = None, path: Json | None = None, **resource: Any
    ) -> bytes:
        asked: Json = {"nonResourceAttributes": path} if path else {"resourceAttributes": resource}
        spec = {"user": user, **({"groups": groups} if groups else {}), **asked}
        return json.dumps(
            {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
        ).encode()

    for word, verb in (
        ("impersonates", "impersonate"),
        ("impersonates-by-the-new-verb", "impersonate-on:user-info:delete"),
    ):
        yield f"an-agent-{word}", access(KIRO, verb=verb, resource="users", name="alice")
    yield "a-human-impersonates", access("alice", verb="impersonate", resource="users", name="x")
    group = "admissionregistration.k8s.io"
    yield (
        "an-agent-writes-a-policy",
        access(KIRO, verb="create", group=group, resource="validatingadmissionpolicies"),
    )
    yield (
        "an-agent-reads-a-policy",
        access(KIRO, verb="get", group=group, resource="validatingadmissionpolicies"),
    )
    yield (
        "an-agent-by-glob-binds",
        access("bot-7", verb="bind", group="rbac.authorization.k8s.io", resource="clusterroles"),
    )
    yield (
        "an-agent-in-other-letters-binds",
        access("boT-7", verb="bind", group="rbac.authorization.k8s.io", resource="clusterroles"),
    )
    yield (
        "an-agent-by-group-approves",
        access("x", ["bots"], verb="approve", group="certificates.k8s.io", resource="signers"),
    )
    yield (
        "an-agent-proxies-to-a-node",
        access(KIRO, verb="get", resource="nodes", subresource="proxy", name="n"),
    )
    yield "an-agent-lists-all-secrets", access(KIRO, verb="list", resource="secrets")
    helm = {"requirements": [{"key": "owner", "operator": "In", "values": ["helm"]}]}
    yield (
        "an-agent-lists-helm-releases",
        access(KIRO, verb="list", resource="secrets", namespace="kube-system", labelSelector=helm),
    )
    yield (
        "an-agent-makes-a-token",
        access(
            KIRO,
            verb="create",
            resource="serviceaccounts",
            subresource="token",
            namespace="kube-system",
        ),
    )
    yield (
        "an-agent-ignores-read-errors",
        access(KIRO, verb="unsafe-delete-ignore-read-errors", resource="secrets"),
    )
    yield "an-agent-asks-for-a-path", access(KIRO, path={"verb": "get", "path": "/metrics"})
    yield "no-user", access("", verb="get", resource="pods")
    both = json.loads(access(KIRO, verb="get"))
    both["spec"]["nonResourceAttributes"] = {"verb": "get", "path": "/"}
    yield "two-questions-at-once", json.dumps(both).encode()
    yield (
        "refused-bytes-that-are-no-text",
        access("x", ["bots"], verb="bind").replace(b"groups", b"gro\x9cps"),
    )
    yield (
        "another-kind",
        b'{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","spec":{"user":"x"}}',
    )
    yield "nested-too-deeply", b'{"apiVersion":"authorization.k8s.io/v1","spec":' + b"[" * 2000


def generate_stored_objects() -> Iterator[tuple[str, bytes]]:
    thing = {"metadata": {"name": "a", "uid": "1", "ownerReferences": [{"uid": "2"}]}, "spec": {}}
    oddities = {**ODDITIES, "many": b"[0.1,1e3]", "deep": nest(250), "deeper": nest(1200)}
    for name, oddity in oddities.items():
        yield f"{name}-in-managed-fields", plant(thing, MANAGED_FIELDS, oddity)
        yield f"{name}-in-contents", plant(thing, ("spec", "raw"), oddity)
    yield "refused-a-list", b"[]"


_MADE: Final = {
    "review": generate_admission_reviews,
    "access": generate_access_reviews,
    "stored": generate_stored_objects,
}


def load_seed_inputs(target: str) -> dict[str, bytes]:
    """Returns the inputs, keyed by a descriptive name."""
    found = {file.name: file.read_bytes() for file in FOUND.glob(f"{target}/*")}
    return found | dict(_MADE[target]())
