"""Names the action and the target of a change request."""

from typing import Final

from countersign.api.names import GROUP
from countersign.kube.words import format_count
from countersign.presentation.kinds import RequestKind, find_kind
from countersign.presentation.request_view import RequestView, TargetView

_TITLES: Final = {
    RequestKind.DELETE: "Delete {kind}",
    RequestKind.TRIGGER_DELETION: "Let another tool delete {kind}",
    RequestKind.SCALE_TO_ZERO: "Scale {kind}",
    RequestKind.RELABEL_NAMESPACE: "Reduce the protection of namespace",
    RequestKind.CREATE_ENVIRONMENT: "Create ProtectedEnvironment",
    RequestKind.UPDATE_ENVIRONMENT: "Update ProtectedEnvironment",
    RequestKind.DELETE_ENVIRONMENT: "Delete ProtectedEnvironment",
    RequestKind.END_LOCKDOWN: "End the lockdown in ProtectedEnvironment",
    RequestKind.UPDATE_AGENT: "Update AgentIdentity",
    RequestKind.DELETE_AGENT: "Delete AgentIdentity",
    RequestKind.RESUME_AGENT: "Resume agent",
    RequestKind.CREATE_REVIEWER: "Create Reviewer",
    RequestKind.UPDATE_REVIEWER: "Update Reviewer",
    RequestKind.ADD_CONFIRMING_KEY: "Add a confirming key for",
    RequestKind.WRITE_ACCESS: "Let an agent change namespace",
    RequestKind.EXEC: "Exec into Pod",
    RequestKind.GET_TOKEN: "Get a token of ServiceAccount",
    RequestKind.RUN_WORKLOAD: "Run {kind}",
    RequestKind.ERASE_SECRET: "Delete or empty Secret",
    RequestKind.CHANGE_POD_SECURITY: "Change the Pod Security level of namespace",
    RequestKind.CHANGE_SOURCE: "Change what Flux deploys from {kind}",
    RequestKind.RESUME_SYNC: "Resume the sync of {kind}",
    RequestKind.TURN_ON_PRUNING: "Turn on pruning for {kind}",
    RequestKind.CLOUD_LOGIN: "Log in to a cloud as ServiceAccount",
    RequestKind.ANNOTATE_CLOUD_ACCOUNT: "Change the annotations of cloud ServiceAccount",
    RequestKind.UNKNOWN: "{action} {kind}",
}
"""The words before the target's name."""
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
    """Our name for the kind, or else `RESOURCE.GROUP`, since several groups may have that resource."""
    if target.kind in KIND_NAMES:
        return KIND_NAMES[target.kind]
    from countersign.api.deployers import SOURCES  # noqa: PLC0415  # imported lazily: slow to load
    from countersign.api.protected_kinds import KINDS  # noqa: PLC0415  # imported lazily: loading this module's dataclasses takes 50 ms
    from countersign.api.types import GroupResource  # noqa: PLC0415  # imported lazily: slow to load

    kind = GroupResource(target.group, target.resource)
    if kind in KINDS:
        return KINDS[kind].display_name
    return next((name for name, source in SOURCES.items() if source == kind), target.kind)


def format_qualified_resource(kind: str) -> str:
    """Like `format_kind`, for a text such as `deployments.apps`."""
    resource, _, group = kind.partition(".")
    return format_kind(TargetView(group, resource, "", "", ""))


def format_target(target: TargetView) -> str:
    return f"{format_kind(target)} {target.full_name}"


def split_title_around_target_name(change_request: RequestView) -> tuple[str, str, str]:
    """The words before the target's name, the name, and the words after it."""
    target = change_request.target
    kind = find_kind(change_request)
    action = target.subresource or change_request.operation
    before = _TITLES[kind].format(kind=format_kind(target), action=action.capitalize())
    after = ""
    if kind is RequestKind.SCALE_TO_ZERO:
        after = _describe_replicas(change_request)
    return f"{before} ", target.full_name, after


def _describe_replicas(request: RequestView) -> str:
    """The request's only line has the current number of replicas (decision/scale_to_zero.py)."""
    count = "".join(request.change_lines).removeprefix("spec.replicas: ").removesuffix(" -> 0")
    if count.isdecimal():
        return f" from {format_count(int(count), 'replica')} to zero"
    return " to zero"


def format_title(change_request: RequestView) -> str:
    """Returns the request's title, such as "Delete namespace payments"."""
    return "".join(split_title_around_target_name(change_request))


def format_job_title(change_request: RequestView) -> str:
    """The title of the request's Helm uninstallation, or else its own."""
    if change_request.uninstallation:
        return f"Uninstall Helm release {change_request.uninstallation.release}"
    return format_title(change_request)


def format_title_with_cluster(change_request: RequestView) -> str:
    return f"{format_title(change_request)} on {change_request.cluster}"
