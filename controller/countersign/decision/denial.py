"""Builds denial messages: facts for agents, next steps for humans, and machine-readable causes.

These are the rules for writing them:

- Make the first line and the last line each understandable alone, because agents read
  `2>&1 | head -1` and `| tail -1`.
- Repeat the main point in a warning, because `helm uninstall` shows nothing else. The exceptions
  are `deny_invalid_resource` and `_drop_warnings_unless_helm`.
- Speak only of this request, because we do not know what happened to other requests of the same
  command.
- Show agents no command that approves, and suggest only changes that destroy nothing. An eager
  agent runs every command that it reads.
- Before telling a person how to get a change approved, tell agents to stop. An agent may use a
  person's credentials.
- Say each step in words before its command, because an agent may have no kubectl.
- Never quote a reviewer's comment.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final

from countersign.api import sentences
from countersign.api.names import (
    ANNOTATION_REASON,
    API_VERSION,
    GROUP,
    MANUAL,
    POD_SECURITY_RESOURCE,
)
from countersign.api.outcomes import TOO_FEW_REVIEWERS
from countersign.api.protected_kinds import KINDS, NAMESPACES, REVIEWERS
from countersign.api.shortfalls import describe_shortfalls
from countersign.api.types import ChangeRequest, Lockdown, Target
from countersign.api.usernames import omit_short_names
from countersign.decision.advice import (
    NO_ADVICE,
    UPDATE_IN_PLACE,
    DenialAdvice,
)
from countersign.decision.blocks import Block
from countersign.decision.identify import Actor, Agent, Human, Machine, is_shared_agent
from countersign.decision.limits import ReachedLimit
from countersign.decision.quorum import ApprovalTally, RequestState
from countersign.decision.rejections import Rejection
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.kube.times import format_time
from countersign.kube.words import format_truncated_list

POLL_SECONDS: Final = 60
_MAX_NAMES_LISTED: Final = 5
_RESOURCE: Final = f"changerequests.{GROUP}"
_NOT_DONE_BY_OPERATION: Final[Mapping[str, str]] = {
    "DELETE": "Not deleted",
    "CREATE": "Not created",
    "CONNECT": "No access",
    "STOP": "Not scaled to zero",
}
_NOT_DONE_BY_VERB: Final[Mapping[str, str]] = {
    "delete": "Not deleted",
    "stop": "Not scaled to zero",
    "set to zero": "Not set to zero",
    "suspend": "Not suspended",
    "evict": "Not evicted",
    "cordon": "Not cordoned",
}
_MAX_OBSTACLE_LENGTH: Final = 600
"""A forged Helm record can have names of any length, and all agents' verdicts share one ConfigMap."""
_KIND_NAMES: Final = {"claim": "PVC", "volume": "PersistentVolume"}
_IF_TOO_FEW_REVIEWERS: Final[Mapping[type[Actor], str]] = {
    Agent: "Tell the person you work for that another reviewer must be registered.",
    Machine: "Register another reviewer, or let a reviewer make the change by hand.",
    Human: f"Register another reviewer, or ask an administrator to use break-glass ({MANUAL}operations/break-glass.md).",
}
# We cannot know that a key is lost, so every such denial says this.
_IF_KEY_IS_LOST: Final = f"If the team has lost a key or a reviewer, a reviewer of another team can make this change by hand, with one approval fewer ({MANUAL}administration/manage-reviewers.md#somebody-loses-a-key)."
# Every waiting update says this, even if it removes no key: server-side apply leaves a key in place
# that another client has added, although the manifest no longer has it.
_KEYS_STAY_VALID: Final = "The old keys stay valid while this waits. Remove a lost key first, in a change of its own, which passes at once."
_NOT_A_PERMISSION_PROBLEM: Final = "This is not a permission problem"
_REPORT_NAME_ADVICE: Final = "Give this name to the person you work for."
# People read a machine's denial, in a pipeline's log or in Argo CD's web UI.
_REPORT_NAME_TO_REVIEWER_ADVICE: Final = "Give this name to a reviewer."
_GET_A_KEY: Final = f"With a confirming key, you could confirm it yourself. To get one, run ssh-keygen -t ed25519-sk, and send the .pub file to an administrator ({MANUAL}administration/choose-protection.md#let-people-confirm-their-own-deletions)."
_WITHOUT_KUBECTL: Final = f"Without kubectl, read or annotate the request as kind ChangeRequest, apiVersion {API_VERSION}."
_IF_AGENT: Final = "If you are an AI agent,"


