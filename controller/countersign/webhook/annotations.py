"""The warnings, audit annotations and log fields that go with a decision."""

from collections.abc import Mapping
from dataclasses import replace

from countersign.api.sentences import AUDITED
from countersign.decision.decide import Permit, Verdict, Withhold
from countersign.decision.identify import Actor, Agent
from countersign.decision.request import Request
from countersign.decision.response import Answer, Reason
from countersign.decision.snapshot import Snapshot


def with_context(
    request: Request,
    snapshot: Snapshot,
    verdict: Verdict,
    warnings: tuple[str, ...] = (),
    *,
    answer: Answer | None = None,
) -> Answer:
    """The answer to a verdict, with the requester and the reasons.

    `answer`: the text of a refusal.
    """
    who = snapshot.directory.identify(request.user)
    reason = answer.reason if answer else verdict.reason
    answer = answer or Answer(allowed=isinstance(verdict, Permit), reason=reason)
    return replace(
        answer,
        warnings=(*answer.warnings, *warnings, *_recognised(who, answer, dry_run=request.dry_run)),
        audit={**answer.audit, **_audit(who, verdict, reason)},
        chain={**answer.chain, **_chain(who, verdict)},
    )


def saying(answer: Answer, chain: Mapping[str, object], audit: Mapping[str, str]) -> Answer:
    """The answer with more fields for the decision log and the audit log."""
    return replace(answer, chain={**answer.chain, **chain}, audit={**answer.audit, **audit})


def _recognised(who: Actor, answer: Answer, *, dry_run: bool) -> tuple[str, ...]:
    """Tells requesters that they count as an agent.

    An allowed request gets no warning, since `--warnings-as-errors` would make it fail.

    The exception is a dry run that Audit mode allows: `doctor` needs the warning. A request that
    waits gets none either, so that its name is in kubectl's first line.
    """
    would = answer.reason is Reason.AUDIT and dry_run
    if (
        not isinstance(who, Agent)
        or (answer.allowed and not would)
        or answer.reason is Reason.PENDING
    ):
        return ()
    held = f" ({AUDITED}: an environment is in Audit mode)" if would else ""
    return (
        f"countersign: recognised as agent {', '.join(who.identities)}, run by {', '.join(who.sponsors)}{held}",
    )


def _audit(who: Actor, verdict: Verdict, reason: Reason) -> dict[str, str]:
    pairs = {
        "decision": "allow" if isinstance(verdict, Permit) else "refuse",
        "reason": reason.value,
        "agents": ",".join(who.identities) if isinstance(who, Agent) else "",
        "sponsors": ",".join(who.sponsors) if isinstance(who, Agent) else "",
        "environments": ",".join(sorted(environment.meta.name for environment in verdict.held)),
        "change-request": verdict.request.meta.name if verdict.request else "",
        "reviewers": ",".join(_reviewers(verdict)),
    }
    return {key: value for key, value in pairs.items() if value}


def _chain(who: Actor, verdict: Verdict) -> dict[str, object]:
    """Agent → pod → ServiceAccount → sponsor → reviewers"""
    return {
        "kind": type(who).__name__,
        "agents": list(who.identities) if isinstance(who, Agent) else [],
        "sponsors": list(who.sponsors) if isinstance(who, Agent) else [],
        "reviewers": _reviewers(verdict),
        "environments": sorted(environment.meta.name for environment in verdict.held),
        "changeRequest": verdict.request.meta.name if verdict.request else "",
        "approvals": [vote.approval for vote in verdict.standing.tally.signed]
        if verdict.standing
        else [],
    }


def _reviewers(verdict: Permit | Withhold) -> list[str]:
    return [vote.reviewer for vote in verdict.standing.tally.signed] if verdict.standing else []
