"""Finds who approved the changes that `undo` would reverse, so that nobody does it unknowingly."""

from collections.abc import Sequence
from datetime import timedelta
from typing import Final

from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.history.entry import UPDATE, HistoryEntry
from countersign.presentation.request_view import RequestView

_EXECUTED_WITHIN: Final = timedelta(days=1)
"""The time after an approval in which any update may be the approved change.

A change request's status does not say when its change was made.
"""


def describe_who_approved_changes(
    history_entries: Sequence[HistoryEntry],
    deletion_records: Sequence[DeletionRecord],
    change_requests: Sequence[RequestView],
) -> str:
    """Returns a note on who approved these changes of one object, or "" if nobody is known."""
    for record in deletion_records:
        if record.signers and any(record.includes(entry) for entry in history_entries):
            return f"{', '.join(record.signers)} approved its deletion"
    for request in change_requests:
        if any(_may_have_approved_entry(request, entry) for entry in history_entries):
            return f"may reverse what {', '.join(request.approvers)} approved in {request.name}"
    return ""


def _may_have_approved_entry(request: RequestView, entry: HistoryEntry) -> bool:
    """Whether the entry is the requester's update of the target, soon after the approval.

    An entry does not name its approval, so another update in the same period also matches.
    """
    target = request.target
    place = entry.place
    approval_times = [approval.at for approval in request.approvals if approval.at]
    is_their_update = entry.operation == UPDATE and entry.username == request.requester.username
    has_same_name = target.namespace == place.namespace and target.name == place.name
    is_target = has_same_name and target.kind == place.qualified_resource
    if not (approval_times and is_their_update and is_target):
        return False
    approved_at = max(approval_times)
    return approved_at <= entry.at <= approved_at + _EXECUTED_WITHIN
