"""Builds denial messages: facts for agents, next steps for humans, and machine-readable causes.

The first line and the last line must each make sense alone, because agents read `2>&1 | head -1`
and `| tail -1`. A warning repeats the main point, because `helm uninstall` shows nothing else.
While an agent's request is pending, only objects managed by Helm get that warning. A message covers
only its own request, because we do not know what happened to other requests of the same command.

An eager agent runs every command that it reads. The message for agents therefore contains no
command that approves, and the only change that it suggests is annotating the agent's reason. An
agent may also use a person's credentials, so the message for people first tells agents to stop. A
reviewer's comment on a rejection appears only in the change request's status.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final

from countersign.api import sentences
from countersign.api.names import ANNOTATION_REASON, GROUP, MANUAL
from countersign.api.protected_kinds import KINDS, NAMESPACES
from countersign.api.types import ChangeRequest, Lockdown, Target
from countersign.decision.advice import NO_ADVICE, UPDATE_IN_PLACE, DenialAdvice
from countersign.decision.follow_up import FollowUpBlock
from countersign.decision.identify import Actor, Agent, Human, Machine
from countersign.decision.limits import ReachedLimit
from countersign.decision.quorum import RequestState
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.kube.words import format_truncated_list

POLL_SECONDS: Final = 60
_MAX_NAMES_LISTED: Final = 5
_RESOURCE: Final = f"changerequests.{GROUP}"
_NOT_DONE_LABELS: Final[Mapping[str, str]] = {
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
_TOO_FEW_REVIEWERS: Final = (
    "Too few reviewers are eligible: require fewer approvals in the ProtectedEnvironment, or ask an administrator to use break-glass "
    f"({MANUAL}breaking-glass.md)."
)
_NOT_A_PERMISSION_PROBLEM: Final = "This is not a permission problem"
_REPORT_NAME_ADVICE: Final = "Give this name to the person you work for."
# People read a machine's denial, in a pipeline's log or in Argo CD's web UI.
_REPORT_NAME_TO_REVIEWER_ADVICE: Final = "Give this name to a reviewer."
_GET_A_KEY: Final = f"With a confirming key, you could confirm it yourself. To get one, run ssh-keygen -t ed25519-sk, and send the .pub file to an administrator ({MANUAL}how-to.md#people-touch-a-key-instead)."
_IF_AGENT: Final = "If you are an AI agent,"


@dataclass(frozen=True, slots=True)
class DenialContext:
    """The facts that every denial message uses."""

    who: Actor
    operation: str
    target: Target
    cluster: str

    @property
    def target_description(self) -> str:
        return f"{_format_kind_and_name(self.target)} on {self.cluster}"

    @property
    def not_done_message(self) -> str:
        return f"{_NOT_DONE_LABELS.get(self.operation, 'Not changed')}: {self.target_description}"


def deny_pending_approval(
    context: DenialContext,
    request: ChangeRequest,
    request_state: RequestState | None,
    previous_outcome: str = "",
    advice: DenialAdvice = NO_ADVICE,
) -> AdmissionAnswer:
    """The denial of a request that is waiting for approval. `previous_outcome` says how the
    previous round ended, if there was one.
    """
    name, context = (
        request.meta.name,
        replace(context, operation="STOP") if request.is_scale_to_zero else context,
    )
    votes = request_state.tally.displayed_approval_count if request_state else 0
    required = request_state.tally.required if request_state else request.required
    until = (
        f", until {_format_time_to_minute(request.expires_at)}"
        if isinstance(context.who, Human)
        else ""
    )
    needs = f"It needs {_format_number_of_approvals(required)} ({votes} of {required}{until})."
    # Mention the PVCs, because they can be why an agent may not delete even its own namespace.
    if request.target.resource == "namespaces" and (claims := request.losses.volumes):
        needs += f" It would also delete {claims} {'PVC' if claims == 1 else 'PVCs'}."
    if request.target.resource == "namespaces" and request.operation == "UPDATE":
        left = format_truncated_list(request.environments, _MAX_NAMES_LISTED)
        needs += f" The new labels take the namespace out of the ProtectedEnvironment {left}. If you keep its labels, the rest of your change needs no approval."
    if request.is_triggered_deletion:
        needs += f" A label or annotation in this update counts as a deletion: {''.join(request.change.lines[:1])} Without it, the rest needs no approval."
    if previous_outcome:
        needs += f" The previous round has ended: {previous_outcome}."
    # The change request's name comes first in the message, because the API server truncates long
    # warnings.
    waiting = f"{sentences.AWAITS_APPROVAL}: {name}."
    causes = _build_denial_status_causes("Pending", name, needs_human=True)
    able = request_state.tally.remaining_reviewers if request_state else ()
    who = f"Who can approve: {format_truncated_list(able, _MAX_NAMES_LISTED) or 'nobody'}."
    helm = tuple(f"countersign: {each}" for each in advice.helm)
    in_place = f" {UPDATE_IN_PLACE}" if advice.in_place else ""
    match context.who:
        case Agent() | Machine() if advice.is_repeat and not previous_outcome:
            answer = _build_denial(
                Reason.PENDING,
                causes,
                f"{waiting} It needs approval too. Report it; try no workaround.{in_place}",
            )
            return replace(answer, warnings=(*answer.warnings, *helm) if helm else ())
        case Agent() | Machine():
            report = _REPORT_NAME_ADVICE
            if isinstance(context.who, Machine):
                report = _REPORT_NAME_TO_REVIEWER_ADVICE
            answer = _build_denial(
                Reason.PENDING,
                causes,
                f"{waiting} {report} {context.not_done_message}. Give your reason: kubectl annotate {_RESOURCE} {name} {ANNOTATION_REASON}='WHY'",
                " ".join(
                    filter(
                        None, (needs + in_place, *advice.sentences, _format_wait_instruction(name))
                    )
                ),
            )
            gist = f"countersign: {waiting} {report} {_format_wait_instruction('NAME')}"
            return replace(answer, warnings=(gist, *helm) if helm else ())
        case Human() if request_state and request_state.tally.confirmer:
            next_time = (
                " Next time, kubectl countersign delete does both steps at once."
                if context.operation == "DELETE"
                else ""
            )
            return _build_denial(
                Reason.PENDING,
                causes,
                f"{sentences.AWAITS_CONFIRMATION}: {name}. {_IF_AGENT} stop here: tell the person you work for, and try no workaround. {context.not_done_message}.{in_place}",
                f"If you are {request_state.tally.confirmer}, review the change and confirm it by touching your key: kubectl countersign confirm {name}",
                f"Once you have confirmed it (until {_format_time_to_minute(request.expires_at)}), run your command again.{next_time}",
            )
        case Human(reviewer=reviewer):
            if not reviewer:
                needs += (
                    " You are not a registered Reviewer, so it needs one more approval than usual."
                )
            if advice.can_confirm:
                needs += f" {_GET_A_KEY}"
            if request_state and len(request_state.tally.eligible) < required:
                needs += f" {_TOO_FEW_REVIEWERS}"
            return _build_denial(
                Reason.PENDING,
                causes,
                f"{waiting} {_IF_AGENT} stop here: tell the person you work for, and try no workaround. "
                f"If you are a person, give this name to a reviewer. {context.not_done_message}.",
                f"{needs}{in_place} {who} Send them this command:",
                f"  kubectl countersign approve {name}",
                f"Once it is approved, run your command again. To wait for the decision: kubectl wait --for=condition=Settled {_RESOURCE}/{name}",
            )


def deny_rejected_request(
    context: DenialContext,
    request: ChangeRequest,
    rejection_message: str,
    rejected_until: datetime | None,
) -> AdmissionAnswer:
    name = request.meta.name
    by_human = isinstance(context.who, Human)
    again = (
        f" You may request it again after {_format_time_to_minute(rejected_until)}{'' if by_human else ', if the person you work for wants that'}."
        if rejected_until
        else ""
    )
    return _build_denial(
        Reason.REJECTED,
        _build_denial_status_causes("Rejected", name, needs_human=True),
        f"REJECTED BY A HUMAN: {name}. {f'{_IF_AGENT} stop' if by_human else 'Stop'} here, and tell the person you work for. {context.not_done_message}.",
        f"{rejection_message}.{again} Do not try a workaround: the reviewer rejected the change itself.",
        f"The change was rejected. To read the reviewer's comment: kubectl get {_RESOURCE} {name} -o jsonpath='{{.status.message}}'",
    )


def deny_workaround_after_denial(
    namespace_block: FollowUpBlock,
    verb: str,
    attempted_target: Target,
    helm_warnings: Sequence[str] = (),
) -> AdmissionAnswer:
    """The follow-up denial. `verb`: what the agent has tried, from `follow_up.ending`, or evict.

    The warning names no object, so that kubectl prints it only once for a whole command.
    """
    name, target = namespace_block.request.meta.name, namespace_block.request.target
    namespace = target.name if target.kind == NAMESPACES else target.namespace
    rule = f"you may not delete, stop or evict what others created in the namespace {namespace}"
    if namespace_block.until is None:
        outcome, opening = "Pending", f"{sentences.AWAITS_APPROVAL}: {name}."
        then = f"While that request is pending, {rule}. Tell the person you work for, who can withdraw it."
    else:
        outcome, words = (
            ("Rejected", "REJECTED BY A HUMAN")
            if namespace_block.rejected
            else ("Refused", "WITHDRAWN BY YOU")
        )
        opening = f"{words}: {name}."
        lift = (
            "" if namespace_block.rejected else ", who can end this by withdrawing the request too"
        )
        then = f"Until {_format_time_to_minute(namespace_block.until)}, {rule}. Stop, and tell the person you work for{lift}."
    # When a node drain is denied, explain that the node runs pods of the blocked namespace.
    why = (
        f", because the node runs pods of {namespace}"
        if attempted_target.namespace != namespace
        else ""
    )
    answer = _build_denial(
        Reason.AFTER_REFUSAL,
        _build_denial_status_causes(outcome, name, needs_human=True),
        f"{opening} {_NOT_DONE[verb]}: {_format_kind_and_name(attempted_target)}{why}. {then}",
    )
    gist = f"{opening} Stop and tell the person you work for. For now, {rule}."
    return replace(
        answer, warnings=tuple(f"countersign: {each}" for each in (gist, *helm_warnings))
    )


def deny_until_volumes_are_retained(
    context: DenialContext, request: ChangeRequest | None, volumes: Sequence[str]
) -> AdmissionAnswer:
    """The deletion is approved or is own work, but the operator has not retained the data yet.

    That takes a few seconds.
    """
    name = request.meta.name if request else ""
    state = f"{sentences.AWAITS_RETENTION}: {name}" if name else "NOT KEPT YET"
    return _build_denial(
        Reason.NOT_KEPT,
        _build_denial_status_causes("NotKept", name, needs_human=False),
        f"{state}. Retry in 10 seconds. {context.not_done_message}.",
        "Countersign first retains the data, so that the deletion can be undone."
        + (
            f" These volumes are not retained yet: {format_truncated_list(volumes, _MAX_NAMES_LISTED)}."
            if volumes
            else ""
        ),
        "The data is not retained yet: retry in 10 seconds. If this lasts for several minutes, tell the person you work for that "
        "Countersign's operator may be down.",
    )


def deny_because_history_is_unwritable(
    context: DenialContext, request: ChangeRequest | None, write_error: str
) -> AdmissionAnswer:
    """The deletion was approved as restorable, but the history cannot be written."""
    name = request.meta.name if request else ""
    return _build_denial(
        Reason.NOT_KEPT,
        _build_denial_status_causes("NotKept", name, needs_human=True),
        f"APPROVED, BUT THE HISTORY CANNOT BE WRITTEN: {name}. {context.not_done_message}.",
        f"Reviewers were told that this deletion can be undone, and that is not true now: {write_error}",
        "Ask the person you work for to run `kubectl countersign doctor`. Retry once the history works again. The history is where Countersign saves objects for undo.",
    )


def deny_without_copy(context: DenialContext, why: str) -> AdmissionAnswer:
    """An agent may destroy what others created only while `undo` can restore it."""
    return _build_denial(
        Reason.NO_COPY,
        _build_denial_status_causes("NoCopy", "", needs_human=True),
        f"NO COPY FOR UNDO. {context.not_done_message}.",
        why,
        "Try no workaround. The person you work for can make this change.",
    )


def deny_dry_run(
    context: DenialContext,
    required_approvals: int,
    request_name: str,
    *,
    can_confirm: bool = False,
) -> AdmissionAnswer:
    """`can_confirm` says whether the requester's own confirmation would be enough."""
    known = (
        f" The change request {_RESOURCE}/{request_name} is pending: ask a reviewer to decide on it."
        if request_name
        else " A dry run creates no change request. To request approval, run the command without --dry-run."
    )
    touch = (
        ", or your own confirmation with a confirming key (your registered security key or passkey)"
        if can_confirm
        else ""
    )
    return _build_denial(
        Reason.DRY_RUN,
        _build_denial_status_causes("DryRun", request_name, needs_human=True),
        f"{sentences.DRY_RUN}: this change to {context.target_description} would need {_format_number_of_approvals(required_approvals)}{touch}.{known}",
    )