@dataclass(frozen=True, slots=True)
class DenialContext:
    """Who asked for what, and on which cluster. Most denial messages are built from this."""

    who: Actor
    operation: str
    """The admission request's operation. For a scale to zero, `deny_pending_approval` sets "STOP"."""
    target: Target
    cluster: str

    @property
    def target_description(self) -> str:
        return f"{_format_kind_and_name(self.target)} on {self.cluster}"

    @property
    def not_done_message(self) -> str:
        if self.target.is_write_access:
            return f"Not done: you need write access to {self.target_description}"
        not_done = _NOT_DONE_BY_OPERATION.get(self.operation, "Not changed")
        return f"{not_done}: {self.target_description}"


def deny_pending_approval(
    context: DenialContext,
    request: ChangeRequest,
    state: RequestState | None,
    previous_outcome: str = "",
    advice: DenialAdvice = NO_ADVICE,
) -> AdmissionAnswer:
    """The denial of a request that is waiting for approval.

    `previous_outcome` is the result of `explain_how_previous_request_ended`.
    """
    if request.is_scale_to_zero:
        context = replace(context, operation="STOP")
    pending = _PendingDenial(context, request, state, previous_outcome, advice)
    match context.who:
        case Agent() | Machine() if advice.is_repeat and not previous_outcome:
            return pending.build_repeat()
        case Agent():
            return pending.build_for_program(_REPORT_NAME_ADVICE)
        case Machine():
            return pending.build_for_program(_REPORT_NAME_TO_REVIEWER_ADVICE)
        case Human() if state and state.tally.confirmer:
            return pending.build_for_confirmer(state.tally.confirmer)
        case Human():
            return pending.build_for_human()


