"""Names the action and the target of a change request."""

from typing import Final

from countersign.api.names import GROUP
from countersign.presentation.request_view import RequestView, TargetView
from countersign.presentation.text import format_count

_ACTIONS: Final = {
    "erase": "Delete or empty",
    "exec": "Exec into",
    "token": "Get a token of",
    "login": "Log in to a cloud as",
}
KIND_NAMES: Final = {
    "namespaces": "namespace",
    "deployments.apps": "Deployment",
    "statefulsets.apps": "StatefulSet",
    "daemonsets.apps": "DaemonSet",
    "cronjobs.batch": "CronJob",
    "jobs.batch": "Job",
    "replicasets.apps": "ReplicaSet",
    "pods": "Pod",
    "services": "Service",
    "ingresses.networking.k8s.io": "Ingress",
    "configmaps": "ConfigMap",
    "secrets": "Secret",
    "serviceaccounts": "ServiceAccount",
    "persistentvolumeclaims": "PersistentVolumeClaim",
    "persistentvolumes": "PersistentVolume",
    "customresourcedefinitions.apiextensions.k8s.io": "CustomResourceDefinition",
    f"agentidentities.{GROUP}": "AgentIdentity",
    f"protectedenvironments.{GROUP}": "ProtectedEnvironment",
    f"reviewers.{GROUP}": "Reviewer",
}


def format_kind(target: TargetView) -> str:
    if target.kind in KIND_NAMES:
        return KIND_NAMES[target.kind]
    from countersign.api.protected_kinds import KINDS  # noqa: PLC0415  # imported lazily: loading this module's dataclasses takes 50 ms
    from countersign.api.types import GroupResource  # noqa: PLC0415  # imported lazily: slow to load

    known = KINDS.get(GroupResource(target.group, target.resource))
    return known.display_name if known else target.resource


def format_target(target: TargetView) -> str:
    return f"{format_kind(target)} {target.full_name}"


def split_title_around_target_name(change_request: RequestView) -> tuple[str, str, str]:
    """The words before the target's name, the name, and the words after it."""
    target = change_request.target
    if change_request.is_scale_to_zero:
        # A request to scale to zero has one diff line, which contains the current number of
        # replicas (decision/replicas.py).
        count = (
            "".join(change_request.change_lines)
            .removeprefix("spec.replicas: ")
            .removesuffix(" -> 0")
        )
        before = f" from {format_count(int(count), 'replica')}" if count.isdecimal() else ""
        return f"Scale {format_kind(target)} ", target.full_name, f"{before} to zero"
    action = target.subresource or change_request.operation
    return (
        f"{_ACTIONS.get(action, action.capitalize())} {format_kind(target)} ",
        target.full_name,
        "",
    )


def format_title(change_request: RequestView) -> str:
    """Such as "Delete namespace payments"."""
    return "".join(split_title_around_target_name(change_request))


def format_title_with_cluster(change_request: RequestView) -> str:
    return f"{format_title(change_request)} on {change_request.cluster}"
