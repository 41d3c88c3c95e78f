"""The text of a refusal: facts for agents, next steps for humans, and causes for machines.

The first line and the last line must make sense alone, since agents read `2>&1 | head -1` and `|
tail -1`. A warning repeats the gist: `helm uninstall` shows nothing else. While an agent's request
waits, only Helm's objects get that warning. A text speaks only of its
own request, since we do not know what happened to other requests of the same command.

An eager agent runs every command that it reads. So the text for agents has no command that signs,
and the only change that it proposes is to write the agent's reason. An agent may also use a
person's login, so the text for people first tells agents to stop. The comment of a rejection is
only in the status.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final

from countersign.api import sentences
from countersign.api.names import ANNOTATION_REASON, GROUP, MANUAL
from countersign.api.protected_kinds import KINDS
from countersign.api.types import ChangeRequest, Lockdown, Target
from countersign.decision.advice import NO_ADVICE, Advice
from countersign.decision.follow_up import Closed
from countersign.decision.identify import Actor, Agent, Human, Machine
from countersign.decision.limits import Full
from countersign.decision.quorum import Standing
from countersign.decision.response import Answer, Reason
from countersign.kube.words import listed

POLL_SECONDS: Final = 60
_SHOWN: Final = 5
_RESOURCE: Final = f"changerequests.{GROUP}"
_UNDONE: Final[Mapping[str, str]] = {
    "DELETE": "Not deleted",
    "CREATE": "Not created",
    "CONNECT": "Not entered",
    "STOP": "Not stopped",
}
_TOO_FEW: Final = (
    "Not enough people can sign: require fewer signatures in the environment, or ask an administrator to break the glass "
    f"({MANUAL}breaking-glass.md)."
)
_NO_WAY_ROUND: Final = "This is not a permission problem"
_TELL: Final = "Give this name to the person you work for."
_GET_A_KEY: Final = f"With a confirming key, you could confirm it yourself. To get one, run ssh-keygen -t ed25519-sk, and send the .pub file to an administrator ({MANUAL}how-to.md#people-touch-a-key-instead)."
_IF_AGENT: Final = "If you are an AI agent,"


@dataclass(frozen=True, slots=True)
class Case:
    """The facts that every text uses."""

    who: Actor
    operation: str
    target: Target
    cluster: str

    @property
    def thing(self) -> str:
        row = KINDS.get(self.target.kind)
        name = (
            f"{self.target.namespace}/{self.target.name}"
            if self.target.namespace
            else self.target.name
        )
        return f'{row.words if row else self.target.resource} "{name}" on {self.cluster}'

    @property
    def undone(self) -> str:
        return f"{_UNDONE.get(self.operation, 'Not changed')}: {self.thing}"


def pending(
    case: Case,
    request: ChangeRequest,
    state: Standing | None,
    before: str = "",
    advice: Advice = NO_ADVICE,
) -> Answer:
    """Waiting for signatures. `before`: how the previous round ended, if there was one."""
    name, case = request.meta.name, replace(case, operation="STOP") if request.is_stop else case
    votes = state.tally.counted if state else 0
    required = state.tally.required if state else request.required
    people = "1 person" if required == 1 else f"{required} people"
    until = f", until {_minute(request.expires_at)}" if isinstance(case.who, Human) else ""
    needs = f"It needs {people} to sign ({votes} of {required}{until})."
    # So an agent may not delete even its own namespace.
    if request.target.resource == "namespaces" and (claims := request.losses.volumes):
        needs += f" Deleting it would also delete {claims} volume {'claim' if claims == 1 else 'claims'}."
    if request.target.resource == "namespaces" and request.operation == "UPDATE":
        left = listed(request.environments, _SHOWN)
        needs += f" Its new labels take it out of {left}. If you keep its labels, the rest of your change needs no signature."
    if before:
        needs += f" The previous round has ended: {before}."
    # The name comes first, since the API server cuts long warnings.
    waiting = f"WAITING FOR HUMAN SIGNATURES: {name}."
    causes = _causes("Pending", name, human=True)
    able = state.tally.eligible if state else ()
    who = f"Who can sign: {listed(able, _SHOWN) or 'nobody'}."
    helm = tuple(f"countersign: {each}" for each in advice.helm)
    match case.who:
        case Agent() | Machine() if advice.further and not before:
            answer = _refusal(
                Reason.PENDING, causes, f"{waiting} Report it and wait. Try no other route."
            )
            return replace(answer, warnings=(*answer.warnings, *helm) if helm else ())
        case Agent() | Machine():
            answer = _refusal(
                Reason.PENDING,
                causes,
                f"{waiting} {_TELL} {case.undone}. Say why: kubectl annotate {_RESOURCE} {name} {ANNOTATION_REASON}='WHY'",
                " ".join(filter(None, (needs, *advice.sentences, _wait(name)))),
            )
            gist = f"countersign: {waiting} {_TELL} {_wait('NAME')}"
            return replace(answer, warnings=(gist, *helm) if helm else ())
        case Human() if state and state.tally.confirmer:
            next_time = (
                " Next time, kubectl countersign delete does all of it."
                if case.operation == "DELETE"
                else ""
            )
            return _refusal(
                Reason.PENDING,
                causes,
                f"{sentences.AWAITS_CONFIRMATION}: {name}. {_IF_AGENT} stop here: tell the person you work for, and try no other route. {case.undone}.",
                f"If you are {state.tally.confirmer}, read what would be lost, and touch your key: kubectl countersign confirm {name}",
                f"Once you have confirmed it (until {_minute(request.expires_at)}), send this same request again.{next_time}",
            )
        case Human(reviewer=reviewer):
            if not reviewer:
                needs += (
                    " You are not a registered Reviewer, so it needs one signature more than usual."
                )
            if advice.by_touch:
                needs += f" {_GET_A_KEY}"
            if state and len(able) < required:
                needs += f" {_TOO_FEW}"
            return _refusal(
                Reason.PENDING,
                causes,
                f"{waiting} {_IF_AGENT} stop here: tell the person you work for, and try no other route. "
                f"If you are a person, give this name to a reviewer. {case.undone}.",
                f"{needs} {who} Send them this line:",
                f"  kubectl countersign approve {name}",
                f"Once they have signed, send this same request again. To wait for it: kubectl wait --for=condition=Settled {_RESOURCE}/{name}",
            )


def rejected(case: Case, request: ChangeRequest, sentence: str, until: datetime | None) -> Answer:
    name = request.meta.name
    by_human = isinstance(case.who, Human)
    again = (
        f" You may ask again after {_minute(until)}{'' if by_human else ', if the person you work for wants that'}."
        if until
        else ""
    )
    return _refusal(
        Reason.REJECTED,
        _causes("Rejected", name, human=True),
        f"REJECTED BY A HUMAN: {name}. {f'{_IF_AGENT} stop' if by_human else 'Stop'} here, and tell the person you work for. {case.undone}.",
        f"{sentence}.{again} Do not try another route: people do not want the change itself.",
        f"Rejected by a human. The reason, and what to do instead: kubectl get {_RESOURCE} {name} -o jsonpath='{{.status.message}}'",
    )


def road_closed(closed: Closed, helm: Sequence[str] = ()) -> Answer:
    """One line, and the same for each object, so that kubectl shows its warning once."""
    name = closed.request.meta.name
    if closed.until is None:
        outcome, line = (
            "Pending",
            f"WAITING FOR HUMAN SIGNATURES: {name}. Until then, end nothing that others made there. Report it.",
        )
    else:
        outcome, words = (
            ("Rejected", "REJECTED BY A HUMAN")
            if closed.rejected
            else ("Refused", "WITHDRAWN BY YOU")
        )
        line = f"{words}: {name}. End nothing that others made there (until {_minute(closed.until)}). Report it and stop."
    answer = _refusal(Reason.AFTER_REFUSAL, _causes(outcome, name, human=True), line)
    return replace(answer, warnings=(*answer.warnings, *(f"countersign: {each}" for each in helm)))


def not_kept(case: Case, request: ChangeRequest | None, volumes: Sequence[str]) -> Answer:
    """The deletion is approved or own work, but the operator has not kept the data yet.

    It needs some seconds.
    """
    name = request.meta.name if request else ""
    state = f"{sentences.AWAITS_RETENTION}: {name}" if name else "NOT KEPT YET"
    return _refusal(
        Reason.NOT_KEPT,
        _causes("NotKept", name, human=False),
        f"{state}. Send this same request again in 10 seconds. {case.undone}.",
        "Countersign first keeps the data, so that people can undo the deletion."
        + (f" It has not kept these volumes yet: {listed(volumes, _SHOWN)}." if volumes else ""),
        "Not kept yet: send this same request again in 10 seconds. If this lasts for some minutes, tell the person you work for: "
        "Countersign's operator may be down.",
    )


def store_unwritable(case: Case, request: ChangeRequest | None, fault: str) -> Answer:
    """The deletion was approved as restorable, but the history cannot be written."""
    name = request.meta.name if request else ""
    return _refusal(
        Reason.NOT_KEPT,
        _causes("NotKept", name, human=True),
        f"APPROVED, BUT THE HISTORY CANNOT BE WRITTEN: {name}. {case.undone}.",
        f"Reviewers were told that this deletion can be undone, and that is not true now: {fault}",
        "Tell the person you work for to run `kubectl countersign doctor`. When the history works again, send this same request again.",
    )


def dry_run(case: Case, required: int, name: str, *, confirming: bool = False) -> Answer:
    """`confirming`: whether a person's own touch would do."""
    known = (
        f" The change request {_RESOURCE}/{name} waits for them."
        if name
        else " A dry run writes no change request. The real request would write one."
    )
    people = "1 person has" if required == 1 else f"{required} people have"
    touch = ", or until you have touched your confirming key" if confirming else ""
    return _refusal(
        Reason.DRY_RUN,
        _causes("DryRun", name, human=True),
        f"DRY RUN: {case.thing} would be held until {people} signed for it{touch}.{known}",
    )