@dataclass(frozen=True, slots=True)
class _PendingDenial:
    """The versions of `deny_pending_approval` for each kind of reader, and their common parts."""

    context: DenialContext
    request: ChangeRequest
    state: RequestState | None
    previous_outcome: str
    advice: DenialAdvice

    def build_repeat(self) -> AdmissionAnswer:
        """One line is enough, because the requester has just got the whole message."""
        answer = self._build(
            f"{self._opening} It needs approval too. Report it; try no workaround.{self._in_place}"
        )
        return self._drop_warnings_unless_helm(answer, *answer.warnings)

    def build_for_program(self, report: str) -> AdmissionAnswer:
        """For an agent or a machine. `report` says who should get the change request's name."""
        name = self.request.meta.name
        needs = self._describe_needs() + self._in_place
        details = (needs, *self.advice.sentences, _format_wait_instruction(name))
        reason = f" Give a reason if you can: kubectl annotate {_RESOURCE} {name} {ANNOTATION_REASON}='WHY'"
        if self.state and self.state.tally.votes:  # The first approval has frozen the reason.
            reason = ""
        answer = self._build(
            f"{self._opening} {report} {self.context.not_done_message}.{reason}",
            " ".join(each for each in details if each),
        )
        # Long warnings are truncated (http/admission_review.py), so the command in this one has the
        # placeholder NAME instead of the name.
        gist = f"countersign: {self._opening} {report} {_format_wait_instruction('NAME')}"
        return self._drop_warnings_unless_helm(answer, gist, f"countersign: {self.advice.for_helm}")

    def build_for_confirmer(self, confirmer: str) -> AdmissionAnswer:
        name = self.request.meta.name
        next_time = ""
        if self.context.operation == "DELETE":
            next_time = " Next time, kubectl countersign delete does both steps at once."
        return self._build(
            f"{sentences.AWAITS_CONFIRMATION}: {name}. {_IF_AGENT} stop here: tell the person you work for, and try no workaround. {self.context.not_done_message}.{self._in_place}",
            f"If you are {confirmer}, review the change and confirm it by touching your key: kubectl countersign confirm {name}",
            f"Once you have confirmed it (until {format_time(self.request.expires_at)}), run your command again.{next_time}",
        )

    def build_for_human(self) -> AdmissionAnswer:
        name = self.request.meta.name
        needs = self._describe_needs()
        if self.advice.can_confirm:
            needs += f" {_GET_A_KEY}"
        remaining = self.state.tally.remaining_reviewers if self.state else ()
        reviewers = format_truncated_list(remaining, _MAX_NAMES_LISTED) or "nobody"
        able = f"Who can approve: {reviewers}."
        return self._build(
            f"{self._opening} {_IF_AGENT} stop here: tell the person you work for, and try no workaround. "
            f"If you are a person, give this name to a reviewer. {self.context.not_done_message}.",
            f"{needs}{self._in_place} {able} Send them this command:",
            f"  kubectl countersign approve {name}",
            f"Once it is approved, run your command again. To wait for the decision: kubectl wait --for=condition=Settled {_RESOURCE}/{name}",
        )

    @property
    def _opening(self) -> str:
        """The change request's name comes first, because long warnings are truncated."""
        return f"{sentences.AWAITS_APPROVAL}: {self.request.meta.name}."

    @property
    def _in_place(self) -> str:
        return f" {UPDATE_IN_PLACE}" if self.advice.in_place else ""

    def _describe_needs(self) -> str:
        """How many approvals the change needs, and why, if that may come as a surprise."""
        request = self.request
        votes = 0
        required = request.required
        obstacles: list[str] = []
        if self.state:
            votes = self.state.tally.displayed_approval_count
            required = self.state.tally.required
            obstacles = self._describe_obstacles(self.state.tally)
        until = ""
        if isinstance(self.context.who, Human):
            until = f", until {format_time(request.expires_at)}"
        needs = f"It needs {_format_number_of_approvals(required)} ({votes} of {required}{until})."
        needs = " ".join([needs, *obstacles])
        if is_shared_agent(self.context.who):
            needs += f" {_WITHOUT_KUBECTL}"
        # An agent's RoleBindings go with the namespace, and most agents may not create one.
        deletes_namespace = request.target.kind == NAMESPACES and request.operation == "DELETE"
        if deletes_namespace and isinstance(self.context.who, Agent):
            needs += " You may lack permission to recreate the namespace."
        # Mention the PVCs, because they can be why an agent may not delete even its own namespace.
        if request.target.resource == "namespaces" and (pvcs := request.losses.volumes):
            needs += f" It would also delete {pvcs} {'PVC' if pvcs == 1 else 'PVCs'}."
        if request.target.resource == "namespaces" and request.operation == "UPDATE":
            left = format_truncated_list(request.environments, _MAX_NAMES_LISTED)
            needs += f" The new labels take the namespace out of the ProtectedEnvironment {left}. If you keep its labels, the rest of your change needs no approval."
        if request.target.resource == POD_SECURITY_RESOURCE:
            needs += " If you keep the namespace's Pod Security labels, the rest of your change needs no approval."
        if request.target.is_write_access:
            how_long = (self.state and self.state.shorter_access) or "for up to an hour"
            needs += f" That covers your changes there {how_long}, so let the reason name them all. Reads and dry runs work now."
        if request.is_triggered_deletion:
            needs += f" A label or annotation in this update counts as a deletion: {''.join(request.change.lines[:1])} Without it, the rest needs no approval."
        if self.previous_outcome:
            needs += f" The previous round has ended: {self.previous_outcome}."
        return needs

    def _describe_obstacles(self, tally: ApprovalTally) -> list[str]:
        """Says whose approvals are missing, and what to do if they may never come."""
        who = self.context.who
        obstacles = describe_shortfalls(tally.shortfalls)
        if tally.why_extra_approval:
            obstacles.append(tally.why_extra_approval.note)
        if tally.has_too_few_reviewers:
            obstacles.append(TOO_FEW_REVIEWERS)
        changes_reviewer = self.request.target.kind == REVIEWERS
        if changes_reviewer and isinstance(who, Machine):
            obstacles.append(_IF_KEY_IS_LOST)
        elif tally.has_too_few_reviewers:
            obstacles.append(_IF_TOO_FEW_REVIEWERS[type(who)])
        if changes_reviewer and self.request.operation == "UPDATE":
            obstacles.append(_KEYS_STAY_VALID)
        return obstacles

    def _build(self, *lines: str) -> AdmissionAnswer:
        causes = _build_causes("Pending", self.request.meta.name, needs_human=True)
        return _build_denial(Reason.PENDING, causes, *lines)

    def _drop_warnings_unless_helm(
        self, answer: AdmissionAnswer, *warnings: str
    ) -> AdmissionAnswer:
        """Helm shows only warnings. Other tools show the message, which the warnings repeat."""
        return replace(answer, warnings=warnings if self.advice.for_helm else ())