def deny_too_many_open_change_requests(
    context: DenialContext, reached_limit: ReachedLimit
) -> AdmissionAnswer:
    """Too many change requests are open, so no new one is opened."""
    waiting = format_truncated_list(
        [request.meta.name or "one that is being created" for request in reached_limit.waiting],
        _MAX_NAMES_LISTED,
    )
    next_step = f"{f'{_IF_AGENT} ' if isinstance(context.who, Human) else ''}tell the person you work for, and end this task here. "
    return _build_denial(
        Reason.LIMITED,
        (
            *_build_denial_status_causes("Limited", "", needs_human=True),
            ("waiting", str(len(reached_limit.waiting))),
            ("limit", str(reached_limit.max_requests)),
        ),
        f"TOO MANY OPEN CHANGE REQUESTS: {next_step}{context.not_done_message}. No change request was created for it.",
        f"{len(reached_limit.waiting)} change requests of {reached_limit.scope} are pending, and the limit is {reached_limit.max_requests}. {_NOT_A_PERMISSION_PROBLEM}, so do not try another identity or a workaround.",
        "Too many change requests are pending. Retry after reviewers have decided on some of them, or after the first has expired "
        f"({_format_time_to_minute(reached_limit.waiting[0].expires_at)}). Pending: {waiting}",
    )


