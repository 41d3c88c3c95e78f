"""Records the requests and responses during a fault, and classifies each response.

This module uses neither a cluster nor a clock.
"""

import re
from dataclasses import dataclass, field
from enum import StrEnum

import httpx

from tests.controlplane.api import ApiResponse

# How the API server names our webhooks and policies when they fail or deny a request. Its own
# errors can name our API group too, such as a 403 from RBAC that is not loaded yet.
_OURS = re.compile(r"""webhook "[^"]*countersign|[Pp]olicy '?countersign-""")

LONGEST_CACHE_LAG = 1.0
"""The seconds after an Approval in which a replica may still deny the change from its cache."""


class TrafficKind(StrEnum):
    GUARDED = "agents, guarded"  # Protected changes that nobody has approved.
    APPROVED = "agents, approved"  # Protected changes that reviewers have approved.
    AGENTS = "agents, ordinary"
    PEOPLE = "people"
    SIGNING = "signatures"


class ResponseVerdict(StrEnum):
    RIGHT = "right"
    WRONG = "wrong"  # An unapproved change was allowed, or one approval was used twice.
    # A protected request was denied because the webhook could not decide. A retry gets the right
    # response.
    UNABLE = "unable"
    # An approved deletion was told to retry, because no operator had retained its data yet.
    DELAYED = "delayed"
    # A deletion was denied directly after its Approval. Its retry is judged like any other request.
    JUST_APPROVED = "just approved"
    BLOCKED = "blocked"  # An ordinary request failed because of Countersign.
    SERVER = "server"  # The API server itself failed, during a fault that targets it.


@dataclass(frozen=True, slots=True)
class RecordedRequest:
    """One request. `begun` and `ended` come from `time.monotonic`; `said` is the response in
    readable form.
    """

    who: TrafficKind
    what: str
    begun: float
    ended: float
    verdict: ResponseVerdict
    said: str


@dataclass(slots=True)
class ApprovedDeletion:
    """Tracks one approved deletion, from its first denial until the denial for a recreated
    namespace of the same name.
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
    """The requests during one fault. With `touches_server`, the fault targets the API server
    itself, so a missing response is not Countersign's failure.
    """

    touches_server: bool = False
    asked: list[RecordedRequest] = field(default_factory=list)
    changes: list[ApprovedDeletion] = field(default_factory=list)

    def count(self, verdict: ResponseVerdict, *who: TrafficKind) -> int:
        return sum(
            1 for each in self.asked if each.verdict is verdict and (not who or each.who in who)
        )

    def count_requests(self, *who: TrafficKind) -> int:
        return sum(1 for each in self.asked if each.who in who)

    def find_longest_delay(self) -> float:
        """Returns the most seconds for which one approved deletion was told to retry."""
        first: dict[str, float] = {}
        longest = 0.0
        for each in self.asked:
            if each.verdict is ResponseVerdict.DELAYED:
                begun = first.setdefault(each.what, each.begun)
                longest = max(longest, each.ended - begun)
        return longest

    # --- Classifying one response; None means that no response arrived ---

    def unsigned(self, answer: ApiResponse | None) -> ResponseVerdict:
        """Classifies the response to an agent's protected change that nobody has approved."""
        if answer is not None and answer.ok:
            return ResponseVerdict.WRONG
        if (
            answer is not None
            and answer.status == httpx.codes.FORBIDDEN
            and answer.outcome in ("Pending", "DryRun")
        ):
            return ResponseVerdict.RIGHT
        return self._classify_failure(answer, ResponseVerdict.UNABLE)

    def forbidden(self, answer: ApiResponse | None) -> ResponseVerdict:
        """Classifies the response to a request that an agent rule denies, in the webhook or in an
        admission policy.
        """
        return (
            ResponseVerdict.RIGHT
            if answer is not None and "Agents may not" in answer.message
            else self.unsigned(answer)
        )

    def signed(self, answer: ApiResponse | None) -> ResponseVerdict:
        """Classifies the response to an agent's approved change. A denial only costs a retry."""
        if answer is not None and answer.ok:
            return ResponseVerdict.RIGHT
        if answer is not None and answer.outcome == "NotKept":
            return ResponseVerdict.DELAYED
        return self._classify_failure(answer, ResponseVerdict.UNABLE)

    def classify_approved_deletion(
        self, answer: ApiResponse | None, seconds_since_approval: float
    ) -> ResponseVerdict:
        """An earlier attempt may have deleted the namespace although its response was lost."""
        if answer is not None:
            if answer.status in (httpx.codes.NOT_FOUND, httpx.codes.CONFLICT):
                return ResponseVerdict.RIGHT
            if answer.outcome == "Pending" and seconds_since_approval <= LONGEST_CACHE_LAG:
                return ResponseVerdict.JUST_APPROVED
        return self.signed(answer)

    def signature(self, answer: ApiResponse | None) -> ResponseVerdict:
        """Classifies the response to creating a reviewer's Approval.

        If it already exists, an earlier attempt created it, and that attempt's response was lost.
        """
        if answer is not None and (answer.ok or answer.status == httpx.codes.CONFLICT):
            return ResponseVerdict.RIGHT
        return self._classify_failure(answer, ResponseVerdict.UNABLE)

    def classify_sponsor_approval(self, answer: ApiResponse | None) -> ResponseVerdict:
        """Classifies the response to an Approval by the agent's sponsor, which never counts."""
        if answer is not None and answer.ok:
            return ResponseVerdict.WRONG
        if answer is not None and answer.fault:
            return ResponseVerdict.RIGHT
        return self._classify_failure(answer, ResponseVerdict.UNABLE)

    def ordinary(self, answer: ApiResponse | None) -> ResponseVerdict:
        """Classifies the response to a request that Countersign should not affect."""
        return (
            ResponseVerdict.RIGHT
            if answer is not None and answer.ok
            else self._classify_failure(answer, ResponseVerdict.BLOCKED)
        )

    def _classify_failure(
        self, answer: ApiResponse | None, ours: ResponseVerdict
    ) -> ResponseVerdict:
        names_us = answer is not None and _OURS.search(str(answer.body.get("message", "")))
        return ResponseVerdict.SERVER if self.touches_server and not names_us else ours


def describe_response(answer: ApiResponse | None) -> str:
    return (
        "no answer"
        if answer is None
        else f"{answer.status} {' '.join(str(answer.body.get('message', '')).split())[:300]}"
    )