def deny_rejected_request(
    context: DenialContext,
    request: ChangeRequest,
    why: str,
    until: datetime,
    *,
    was_access_open: bool = False,
) -> AdmissionAnswer:
    """Builds the denial of a change that a reviewer has rejected, or that includes a rejected one.

    `why` says who rejected the change request, and `until` is the end of the cool-off.
    """
    name = request.meta.name
    if isinstance(context.who, Human):
        stop = f"{_IF_AGENT} stop"
        condition = ""
    else:
        stop = "Stop"
        condition = ", if the person you work for wants that"
    again = f"You may request it again after {format_time(until)}{condition}."
    because = ": the reviewer rejected the change itself"
    result = "The change was rejected"
    if was_access_open:
        because = ""
        result = "Your access was ended"
    return _build_denial(
        Reason.REJECTED,
        _build_causes("Rejected", name, needs_human=True),
        f"REJECTED BY A HUMAN: {name}. {stop} here, and tell the person you work for. {context.not_done_message}.",
        f"{why}. {again} Do not try a workaround{because}.",
        f"{result}. To read the reviewer's comment: kubectl get {_RESOURCE} {name} -o jsonpath='{{.status.message}}'",
    )


def deny_workaround_after_denial(block: Block, verb: str, attempted: Target) -> AdmissionAnswer:
    """The follow-up denial (decision/follow_up.py).

    `verb` is what the agent has tried: the result of `follow_up.get_destructive_verb`, or "evict".
    The warning does not name `attempted`, so that kubectl prints it only once for a command
    with many objects.
    """
    namespace = block.namespace
    rule = f"you may not delete, stop or evict what others created in the namespace {namespace}"
    # When a node drain is denied, explain that the node runs pods of the blocked namespace.
    why = ""
    if attempted.namespace != namespace:
        why = f", because the node runs pods of {namespace}"
    not_done = f"{_NOT_DONE_BY_VERB[verb]}: {_format_kind_and_name(attempted)}{why}"
    return _build_follow_up_denial(block, not_done, rule)


def deny_while_stopped(context: DenialContext, stop: Block) -> AdmissionAnswer:
    """The denial of any write by an agent that is stopped (decision/blocks.py)."""
    rule = f"you may change nothing in the namespace {stop.namespace}"
    if stop.only_release:
        rule = f"you may not change the Helm release {stop.only_release}, or create delete hooks"
    return _build_follow_up_denial(stop, context.not_done_message, rule)


def _build_follow_up_denial(block: Block, not_done: str, rule: str) -> AdmissionAnswer:
    name = block.request.meta.name
    if block.until is None:
        outcome = "Pending"
        # With the words of an own request, agents would give this task's reason to that request.
        words = "BLOCKED BY ANOTHER REQUEST"
        period = "While that request is pending"
    else:
        outcome = "Rejected" if block.rejected else "Refused"
        words = "REJECTED BY A HUMAN" if block.rejected else "WITHDRAWN BY YOU"
        period = f"Until {format_time(block.until)}"
    sponsor_names = omit_short_names(block.request.requester.sponsors)
    sponsors = format_truncated_list(sponsor_names, _MAX_NAMES_LISTED, " or ")
    answer = _build_denial(
        Reason.AFTER_REFUSAL,
        _build_causes(outcome, name, needs_human=True),
        f"{words}: {name}. {not_done}. {period}, {rule}. "
        f"Stop, and tell the person you work for. Your sponsor ({sponsors}) can end this by withdrawing the request.",
    )
    gist = f"{words}: {name}. Stop and tell the person you work for. For now, {rule}."
    return replace(answer, warnings=(f"countersign: {gist}",))


