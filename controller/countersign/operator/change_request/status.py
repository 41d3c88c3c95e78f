"""Computes the status of a change request: its state or outcome, who has signed, and who can
sign.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from countersign.api import sentences
from countersign.api.digests import digest_deleted, digest_written
from countersign.api.names import GROUP, OUTDATED, VERSION
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.api.protected_kinds import NAMESPACES, SCALED, SERVICES
from countersign.api.status_types import Cause
from countersign.api.types import Approval, ChangeRequest, Target
from countersign.decision.quorum import Phase, Standing, Tally
from countersign.decision.registration import was_approved
from countersign.decision.scale_to_zero import is_outdated, replicas_of
from countersign.decision.snapshot import Snapshot
from countersign.kube.document import JsonObject, mapping, text, uid_of
from countersign.operator.reports import Condition, Notice, Report
from countersign.signatures.statement import timestamp

NOT_NEEDED: Final = "NotNeeded"
"""The reason in the conditions of a request that nobody has to sign now.

If somebody has to sign later, the request waits again.
"""


@dataclass(frozen=True, slots=True)
class End:
    """The outcome of a request: a word and a sentence.

    `reason`: the reason in its conditions, if it differs from the outcome.
    """

    outcome: Outcome
    message: str
    reason: str = ""
    cause: Cause | None = None


@dataclass(frozen=True, slots=True)
class Seen:
    """The state of a target."""

    done: bool = False
    """The change has happened."""
    gone: bool = False
    """The target was deleted in another way."""
    changed: bool = False
    """No signature would fit."""


def seen_in(live: JsonObject | None, request: ChangeRequest) -> Seen:
    """Whether a live object shows that a change was executed."""
    same = live is not None and uid_of(live) == request.target.uid
    match request.operation:
        case "DELETE":
            going = not same or bool(text(live, "metadata", "deletionTimestamp"))
            return Seen(
                done=going or (live is not None and _is_stopped(live, request)),
                gone=going,
                changed=is_outdated(request, live),
            )
        case "UPDATE":
            if live is None or not same:
                return Seen(gone=True)
            if request.is_stop:
                return Seen(
                    done=replicas_of(live) == 0,
                    changed=replicas_of(live) == 0 or is_outdated(request, live),
                )
            digest = digest_written(live)
            return Seen(
                done=digest == request.change.new,
                changed=request.target.kind == NAMESPACES
                and digest not in (request.change.old, request.change.new),
            )
        case _:
            return Seen(done=live is not None and digest_written(live) == request.change.new)


def _is_stopped(live: JsonObject, request: ChangeRequest) -> bool:
    """Whether an update has happened that counts as the deletion: the last replica went, or the
    address of a load balancer (docs/rules.md).
    """
    if request.target.kind in SCALED:
        # An older version asked so for stops.
        stopped = mapping(live, "spec").get("replicas") == 0 and request.change.replicas is None
    else:
        had_address = request.target.kind == SERVICES and bool(request.losses.load_balancers)
        stopped = had_address and text(live, "spec", "type") != "LoadBalancer"
    return stopped and digest_deleted(live) != request.change.old


def signers(request: ChangeRequest, state: Standing, snapshot: Snapshot) -> tuple[str, ...]:
    """The people who have signed, if enough people have.

    After the change, this does not depend on their current keys.
    """
    if state.tally.quorum_at is not None:
        return tuple(dict.fromkeys(vote.reviewer for vote in state.tally.signed))
    if not was_approved(request, snapshot):
        return ()
    return tuple(
        sorted(
            {
                each.reviewer
                for each in snapshot.approvals[request.meta.name]
                if each.verdict is ReviewerVerdict.APPROVE
            }
        )
    )


def outcome_of(
    state: Standing, seen: Seen, request: ChangeRequest, signed: tuple[str, ...], why_not: str = ""
) -> End:
    """1. done after quorum  2. the target is gone  3. what the signatures say.

    `why_not`: why nobody has to sign any more, or "".
    """
    if seen.done and signed and state.phase is not Phase.REJECTED:
        return End(Outcome.EXECUTED, f"Approved by {listed(signed)}, and executed.")
    if seen.gone and state.phase is not Phase.REJECTED:
        return End(Outcome.EXPIRED, sentences.TARGET_DELETED, cause=Cause.TARGET_DELETED)
    match state.phase:
        case Phase.PENDING if why_not:
            return End(Outcome.EXPIRED, f"Approval is no longer needed: {why_not}.", NOT_NEEDED)
        case Phase.PENDING if seen.changed:
            return End(
                Outcome.EXPIRED,
                "The target object has changed, so this request can no longer be approved. If the change is still needed, run the command again to create a new request.",
                OUTDATED,
            )
        case Phase.PENDING:
            tally = state.tally
            if tally.confirmer:
                return End(
                    Outcome.PENDING,
                    f"Waiting for the requester, {tally.confirmer}, to confirm it with a confirming key, until {timestamp(request.expires_at)}.",
                )
            missing = f"approval ({tally.counted} of {tally.required} so far), until {timestamp(request.expires_at)}"
            passed_over = next(
                (f" One Approval does not count: {why}" for why in tally.refused.values()), ""
            )
            return End(
                Outcome.PENDING, f"Waiting for {missing}{_by_environment(state)}.{passed_over}"
            )
        case Phase.USABLE:
            until = state.tally.usable_until
            assert until is not None
            verb = "confirmed it" if state.tally.confirmation else "approved"
            return End(
                Outcome.APPROVED,
                f"{listed(signed)} {verb}. The requester can now run the same command again, until {timestamp(until)}.",
            )
        case Phase.REJECTED:
            rejection = state.tally.rejection
            assert rejection is not None
            return End(
                Outcome.REJECTED,
                f"{rejection.reviewer} rejected it: {_quoted(rejection.comment) or 'no comment'}",
            )
        case Phase.ENDED:
            return End(Outcome.EXPIRED, f"{state.why[:1].upper()}{state.why[1:]}.")


def _by_environment(state: Standing) -> str:
    """Names the environments that still wait, if there are several."""
    tallies = state.tally.environments
    waiting = [
        f"{each.environment} {len(each.votes)} of {each.required}"
        for each in tallies
        if not each.satisfied
    ]
    return f" ({', '.join(waiting)})" if len(tallies) > 1 else ""


def listed(people: tuple[str, ...]) -> str:
    return " and ".join([", ".join(people[:-1]), people[-1]] if len(people) > 1 else people)


def _quoted(comment: str) -> str:
    """A reviewer's words, in one line of characters that a terminal shows."""
    words = " ".join("".join(char if char.isprintable() else " " for char in comment).split())
    return f'"{words}"' if words else ""


