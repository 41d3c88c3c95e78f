"""What the webhook's services need from outside: the cluster, the time, and the decision log."""

import logging
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Protocol

from countersign.api.types import ChangeRequest
from countersign.cache.views import LiveLook, State
from countersign.decision.request import Request
from countersign.decision.response import Answer
from countersign.decision_log.record import DecisionLog, decision
from countersign.kube.api import Clock
from countersign.kube.errors import UnableError
from countersign.webhook.evaluate import Parsers

_log = logging.getLogger(__name__)

LOOK_SECONDS = 5.0


class Metrics(Protocol):
    def decided(self, *, allowed: bool, reason: str, seconds: float) -> None: ...

    def unrecorded(self) -> None:
        """A decision could not be recorded, and was refused for it."""

    def refused_by(self, rule: str) -> None: ...

    def would_refuse(self, environments: Iterable[str]) -> None:
        """A change is allowed only because these environments are in Audit mode."""


class StoreUnwritableError(UnableError):
    """The history takes no entry now."""


class DeletionRecorder(Protocol):
    """Records what a review allows, so that it can be undone (features/undo/history)."""

    async def keep_allowed(self, request: Request) -> None:
        """Record an allowed write. A failure does not stop the write."""

    async def waited(self, request: Request, signed: ChangeRequest | None, seconds: float) -> bool:
        """Wait at most `seconds` until `keep_signed` can succeed. False if it can at once."""

    async def keep_signed(self, request: Request, signed: ChangeRequest | None) -> bool:
        """Record an approved deletion. False if it must not begin yet.

        Raises StoreUnwritableError.
        """


@dataclass(frozen=True, slots=True)
class Outside:
    """The ports that a review needs."""

    state: State
    live: LiveLook
    clock: Clock
    log: DecisionLog
    metrics: Metrics
    parsers: Parsers
    history: DeletionRecorder | None = None

    def recorded(self, request: Request, answer: Answer, seconds: float) -> Answer | None:
        """Record the decision before answering (invariant 11). None if that fails.

        The answer names the record. So the API server's audit log later shows whether the record is
        missing from the decision log.
        """
        try:
            self.log.append(
                decision(request, answer, now=self.clock.now(), milliseconds=seconds * 1000)
            )
        except Exception:  # noqa: BLE001  # after any error, the decision may not be recorded
            _log.exception("recording the decision on review %s failed", request.uid)
            self.metrics.unrecorded()
            return None
        return replace(answer, audit={**answer.audit, "log": self.log.position})

    def left(self, deadline: float, most: float) -> float:
        """Seconds for the next step. Raises UnableError when the deadline has passed."""
        left = min(most, deadline - self.clock.monotonic())
        if left <= 0:
            raise UnableError("deciding took too long.")
        return left
