"""One admission request while it is being answered. The steps of webhook/review.py share it."""

from dataclasses import dataclass
from typing import Final

from countersign.api.types import Target
from countersign.cache.shared_reads import SharedLiveReads
from countersign.cache.views import LiveReadQuery, LiveReadResult
from countersign.decision.request import Request
from countersign.kube.document import JsonObject
from countersign.kube.errors import CannotDecideError
from countersign.webhook.dependencies import WebhookDependencies

LIVE_READ_TIMEOUT: Final = 5.0
"""The most seconds that one live read may take."""

API_CALL_TIMEOUT: Final = 3.0
"""The most seconds for each API call that opening a change request needs."""


@dataclass(frozen=True, slots=True)
class Admission:
    """A request, the time that is left to answer it, and the means to do so.

    Its methods raise CannotDecideError if the deadline has passed, or if a read fails.
    """

    request: Request
    deadline: float
    """In seconds, on the monotonic clock."""
    dependencies: WebhookDependencies
    shared_reads: SharedLiveReads | None = None

    @property
    def seconds_left(self) -> float:
        return self.deadline - self.dependencies.clock.monotonic()

    def compute_timeout(self, max_seconds: float) -> float:
        """The seconds that the next call to the API server may take."""
        timeout = min(max_seconds, self.seconds_left)
        if timeout <= 0:
            raise CannotDecideError("deciding took too long.")
        return timeout

    async def read_live(self, query: LiveReadQuery) -> LiveReadResult:
        timeout = self.compute_timeout(LIVE_READ_TIMEOUT)
        reader = self.shared_reads or self.dependencies.live
        return await reader.read_live(query, timeout=timeout)

    async def read_target(self, target: Target) -> JsonObject | None:
        timeout = self.compute_timeout(LIVE_READ_TIMEOUT)
        return await self.dependencies.live.read_target(target, timeout=timeout)

    async def list_pvc_names(self, namespace: str) -> tuple[str, ...]:
        timeout = self.compute_timeout(LIVE_READ_TIMEOUT)
        return await self.dependencies.live.list_pvc_names(namespace, timeout=timeout)
