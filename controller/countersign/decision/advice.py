"""Builds the hints that a denial message adds for the tool or task at hand.

The webhook sees one object and not the command, so it relies on the annotations that tools such as
Helm and kubectl leave.
"""

import re
from dataclasses import dataclass
from datetime import timedelta
from typing import Final

from countersign.api.names import ANNOTATION_CREATED_BY, GROUP, PERSON_PREFIX
from countersign.api.protected_kinds import CREATOR_TRACKED_KINDS, NAMESPACES, PVCS, RUNNING_KINDS
from countersign.api.types import ChangeRequest, Mode
from countersign.decision.classify import Deletion, is_only_scale_to_zero
from countersign.decision.decide import DecisionFacts
from countersign.decision.own_work import NEVER_OWN, get_creator, list_creator_names
from countersign.decision.queues import build_requester_queue_key
from countersign.decision.request import Operation, Request

_SAME_COMMAND_WINDOW: Final = timedelta(seconds=10)
_HELM_RELEASE_ANNOTATION: Final = "meta.helm.sh/release-name"
_LAST_APPLIED_ANNOTATION: Final = "kubectl.kubernetes.io/last-applied-configuration"
# a warning includes a name only if it is safe to paste into a shell
_SHELL_SAFE_NAME: Final = re.compile(r"[a-z0-9][-.a-z0-9]*")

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
_APPLIED_FILE_HINT: Final = "If your command has already deleted other objects, do not recreate them: ask the person you work for to undo that."


@dataclass(frozen=True, slots=True)
class DenialAdvice:
    """`is_repeat`: the same command has just been denied for another object.

    `helm`: warnings, since Helm shows nothing else.

    `in_place`: the request deletes a workload, which the requester may only want to change.

    `can_confirm`: people with a confirming key could let this change of theirs through alone.
    """

    is_repeat: bool = False
    sentences: tuple[str, ...] = ()
    helm: tuple[str, ...] = ()
    can_confirm: bool = False
    in_place: bool = False


NO_ADVICE: Final = DenialAdvice()


def build_advice(
    request: Request, pending_request: ChangeRequest, facts: DecisionFacts
) -> DenialAdvice:
    change = facts.change
    by_touch = change.target.group != GROUP and all(
        each.people_confirm for each in facts.applicable.environments if each.mode is Mode.ENFORCE
    )
    if not isinstance(change, Deletion):
        return DenialAdvice(can_confirm=by_touch)
    deletes = request.operation is Operation.DELETE
    job = (
        _SCALE_TO_ZERO_HINT
        if is_only_scale_to_zero(request)
        else _APPLIED_FILE_HINT
        if deletes and _LAST_APPLIED_ANNOTATION in change.annotations
        else ""
    )
    earlier = _find_requests_from_same_command(pending_request, facts)
    # If one command deletes several workloads, suggest updating in place only for the first.
    is_first_workload = change.kind in _WORKLOADS and not any(
        each.target.kind in _WORKLOADS for each in earlier
    )
    return DenialAdvice(
        bool(earlier),
        (_explain_why_requester_is_not_creator(change, facts), job),
        build_helm_warnings(change) if deletes else (),
        by_touch,
        in_place=deletes and is_first_workload,
    )


def _explain_why_requester_is_not_creator(deletion: Deletion, facts: DecisionFacts) -> str:
    """Says why the target is not the requester's own work, as far as its creators are recorded."""
    own, notes = (
        list_creator_names(facts.who, facts.user.username),
        deletion.annotations,
    )
    noted = ""
    if deletion.kind in CREATOR_TRACKED_KINDS:
        noted = get_creator(deletion.target, deletion.labels, notes)
    by = notes.get(ANNOTATION_CREATED_BY, "") if deletion.kind == NAMESPACES else noted
    if by not in own:
        return f"It was created by {by.removeprefix(PERSON_PREFIX)}." if by else ""
    losses = facts.losses.get(deletion.target)
    for other, name in losses.examples if losses and deletion.kind != PVCS else ():
        if other == NEVER_OWN:
            return f'"{name}" is deleted with it, and that always requires approval.'
        if name and other not in own:
            return f'"{name}" is deleted with it, and was created by {other.removeprefix(PERSON_PREFIX) or "somebody else"}.'
    return ""


def _find_requests_from_same_command(
    pending_request: ChangeRequest, facts: DecisionFacts
) -> list[ChangeRequest]:
    """The change requests that the same command has probably just caused for other objects."""
    if not pending_request.target.namespace:
        return []
    return [
        each
        for each in facts.snapshot.queues.list_unexpired(
            build_requester_queue_key(facts.who.key), facts.now
        )
        if (each.requester.username, each.target.namespace, each.operation)
        == (
            facts.who.username,
            pending_request.target.namespace,
            pending_request.operation,
        )
        and each.target.uid != pending_request.target.uid
        and each.meta.created is not None
        and facts.now - each.meta.created <= _SAME_COMMAND_WINDOW
    ]


def build_helm_warnings(deletion: Deletion) -> tuple[str, ...]:
    """Admission does not see the client, so each warning names the command that it is for."""
    target = deletion.target
    if _HELM_RELEASE_ANNOTATION not in deletion.annotations or not _SHELL_SAFE_NAME.fullmatch(
        target.name
    ):
        return ()
    return (
        "If you ran helm uninstall, it may have deleted other objects. Do not delete Helm's release Secrets: ask the person you work for to undo the uninstall.",
        f"If you ran helm upgrade with Helm 3, it reports success but will not retry this deletion. Report that {target.kind} {target.name} is left over.",
    )