def request_report(request: ChangeRequest, state: Standing, end: End, impact: JsonObject) -> Report:
    tally = state.tally
    fields: dict[str, Any] = {
        "outcome": end.outcome.value,
        "message": end.message,
        "cause": end.cause.value if end.cause else "",
        **impact,
        "signed": _signed(tally),
        "quorum": {"approved": tally.counted, "required": tally.required},
        "approvals": [
            {"reviewer": vote.reviewer, "key": vote.key, "at": timestamp(vote.at)}
            for vote in tally.votes
        ],
        "eligibleReviewers": list(tally.eligible),
        "confirmer": tally.confirmer,
    }
    approved = end.outcome in (Outcome.APPROVED, Outcome.EXECUTED)
    settled = end.outcome is not Outcome.PENDING
    conditions = (
        Condition(
            "Approved", holds=approved, reason=end.reason or end.outcome.value, message=end.message
        ),
        Condition(
            "Settled", holds=settled, reason=end.reason or end.outcome.value, message=end.message
        ),
    )
    return Report("changerequests", request.meta, conditions, fields)


def _signed(tally: Tally) -> str:
    """The text for `kubectl get`, such as "1 of 2: bob"."""
    if tally.confirmation:
        return f"confirmed by {tally.confirmation.reviewer}"
    names = ", ".join(vote.reviewer for vote in tally.votes)
    return f"{tally.counted} of {tally.required}{': ' if names else ''}{names}"


def approval_reports(
    request: ChangeRequest, state: Standing, snapshot: Snapshot
) -> Iterable[Report]:
    counted = {vote.approval: vote for vote in state.tally.signed}
    for approval in snapshot.approvals.get(request.meta.name, ()):
        yield Report(
            "approvals", approval.meta, (_counted(approval, counted.keys(), state.tally.refused),)
        )


def _counted(approval: Approval, counted: Iterable[str], refused: Mapping[str, str]) -> Condition:
    if approval.verdict is ReviewerVerdict.REJECT:
        return Condition(
            "Counted",
            holds=True,
            reason="Rejection",
            message="This rejection ends the change request.",
        )
    if approval.meta.name in counted:
        return Condition(
            "Counted",
            holds=True,
            reason="Verified",
            message="The signature is valid, and the approval counts.",
        )
    return Condition(
        "Counted",
        holds=False,
        reason="NotCounted",
        message=refused.get(
            approval.meta.name,
            "This Approval does not count. Read status.message of its ChangeRequest to see what is missing.",
        ),
    )


def notice_of(request: ChangeRequest, end: End) -> Notice:
    about = Target(
        group=GROUP,
        version=VERSION,
        resource="changerequests",
        name=request.meta.name,
        uid=request.meta.uid,
    )
    warning = end.outcome in (Outcome.REJECTED, Outcome.EXPIRED)
    return Notice("ChangeRequest", about, end.outcome.value, end.message, warning=warning)
