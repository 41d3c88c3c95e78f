"""The warnings, audit annotations and log fields that go with a decision."""

from collections.abc import Mapping
from dataclasses import replace

from countersign.api.sentences import AUDITED
from countersign.decision.identify import Actor, Agent
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import AllowVerdict, DenyVerdict


def add_audit_annotations_and_log_fields(
    request: Request,
    cluster_state: Snapshot,
    verdict: AllowVerdict | DenyVerdict,
    warnings: tuple[str, ...] = (),
    *,
    answer: AdmissionAnswer | None = None,
) -> AdmissionAnswer:
    """Return the admission answer for a verdict, with the requester and the reasons in its audit
    annotations and log fields.

    Pass `answer` to supply the message of a denial.
    """
    who = cluster_state.directory.identify_user(request.user)
    reason = answer.reason if answer else verdict.reason
    answer = answer or AdmissionAnswer(allowed=isinstance(verdict, AllowVerdict), reason=reason)
    return replace(
        answer,
        warnings=(
            *answer.warnings,
            *warnings,
            *_build_treated_as_agent_warning(who, answer, dry_run=request.dry_run),
        ),
        audit={**answer.audit, **_build_audit_annotations(who, verdict, reason)},
        log_fields={**answer.log_fields, **_build_decision_log_fields(who, verdict)},
    )


def add_log_fields(
    answer: AdmissionAnswer, log_fields: Mapping[str, object], audit_annotations: Mapping[str, str]
) -> AdmissionAnswer:
    """The answer with more fields for the decision log and the audit log."""
    return replace(
        answer,
        log_fields={**answer.log_fields, **log_fields},
        audit={**answer.audit, **audit_annotations},
    )


def _build_treated_as_agent_warning(
    requester: Actor, answer: AdmissionAnswer, *, dry_run: bool
) -> tuple[str, ...]:
    """Return a warning that tells the requester that it counts as an agent.

    An allowed request gets no warning, since `--warnings-as-errors` would make it fail.

    The exception is a dry run that Audit mode allows, because `doctor` needs the warning. A request
    with a pending change request gets none either, so that the change request's name is in
    kubectl's first line.
    """
    would = answer.reason is Reason.AUDIT and dry_run
    if (
        not isinstance(requester, Agent)
        or (answer.allowed and not would)
        or answer.reason is Reason.PENDING
    ):
        return ()
    audit_note = f" ({AUDITED}: an environment is in Audit mode)" if would else ""
    return (
        f"countersign: recognised as agent {', '.join(requester.identities)}, run by {', '.join(requester.sponsors)}{audit_note}",
    )


def _build_audit_annotations(
    requester: Actor, verdict: AllowVerdict | DenyVerdict, reason: Reason
) -> dict[str, str]:
    pairs = {
        "decision": "allow" if isinstance(verdict, AllowVerdict) else "refuse",
        "reason": reason.value,
        "agents": ",".join(requester.identities) if isinstance(requester, Agent) else "",
        "sponsors": ",".join(requester.sponsors) if isinstance(requester, Agent) else "",
        "environments": ",".join(
            sorted(environment.meta.name for environment in verdict.environments)
        ),
        "change-request": verdict.change_request.meta.name if verdict.change_request else "",
        "reviewers": ",".join(_list_approvers(verdict)),
    }
    return {key: value for key, value in pairs.items() if value}


def _build_decision_log_fields(
    requester: Actor, verdict: AllowVerdict | DenyVerdict
) -> dict[str, object]:
    """Return the fields that let the decision log trace a request from the agent through its pod,
    ServiceAccount and sponsor to the reviewers.
    """
    return {
        "kind": type(requester).__name__,
        "agents": list(requester.identities) if isinstance(requester, Agent) else [],
        "sponsors": list(requester.sponsors) if isinstance(requester, Agent) else [],
        "reviewers": _list_approvers(verdict),
        "environments": sorted(environment.meta.name for environment in verdict.environments),
        "changeRequest": verdict.change_request.meta.name if verdict.change_request else "",
        "approvals": [vote.approval for vote in verdict.state.tally.approvals_and_self_confirmation]
        if verdict.state
        else [],
    }


def _list_approvers(verdict: AllowVerdict | DenyVerdict) -> list[str]:
    return (
        [vote.reviewer for vote in verdict.state.tally.approvals_and_self_confirmation]
        if verdict.state
        else []
    )