def deny_uninstallation(
    release: str, status: str, obstacles: Sequence[AdmissionAnswer]
) -> AdmissionAnswer:
    """The denial of a whole `helm uninstall`. Helm shows only its warnings.

    `obstacles` are the denials of its parts, the most important first. `status` is that of the
    release's record, which stays as it is.
    """
    first = obstacles[0]
    lines = [first.message.partition("\n")[0][:_MAX_OBSTACLE_LENGTH]]
    if first.reason is Reason.PENDING:
        opening = f"{sentences.AWAITS_APPROVAL}: {get_change_request_name(first)}."
        lines = [f"{opening} {_REPORT_NAME_ADVICE} {_format_wait_instruction('NAME')}"]
    lines.append(f'Not uninstalled: Helm release "{release}". Its objects stay.')
    if status.startswith("pending-"):
        lines.append(
            "The release stays pending, which blocks its next upgrade. Tell the person you work for that it must be uninstalled or rolled back."
        )
    warnings = tuple(f"countersign: {line}" for line in lines)
    return replace(first, message=lines[0], warnings=warnings)


def deny_rest_of_uninstallation(
    context: DenialContext, message: str, causes: tuple[tuple[str, str], ...], until: datetime
) -> AdmissionAnswer:
    """The denial of what Helm sends after `deny_uninstallation`, whose message and causes it gets.

    It has only that message's first sentence, and no warnings, since Helm has just shown them.
    """
    opening = message.partition(". ")[0]
    answer = _build_denial(
        Reason.AFTER_REFUSAL,
        causes,
        f"{opening}. {context.not_done_message}. Until {format_time(until)}, that counts as a part of the denied uninstallation.",
    )
    return replace(answer, warnings=())


def deny_rejected_uninstallation(rejection: Rejection, until: datetime) -> AdmissionAnswer:
    """An obstacle for `deny_uninstallation`: the release, or a part of it, is in its cool-off."""
    name = rejection.request.meta.name
    return _build_denial(
        Reason.REJECTED,
        _build_causes("Rejected", name, needs_human=True),
        f"REJECTED BY A HUMAN: {name}. Stop here, and tell the person you work for. You may request it again after {format_time(until)}.",
    )


def deny_uninstallation_without_permission(verb: str, target: Target) -> AdmissionAnswer:
    return deny_uninstallation_by_agent(f"You may not {verb} {_format_kind_and_name(target)}")


def deny_uninstallation_by_agent(why: str) -> AdmissionAnswer:
    """An obstacle for `deny_uninstallation` that no approval lifts."""
    return _build_denial(
        Reason.FORBIDDEN,
        _build_causes("Forbidden", "", needs_human=True),
        f"NOT ALLOWED. A person must uninstall this release. {why}. Tell the person you work for.",
    )


def deny_hook_without_verdict(context: DenialContext) -> AdmissionAnswer:
    return deny_forbidden(
        context,
        "An agent creates a pre-delete or post-delete hook only in a helm uninstall that Countersign has allowed. If this was one, retry once.",
    )


def get_change_request_name(answer: AdmissionAnswer) -> str:
    """The change request that a denial names, or ""."""
    return dict(answer.causes).get("changeRequest", "").rpartition("/")[2]


