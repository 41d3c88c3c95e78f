"""What a refusal adds for the job at hand.

The webhook sees one object and no command, so it goes by the marks that tools leave.
"""

import re
from dataclasses import dataclass
from datetime import timedelta
from typing import Final

from countersign.api.names import ANNOTATION_CREATED_BY, GROUP, PERSON
from countersign.api.protected_kinds import CLAIMS, NAMESPACES, NOTED, RUNNING
from countersign.api.types import ChangeRequest, Mode
from countersign.decision.classify import Deletion, stops
from countersign.decision.decide import Facts
from countersign.decision.own_work import NEVER_OWN, maker, notes_of
from countersign.decision.queues import of_requester
from countersign.decision.request import Operation, Request

_ONE_COMMAND: Final = timedelta(seconds=10)
_RELEASE: Final = "meta.helm.sh/release-name"
_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
_PLAIN: Final = re.compile(r"[a-z0-9][-.a-z0-9]*")  # only such names appear in a warning

_WORKLOADS: Final = frozenset(kind for kind in RUNNING if kind.group in ("apps", "batch"))

UPDATE_IN_PLACE: Final = (
    "If you only need to change it, update it in place; most updates need no approval."
)
_STOP: Final = (
    "If you only need a restart, kubectl rollout restart usually needs no approval; then ask the person you work for to withdraw this request. "
    "If other workloads must stop too, send those commands now, so that a reviewer can approve them together."
)
# Applying the file again would overwrite what has changed since, such as a rotated password.
_FILE: Final = "If your command has already deleted other objects, do not recreate them: ask the person you work for to undo that."


@dataclass(frozen=True, slots=True)
class Advice:
    """`further`: the same command has just been refused for another object.

    `helm`: warnings, since Helm shows nothing else.

    `in_place`: the request deletes a workload, which the requester may only want to change.

    `by_touch`: people with a confirming key could let this change of theirs through alone.
    """

    further: bool = False
    sentences: tuple[str, ...] = ()
    helm: tuple[str, ...] = ()
    by_touch: bool = False
    in_place: bool = False


NO_ADVICE: Final = Advice()


def advice(request: Request, waiting: ChangeRequest, facts: Facts) -> Advice:
    change = facts.change
    by_touch = change.target.group != GROUP and all(
        each.people_confirm for each in facts.hold.environments if each.mode is Mode.ENFORCE
    )
    if not isinstance(change, Deletion):
        return Advice(by_touch=by_touch)
    deletes = request.operation is Operation.DELETE
    job = _STOP if stops(request) else _FILE if deletes and _APPLIED in change.annotations else ""
    earlier = _find_same_command(waiting, facts)
    # One command says it once, for its first workload.
    is_first_workload = change.kind in _WORKLOADS and not any(
        each.target.kind in _WORKLOADS for each in earlier
    )
    return Advice(
        bool(earlier),
        (_whose(change, facts), job),
        for_helm(change) if deletes else (),
        by_touch,
        in_place=deletes and is_first_workload,
    )


def _whose(deletion: Deletion, facts: Facts) -> str:
    """Why it is not own work, as far as the API server has noted makers."""
    own, notes = notes_of(facts.who, facts.user.username), deletion.annotations
    noted = maker(deletion.labels, notes) if deletion.kind in NOTED else ""
    by = notes.get(ANNOTATION_CREATED_BY, "") if deletion.kind == NAMESPACES else noted
    if by not in own:
        return f"It was created by {by.removeprefix(PERSON)}." if by else ""
    losses = facts.losses.get(deletion.target)
    for other, name in losses.examples if losses and deletion.kind != CLAIMS else ():
        if other == NEVER_OWN:
            return f'"{name}" is deleted with it, and that always requires approval.'
        if name and other not in own:
            return f'"{name}" is deleted with it, and was created by {other.removeprefix(PERSON) or "somebody else"}.'
    return ""


def _find_same_command(waiting: ChangeRequest, facts: Facts) -> list[ChangeRequest]:
    """The change requests that the same command has probably just caused for other objects."""
    if not waiting.target.namespace:
        return []
    return [
        each
        for each in facts.snapshot.queues.open(of_requester(facts.who.key), facts.now)
        if (each.requester.username, each.target.namespace, each.operation)
        == (facts.who.username, waiting.target.namespace, waiting.operation)
        and each.target.uid != waiting.target.uid
        and each.meta.created is not None
        and facts.now - each.meta.created <= _ONE_COMMAND
    ]


def for_helm(deletion: Deletion) -> tuple[str, ...]:
    """Admission does not see the client, so each warning names the command that it is for."""
    target = deletion.target
    if _RELEASE not in deletion.annotations or not _PLAIN.fullmatch(target.name):
        return ()
    return (
        "If you ran helm uninstall, it may have deleted other objects. Do not delete Helm's release Secrets: ask the person you work for to undo the uninstall.",
        f"If you ran helm upgrade with Helm 3, it reports success but will not retry this deletion. Report that {target.kind} {target.name} is left over.",
    )
