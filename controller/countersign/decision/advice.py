"""What a refusal adds for the job at hand.

The webhook sees one object and no command, so it goes by the marks that tools leave.
"""

import re
from dataclasses import dataclass
from datetime import timedelta
from typing import Final

from countersign.api.names import ANNOTATION_CREATED_BY, GROUP, PERSON
from countersign.api.protected_kinds import CLAIMS, NAMESPACES, NOTED
from countersign.api.types import ChangeRequest, Mode
from countersign.decision.classify import Deletion, stops
from countersign.decision.decide import Facts
from countersign.decision.own_work import NEVER_OWN, maker, notes_of
from countersign.decision.queues import of_requester
from countersign.decision.request import Operation, Request

_ONE_COMMAND: Final = timedelta(seconds=10)
_RELEASE: Final = "meta.helm.sh/release-name"
_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
_PLAIN: Final = re.compile(r"[a-z0-9][-.a-z0-9]*")  # only such names become part of a command

_STOP: Final = (
    "To restart, use kubectl rollout restart. To stop several, ask for each now: people sign once."
)
_FILE: Final = (
    "Cut in half? kubectl apply -f FILE repairs it. After --prune, ask for the rest by name."
)


@dataclass(frozen=True, slots=True)
class Advice:
    """`further`: the same command has just been refused for another object.

    `helm`: warnings, since Helm shows nothing else.

    `by_touch`: people with a confirming key could let this change of theirs through alone.
    """

    further: bool = False
    sentences: tuple[str, ...] = ()
    helm: tuple[str, ...] = ()
    by_touch: bool = False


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
    return Advice(
        _is_further(waiting, facts),
        (_whose(change, facts), job),
        for_helm(change) if deletes else (),
        by_touch,
    )


def _whose(deletion: Deletion, facts: Facts) -> str:
    """Why it is not own work, as far as the API server has noted makers."""
    own, notes = notes_of(facts.who, facts.user.username), deletion.annotations
    noted = maker(deletion.labels, notes) if deletion.kind in NOTED else ""
    by = notes.get(ANNOTATION_CREATED_BY, "") if deletion.kind == NAMESPACES else noted
    if by not in own:
        return f"{by.removeprefix(PERSON)} made it." if by else ""
    losses = facts.losses.get(deletion.target)
    for other, name in losses.examples if losses and deletion.kind != CLAIMS else ():
        if other == NEVER_OWN:
            return f'"{name}" is deleted with it, and that always requires approval.'
        if name and other not in own:
            return f'"{name}" goes with it, and {other.removeprefix(PERSON) or "somebody else"} made that.'
    return ""


def _is_further(waiting: ChangeRequest, facts: Facts) -> bool:
    return bool(waiting.target.namespace) and any(
        (each.requester.username, each.target.namespace, each.operation)
        == (facts.who.username, waiting.target.namespace, waiting.operation)
        and each.target.uid != waiting.target.uid
        and each.meta.created is not None
        and facts.now - each.meta.created <= _ONE_COMMAND
        for each in facts.snapshot.queues.open(of_requester(facts.who.key), facts.now)
    )


def for_helm(deletion: Deletion) -> tuple[str, ...]:
    target = deletion.target
    if _RELEASE not in deletion.annotations or not _PLAIN.fullmatch(target.name):
        return ()
    within = f" -n {target.namespace}" if target.namespace else ""
    return (
        "Keep Helm's Secrets. If an uninstall was cut in half, helm rollback RELEASE LAST_REVISION repairs it.",
        f"Helm 3's upgrade does not try again. There, COMMAND is: kubectl delete {target.kind} {target.name}{within}",
    )