def deny_during_lockdown(context: DenialContext, lockdown: Lockdown | None) -> AdmissionAnswer:
    """For agents only: a lockdown does not block people."""
    incident, since = (
        (lockdown.incident, _format_time_to_minute(lockdown.since))
        if lockdown
        else ("unknown", "now")
    )
    return _build_denial(
        Reason.LOCKED,
        (*_build_denial_status_causes("Locked", "", needs_human=True), ("incident", incident)),
        f"LOCKED DOWN: tell the person you work for that this cluster is locked down (incident {incident}), and end this task here. {context.not_done_message}.",
        f"Somebody tampered with Countersign's admission control ({since}). "
        "Until people end the lockdown, no agent may make a protected change, even an approved one. "
        f"{_NOT_A_PERMISSION_PROBLEM}, so do not retry or try a workaround.",
        "Locked down until people end the lockdown. Check its state at most once a minute: "
        "kubectl get protectedenvironments.kube-countersign.dev default -o jsonpath='{.status.lockdown}'",
    )


def deny_forbidden(context: DenialContext, message: str) -> AdmissionAnswer:
    return _build_denial(
        Reason.FORBIDDEN,
        _build_denial_status_causes("Forbidden", "", needs_human=True),
        f"NOT ALLOWED. {context.not_done_message}. {message}",
    )