def limited(case: Case, full: Full) -> Answer:
    """Too many change requests are open. No new one is opened."""
    waiting = listed(
        [request.meta.name or "one that is being written" for request in full.waiting], _SHOWN
    )
    next_step = f"{f'{_IF_AGENT} ' if isinstance(case.who, Human) else ''}tell the person you work for, and end this task here. "
    return _refusal(
        Reason.LIMITED,
        (
            *_causes("Limited", "", human=True),
            ("waiting", str(len(full.waiting))),
            ("limit", str(full.most)),
        ),
        f"TOO MANY OPEN CHANGE REQUESTS: {next_step}{case.undone}. Countersign has opened no change request for it.",
        f"{len(full.waiting)} change requests of {full.whose} wait for human signatures. The limit is {full.most}. "
        f"{_NO_WAY_ROUND}: another identity or another route does not help.",
        "Too many change requests wait. Send this same request again after people have decided on some of them, or after the first has expired "
        f"({_minute(full.waiting[0].expires_at)}). These wait: {waiting}",
    )


def locked(case: Case, lockdown: Lockdown | None) -> Answer:
    """For agents only: a lockdown does not stop people."""
    incident, since = (
        (lockdown.incident, _minute(lockdown.since)) if lockdown else ("unknown", "now")
    )
    return _refusal(
        Reason.LOCKED,
        (*_causes("Locked", "", human=True), ("incident", incident)),
        f"LOCKED DOWN: tell the person you work for that this cluster is locked down (incident {incident}), and end this task here. {case.undone}.",
        f"Somebody tampered with a guard of this cluster ({since}). Until people end the lockdown, no agent may make such a change, even with signatures. "
        f"{_NO_WAY_ROUND}, and asking again does not help. Do not try another route.",
        "Locked down until people end the lockdown. Read its state at most once a minute: "
        "kubectl get protectedenvironments.kube-countersign.dev default -o jsonpath='{.status.lockdown}'",
    )


