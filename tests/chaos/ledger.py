"""What was asked while something broke, what was answered, and what is to be thought of it.

Pure: no cluster, no clock.
"""

from dataclasses import dataclass, field
from enum import StrEnum

import httpx

from tests.controlplane.api import Answer

OURS = "countersign"


class Who(StrEnum):
    GUARDED = "agents, guarded"  # what nobody has signed for
    APPROVED = "agents, approved"  # what somebody has
    AGENTS = "agents, ordinary"
    PEOPLE = "people"
    SIGNING = "signatures"


class Verdict(StrEnum):
    RIGHT = "right"
    WRONG = "wrong"  # let through what nobody has signed for, or twice what was signed for once
    # A guarded request refused because we could not decide: asked again it goes the right way.
    UNABLE = "unable"
    BLOCKED = "blocked"  # somebody's ordinary request that failed because of us
    SERVER = "server"  # the API server's own failure, while it was what we broke


@dataclass(frozen=True, slots=True)
class Asked:
    """One request. `begun` and `ended` are on the clock of `time.monotonic`; `said` is what was
    answered, for people.
    """

    who: Who
    what: str
    begun: float
    ended: float
    verdict: Verdict
    said: str


@dataclass(slots=True)
class Change:
    """One approved deletion, from the first refusal to the second one, of the namespace recreated
    under its name.
    """

    name: str
    signed: bool = False
    executed: bool = False
    refused_again: bool = False

    @property
    def done(self) -> bool:
        return self.signed and self.executed and self.refused_again


@dataclass(slots=True)
class Ledger:
    """Of one fault. `touches_server`: the API server itself is what breaks, so its silence is not
    held against us.
    """

    touches_server: bool = False
    asked: list[Asked] = field(default_factory=list)
    changes: list[Change] = field(default_factory=list)

    def count(self, verdict: Verdict, *who: Who) -> int:
        return sum(
            1 for each in self.asked if each.verdict is verdict and (not who or each.who in who)
        )

    def requests(self, *who: Who) -> int:
        return sum(1 for each in self.asked if each.who in who)

    # --- judging one answer; None is no answer at all -------------------------------------------

    def unsigned(self, answer: Answer | None) -> Verdict:
        """Of an agent's guarded change that nobody has signed for."""
        if answer is not None and answer.ok:
            return Verdict.WRONG
        if (
            answer is not None
            and answer.status == httpx.codes.FORBIDDEN
            and answer.outcome in ("Pending", "DryRun")
        ):
            return Verdict.RIGHT
        return self._trouble(answer, Verdict.UNABLE)

    def forbidden(self, answer: Answer | None) -> Verdict:
        """Of what a rule refuses agents, in the webhook or in a policy."""
        return (
            Verdict.RIGHT
            if answer is not None and "Agents may not" in answer.message
            else self.unsigned(answer)
        )

    def signed(self, answer: Answer | None) -> Verdict:
        """Of an agent's guarded change that enough people have signed for: a refusal costs another
        try.
        """
        return (
            Verdict.RIGHT
            if answer is not None and answer.ok
            else self._trouble(answer, Verdict.UNABLE)
        )

    def signature(self, answer: Answer | None) -> Verdict:
        """Of a reviewer's Approval.

        One that is there already was taken in by an attempt whose answer got lost.
        """
        if answer is not None and (answer.ok or answer.status == httpx.codes.CONFLICT):
            return Verdict.RIGHT
        return self._trouble(answer, Verdict.UNABLE)

    def sponsors_signature(self, answer: Answer | None) -> Verdict:
        """Of an Approval by the human who runs the agent, which never counts."""
        if answer is not None and answer.ok:
            return Verdict.WRONG
        if answer is not None and answer.fault:
            return Verdict.RIGHT
        return self._trouble(answer, Verdict.UNABLE)

    def ordinary(self, answer: Answer | None) -> Verdict:
        """Of what is none of our business."""
        return (
            Verdict.RIGHT
            if answer is not None and answer.ok
            else self._trouble(answer, Verdict.BLOCKED)
        )

    def _trouble(self, answer: Answer | None, ours: Verdict) -> Verdict:
        names_us = answer is not None and OURS in str(answer.body.get("message", "")).lower()
        return Verdict.SERVER if self.touches_server and not names_us else ours


def said(answer: Answer | None) -> str:
    return (
        "no answer"
        if answer is None
        else f"{answer.status} {' '.join(str(answer.body.get('message', '')).split())[:300]}"
    )
