"""The facts that decide a review, in the order in which every interface shows them.

1. How to undo the deletion, if it was executed and can be restored.
2. Warnings.
3. Usage and origin.
4. What is deleted or changed.
5. Who asks, why, what they have already deleted, and what they tried.

A phone shows `list_key_facts_for_reviewer` without scrolling. Warnings come before the lines of a
change, since an agent could hide them behind many lines.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from countersign.api.outcomes import ExtraApproval, Outcome, UsageState
from countersign.api.sentences import parse_access_notes
from countersign.api.usernames import omit_short_names
from countersign.kube.words import format_truncated_list
from countersign.presentation.change_requests import format_time_ago
from countersign.presentation.contents import (
    describe_custom_resources,
    describe_secrets,
    may_lose_unseen_secrets,
    summarize_namespace_objects,
)
from countersign.presentation.kinds import RequestKind, find_kind
from countersign.presentation.recoverability import (
    Recoverability,
    assess_recoverability,
    is_custom_resource,
    spares_deployed_objects,
)
from countersign.presentation.request_view import RequestView
from countersign.presentation.severity import get_usage_state
from countersign.presentation.text import (
    Alert,
    Fact,
    Line,
    Muted,
    Strong,
    drop_empty_facts,
    make_titled_fact,
)
from countersign.presentation.warnings import list_warnings

WARNING: Final = "Warning"
USAGE: Final = "Usage"
DELETES: Final = "Deletes"
CHANGES: Final = "Changes"
REQUESTER: Final = "Requester"
REASON: Final = "Reason"
UNDO: Final = "Undo"
ALSO_TRIED: Final = "Also tried"

PERMANENTLY_LOST: Final = Alert("Permanently lost:")
_WORKLOADS: Final = ("cronjobs.batch", "daemonsets.apps", "deployments.apps", "statefulsets.apps")
_TOLD_BY_TITLE: Final = (RequestKind.DELETE, RequestKind.SCALE_TO_ZERO, RequestKind.RESUME_AGENT)


def list_key_facts_for_reviewer(change_request: RequestView, now: datetime) -> list[Fact]:
    return drop_empty_facts(
        make_titled_fact(UNDO, *describe_how_to_undo(change_request, now)),
        describe_warnings(change_request, now),
        describe_access_notes(change_request),
        describe_whether_target_is_in_use(change_request, now),
        _describe_target_creation(change_request, now),
        describe_deletion(change_request, now),
        _describe_uninstallation(change_request),
        describe_changes(change_request),
        make_titled_fact(REQUESTER, format_requester(change_request)),
        describe_requester_reason(change_request),
        describe_earlier_deletions([change_request]),
        describe_denied_workaround_attempts([change_request]),
    )


def describe_warnings(change_request: RequestView, now: datetime) -> Fact:
    return Fact(WARNING, [each.line for each in list_warnings(change_request, now)])


def describe_access_notes(change_request: RequestView) -> Fact:
    """Returns the notes that reviewers see on a pending request for write access.

    Unlike the warning "for up to an hour", these notes are not signed.
    """
    is_wanted = change_request.is_write_access and change_request.is_pending
    return make_titled_fact(
        "Access", parse_access_notes(change_request.message) if is_wanted else ""
    )


def describe_environments(change_request: RequestView) -> Fact:
    """Names the request's environments. The web UI does not use this, but shows badges."""
    names = format_truncated_list(change_request.environments, 5)
    if change_request.review.is_protected_from_people:
        return Fact("Environment", [(f"{names}, ", Alert("also protected from people"))])
    return make_titled_fact("Environment", names)


def format_in_use_label(change_request: RequestView) -> str:
    """A word or two; "" if usage does not apply to this request."""
    return {None: "", UsageState.UNUSED: "Idle", UsageState.UNKNOWN: Alert("Usage unknown")}.get(
        get_usage_state(change_request), Alert("In use")
    )


def describe_whether_target_is_in_use(change_request: RequestView, now: datetime) -> Fact:
    label, review = format_in_use_label(change_request), change_request.review
    if not label:
        return Fact(USAGE, [])
    checked = (
        (Muted(f" Checked {format_time_ago(review.at, now)}."),)
        if review.usage and review.at
        else ()
    )
    detail = review.usage
    if not detail and get_usage_state(change_request) is UsageState.UNKNOWN:
        detail = "Countersign cannot tell, so it may be in use"
    return Fact(USAGE, [(label, f": {detail}." if detail else ".", *checked)])


