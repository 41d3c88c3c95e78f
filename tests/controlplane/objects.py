"""Builds the manifests of objects that tests create, change and delete."""

import secrets
from collections.abc import Mapping
from typing import Any, Final

from tests.controlplane.api import OURS, Json, path

PROTECTED, CREATED_BY, AGENT, REASON, NOTED = (
    f"{OURS}/{name}" for name in ("protected", "created-by", "agent", "reason", "environments")
)
TEAM: Final = "example.com/team"
"""The label by which the test environments select their namespaces."""
ADMIN: Final = {"kind": "User", "name": "kubernetes-admin"}
"""This user is exempt in the suites' environments, so that the suites can clean up."""
ENVIRONMENTS, IDENTITIES, REVIEWERS = (
    path("protectedenvironments"),
    path("agentidentities"),
    path("reviewers"),
)
DEFAULT: Final = path("protectedenvironments", "default")
MERGE, APPLY, JSON_PATCH = (
    "application/merge-patch+json",
    "application/apply-patch+yaml",
    "application/json-patch+json",
)
_API: Final = {
    **dict.fromkeys(("Deployment", "StatefulSet"), "apps/v1"),
    **dict.fromkeys(
        ("AgentIdentity", "Reviewer", "ProtectedEnvironment", "ChangeRequest", "Approval"),
        f"{OURS}/v1alpha1",
    ),
    **dict.fromkeys(
        ("ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"), "rbac.authorization.k8s.io/v1"
    ),
    "CustomResourceDefinition": "apiextensions.k8s.io/v1",
    "Job": "batch/v1",
}


def unique_name(word: str) -> str:
    """Returns the word with a random suffix."""
    return f"{word}-{secrets.token_hex(3)}"


def manifest(
    kind: str,
    name: str,
    spec: Any = None,
    *,
    api: str = "",
    labels: Mapping[str, str] | None = None,
    **parts: Any,
) -> Json:
    admission = (
        "admissionregistration.k8s.io/v1" if "Admission" in kind or "Webhook" in kind else "v1"
    )
    metadata: Json = {"name": name} | ({"labels": dict(labels)} if labels else {})
    return (
        {"apiVersion": api or _API.get(kind, admission), "kind": kind, "metadata": metadata}
        | ({"spec": spec} if spec else {})
        | parts
    )


def find_condition(status: Json, kind: str) -> Json:
    """Returns one condition from a status. If the condition is absent, the result's `status` is
    empty.
    """
    return next(
        (each for each in status.get("conditions", []) if each["type"] == kind),
        {"status": "", "reason": "", "message": ""},
    )


def approval(
    request: str, reviewer: str, signature: str, *, reject: str = "", name: str = ""
) -> Json:
    """Returns an Approval. With `reject`, it is a rejection for that reason."""
    verdict = {"decision": "Reject", "comment": reject} if reject else {"decision": "Approve"}
    spec = {"changeRequest": request, "reviewer": reviewer, "signature": signature, **verdict}
    return manifest("Approval", name or f"{request}-{reviewer}"[:253], spec)


def build_deletion_review(
    namespace: Json, username: str = "system:serviceaccount:agents:kiro"
) -> Json:
    """Returns the AdmissionReview that the API server would send if this user deleted the
    namespace.
    """
    request = {
        "uid": secrets.token_hex(8),
        "resource": {"group": "", "version": "v1", "resource": "namespaces"},
        "kind": {"group": "", "version": "v1", "kind": "Namespace"},
        "operation": "DELETE",
        "name": namespace["metadata"]["name"],
        "userInfo": {
            "username": username,
            "groups": ["system:serviceaccounts", "system:authenticated"],
        },
        "oldObject": namespace,
        "dryRun": False,
    }
    return {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}


def environment(name: str, team: str, protect_from: str, **spec: Any) -> Json:
    """Returns a ProtectedEnvironment for a team's namespaces."""
    namespaces = {"selector": {"matchLabels": {TEAM: team}}}
    return manifest(
        "ProtectedEnvironment",
        name,
        {"namespaces": namespaces, "protectFrom": protect_from, **spec},
    )


def claim(name: str = "data", **metadata: Any) -> Json:
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Mi"}},
        "storageClassName": "none",
    }
    body = manifest("PersistentVolumeClaim", name, spec)
    body["metadata"] |= metadata
    return body


def volume(name: str, *, policy: str = "Retain", remote: bool = False, **spec: Any) -> Json:
    """Returns a PersistentVolume without a real disk.

    With `remote`, it is a CSI volume and not a hostPath, which agents may not create.
    """
    disk = (
        {"csi": {"driver": "disk.example.com", "volumeHandle": name}}
        if remote
        else {"hostPath": {"path": f"/nonexistent/{name}"}}
    )
    spec |= {
        "capacity": {"storage": "1Mi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "none",
        **disk,
    }
    return manifest("PersistentVolume", name, {**spec, "persistentVolumeReclaimPolicy": policy})


def build_crd(
    kind: str, group: str, *, scope: str = "Namespaced", versions: tuple[str, ...] = ("v1",)
) -> Json:
    """Returns a CustomResourceDefinition that accepts any content. The first version is the storage
    version.
    """
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": group,
        "scope": scope,
        "names": {
            "kind": kind,
            "plural": plural,
            "singular": kind.lower(),
            "listKind": f"{kind}List",
        },
        "versions": [
            {"name": each, "served": True, "storage": each == versions[0], "schema": schema}
            for each in versions
        ],
    }
    return manifest("CustomResourceDefinition", f"{plural}.{group}", spec)


def pod_spec(account: str = "", **more: Any) -> Json:
    spec = {"containers": [{"name": "main", "image": "example.com/none:1"}], **more}
    return spec | ({"serviceAccountName": account} if account else {})


def pod(name: str, account: str = "", **more: Any) -> Json:
    return manifest("Pod", name, pod_spec(account, **more))


def deployment(
    name: str, account: str = "", *, replicas: int = 1, kind: str = "Deployment", **more: Any
) -> Json:
    """Returns a Deployment, or a StatefulSet, which also needs a service name."""
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": pod_spec(account)}
    service = {"serviceName": name} if kind == "StatefulSet" else {}
    return manifest(
        kind,
        name,
        {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": template,
            **service,
            **more,
        },
    )


def mutating_policy(group: str, resource: str, name: str, patch: str) -> Json:
    """Returns the spec of a MutatingAdmissionPolicy that applies one JSON patch (CEL) to every
    user's writes to one object.
    """
    rule = {
        "apiGroups": [group],
        "apiVersions": ["*"],
        "operations": ["CREATE", "UPDATE"],
        "resources": [resource],
    }
    return {
        "failurePolicy": "Fail",
        "reinvocationPolicy": "Never",
        "matchConstraints": {"resourceRules": [rule]},
        "matchConditions": [
            {"name": "the-victim", "expression": f'object.metadata.name == "{name}"'}
        ],
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}],
    }