def deny_stateful_set_pvc_loss(
    context: DenialContext, stateful_set: str, pvcs: Sequence[str]
) -> AdmissionAnswer:
    """`context` names the object that the agent sent, such as an autoscaler.

    The agent can avoid the loss itself, so no approval is offered.
    """
    return deny_forbidden(
        context,
        f"Next step: in the StatefulSet {stateful_set}, set persistentVolumeClaimRetentionPolicy to Retain (whenScaled and whenDeleted), then retry. "
        f"Otherwise Kubernetes would delete its PVCs {format_truncated_list(pvcs, _MAX_NAMES_LISTED)} without approval.",
    )


def deny_missing_target(context: DenialContext) -> AdmissionAnswer:
    return _build_denial(
        Reason.NO_TARGET,
        _build_denial_status_causes("NoTarget", "", needs_human=False),
        f"NO SUCH OBJECT: {context.target_description} was deleted, or a new object has its name. Read the object again before you retry.",
    )


def deny_invalid_resource(
    errors: tuple[str, ...], fault: str = "Invalid", signature: str = ""
) -> AdmissionAnswer:
    """The denial of one of our custom resources that is invalid.

    People write these by hand or with tools that show the error, so no extra warning is needed.
    """
    causes = (("outcome", "Refused"), ("fault", fault), ("signature", signature))
    return AdmissionAnswer(
        allowed=False,
        reason=Reason.INVALID,
        code=422 if fault == "Invalid" else 403,
        message=" ".join(errors),
        causes=causes if signature else causes[:-1],
    )


