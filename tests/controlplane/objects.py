"""Objects to make, change and lose, as manifests."""

import secrets
from collections.abc import Mapping
from typing import Any, Final

from tests.controlplane.api import OURS, Json, path

PROTECTED, CREATED_BY, AGENT, REASON, NOTED = (
    f"{OURS}/{name}" for name in ("protected", "created-by", "agent", "reason", "environments")
)
TEAM: Final = "example.com/team"
"""The label by which an environment of `environment` selects its namespaces."""
ADMIN: Final = {"kind": "User", "name": "kubernetes-admin"}
"""Excepted in environments of the suites, so that they can clear up."""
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


def unique(word: str) -> str:
    """A name that nobody has had."""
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


def condition(status: Json, kind: str) -> Json:
    """One of the conditions in a status; its `status` is empty where it is absent."""
    return next(
        (each for each in status.get("conditions", []) if each["type"] == kind),
        {"status": "", "reason": "", "message": ""},
    )


def approval(
    request: str, reviewer: str, signature: str, *, reject: str = "", name: str = ""
) -> Json:
    """Or a rejection, for this reason."""
    verdict = {"decision": "Reject", "comment": reject} if reject else {"decision": "Approve"}
    spec = {"changeRequest": request, "reviewer": reviewer, "signature": signature, **verdict}
    return manifest("Approval", name or f"{request}-{reviewer}"[:253], spec)


def deletion_review(namespace: Json, username: str = "system:serviceaccount:agents:kiro") -> Json:
    """The AdmissionReview that the API server would send for the deletion of a namespace, by
    whoever is claimed to have asked.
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
    """A ProtectedEnvironment over the namespaces of a team."""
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
    """One with no disk behind it.

    `remote`: it is no folder of a node, which agents may not write.
    """
    disk = (
        {"csi": {"driver": "disk.example.com", "volumeHandle": name}}
        if remote
        else {"hostPath": {"path": "/nonexistent"}}
    )
    spec |= {
        "capacity": {"storage": "1Mi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "none",
        **disk,
    }
    return manifest("PersistentVolume", name, {**spec, "persistentVolumeReclaimPolicy": policy})


def definition(
    kind: str, group: str, *, scope: str = "Namespaced", versions: tuple[str, ...] = ("v1",)
) -> Json:
    """A CustomResourceDefinition with any content; the first version is stored."""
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
    """Or a StatefulSet, which wants a service's name besides."""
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
    """The spec of a MutatingAdmissionPolicy that makes one JSON patch (CEL) of everybody's writes
    to one object.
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
