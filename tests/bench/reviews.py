"""The AdmissionReviews that the benchmark posts, in two sizes, as an API server would send them."""

import json
from dataclasses import dataclass
from typing import Any

from tests.bench.world import AGENT, APPLICATION_UID, NAMESPACE, NAMESPACE_UID, TEAM

SMALL, LARGE = 2_000, 36_000


@dataclass(frozen=True, slots=True)
class SampleReview:
    """An AdmissionReview to post. The response must contain `expect`."""

    title: str
    body: bytes
    expect: str


def build_sample_reviews() -> tuple[SampleReview, ...]:
    return (
        SampleReview(
            "2 KB: a namespace, refused",
            _pad_to_size(_build_deletion_review(_build_namespace()), SMALL),
            "WAITING FOR HUMAN SIGNATURES",
        ),
        SampleReview(
            "36 KB: an Application, refused",
            _pad_to_size(_build_application_review(), LARGE),
            "WAITING FOR HUMAN SIGNATURES",
        ),
    )


def _pad_to_size(tree: dict[str, Any], size: int) -> bytes:
    """Pads a review to `size` in the way that real objects grow: mostly with managedFields, which
    no rule reads, and partly with spec.
    """
    request = tree["request"]
    objects = [request[field] for field in ("object", "oldObject") if request[field]]
    number = 0
    while len(body := json.dumps(tree, separators=(",", ":")).encode()) < size:
        for each in objects:
            each["metadata"].setdefault("managedFields", []).append(
                _build_managed_fields_entry(number)
            )
            if "source" in each["spec"] and number % 3 == 0:
                each["spec"]["source"]["helm"]["parameters"].append(
                    {"name": f"settings.value{number}", "value": f"{number}" * 8}
                )
        number += 1
    return body


def _build_managed_fields_entry(number: int) -> dict[str, Any]:
    fields: dict[str, Any] = {f"f:field{each}": {"f:value": {}, ".": {}} for each in range(4)}
    return {
        "manager": f"controller-{number}",
        "operation": "Update",
        "apiVersion": "v1",
        "time": "2026-11-22T00:00:00Z",
        "fieldsType": "FieldsV1",
        "fieldsV1": {"f:metadata": {"f:labels": fields}},
    }


def _build_admission_review(
    operation: str, group: str, version: str, resource: str, kind: str, **fields: Any
) -> dict[str, Any]:
    named = {"group": group, "version": version}
    return {
        "kind": "AdmissionReview",
        "apiVersion": "admission.k8s.io/v1",
        "request": {
            "uid": "705ab4f5-6393-11e8-b7cc-42010a800002",
            "kind": {**named, "kind": kind},
            "resource": {**named, "resource": resource},
            "requestKind": {**named, "kind": kind},
            "requestResource": {**named, "resource": resource},
            "operation": operation,
            "userInfo": {
                "username": f"system:serviceaccount:agents:{AGENT}",
                "uid": "5f1d0000-0000-4000-8000-000000000500",
                "groups": [
                    "system:serviceaccounts",
                    "system:serviceaccounts:agents",
                    "system:authenticated",
                ],
                "extra": {
                    "authentication.kubernetes.io/credential-id": [
                        "JTI=705ab4f5-6393-11e8-b7cc-42010a800002"
                    ],
                    "authentication.kubernetes.io/pod-name": [f"{AGENT}-0"],
                    "authentication.kubernetes.io/pod-uid": [
                        "77aa0000-0000-4000-8000-000000000500"
                    ],
                },
            },
            "object": None,
            "oldObject": None,
            "dryRun": False,
            "options": {
                "kind": "DeleteOptions",
                "apiVersion": "meta.k8s.io/v1",
                "propagationPolicy": "Background",
            },
            **fields,
        },
    }


def _build_namespace() -> dict[str, Any]:
    return {
        "kind": "Namespace",
        "apiVersion": "v1",
        "metadata": {
            "name": NAMESPACE,
            "uid": NAMESPACE_UID,
            "resourceVersion": "4711",
            "creationTimestamp": "2026-01-01T00:00:00Z",
            "labels": {"kubernetes.io/metadata.name": NAMESPACE, **TEAM},
        },
        "spec": {"finalizers": ["kubernetes"]},
        "status": {"phase": "Active"},
    }


def _build_deletion_review(namespace: dict[str, Any]) -> dict[str, Any]:
    return _build_admission_review(
        "DELETE",
        "",
        "v1",
        "namespaces",
        "Namespace",
        name=NAMESPACE,
        namespace=NAMESPACE,
        oldObject=namespace,
    )


def _build_application_review() -> dict[str, Any]:
    application = {
        "kind": "Application",
        "apiVersion": "argoproj.io/v1alpha1",
        "metadata": {
            "name": "payments",
            "namespace": NAMESPACE,
            "uid": APPLICATION_UID,
            "creationTimestamp": "2026-01-01T00:00:00Z",
            "finalizers": ["resources-finalizer.argocd.argoproj.io"],
        },
        "spec": {
            "project": "payments",
            "source": {"repoURL": "https://git.example.com/payments", "helm": {"parameters": []}},
        },
        "status": {"sync": {"status": "Synced"}, "health": {"status": "Healthy"}},
    }
    return _build_admission_review(
        "DELETE",
        "argoproj.io",
        "v1alpha1",
        "applications",
        "Application",
        name="payments",
        namespace=NAMESPACE,
        oldObject=application,
    )
