"""A change request in a few words, for a row of a list."""

from collections.abc import Collection
from datetime import datetime

from countersign.presentation.contents import (
    describe_secrets,
    may_namespace_contain_only_secrets,
    summarize_namespace_objects,
)
from countersign.presentation.facts import PERMANENTLY_LOST
from countersign.presentation.kinds import RequestKind, find_kind
from countersign.presentation.recoverability import assess_recoverability
from countersign.presentation.request_view import RequestView
from countersign.presentation.text import Alert, Line, Strong, truncate
from countersign.presentation.warnings import list_warnings


def list_warning_headlines(change_request: RequestView, now: datetime) -> list[str]:
    """The headlines of its warnings."""
    return [
        *[Alert("Protected from people")] * change_request.review.is_protected_from_people,
        *(Alert(each.headline) for each in list_warnings(change_request, now)),
    ]


def summarize_effect_of_change(
    change_request: RequestView, now: datetime, shared_losses: Collection[str] = ()
) -> Line:
    """What it deletes, or the first line of its change. `shared_losses` are stated elsewhere."""
    if find_kind(change_request) is RequestKind.RESUME_AGENT:
        return (truncate(change_request.suspension, 240),)
    found = assess_recoverability(change_request, now)
    if found is None:
        if change_request.is_scale_to_zero or not change_request.change_lines:
            return ()
        more = (
            " ..."
            if change_request.change_lines[1:] and not change_request.is_subresource_access
            else ""
        )
        return (truncate(change_request.change_lines[0], 240) + more,)
    if not found.is_known:
        return (Strong(f"{found.data}. " if found.data else ""), Alert("Not counted yet."))
    parts: list[str] = []
    if found.data:
        parts += [Strong(found.data), ", "]
        parts.append(
            f"restorable {found.deadline}."
            if found.is_data_restorable
            else "disk not deleted."
            if found.are_disks_retained
            else Alert("permanently lost.")
        )
    elif change_request.is_deletion:
        objects = (
            summarize_namespace_objects(change_request, skip_pvcs=False)
            or "No workloads or Services"
        )
        restorable = f", restorable {found.deadline}" if found.are_objects_restorable else ""
        parts.append(f"{objects}{restorable}.")
    if lost := [each for each in found.lost if each not in shared_losses]:
        parts += [" " * bool(parts), PERMANENTLY_LOST, f" {'; '.join(lost)}."]
    if may_namespace_contain_only_secrets(change_request):
        parts += [" ", Alert(describe_secrets([change_request]))]
    return tuple(parts)


def format_effect_for_table_cell(change_request: RequestView, now: datetime) -> Line:
    """For a cell of a table, such as "500 GiB, restorable"; empty unless it deletes something."""
    found = assess_recoverability(change_request, now)
    if found is None:
        return ()
    verdict = (
        Alert("not counted")
        if not found.is_known
        else "restorable"
        if not found.is_irreversible
        else Alert("partly lost" if found.deadline else "permanently lost")
    )
    size = (f"{found.size or found.data}, ",) if found.data else ()
    unlisted = (
        (", ", Alert("Secrets unknown"))
        if may_namespace_contain_only_secrets(change_request)
        else ()
    )
    return (*size, verdict, *unlisted)
