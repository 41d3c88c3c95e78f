"""What the webhook's services do their I/O with: the cluster, the clock, metrics and the log."""

import logging
from collections.abc import Iterable
from dataclasses import dataclass, replace
from http import HTTPStatus
from typing import Protocol

from countersign.api.types import ChangeRequest
from countersign.cache.views import CachedState, LiveReader
from countersign.decision.request import Request
from countersign.decision.response import AdmissionAnswer
from countersign.decision_log.record import DecisionLog, build_decision_record
from countersign.kube.api import Clock
from countersign.kube.errors import CannotDecideError
from countersign.webhook.evaluate import ResourceParsers

_log = logging.getLogger(__name__)


class DecisionMetrics(Protocol):
    def observe_decision(self, *, allowed: bool, reason: str, seconds: float) -> None: ...

    def count_decision_log_failure(self) -> None:
        """Count a decision that could not be recorded."""

    def count_rule_denial(self, rule: str) -> None: ...

    def count_audit_mode_allow(self, environments: Iterable[str]) -> None:
        """Count a change that is allowed only because these environments are in Audit mode."""


class StoreUnwritableError(CannotDecideError):
    """History entries cannot be written at the moment."""


class DeletionRecorder(Protocol):
    """Records what a review allows, so that it can be undone (features/undo/history)."""

    async def record_decided_write(
        self, request: Request, allow: AdmissionAnswer
    ) -> AdmissionAnswer:
        """Record a deletion, `exec` or `attach` that is about to be allowed.

        An approved deletion is left to `record_approved_deletion`, and other writes to /history.

        Return `allow`, or a denial if the write needs a copy and gets none. Raises
        CannotDecideError.
        """

    async def wait_until_deletion_can_be_recorded(
        self, request: Request, approved_request: ChangeRequest | None, max_seconds: float
    ) -> bool:
        """Wait at most `max_seconds` until the history will see what this deletion cascades to.

        Returns False if there was no need to wait.
        """

    async def record_approved_deletion(
        self, request: Request, approved_request: ChangeRequest | None, allow: AdmissionAnswer
    ) -> AdmissionAnswer | None:
        """Record an approved deletion. Return `allow`, or None if it must not begin yet.

        Own work, which has no `approved_request`, and dry runs are allowed without a record.

        Raises StoreUnwritableError if reviewers were told that the deletion can be undone, and the
        history cannot be written.
        """


class WriteHistory(Protocol):
    """What webhook/writes.py and its checks ask of the history. Methods raise CountersignError."""

    async def has_created(self, username: str, uid: str) -> bool:
        """Whether an entry shows that this user created the object."""

    async def record_write(self, request: Request) -> AdmissionAnswer:
        """Record a write, or deny it: for lack of a copy, or because another route denies it."""

    async def wait_for_copy(self, request: Request) -> AdmissionAnswer:
        """Allow a write once `record_write`, on any replica, has stored the copy that it needs."""

    async def exceeds_share(self, request: Request) -> bool:
        """Whether the write needs a copy, and the agent's share of the history is full."""

    def deny_if_copy_is_owed(self, request: Request, status: HTTPStatus) -> AdmissionAnswer | None:
        """The denial of a write whose review would get this HTTP error, if it may need a copy."""


class RejectionNotes(Protocol):
    async def note_rejection(self, name: str, digest: str, *, timeout: float) -> None:
        """Note on a change request that the rejection with this digest was verified.

        Raises CannotDecideError.
        """


@dataclass(frozen=True, slots=True)
class WebhookDependencies:
    """The external interfaces that an admission review needs."""

    state: CachedState
    live: LiveReader
    clock: Clock
    log: DecisionLog
    metrics: DecisionMetrics
    parsers: ResourceParsers
    rejections: RejectionNotes
    history: DeletionRecorder | None = None
    """None if the history is turned off."""

    def record_decision(
        self, request: Request, answer: AdmissionAnswer, seconds: float
    ) -> AdmissionAnswer | None:
        """Record the decision before answering (invariant "every decision is recorded").

        Return None if that fails.

        The returned answer has the record's position as an audit annotation, so the API server's
        audit log can later show that a record is missing from the decision log.
        """
        try:
            now = self.clock.now()
            record = build_decision_record(request, answer, now=now, milliseconds=seconds * 1000)
            self.log.append(record)
        except Exception:  # noqa: BLE001  # after any error, assume that the decision was not recorded
            _log.exception("recording the decision on review %s failed", request.uid)
            self.metrics.count_decision_log_failure()
            return None
        return replace(answer, audit={**answer.audit, "log": self.log.position})