def forbidden(case: Case, sentence: str) -> Answer:
    return _refusal(
        Reason.FORBIDDEN,
        _causes("Forbidden", "", human=True),
        f"NOT ALLOWED. {case.undone}. {sentence}",
    )


def drops_claims(case: Case, stateful_set: str, claims: Sequence[str]) -> Answer:
    """`case` names the object that the agent sent, such as an autoscaler.

    The agent can avoid the loss itself, so nobody has to sign.
    """
    return forbidden(
        case,
        f"Next step: in the StatefulSet {stateful_set}, set persistentVolumeClaimRetentionPolicy to Retain (whenScaled and whenDeleted), "
        "then send this same request again. "
        f"Otherwise controllers would delete its claims {listed(claims, _SHOWN)} without signatures.",
    )


def no_target(case: Case) -> Answer:
    return _refusal(
        Reason.NO_TARGET,
        _causes("NoTarget", "", human=False),
        f"NO SUCH OBJECT: {case.thing} was deleted, or a new object has its name. Read the object again before you retry.",
    )


def invalid(errors: tuple[str, ...], fault: str = "Invalid", signature: str = "") -> Answer:
    """The refusal of an invalid object of ours.

    People write these by hand or with tools that show the error, so it needs no extra warning.
    """
    causes = (("outcome", "Refused"), ("fault", fault), ("signature", signature))
    return Answer(
        allowed=False,
        reason=Reason.INVALID,
        code=422 if fault == "Invalid" else 403,
        message=" ".join(errors),
        causes=causes if signature else causes[:-1],
    )


def unknown(sentence: str) -> Answer:
    return _refusal(Reason.UNKNOWN, (("outcome", "Refused"),), f"REFUSED: {sentence}")


def unable(sentence: str) -> Answer:
    """Countersign itself failed.

    This answer has its own first words, so that an outage never looks like a policy.
    """
    text = f"{sentences.UNDECIDED}, so this request changed nothing: {sentence} Retry; if it persists, tell the platform team."
    return _refusal(Reason.UNABLE, (("outcome", "Unable"),), text, code=503)


def _wait(name: str) -> str:
    return f"Try no other route. End this task, or run: kubectl countersign wait {name} -- COMMAND"


def _refusal(
    reason: Reason, causes: tuple[tuple[str, str], ...], first: str, *more: str, code: int = 403
) -> Answer:
    return Answer(
        allowed=False,
        reason=reason,
        code=code,
        message="\n".join((first, *more)),
        causes=causes,
        warnings=(f"countersign: {first}",),
    )


def _causes(outcome: str, name: str, *, human: bool) -> tuple[tuple[str, str], ...]:
    causes = [("outcome", outcome)]
    if name:
        causes.append(("changeRequest", f"{_RESOURCE}/{name}"))
    causes.append(("humanActionRequired", "true" if human else "false"))
    if outcome == "Pending":
        causes.append(("pollSeconds", str(POLL_SECONDS)))
    return tuple(causes)


def _minute(moment: datetime) -> str:
    return moment.strftime("%Y-%m-%dT%H:%MZ")
