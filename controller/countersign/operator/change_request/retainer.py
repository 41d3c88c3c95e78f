"""What the ChangeRequest reconciler needs from whoever retains deleted data (features/undo)."""

from collections.abc import Sequence
from datetime import datetime
from typing import Protocol

from countersign.api.retention import Retention
from countersign.api.status_types import LossList
from countersign.api.types import ChangeRequest
from countersign.decision.snapshot import Snapshot


class DataRetainer(Protocol):
    async def plan_data_retention(
        self, change_request: ChangeRequest, snapshot: Snapshot, losses: LossList
    ) -> Retention:
        """What would be retained if the request were approved. Raises CountersignError."""

    def should_history_record_deletion(
        self, change_request: ChangeRequest, snapshot: Snapshot
    ) -> bool:
        """Whether the history is meant to record the objects of this deletion."""

    async def get_history_write_error(self) -> str:
        """Why the history cannot be written; "" if it can."""

    def adjust_retention_for_history_health(
        self,
        change_request: ChangeRequest,
        snapshot: Snapshot,
        retention: Retention,
        *,
        is_history_writable: bool,
    ) -> Retention:
        """The same retention, which promises objects only while the history can be written."""

    async def exclude_terminating_volumes(
        self, change_request: ChangeRequest, retention: Retention
    ) -> Retention:
        """The same retention, with terminating volumes as lost. Raises CountersignError."""

    async def retain_data_of_approved_deletion(
        self,
        change_request: ChangeRequest,
        approvers: Sequence[str],
        approval_expiry: datetime,
        snapshot: Snapshot,
        planned_retention: Retention,
        *,
        is_promised: bool,
    ) -> Retention:
        """Retain the data of an approved deletion. Raises CountersignError."""

    def is_ready_for_deletion(self, change_request: ChangeRequest, snapshot: Snapshot) -> bool:
        """Whether the deletion may begin, once `retain_data_of_approved_deletion` has returned."""

    def is_data_retained(self, change_request: ChangeRequest) -> bool:
        """Whether the data of this deletion is retained now."""
