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
from countersign.api.protected_kinds import KINDS, NAMESPACES
from countersign.api.types import ChangeRequest, Lockdown, Target
from countersign.decision.advice import NO_ADVICE, UPDATE_IN_PLACE, Advice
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
    "CONNECT": "No access",
    "STOP": "Not scaled to zero",
}
_NOT_DONE: Final[Mapping[str, str]] = {
    "delete": "Not deleted",
    "stop": "Not scaled to zero",
    "set to zero": "Not set to zero",
    "suspend": "Not suspended",
    "evict": "Not evicted",
    "cordon": "Not cordoned",
}
_KIND_NAMES: Final = {"claim": "PVC", "volume": "PersistentVolume"}
_TOO_FEW: Final = (
    "Too few reviewers are eligible: require fewer approvals in the ProtectedEnvironment, or ask an administrator to use break-glass "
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
        return f"{_name_object(self.target)} on {self.cluster}"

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
    until = f", until {_minute(request.expires_at)}" if isinstance(case.who, Human) else ""
    needs = f"It needs {_count_approvals(required)} ({votes} of {required}{until})."
    # So an agent may not delete even its own namespace.
    if request.target.resource == "namespaces" and (claims := request.losses.volumes):
        needs += f" It would also delete {claims} {'PVC' if claims == 1 else 'PVCs'}."
    if request.target.resource == "namespaces" and request.operation == "UPDATE":
        left = listed(request.environments, _SHOWN)
        needs += f" The new labels take the namespace out of the ProtectedEnvironment {left}. If you keep its labels, the rest of your change needs no approval."
    if before:
        needs += f" The previous round has ended: {before}."
    # The name comes first, since the API server cuts long warnings.
    waiting = f"WAITING FOR HUMAN SIGNATURES: {name}."
    causes = _causes("Pending", name, human=True)
    able = state.tally.eligible if state else ()
    who = f"Who can approve: {listed(able, _SHOWN) or 'nobody'}."
    helm = tuple(f"countersign: {each}" for each in advice.helm)
    in_place = f" {UPDATE_IN_PLACE}" if advice.in_place else ""
    match case.who:
        case Agent() | Machine() if advice.further and not before:
            answer = _refusal(
                Reason.PENDING,
                causes,
                f"{waiting} It needs approval too. Report it; try no workaround.{in_place}",
            )
            return replace(answer, warnings=(*answer.warnings, *helm) if helm else ())
        case Agent() | Machine():
            answer = _refusal(
                Reason.PENDING,
                causes,
                f"{waiting} {_TELL} {case.undone}. Give your reason: kubectl annotate {_RESOURCE} {name} {ANNOTATION_REASON}='WHY'",
                " ".join(filter(None, (needs + in_place, *advice.sentences, _wait(name)))),
            )
            gist = f"countersign: {waiting} {_TELL} {_wait('NAME')}"
            return replace(answer, warnings=(gist, *helm) if helm else ())
        case Human() if state and state.tally.confirmer:
            next_time = (
                " Next time, kubectl countersign delete does both steps at once."
                if case.operation == "DELETE"
                else ""
            )
            return _refusal(
                Reason.PENDING,
                causes,
                f"{sentences.AWAITS_CONFIRMATION}: {name}. {_IF_AGENT} stop here: tell the person you work for, and try no workaround. {case.undone}.{in_place}",
                f"If you are {state.tally.confirmer}, review the change and confirm it by touching your key: kubectl countersign confirm {name}",
                f"Once you have confirmed it (until {_minute(request.expires_at)}), run your command again.{next_time}",
            )
        case Human(reviewer=reviewer):
            if not reviewer:
                needs += (
                    " You are not a registered Reviewer, so it needs one more approval than usual."
                )
            if advice.by_touch:
                needs += f" {_GET_A_KEY}"
            if state and len(able) < required:
                needs += f" {_TOO_FEW}"
            return _refusal(
                Reason.PENDING,
                causes,
                f"{waiting} {_IF_AGENT} stop here: tell the person you work for, and try no workaround. "
                f"If you are a person, give this name to a reviewer. {case.undone}.",
                f"{needs}{in_place} {who} Send them this command:",
                f"  kubectl countersign approve {name}",
                f"Once it is approved, run your command again. To wait for the decision: kubectl wait --for=condition=Settled {_RESOURCE}/{name}",
            )


def rejected(case: Case, request: ChangeRequest, sentence: str, until: datetime | None) -> Answer:
    name = request.meta.name
    by_human = isinstance(case.who, Human)
    again = (
        f" You may request it again after {_minute(until)}{'' if by_human else ', if the person you work for wants that'}."
        if until
        else ""
    )
    return _refusal(
        Reason.REJECTED,
        _causes("Rejected", name, human=True),
        f"REJECTED BY A HUMAN: {name}. {f'{_IF_AGENT} stop' if by_human else 'Stop'} here, and tell the person you work for. {case.undone}.",
        f"{sentence}.{again} Do not try a workaround: the reviewer rejected the change itself.",
        f"The change was rejected. To read the reviewer's comment: kubectl get {_RESOURCE} {name} -o jsonpath='{{.status.message}}'",
    )


def road_closed(closed: Closed, verb: str, attempted: Target, helm: Sequence[str] = ()) -> Answer:
    """The follow-up denial. `verb`: what the agent has tried, from `follow_up.ending`, or evict.

    The warning names no object, so that kubectl prints it only once for a whole command.
    """
    name, target = closed.request.meta.name, closed.request.target
    namespace = target.name if target.kind == NAMESPACES else target.namespace
    rule = f"you may not delete, stop or evict what others created in the namespace {namespace}"
    if closed.until is None:
        outcome, opening = "Pending", f"WAITING FOR HUMAN SIGNATURES: {name}."
        then = f"While that request is pending, {rule}. Tell the person you work for, who can withdraw it."
    else:
        outcome, words = (
            ("Rejected", "REJECTED BY A HUMAN")
            if closed.rejected
            else ("Refused", "WITHDRAWN BY YOU")
        )
        opening = f"{words}: {name}."
        lift = "" if closed.rejected else ", who can end this by withdrawing the request too"
        then = (
            f"Until {_minute(closed.until)}, {rule}. Stop, and tell the person you work for{lift}."
        )
    # A drain reaches the namespace through its node.
    why = f", because the node runs pods of {namespace}" if attempted.namespace != namespace else ""
    answer = _refusal(
        Reason.AFTER_REFUSAL,
        _causes(outcome, name, human=True),
        f"{opening} {_NOT_DONE[verb]}: {_name_object(attempted)}{why}. {then}",
    )
    gist = f"{opening} Stop and tell the person you work for. For now, {rule}."
    return replace(answer, warnings=tuple(f"countersign: {each}" for each in (gist, *helm)))


def not_kept(case: Case, request: ChangeRequest | None, volumes: Sequence[str]) -> Answer:
    """The deletion is approved or own work, but the operator has not kept the data yet.

    It needs some seconds.
    """
    name = request.meta.name if request else ""
    state = f"{sentences.AWAITS_RETENTION}: {name}" if name else "NOT KEPT YET"
    return _refusal(
        Reason.NOT_KEPT,
        _causes("NotKept", name, human=False),
        f"{state}. Retry in 10 seconds. {case.undone}.",
        "Countersign first retains the data, so that the deletion can be undone."
        + (f" These volumes are not retained yet: {listed(volumes, _SHOWN)}." if volumes else ""),
        "The data is not retained yet: retry in 10 seconds. If this lasts for several minutes, tell the person you work for that "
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
        "Ask the person you work for to run `kubectl countersign doctor`. Retry once the history works again.",
    )


def dry_run(case: Case, required: int, name: str, *, confirming: bool = False) -> Answer:
    """`confirming`: whether a person's own touch would do."""
    known = (
        f" The change request {_RESOURCE}/{name} is pending: ask a reviewer to decide on it."
        if name
        else " A dry run creates no change request. To request approval, run the command without --dry-run."
    )
    touch = ", or your own confirmation with a confirming key" if confirming else ""
    return _refusal(
        Reason.DRY_RUN,
        _causes("DryRun", name, human=True),
        f"DRY RUN: this change to {case.thing} would need {_count_approvals(required)}{touch}.{known}",
    )


def limited(case: Case, full: Full) -> Answer:
    """Too many change requests are open. No new one is opened."""
    waiting = listed(
        [request.meta.name or "one that is being created" for request in full.waiting], _SHOWN
    )
    next_step = f"{f'{_IF_AGENT} ' if isinstance(case.who, Human) else ''}tell the person you work for, and end this task here. "
    return _refusal(
        Reason.LIMITED,
        (
            *_causes("Limited", "", human=True),
            ("waiting", str(len(full.waiting))),
            ("limit", str(full.most)),
        ),
        f"TOO MANY OPEN CHANGE REQUESTS: {next_step}{case.undone}. No change request was created for it.",
        f"{len(full.waiting)} change requests of {full.whose} are pending, and the limit is {full.most}. {_NO_WAY_ROUND}, so do not try another identity or a workaround.",
        "Too many change requests are pending. Retry after reviewers have decided on some of them, or after the first has expired "
        f"({_minute(full.waiting[0].expires_at)}). Pending: {waiting}",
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
        f"Somebody tampered with Countersign's admission control ({since}). "
        "Until people end the lockdown, no agent may make a protected change, even an approved one. "
        f"{_NO_WAY_ROUND}, so do not retry or try a workaround.",
        "Locked down until people end the lockdown. Check its state at most once a minute: "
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
        f"Next step: in the StatefulSet {stateful_set}, set persistentVolumeClaimRetentionPolicy to Retain (whenScaled and whenDeleted), then retry. "
        f"Otherwise Kubernetes would delete its PVCs {listed(claims, _SHOWN)} without approval.",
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


def _name_object(target: Target) -> str:
    row = KINDS.get(target.kind)
    kind = _KIND_NAMES.get(row.words, row.words) if row else target.resource
    name = f"{target.namespace}/{target.name}" if target.namespace else target.name
    return f'{kind} "{name}"'


def _count_approvals(required: int) -> str:
    return "1 approval" if required == 1 else f"{required} approvals"


def _wait(name: str) -> str:
    return f"Try no workaround. End this task, or wait and retry: kubectl countersign wait {name} -- COMMAND"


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