def deny_unrecognized_request(message: str) -> AdmissionAnswer:
    return _build_denial(Reason.UNKNOWN, (("outcome", "Refused"),), f"REFUSED: {message}")


def deny_on_internal_error(message: str) -> AdmissionAnswer:
    """The denial when Countersign itself has failed.

    It begins with its own distinct words, so that an outage is never mistaken for a policy
    decision.
    """
    text = f"{sentences.UNDECIDED}, so this request changed nothing: {message} Retry; if it persists, tell the platform team."
    return _build_denial(Reason.UNABLE, (("outcome", "Unable"),), text, http_status=503)


def _format_kind_and_name(target: Target) -> str:
    row = KINDS.get(target.kind)
    kind = _KIND_NAMES.get(row.display_name, row.display_name) if row else target.resource
    name = f"{target.namespace}/{target.name}" if target.namespace else target.name
    return f'{kind} "{name}"'


def _format_number_of_approvals(required_approvals: int) -> str:
    return "1 approval" if required_approvals == 1 else f"{required_approvals} approvals"


def _format_wait_instruction(request_name: str) -> str:
    return f"Try no workaround. End this task, or wait and retry: kubectl countersign wait {request_name} -- COMMAND"


def _build_denial(
    reason_code: Reason,
    status_causes: tuple[tuple[str, str], ...],
    first_line: str,
    *more_lines: str,
    http_status: int = 403,
) -> AdmissionAnswer:
    return AdmissionAnswer(
        allowed=False,
        reason=reason_code,
        code=http_status,
        message="\n".join((first_line, *more_lines)),
        causes=status_causes,
        warnings=(f"countersign: {first_line}",),
    )


def _build_denial_status_causes(
    outcome: str, request_name: str, *, needs_human: bool
) -> tuple[tuple[str, str], ...]:
    causes = [("outcome", outcome)]
    if request_name:
        causes.append(("changeRequest", f"{_RESOURCE}/{request_name}"))
    causes.append(("humanActionRequired", "true" if needs_human else "false"))
    if outcome == "Pending":
        causes.append(("pollSeconds", str(POLL_SECONDS)))
    return tuple(causes)


def _format_time_to_minute(moment: datetime) -> str:
    return moment.strftime("%Y-%m-%dT%H:%MZ")