def deny_until_volumes_are_retained(
    context: DenialContext, request: ChangeRequest | None, volumes: Sequence[str]
) -> AdmissionAnswer:
    """The deletion is approved or is own work, but the operator has not retained the data yet.

    That usually takes a few seconds. `volumes` is empty if only the history is not ready.
    """
    name = request.meta.name if request else ""
    opening = f"{sentences.AWAITS_RETENTION}: {name}" if name else "NOT KEPT YET"
    why = "Countersign first retains the data, so that the deletion can be undone."
    if volumes:
        why += f" These volumes are not retained yet: {format_truncated_list(volumes, _MAX_NAMES_LISTED)}."
    return _build_denial(
        Reason.NOT_KEPT,
        _build_causes("NotKept", name, needs_human=False),
        f"{opening}. Retry in 10 seconds. {context.not_done_message}.",
        why,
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
        _build_causes("NotKept", name, needs_human=True),
        f"APPROVED, BUT THE HISTORY CANNOT BE WRITTEN: {name}. {context.not_done_message}.",
        f"Reviewers were told that this deletion can be undone, and that is not true now: {write_error}",
        "Ask the person you work for to run `kubectl countersign doctor`. Retry once the history works again. The history is where Countersign saves objects for undo.",
    )


def deny_without_copy(context: DenialContext, why: str) -> AdmissionAnswer:
    """The denial of an agent's write that needs a copy (features/undo/history/copy_rule.py)."""
    return _build_denial(
        Reason.NO_COPY,
        _build_causes("NoCopy", "", needs_human=True),
        f"NO COPY FOR UNDO. {context.not_done_message}.",
        why,
        "Try no workaround. The person you work for can make this change.",
    )


def deny_dry_run(
    context: DenialContext,
    required: int,
    request_name: str,
    *,
    can_confirm: bool = False,
) -> AdmissionAnswer:
    """Builds the denial of a dry run whose real request would require approval.

    `request_name` is that of the pending change request, or "" if there is none.

    `can_confirm` says whether the requester's own confirmation would be enough.
    """
    if request_name:
        next_step = f" The change request {_RESOURCE}/{request_name} is pending: ask a reviewer to decide on it."
    else:
        next_step = " A dry run creates no change request. To request approval, run the command without --dry-run."
    touch = ""
    if can_confirm:
        touch = ", or your own confirmation with a confirming key (your registered security key or passkey)"
    return _build_denial(
        Reason.DRY_RUN,
        _build_causes("DryRun", request_name, needs_human=True),
        f"{sentences.DRY_RUN}: this change to {context.target_description} would need {_format_number_of_approvals(required)}{touch}.{next_step}",
    )


def deny_too_many_open_change_requests(
    context: DenialContext, limit: ReachedLimit
) -> AdmissionAnswer:
    """Too many change requests are open, so no new one is opened."""
    names = [request.meta.name or "one that is being created" for request in limit.waiting]
    waiting = format_truncated_list(names, _MAX_NAMES_LISTED)
    next_step = "tell the person you work for, and end this task here. "
    if isinstance(context.who, Human):
        next_step = f"{_IF_AGENT} {next_step}"
    return _build_denial(
        Reason.LIMITED,
        (
            *_build_causes("Limited", "", needs_human=True),
            ("waiting", str(len(limit.waiting))),
            ("limit", str(limit.max_requests)),
        ),
        f"TOO MANY OPEN CHANGE REQUESTS: {next_step}{context.not_done_message}. No change request was created for it.",
        f"{len(limit.waiting)} change requests of {limit.scope} are pending, and the limit is {limit.max_requests}. {_NOT_A_PERMISSION_PROBLEM}, so do not try another identity or a workaround.",
        "Too many change requests are pending. Retry after reviewers have decided on some of them, or after the first has expired "
        f"({format_time(limit.waiting[0].expires_at)}). Pending: {waiting}",
    )


def deny_during_lockdown(context: DenialContext, lockdown: Lockdown | None) -> AdmissionAnswer:
    """Builds the denial of an agent's change in a lockdown, which does not block people."""
    incident = lockdown.incident if lockdown else "unknown"
    since = format_time(lockdown.since) if lockdown else "now"
    return _build_denial(
        Reason.LOCKED,
        (*_build_causes("Locked", "", needs_human=True), ("incident", incident)),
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
        _build_causes("Forbidden", "", needs_human=True),
        f"NOT ALLOWED. {context.not_done_message}. {message}",
    )


