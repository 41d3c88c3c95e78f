"""The objects that a deletion removes, as one sentence and as a table."""

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.api.quantity import parse_quantity_bytes
from countersign.api.sentences import names_lost_pod
from countersign.api.status_types import Loss, LossKind
from countersign.kube.words import format_count
from countersign.presentation.change_requests import format_time_ago
from countersign.presentation.recoverability import are_secrets_restorable, format_size
from countersign.presentation.request_view import ContentsView, RequestView, TargetView
from countersign.presentation.titles import KIND_NAMES, format_kind

_KINDS: Final = {kind.partition(".")[0]: name for kind, name in KIND_NAMES.items()}
_ORDER: Final = {resource: place for place, resource in enumerate(_KINDS)}
_CA_BUNDLES: Final = ("kube-root-ca.crt", "openshift-service-ca.crt")
"""ConfigMaps that the cluster creates in every namespace."""
_RECENT_LISTING: Final = timedelta(minutes=10)


class ResourceRow(NamedTuple):
    kind: str
    names: str
    amount: str
    """A size, an address or a number of objects."""


def list_namespace_contents(change_request: RequestView) -> list[ContentsView]:
    """What a namespace contains, without what every namespace has.

    Custom resources, such as databases, come first, and then workloads.
    """
    found = []
    for each in sorted(change_request.contents, key=lambda each: _ORDER.get(each.resource, -1)):
        is_config = each.resource == "configmaps"
        names = tuple(name for name in each.names if not (is_config and name in _CA_BUNDLES))
        if total := each.total - len(each.names) + len(names):
            found.append(ContentsView(each.resource, total, names))
    return found


def summarize_namespace_objects(change_request: RequestView, *, skip_pvcs: bool) -> str:
    """Counts the target's objects, as in "2 Deployments, 1 Service, 4 Pods"."""
    if not change_request.target.is_namespace:
        kind = format_kind(change_request.target)
        return "1 object" if kind == change_request.target.kind else f"1 {kind}"
    skipped = ["persistentvolumeclaims"] if skip_pvcs else []
    # Callers say that these objects are restorable, and have just named the pods that are not.
    has_lost_pods = names_lost_pod(change_request.retention)
    if has_lost_pods:
        skipped.append("pods")
    summary = ", ".join(
        format_count(each.total, _format_resource(each.resource))
        for each in list_namespace_contents(change_request)
        if each.resource not in skipped
    )
    if has_lost_pods and not summary:
        return "Objects other than Pods"
    return summary or "The namespace, which has no workloads or Services"


def describe_custom_resources(namespace_deletions: Iterable[RequestView], now: datetime) -> str:
    """Warns of these namespaces' custom resources, most of which Countersign may not list.

    The operator lists the others only once, so this also says if that was long ago.
    """
    warning = "Deleting custom resources, listed or not, can permanently delete data elsewhere, such as a database."
    listed_at = min((request.review.at or now for request in namespace_deletions), default=now)
    if now - listed_at <= _RECENT_LISTING:
        return warning
    return f"{warning} Checked {format_time_ago(listed_at, now)}."


def describe_secrets(namespace_deletions: Iterable[RequestView]) -> str:
    """Says that the Secrets of these namespaces are unknown, and whether they can be restored.

    Countersign has no permission to list Secrets, but can record each one as it is deleted.
    """
    if all(map(are_secrets_restorable, namespace_deletions)):
        return "Countersign cannot list Secrets, but can restore them."
    return "Countersign cannot list Secrets. Assume that they are lost."


def may_namespace_contain_only_secrets(change_request: RequestView) -> bool:
    """Returns whether the request deletes somebody else's namespace without known contents.

    Apart from ConfigMaps, such a namespace holds only what Countersign does not count, such as the
    only copy of a key.
    """
    return (
        change_request.is_deletion
        and change_request.is_counted
        and change_request.target.is_namespace
        and change_request.review.created_by != change_request.requester.username
        and not change_request.volumes
        and all(each.resource == "configmaps" for each in list_namespace_contents(change_request))
    )


def may_lose_unseen_secrets(change_request: RequestView) -> bool:
    """Whether the namespace looks empty, but may hold Secrets that cannot be restored."""
    is_restorable = are_secrets_restorable(change_request)
    return may_namespace_contain_only_secrets(change_request) and not is_restorable


def list_deleted_resources_for_table(change_request: RequestView) -> list[ResourceRow]:
    """Volumes and load balancers one by one, then the other objects by kind."""
    if not change_request.is_deletion:
        return []
    losses, target = change_request.losses, change_request.target
    rows = [_describe_lost_resource(each) for each in losses.items]
    rows += [
        ResourceRow(kind, f"and {more} more", "")
        for kind, more in (
            ("PersistentVolumeClaim", losses.more_claims),
            ("Load balancer", losses.more_load_balancers),
        )
        if more
    ]
    if not target.is_namespace:
        is_listed = target.kind in ("persistentvolumeclaims", "persistentvolumes") and rows
        return (
            rows if is_listed else [ResourceRow(format_kind(target), target.full_name, ""), *rows]
        )
    has_claims = any(each.kind is LossKind.CLAIM for each in losses.items)
    for each in list_namespace_contents(change_request):
        if not (has_claims and each.resource == "persistentvolumeclaims"):
            more = each.total - len(each.names)
            names = ", ".join(each.names) + (f" and {more} more" if more > 0 and each.names else "")
            rows.append(ResourceRow(_format_resource(each.resource), names, str(each.total)))
    if used := ", ".join(change_request.review.secrets):
        rows.append(ResourceRow("Secret", f"workloads use {used}", ""))
    return rows


def _format_resource(resource: str) -> str:
    """`status.impact` names a built-in kind by its resource, and others as `RESOURCE.GROUP`."""
    if resource in _KINDS:
        return _KINDS[resource]
    plural, _, group = resource.partition(".")
    return format_kind(TargetView(group, plural, "", "", ""))


def _describe_lost_resource(loss: Loss) -> ResourceRow:
    if loss.kind is LossKind.LOAD_BALANCER:
        return ResourceRow(
            "Load balancer", loss.name, ", ".join(loss.addresses) or "no address yet"
        )
    size = (
        format_size(parse_quantity_bytes(loss.size))
        if parse_quantity_bytes(loss.size)
        else loss.size or "no volume yet"
    )
    return ResourceRow(
        "PersistentVolumeClaim" if loss.kind is LossKind.CLAIM else "PersistentVolume",
        loss.name
        + (f", bound to {loss.claim}" if loss.claim else "")
        + (" (may go with it)" if loss.may_survive else "")
        + (" (reclaim policy Retain)" if loss.is_disk_retained else ""),
        size,
    )
