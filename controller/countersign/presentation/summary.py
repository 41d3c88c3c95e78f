"""A change request in a few words, for a row of a list."""

from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Final

from countersign.presentation.contents import (
    describe_secrets,
    may_lose_unseen_secrets,
    summarize_namespace_objects,
)
from countersign.presentation.facts import PERMANENTLY_LOST, describe_volume_pvc
from countersign.presentation.kinds import RequestKind, find_kind
from countersign.presentation.recoverability import Recoverability, assess_recoverability
from countersign.presentation.request_view import RequestView
from countersign.presentation.text import Alert, Line, Strong, truncate
from countersign.presentation.warnings import list_warnings

_MAX_LOSS_LENGTH: Final = 40


def list_warning_headlines(job: Sequence[RequestView], now: datetime) -> list[str]:
    """The headlines of the warnings of one request, or of all requests of a release."""
    headlines: list[str] = []
    for request in job:
        if request.review.is_protected_from_people:
            headlines.append(Alert("Protected from people"))
        headlines += [Alert(warning.headline) for warning in list_warnings(request, now)]
    return list(dict.fromkeys(headlines))


def select_greatest_loss(job: Sequence[RequestView], now: datetime) -> RequestView:
    """The request whose effect a list shows for the whole job."""

    def rank_loss(request: RequestView) -> tuple[bool, int]:
        recoverability = assess_recoverability(request, now)
        return bool(recoverability and recoverability.is_irreversible), request.volumes

    return max(job, key=rank_loss)


def summarize_effect_of_change(
    change_request: RequestView, now: datetime, shared_losses: Collection[str] = ()
) -> Line:
    """Returns what the request deletes, or else the first line of its change.

    For example: "500 GiB on 1 volume, permanently lost." It leaves out `shared_losses`, which a
    batch states once for all its requests.
    """
    if find_kind(change_request) is RequestKind.RESUME_AGENT:
        return (truncate(change_request.suspension, 240),)
    recoverability = assess_recoverability(change_request, now)
    if recoverability is None:
        return _summarize_change_lines(change_request)
    if not recoverability.is_known:
        data = f"{recoverability.data}. " if recoverability.data else ""
        return (Strong(data), Alert("Not counted yet."))

    parts: list[str] = []
    if recoverability.data:
        parts += [Strong(recoverability.data), ", ", _summarize_data_recovery(recoverability)]
    elif change_request.is_deletion:
        objects = summarize_namespace_objects(change_request, skip_pvcs=False)
        restorable = ""
        if recoverability.are_objects_restorable:
            what = "manifest restorable" if recoverability.is_manifest_only else "restorable"
            restorable = f", {what} {recoverability.deadline}"
        parts.append(f"{objects}{restorable}.")
    if pvc := describe_volume_pvc(change_request):
        parts += [" ", *pvc]
    if lost := [loss for loss in recoverability.lost if loss not in shared_losses]:
        separator = " " if parts else ""
        parts += [separator, PERMANENTLY_LOST, f" {'; '.join(lost)}."]
    if may_lose_unseen_secrets(change_request):
        parts += [" ", Alert(describe_secrets([change_request]))]
    return tuple(parts)


def _summarize_change_lines(change_request: RequestView) -> Line:
    """Returns the first line of the change. For a scale to zero, the title already says it all."""
    lines = change_request.change_lines
    if change_request.is_scale_to_zero or not lines:
        return ()
    summary = truncate(lines[0], 240)
    if len(lines) > 1 and not change_request.is_subresource_access:
        summary += " ..."
    return (summary,)


def _summarize_data_recovery(recoverability: Recoverability) -> str:
    if recoverability.is_data_restorable:
        return f"restorable {recoverability.deadline}."
    if recoverability.are_disks_retained:
        return "disk not deleted."
    return Alert("permanently lost.")


def format_effect_for_table_cell(change_request: RequestView, now: datetime) -> Line:
    """Sums up a deletion, as in "500 GiB, restorable". It is empty for any other change."""
    recoverability = assess_recoverability(change_request, now)
    if recoverability is None:
        return ()
    parts: list[str] = []
    if recoverability.data:
        parts.append(f"{recoverability.size or recoverability.data}, ")
    if not recoverability.is_known:
        parts.append(Alert("not counted"))
    elif not recoverability.is_irreversible:
        parts.append("restorable")
    elif recoverability.are_disks_retained and not recoverability.lost:
        parts.append("disk not deleted")
    elif recoverability.is_data_lost or not recoverability.deadline:
        parts.append(Alert("permanently lost"))
    else:
        if recoverability.data:
            parts.append("restorable; ")
        first = truncate(recoverability.lost[0], _MAX_LOSS_LENGTH)
        more = " and more" if recoverability.lost[1:] else ""
        parts.append(Alert(f"lost: {first}{more}"))
    if may_lose_unseen_secrets(change_request):
        parts += [", ", Alert("Secrets unknown")]
    return tuple(parts)
