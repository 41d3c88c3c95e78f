"""Builds the hints that a denial message adds for the tool or task at hand.

The webhook sees one object and not the command, so it relies on the annotations that tools such as
Helm and kubectl leave.
"""

from dataclasses import dataclass
from datetime import timedelta
from typing import Final

from countersign.api.finalizers import describe_finalizers
from countersign.api.helm import read_release
from countersign.api.names import GROUP, PERSON_PREFIX
from countersign.api.protected_kinds import CREATOR_TRACKED_KINDS, NAMESPACES, PVCS, RUNNING_KINDS
from countersign.api.types import ChangeRequest, Mode
from countersign.decision.classify import Deletion, is_scale_to_zero
from countersign.decision.decide import DecisionFacts
from countersign.decision.identify import is_shared_agent
from countersign.decision.own_work import NEVER_OWN, get_creator_of_target, list_creator_names
from countersign.decision.queues import build_requester_queue_key
from countersign.decision.request import Operation, Request
from countersign.kube.words import format_truncated_list

_MAX_KINDS_LISTED: Final = 3
_SAME_COMMAND_WINDOW: Final = timedelta(seconds=10)
_LAST_APPLIED_ANNOTATION: Final = "kubectl.kubernetes.io/last-applied-configuration"

_WORKLOADS: Final = frozenset(kind for kind in RUNNING_KINDS if kind.group in ("apps", "batch"))

UPDATE_IN_PLACE: Final = (
    "If you only need to change it, update it in place; most updates need no approval."
)
_SCALE_TO_ZERO_HINT: Final = (
    "If you only need a restart, kubectl rollout restart usually needs no approval; then ask the person you work for to withdraw this request. "
    "If other workloads must stop too, send those commands now, so that a reviewer can approve them together."
)
# The hint does not suggest applying the manifest again, because that would overwrite later changes,
# such as a rotated password.
_ALREADY_DELETED_HINT: Final = "If your command has already deleted other objects, do not recreate them: ask the person you work for to undo that."


@dataclass(frozen=True, slots=True)
class DenialAdvice:
    """What `denial.deny_pending_approval` adds to its message."""

    is_repeat: bool = False
    """The same command has probably just been denied for another object."""
    sentences: tuple[str, ...] = ()
    """Hints for an agent or a machine. Empty ones are skipped."""
    for_helm: str = ""
    """The hint for deleting an object of a Helm release. Helm shows only warnings."""
    can_confirm: bool = False
    """The environments would accept a person's own confirmation of this change."""
    in_place: bool = False
    """The request deletes a workload, which the requester may only want to change."""


NO_ADVICE: Final = DenialAdvice()


def build_advice(request: Request, pending: ChangeRequest, facts: DecisionFacts) -> DenialAdvice:
    change = facts.change
    can_confirm = change.target.group != GROUP and all(
        each.people_confirm for each in facts.applicable.environments if each.mode is Mode.ENFORCE
    )
    if not isinstance(change, Deletion):
        return DenialAdvice(can_confirm=can_confirm)
    deletes = request.operation is Operation.DELETE
    needs_access = any(each.requires_write_access for each in facts.applicable.environments)
    can_update = not needs_access and not pending.uninstallation  # That stops the agent.
    hint = ""
    if is_scale_to_zero(request) and can_update:
        hint = _SCALE_TO_ZERO_HINT
    elif deletes and _LAST_APPLIED_ANNOTATION in change.annotations:
        hint = _ALREADY_DELETED_HINT
    earlier = _find_requests_from_same_command(pending, facts)
    # If one command deletes several workloads, suggest updating in place only for the first.
    is_first_workload = change.kind in _WORKLOADS and not any(
        each.target.kind in _WORKLOADS for each in earlier
    )
    return DenialAdvice(
        is_repeat=bool(earlier),
        sentences=(_explain_why_not_own_work(change, facts), hint),
        for_helm=_ALREADY_DELETED_HINT if deletes and read_release(change.annotations) else "",
        can_confirm=can_confirm,
        in_place=deletes and is_first_workload and can_update,
    )


def _explain_why_not_own_work(deletion: Deletion, facts: DecisionFacts) -> str:
    """Says what keeps the target from being own work; "" if nothing is known."""
    if deletion.finalizers:
        return f"Its controller may delete data elsewhere ({describe_finalizers(deletion.finalizers)})."
    if deletion.kind != NAMESPACES and deletion.kind not in CREATOR_TRACKED_KINDS:
        return ""
    creator = get_creator_of_target(deletion)
    if not creator:
        return ""
    if is_shared_agent(facts.who) and creator == facts.who.username:
        return "A shared agent also needs approval for what it created."
    own = list_creator_names(facts.who)
    if creator not in own:
        return f"It was created by {creator.removeprefix(PERSON_PREFIX)}."
    losses = facts.losses.get(deletion.target)
    if losses is None or deletion.kind == PVCS:
        return ""
    if kinds := format_truncated_list(losses.unlistable_kinds, _MAX_KINDS_LISTED):
        return f"It may contain {kinds}, which Countersign could not list."
    for creator, name in losses.examples:
        if creator == NEVER_OWN:
            return f'"{name}" is deleted with it, and that always requires approval.'
        if name and creator not in own:
            who = creator.removeprefix(PERSON_PREFIX) or "somebody else"
            return f'"{name}" is deleted with it, and was created by {who}.'
    return ""


def _find_requests_from_same_command(
    pending: ChangeRequest, facts: DecisionFacts
) -> list[ChangeRequest]:
    """The change requests that the same command has probably just caused for other objects."""
    if not pending.target.namespace:
        return []
    queue = build_requester_queue_key(facts.who.key)
    return [
        each
        for each in facts.snapshot.queues.list_unexpired(queue, facts.now)
        if each.requester.username == facts.who.username
        and each.operation == pending.operation
        and each.target.namespace == pending.target.namespace
        and each.target.uid != pending.target.uid
        and each.meta.created is not None
        and facts.now - each.meta.created <= _SAME_COMMAND_WINDOW
    ]
