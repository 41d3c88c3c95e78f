"""What the ChangeRequest reconciler needs from whoever retains deleted data (features/undo)."""

from collections.abc import Sequence
from datetime import datetime
from typing import Protocol

from countersign.api.retention import Retention
from countersign.api.status_types import LossList
from countersign.api.types import ChangeRequest
from countersign.decision.snapshot import Snapshot


class DataRetainer(Protocol):
    async def planned(
        self, request: ChangeRequest, snapshot: Snapshot, losses: LossList
    ) -> Retention:
        """What would be retained if the request were approved. Raises CountersignError."""

    def needs_store(self, request: ChangeRequest, snapshot: Snapshot) -> bool:
        """Whether the history is meant to record the objects of this deletion."""

    async def store_fault(self) -> str:
        """Why the history cannot be written; "" if it can."""

    def revised(
        self, request: ChangeRequest, snapshot: Snapshot, retention: Retention, *, writable: bool
    ) -> Retention:
        """The same retention, which promises objects only while the history can be written."""

    async def keep(
        self,
        request: ChangeRequest,
        signers: Sequence[str],
        usable_until: datetime,
        snapshot: Snapshot,
        planned: Retention,
        *,
        promised: bool,
    ) -> Retention:
        """Retain the data of an approved deletion. Raises CountersignError."""

    def is_ready(self, request: ChangeRequest, snapshot: Snapshot) -> bool:
        """Whether the deletion may begin, once `keep` has returned."""

    def has(self, request: ChangeRequest) -> bool:
        """Whether the data of this deletion is retained now."""
