"""The warnings, audit annotations and log fields that go with a decision."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from countersign.api.sentences import AUDITED
from countersign.decision.identify import Actor, Agent
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.decision.verdict import AllowVerdict, DenyVerdict


def build_allow(
    request: Request, snapshot: Snapshot, verdict: AllowVerdict, warnings: tuple[str, ...] = ()
) -> AdmissionAnswer:
    """The annotated answer that allows a request."""
    answer = AdmissionAnswer(allowed=True, reason=verdict.reason, warnings=warnings)
    return annotate_answer(request, snapshot, verdict, answer)


def annotate_answer(
    request: Request,
    snapshot: Snapshot,
    verdict: AllowVerdict | DenyVerdict,
    answer: AdmissionAnswer,
) -> AdmissionAnswer:
    """Add who asked, who approved and where, for the decision log and the API server's audit log.

    An agent may also get a warning (`_build_audit_warning`).
    """
    who = snapshot.identify(request.user)
    fields = _build_log_fields(who, verdict)
    fields["cluster"] = {"name": snapshot.cluster.name, "uid": snapshot.cluster.uid}
    return replace(
        answer,
        warnings=(*answer.warnings, *_build_audit_warning(who, answer, dry_run=request.dry_run)),
        audit={**answer.audit, **_build_audit_annotations(fields, verdict, answer.reason)},
        log_fields={**answer.log_fields, **fields},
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


def _build_audit_warning(who: Actor, answer: AdmissionAnswer, *, dry_run: bool) -> tuple[str, ...]:
    """The warning by which cli/cluster/dry_run_deletion.py recognises Audit mode.

    A real request gets none, since `--warnings-as-errors` would make it fail.
    """
    if not (isinstance(who, Agent) and who.is_registered):
        return ()
    if answer.reason is not Reason.AUDIT or not dry_run:
        return ()
    return (
        f"countersign: recognised as agent {', '.join(who.identities)}, sponsored by {', '.join(who.sponsors)} ({AUDITED}: an environment is in Audit mode)",
    )


def _build_log_fields(who: Actor, verdict: AllowVerdict | DenyVerdict) -> dict[str, Any]:
    """The fields that trace a request from the agent through its sponsors to the reviewers."""
    votes = verdict.state.tally.approvals_and_self_confirmation if verdict.state else ()
    return {
        "kind": type(who).__name__,
        "agents": list(who.identities) if isinstance(who, Agent) else [],
        "sponsors": list(who.sponsors) if isinstance(who, Agent) else [],
        "reviewers": [vote.reviewer for vote in votes],
        "environments": sorted(environment.meta.name for environment in verdict.environments),
        "changeRequest": verdict.change_request.meta.name if verdict.change_request else "",
        "approvals": [vote.approval for vote in votes],
    }


def _build_audit_annotations(
    log_fields: Mapping[str, Any], verdict: AllowVerdict | DenyVerdict, reason: Reason
) -> dict[str, str]:
    """The decision, its reason and some of the log's fields, as text. Empty ones are left out."""
    annotations = {
        "decision": "allow" if isinstance(verdict, AllowVerdict) else "refuse",
        "reason": reason.value,
        "agents": ",".join(log_fields["agents"]),
        "sponsors": ",".join(log_fields["sponsors"]),
        "environments": ",".join(log_fields["environments"]),
        "change-request": log_fields["changeRequest"],
        "reviewers": ",".join(log_fields["reviewers"]),
    }
    return {key: value for key, value in annotations.items() if value}
