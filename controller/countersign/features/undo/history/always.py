"""Records the deletions in environments with `recordDeletions: Always`, whoever makes them.

These deletions arrive through webhook entries of their own, which fail open and never deny.
Their writes have a queue of their own, so that a large prune delays no copy that an agent or an
approved deletion waits for. A copy that is lost leaves a gap in the evidence (coverage.py).
"""

import asyncio
import logging
from typing import Final

from prometheus_client import Counter

from countersign.api.history import UNSEEN_GROUPS
from countersign.cache.views import CachedState
from countersign.config.settings import Settings
from countersign.decision.identify import Agent
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.always_scope import list_unrecorded_namespaces
from countersign.features.undo.history.coverage_reporter import CoverageReporter
from countersign.features.undo.history.crd_objects import CrdObjectCopier
from countersign.features.undo.history.destruction import locate_object
from countersign.features.undo.history.drafts import (
    Draft,
    draft_entry,
    is_recordable,
    mark_as_always_recorded,
)
from countersign.features.undo.history.entry_writer import HistoryEntryWriter
from countersign.features.undo.history.kinds import COPIED_IN_KUBE_SYSTEM, get_token_account_uid
from countersign.kube.api import Clock
from countersign.kube.errors import MalformedObjectError
from countersign.rbac.privileged_accounts import KUBE_SYSTEM

_log: Final = logging.getLogger(__name__)

_MAX_PARALLEL_WRITES: Final = 8
_MAX_QUEUED_BYTES: Final = 24 * 2**20
_BYTES_PER_TASK: Final = 8 * 2**10
# Seconds, less than the API server waits (webhook_configuration.py).
# A waiting deletion holds a seat (API Priority and Fairness), which the write of its copy may need.
_MAX_WAIT: Final = 5.0
_MAX_WAIT_FOR_CRD_OBJECTS: Final = 4.0
_FAILURES_TOLERATED: Final = 30.0  # seconds


class AlwaysRecorder:
    def __init__(
        self,
        state: CachedState,
        clock: Clock,
        settings: Settings,
        writer: HistoryEntryWriter,
        changes_counter: Counter,
        *,
        crd_objects: CrdObjectCopier,
        coverage: CoverageReporter,
    ) -> None:
        self._state = state
        self._clock = clock
        self._settings = settings
        self._writer = writer
        self._changes_counter = changes_counter
        self._crd_objects = crd_objects
        self._coverage = coverage
        self._failing_since: float | None = None
        self._should_wait = True
        self._slots = asyncio.Semaphore(_MAX_PARALLEL_WRITES)
        # each unfinished write, with the memory that it holds
        self._queue: dict[asyncio.Task[None], int] = {}

    async def record(
        self, request: Request, *, is_beside_approval: bool = False, waited: float = 0
    ) -> None:
        """Queue the deletion's copy, and wait a few seconds at most until it is stored.

        Waiting slows a burst of deletions down. `waited` is the seconds that the review has already
        spent waiting.
        """
        deadline = self._clock.monotonic() + _MAX_WAIT - waited
        try:
            snapshot = self._state.snapshot()
            draft = self._draft_entry(request, snapshot)
        except Exception as error:  # noqa: BLE001  # No object, however malformed, may fail its deletion
            self._report_loss(request, type(error).__name__)
            return
        if draft is None:
            return
        draft = draft._replace(entry=draft.entry._replace(is_beside_approval=is_beside_approval))
        draft = await self._crd_objects.copy_objects(
            request, snapshot, draft, timeout=_MAX_WAIT_FOR_CRD_OBJECTS
        )
        size = len(draft.body) + _BYTES_PER_TASK
        is_full = sum(self._queue.values()) + size > _MAX_QUEUED_BYTES
        if is_full and not draft.entry.object_count:  # Copied objects need their CRD's entry.
            self._report_loss(request, "too many copies are waiting to be written")
            return
        task = asyncio.create_task(self._write(draft))
        self._queue[task] = size
        task.add_done_callback(self._queue.pop)
        if self._should_wait:
            await asyncio.wait([task], timeout=deadline - self._clock.monotonic())
        if not task.done():
            self._coverage.report_backlog(task)
            self._note_failure()

    async def drain(self) -> None:
        await asyncio.gather(*self._queue)

    def _draft_entry(self, request: Request, snapshot: Snapshot) -> Draft | None:
        """Return the deletion's entry, or None if this module must not record the request.

        It does not check `recordDeletions`, since the webhook entries have already selected the
        namespace, or the cluster-scoped object.
        """
        if request.operation is not Operation.DELETE or request.dry_run:
            return None
        if request.old_object is None:
            raise MalformedObjectError("the review lacks the object")
        place = locate_object(request)
        is_cluster_copy = not place.effective_namespace or (
            place.namespace == KUBE_SYSTEM and place.qualified_resource in COPIED_IN_KUBE_SYSTEM
        )
        unrecorded = list_unrecorded_namespaces(self._settings.namespace)
        if not is_cluster_copy and not is_recordable(request, unrecorded):
            return None
        who = snapshot.identify(request.user)
        agents = who.identities if isinstance(who, Agent) else ()
        is_in_force = any(snapshot.identities[name].in_force for name in agents)
        if is_in_force and request.group not in UNSEEN_GROUPS:
            return None  # recorder.py records it, unless it is denied.
        with_secrets = self._settings.history_secrets
        draft = draft_entry(request, snapshot, self._clock.now(), with_secrets=with_secrets)
        if draft is None:
            return None
        entry = draft.entry._replace(is_cluster_copy=is_cluster_copy)
        # Kubernetes deletes a token with its ServiceAccount, although that is not its owner.
        if account := get_token_account_uid(entry.place, request.old_object or {}):
            entry = entry._replace(owners=(*entry.owners, account))
        return mark_as_always_recorded(draft._replace(entry=entry))

    async def _write(self, draft: Draft) -> None:
        began = self._clock.monotonic()
        async with self._slots:
            failure = await self._writer.write(draft)
        if failure:
            self._coverage.report_lost_copy(draft.entry.place, self._clock.monotonic() - began)
            self._note_failure()
        else:
            self._failing_since = None
            self._should_wait = True

    def _note_failure(self) -> None:
        """Note a failed or slow write. Once that has gone on too long, deletions stop waiting."""
        now = self._clock.monotonic()
        if self._failing_since is None:
            self._failing_since = now
        self._should_wait = now - self._failing_since < _FAILURES_TOLERATED

    def _report_loss(self, request: Request, why: str) -> None:
        target = f"{request.kind} {request.namespace}/{request.target_name}"
        _log.error("not kept: DELETE of %a by %a: %s", target, request.user.username, why)
        self._changes_counter.labels("false").inc()
        self._coverage.report_lost_copy(locate_object(request))
