"""Asks Countersign's operator to act on a deletion record, by annotating the record's ConfigMap.

The operator frees the retained volumes, and revokes the approval of the deletion, with which the
requester could otherwise delete again. The functions raise CountersignError.
"""

from collections.abc import Iterator, Mapping, Sequence

from countersign.api.names import (
    ANNOTATION_REVOKED,
    ANNOTATION_UNDO,
    ANNOTATION_UNDONE,
    API_ROOT,
    UNDONE,
)
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.dialog import wait_until
from countersign.features.undo.cli.read.live import get_object_or_empty
from countersign.features.undo.cli.read.records import DeletionRecord, RecordKind
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import get_list, get_string
from countersign.kube.times import render_time


def locate_record(record: DeletionRecord) -> ObjectLocation:
    return ObjectLocation("", "v1", "configmaps", record.own_namespace, record.name)


def annotate_record(
    cluster: KubectlClient,
    record: DeletionRecord,
    annotations: Mapping[str, str | None],
    *,
    dry_run: bool = False,
) -> None:
    path = locate_record(record).api_path
    if dry_run:
        path += "?dryRun=All"
    cluster.send_raw_request("patch", path, {"metadata": {"annotations": annotations}})


def check_permission(context: Context, records: Sequence[DeletionRecord]) -> None:
    """Raises KubectlError unless a dry run shows that the user may annotate each record."""
    revoked = {ANNOTATION_REVOKED: render_time(context.now)}
    for record in records:
        annotate_record(context.cluster, record, revoked, dry_run=True)


def request_volumes(
    cluster: KubectlClient, record: DeletionRecord, namespaces: Mapping[str, str]
) -> None:
    """Asks the operator to free the record's volumes, so that restored PVCs can bind them.

    `namespaces` has UIDs by name. The operator frees the volumes only for those UIDs.
    """
    uids = ",".join(_list_destinations(record, namespaces))
    annotate_record(cluster, record, {ANNOTATION_UNDO: uids, ANNOTATION_UNDONE: None})


def was_requested(record: DeletionRecord, namespaces: Mapping[str, str]) -> bool:
    """Whether an earlier run has already called `request_volumes` for these namespaces."""
    return list(record.restoring_into) == _list_destinations(record, namespaces)


def _list_destinations(record: DeletionRecord, namespaces: Mapping[str, str]) -> list[str]:
    """Returns the live UIDs of the record's namespaces, or else the UID of its target."""
    uids = [namespaces[name] for name in record.namespaces if name in namespaces]
    return uids or [record.target_uid]


def find_usable_approvals(context: Context) -> Iterator[DeletionRecord]:
    """Yields the records whose requesters could delete their targets, if these still exist."""
    for record in context.records:
        has_expired = record.scope is not None and record.scope.usable < context.now
        if record.kind is RecordKind.APPROVED and not (record.is_revoked or has_expired):
            yield record


def revoke_approvals(context: Context, records: Sequence[DeletionRecord]) -> None:
    """Has the operator revoke the approvals. Waits until it has, or warns if that cannot work."""
    for record in records:
        if not record.is_revoked:
            annotate_record(context.cluster, record, {ANNOTATION_REVOKED: render_time(context.now)})
    paths = [f"{API_ROOT}/changerequests/{record.name}" for record in records]
    try:
        wait_until(
            context.terminal,
            lambda: all(_is_revoked(context.cluster, path) for path in paths),
            "the operator has revoked the approvals of the deletion",
            "Check that Countersign's operator is running. Then run the same command again.",
        )
    except KubectlError as error:
        if not error.is_forbidden:
            raise
        context.terminal.print_line(
            "Warning: you may not read ChangeRequests, "
            "so undo cannot wait until the operator has revoked the approval of the deletion. "
            "Until then, the requester can use it again. "
            "Ask a cluster administrator to check that its change request has the condition Undone."
        )


def _is_revoked(cluster: KubectlClient, path: str) -> bool:
    """Whether the ChangeRequest at `path` is gone, or has the condition Undone."""
    change_request = get_object_or_empty(cluster, path)
    if not change_request:
        return True
    conditions = get_list(change_request, "status", "conditions")
    return any(get_string(condition, "type") == UNDONE for condition in conditions)