def _describe_target_creation(change_request: RequestView, now: datetime) -> Fact:
    review = change_request.review
    creator = f" by {review.created_by}" if review.created_by else ""
    # The history may have missed an agent's change of labels, but the object's agent label still
    # shows that an agent modified it.
    if review.modified_by and review.created_by != change_request.requester.username:
        creator += f"; modified by agent {review.modified_by}"
    return make_titled_fact(
        "Created",
        f"{format_time_ago(review.created_at, now)}{creator}" if review.created_at else "",
    )


def describe_deletion(change_request: RequestView, now: datetime) -> Fact:
    recoverability = assess_recoverability(change_request, now)
    if recoverability is None:
        return Fact(DELETES, [])
    lines: list[Line] = [(recoverability.ended,)] if recoverability.ended else []
    if recoverability.data:
        what = (
            f"Access to {recoverability.data}."
            if recoverability.are_disks_retained
            else f"{recoverability.data}."
        )
        lines.append((Strong(what), " ", *_describe_data_recovery(recoverability)))
    elif not recoverability.is_known:
        lines.append((Alert("Not counted yet:"), " assume that it cannot be restored."))
    if pvc := describe_volume_pvc(change_request):
        lines.append(pvc)
    if recoverability.is_data_restorable and is_custom_resource(change_request.target):
        lines.append(("A disk returns as its operator left it, which may be empty.",))
    if recoverability.lost:
        lines.append((PERMANENTLY_LOST, f" {'; '.join(recoverability.lost)}."))
    if used := describe_used_pvcs(change_request):
        lines.append(used)
    if (
        recoverability.is_known
        and change_request.is_deletion
        and not change_request.retention.is_restored
    ):
        lines += _describe_object_recovery(change_request, recoverability, now)
    return Fact("Deleted" if change_request.outcome == Outcome.EXECUTED else DELETES, lines)


def describe_volume_pvc(change_request: RequestView) -> Line:
    """Says whose data a PersistentVolume holds, which a name such as `pvc-UID` does not show."""
    if not change_request.volume_pvc:
        return ()
    return (f"Volume of PVC {change_request.volume_pvc}.",)


def describe_used_pvcs(change_request: RequestView) -> Line:
    """Names the PVCs that a custom resource's workloads may use, and that the signed counts omit."""
    losses = change_request.losses
    names = ", ".join(loss.name for loss in losses.items if loss.may_survive)
    if not names:
        return ()
    if losses.more_claims:
        names += ", and perhaps others"
    if change_request.retention.span or change_request.retention.until:
        return (f"Retained as a precaution, in case its operator deletes them: {names}.",)
    return (f"PVCs that its operator may delete: {names}.",)


def _describe_data_recovery(recoverability: Recoverability) -> Line:
    if not recoverability.is_known:
        return (Alert("Not checked yet:"), " assume that it cannot be restored.")
    if recoverability.are_disks_retained:
        restorable = (
            f" Restorable {recoverability.deadline}." if recoverability.is_data_restorable else ""
        )
        return (f"The data stays on its disk (reclaim policy Retain).{restorable}",)
    if recoverability.is_data_restorable:
        return (f"Restorable {recoverability.deadline}, then lost.",)
    return (Alert("Permanently lost."),)


def _describe_object_recovery(
    change_request: RequestView, recoverability: Recoverability, now: datetime
) -> list[Line]:
    target = change_request.target
    if target.kind in ("persistentvolumeclaims", "persistentvolumes") and recoverability.data:
        return []
    objects = summarize_namespace_objects(change_request, skip_pvcs=bool(recoverability.data))
    if not recoverability.are_objects_restorable:
        restorable = ""
    elif recoverability.is_manifest_only:
        restorable = f" Its manifest is restorable {recoverability.deadline}."
    elif recoverability.is_data_restorable and not recoverability.lost:
        restorable = " Also restorable."
    else:
        restorable = f" Restorable {recoverability.deadline}."
    emphasis = str if recoverability.data else Strong
    lines: list[Line] = [(emphasis(f"{objects}."), restorable)]
    if target.kind == "services" and change_request.load_balancers:
        lines.append(
            (
                "Changing its type, such as to ClusterIP, also loses the address, so this approval covers that too.",
            )
        )
    if target.kind in _WORKLOADS:
        lines.append(("The approval covers the deletion with or without --cascade=orphan.",))
    if spares_deployed_objects(change_request):
        lines.append(("What it has deployed stays, because it has no finalizer of Argo CD.",))
    if not target.is_namespace:
        return lines
    lines.append((describe_custom_resources([change_request], now),))
    secrets = describe_secrets([change_request])
    if may_lose_unseen_secrets(change_request):
        warning = " The namespace may hold the only copy of a key or password."
        return [*lines, (Alert(secrets), warning)]
    return [*lines, (secrets,)]


