"""The history's part of the answers at /history and /ready-to-copy (webhook/writes.py).

If a review at /history gets no answer, or an HTTP error, the API server allows the write without a
copy. So an agent whose write cannot be copied gets a denial, whatever the reason.

/ready-to-copy runs the same code with a writer that only waits (waiting.py). So it knows which
deletions get no entry, and gives the same denials without waiting.
"""

from http import HTTPStatus
from typing import Final

from countersign.api.protected_kinds import KINDS
from countersign.decision.classify import PODS
from countersign.decision.identify import Agent
from countersign.decision.request import Operation, Request
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.copy_rule import (
    COPY_FAILED,
    NEW_OWNER,
    TOO_BUSY_TO_COPY,
    TOO_LARGE_TO_COPY,
    CopyRule,
    deny_without_copy,
)
from countersign.features.undo.history.creations import CreationLookup
from countersign.features.undo.history.destruction import gains_owner
from countersign.features.undo.history.entry import name_author
from countersign.features.undo.history.object_limits import find_exceeded_limit
from countersign.features.undo.history.recorder import HistoryRecorder
from countersign.features.undo.history.routing import is_sent_to_rules, is_sent_to_validate
from countersign.features.undo.history.shares import FullShares
from countersign.features.undo.history.webhook_configuration import UNRECORDED_POD_SUBRESOURCES
from countersign.webhook.admission import Admission
from countersign.webhook.extension import WebhookContext
from countersign.webhook.routes import DECISION_SECONDS

_ALLOW: Final = AdmissionAnswer(allowed=True, reason=Reason.NOT_GUARDED)
_WHY_UNREADABLE: Final = {
    HTTPStatus.TOO_MANY_REQUESTS: TOO_BUSY_TO_COPY,
    HTTPStatus.INTERNAL_SERVER_ERROR: COPY_FAILED,
}


class RecordedWrites:
    """Implements `WriteHistory`. `waiting` is a recorder that writes with a `CopyWaiter`."""

    def __init__(
        self,
        context: WebhookContext,
        recorder: HistoryRecorder,
        waiting: HistoryRecorder,
        rule: CopyRule,
        *,
        creations: CreationLookup,
        shares: FullShares,
    ) -> None:
        self._dependencies = context.dependencies
        self._profile = context.settings.profile
        self._pipeline = context.pipeline
        self._recorder = recorder
        self._waiting = waiting
        self._rule = rule
        self._creations = creations
        self._shares = shares

    async def has_created(self, username: str, uid: str) -> bool:
        return await self._creations.has_created(username, uid)

    async def record_write(self, request: Request) -> AdmissionAnswer:
        return await self._pass_to_recorder(request, self._recorder)

    async def wait_for_copy(self, request: Request) -> AdmissionAnswer:
        if request.operation is Operation.DELETE:
            return await self._pass_to_recorder(request, self._waiting)
        # Other writes wait for no copy. But no copy can undo a new owner, so its denial must not
        # depend on /history. /rules fails closed too, and has a message of its own.
        snapshot = self._dependencies.state.snapshot()
        if (
            gains_owner(request)
            and not is_sent_to_rules(request, snapshot)
            and await self._recorder.needs_copy(request, snapshot)
        ):
            return deny_without_copy(request, snapshot, NEW_OWNER)
        return _ALLOW

    async def exceeds_share(self, request: Request) -> bool:
        snapshot = self._dependencies.state.snapshot()
        who = snapshot.identify(request.user)
        agents = who.identities if isinstance(who, Agent) else ()
        is_full = await self._shares.is_full(name_author(agents, request.user.username))
        return is_full and await self._recorder.needs_copy(request, snapshot)

    def deny_if_copy_is_owed(self, request: Request, status: HTTPStatus) -> AdmissionAnswer | None:
        snapshot = self._dependencies.state.snapshot()
        if not self._rule.covers(request, snapshot):
            return None
        return deny_without_copy(request, snapshot, _WHY_UNREADABLE.get(status, TOO_LARGE_TO_COPY))

    async def _pass_to_recorder(
        self, request: Request, recorder: HistoryRecorder
    ) -> AdmissionAnswer:
        if request.kind == PODS and request.subresource in UNRECORDED_POD_SUBRESOURCES:
            return _ALLOW
        snapshot = self._dependencies.state.snapshot()
        if self._rule.covers(request, snapshot) and (limit := find_exceeded_limit(request)):
            return deny_without_copy(request, snapshot, limit)
        if await self._is_recorded_by_validate(request, snapshot):
            return _ALLOW
        decided = await self._decide_like_other_routes(request, snapshot)
        return await recorder.record_or_deny(request, decided) if decided.allowed else decided

    async def _is_recorded_by_validate(self, request: Request, snapshot: Snapshot) -> bool:
        """Whether this is a deletion that /validate denies, or records from a live read."""
        if request.operation is not Operation.DELETE:
            return False
        if not is_sent_to_validate(request, snapshot, self._profile):
            return False
        # The chart lets us read the built-in protected kinds. For others, we have to try.
        return request.kind in KINDS or await self._recorder.read_live_deletion(request) is not None

    async def _decide_like_other_routes(
        self, request: Request, snapshot: Snapshot
    ) -> AdmissionAnswer:
        """Return the denial that /rules or /validate gives a write, or an allow with their reason.

        /history denies it too, so that it cannot pass unrecorded if another replica allows it.
        """
        if request.operation is Operation.DELETE:
            return _ALLOW
        deadline = self._dependencies.clock.monotonic() + DECISION_SECONDS
        admission = Admission(request, deadline, self._dependencies)
        answer = _ALLOW
        if is_sent_to_rules(request, snapshot):
            answer = await self._pipeline.decide(admission, rules=True)
        if answer.allowed and is_sent_to_validate(request, snapshot, self._profile):
            answer = await self._pipeline.decide(admission, rules=False)
        return AdmissionAnswer(allowed=True, reason=answer.reason) if answer.allowed else answer