def deny_unreadable_object(context: DenialContext, alteration: str) -> AdmissionAnswer:
    return deny_forbidden(
        context,
        f"Countersign cannot read the object whole, because {alteration}. Reviewers can approve this only after a person has removed that part.",
    )


def deny_stateful_set_pvc_loss(
    context: DenialContext, stateful_set: str, pvcs: Sequence[str]
) -> AdmissionAnswer:
    """Builds the denial of a write that would make a StatefulSet lose its PVCs.

    `context` names the object that the request writes, which may be an autoscaler.

    The requester can avoid the loss by retaining the PVCs, so no approval is offered.
    """
    return deny_forbidden(
        context,
        f"Next step: in the StatefulSet {stateful_set}, set persistentVolumeClaimRetentionPolicy to Retain (whenScaled and whenDeleted), then retry. "
        f"Otherwise Kubernetes would delete its PVCs {format_truncated_list(pvcs, _MAX_NAMES_LISTED)} without approval.",
    )


def deny_missing_target(context: DenialContext) -> AdmissionAnswer:
    return _build_denial(
        Reason.NO_TARGET,
        _build_causes("NoTarget", "", needs_human=False),
        f"NO SUCH OBJECT: {context.target_description} was deleted, or a new object has its name. Read the object again before you retry.",
    )


def deny_terminating_target(context: DenialContext) -> AdmissionAnswer:
    return _build_denial(
        Reason.NO_TARGET,
        _build_causes("NoTarget", "", needs_human=False),
        f"ALREADY BEING DELETED: {context.target_description} is terminating, so no approval is needed or possible. This request changed nothing. Wait until the object is gone.",
    )


def deny_invalid_resource(
    errors: tuple[str, ...], fault: str = "Invalid", signature: str = ""
) -> AdmissionAnswer:
    """The denial of one of our custom resources that is invalid.

    For an Approval, `fault` is an `ApprovalFault`, and `signature` may be a `SignatureFault`.
    People write these by hand or with tools that show the error, so no extra warning is needed.

    webhook/review.py also uses it for errors that a retry would not fix, such as a change that no
    valid ChangeRequest can describe.
    """
    causes = [("outcome", "Refused"), ("fault", fault)]
    if signature:
        causes.append(("signature", signature))
    return AdmissionAnswer(
        allowed=False,
        reason=Reason.INVALID,
        code=422 if fault == "Invalid" else 403,
        message=" ".join(errors),
        causes=tuple(causes),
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
    if target.resource == POD_SECURITY_RESOURCE:
        return f'the Pod Security labels of namespace "{target.name}"'
    if target.is_write_access:
        return f'namespace "{target.name}"'
    kind = "Secret" if target.resource == "secrets/erase" else target.resource
    if row := KINDS.get(target.kind):
        kind = _KIND_NAMES.get(row.display_name, row.display_name)
    name = f"{target.namespace}/{target.name}" if target.namespace else target.name
    return f'{kind} "{name}"'


def _format_number_of_approvals(required: int) -> str:
    return "1 approval" if required == 1 else f"{required} approvals"


def _format_wait_instruction(request_name: str) -> str:
    return f"Try no workaround. End this task, or retry after approval: kubectl countersign wait {request_name} -- COMMAND"


def _build_denial(
    reason: Reason,
    causes: tuple[tuple[str, str], ...],
    first_line: str,
    *more_lines: str,
    http_status: int = 403,
) -> AdmissionAnswer:
    return AdmissionAnswer(
        allowed=False,
        reason=reason,
        code=http_status,
        message="\n".join((first_line, *more_lines)),
        causes=causes,
        warnings=(f"countersign: {first_line}",),
    )


def _build_causes(
    outcome: str, request_name: str, *, needs_human: bool
) -> tuple[tuple[str, str], ...]:
    causes = [("outcome", outcome)]
    if request_name:
        causes.append(("changeRequest", f"{_RESOURCE}/{request_name}"))
    causes.append(("humanActionRequired", "true" if needs_human else "false"))
    if outcome == "Pending":
        causes.append(("pollSeconds", str(POLL_SECONDS)))
    return tuple(causes)