def describe_changes(change_request: RequestView) -> Fact:
    """The signed lines, unless the title or a warning already shows them."""
    if change_request.is_triggered_deletion:
        return make_titled_fact(CHANGES, *change_request.change_lines[1:])
    if find_kind(change_request) in _TOLD_BY_TITLE:
        return Fact(CHANGES, [])
    if change_request.is_subresource_access:
        return make_titled_fact("Details", *change_request.change_lines[1:])
    return make_titled_fact(CHANGES, *change_request.change_lines)


def format_requester(change_request: RequestView) -> str:
    """Names the requester, as in "Agent kiro, sponsored by alice"."""
    requester = change_request.requester
    who = f"Agent {requester.short_name}" if requester.agents else requester.username
    sponsors = format_truncated_list(omit_short_names(requester.sponsors), 3)
    if sponsors:
        who += f", sponsored by {sponsors}"
    if change_request.is_from_shared_agent:
        who += f". {ExtraApproval.SHARED_AGENT.note}"
    return who


def quote_requester_reason(change_request: RequestView) -> str:
    """Returns the reason in double quotes, or "" if the requester gave none.

    Double quotes inside it become single ones, so that no part of it appears outside the quotes.
    """
    reason = change_request.reason.replace('"', "'")
    return reason and f'"{reason}"'


def describe_requester_reason(change_request: RequestView) -> Fact:
    if not change_request.reason:
        return make_titled_fact(REASON, "None given.")
    return Fact(REASON, [(quote_requester_reason(change_request), Muted(" (not verified)"))])


def _describe_uninstallation(change_request: RequestView) -> Fact:
    """Only a request that has ended is shown without the rest of its release (batches.py)."""
    mark = change_request.uninstallation
    return make_titled_fact("Helm", f"Part of uninstalling {mark.release}." if mark else "")


def describe_earlier_deletions(requests: Sequence[RequestView]) -> Fact:
    """What each agent had deleted in the namespace. Of its requests there, the latest knows most."""
    latest: dict[tuple[str, str], tuple[str, ...]] = {}
    for request in sorted(requests, key=lambda each: each.expires_at):
        if request.review.already_deleted and request.outcome != Outcome.EXECUTED:
            place = (request.requester.key, request.target.affected_namespace)
            latest[place] = request.review.already_deleted
    lines = []
    for (_, namespace), names in latest.items():
        where = f" (in {namespace})" if len(latest) > 1 else ""
        lines.append(f"{', '.join(names)}{where}")
    return make_titled_fact("Already deleted", *lines)


def describe_denied_workaround_attempts(requests: list[RequestView]) -> Fact:
    """Lists the agent's other attempts that were denied because these requests are pending.

    Such an attempt needs no approval of its own, so approving the requests allows it too. The text
    adds a condition, since other requests of the agent, which are unknown here, may still block it.
    """
    tried = [line for each in requests if each.is_pending for line in each.also_tried]
    if not tried:
        return Fact(ALSO_TRIED, [])
    effect = Alert("Your approval allows that too,")
    condition = " unless another pending, rejected or withdrawn request still blocks it."
    return Fact(ALSO_TRIED, [(f"{', '.join(tried)}. ", effect, condition)])


def describe_how_to_undo(change_request: RequestView, now: datetime) -> list[str]:
    """Who can restore an executed deletion, and the command. Empty if nothing is restorable."""
    recoverability = assess_recoverability(change_request, now)
    if (
        recoverability is None
        or not recoverability.deadline
        or change_request.outcome != Outcome.EXECUTED
    ):
        return []
    return [
        "A cluster administrator can restore it. The ClusterRole countersign-undo allows a partial restore.",
        f"kubectl countersign undo {change_request.name}",
    ]
