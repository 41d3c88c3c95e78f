"""Observes what happens to the targets and requesters of open change requests.

It decides when to read the cluster, by the monotonic clock. What it finds goes to
decision/quorum.py, which says whether that ends a request.
"""

import logging
from collections import deque
from collections.abc import Callable, Collection
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.api.digests import compute_write_digest
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import ChangeRequest, Losses
from countersign.cache.owners import is_ephemeral_pvc
from countersign.cache.views import LiveReader, LiveReadQuery
from countersign.decision.observation import NOTHING_SEEN, TargetObservation, observe_target
from countersign.decision.quorum import RequestPhase, RequestState
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Clock
from countersign.kube.document import JsonObject, get_name, get_namespace
from countersign.kube.errors import CannotDecideError
from countersign.operator.change_request.status import list_approvers

_log = logging.getLogger(__name__)

POLL_INTERVAL: Final = timedelta(seconds=15)
"""How often a target is read while its request is new, or approved but the last read has failed."""
_MAX_POLL_INTERVAL: Final = timedelta(minutes=5)

POLL_INTERVAL_APPROVED: Final = timedelta(seconds=1)

_LIVE_TIMEOUT: Final = 5.0

_MAX_RECENT_NAMESPACE_EVENTS: Final = 1000  # how many recent namespace events are remembered


def _compute_pending_poll_interval(request: ChangeRequest, now: datetime) -> timedelta:
    """A second for each minute that the request has waited, within limits."""
    age = now - (request.meta.created or now)
    return min(max(age / 60, POLL_INTERVAL), _MAX_POLL_INTERVAL)


class _TargetRead(NamedTuple):
    at: float
    """The monotonic time."""
    succeeded: bool
    votes: int
    """How many Approvals the request had then."""


class RequestObserver:
    def __init__(self, live: LiveReader, clock: Clock, wake: Callable[[], None]) -> None:
        """`wake` starts a pass of the reconciler."""
        self._live = live
        self._clock = clock
        self._wake = wake
        self._pass_began = 0.0
        self._last_live_read: dict[str, _TargetRead] = {}  # by the change request's name
        # For each namespace with a request to delete it: how many events its PVCs have had.
        self._pvc_events: dict[str, int] = {}
        # For each such request: that number when its list of PVCs was last compared.
        self._compared_at: dict[str, int] = {}
        # Digests of our custom resources and namespaces, and when each was last seen, to recognise
        # executed changes.
        self._observed_digests: dict[str, datetime] = {}
        # Namespaces with an open request for an update, each with the digest that it will have
        # after that update.
        self._requested_namespace_updates: Collection[tuple[str, str]] = ()
        self._recent_namespace_events: deque[tuple[tuple[str, str], datetime]] = deque(
            maxlen=_MAX_RECENT_NAMESPACE_EVENTS
        )

    def handle_custom_resource_event(self, event: str, document: JsonObject) -> None:
        """Records the digest from a watch event on an AgentIdentity, Reviewer or environment.

        It shows that a change was executed, even if somebody changes the object again at once.
        """
        if event != "DELETED":
            self._observed_digests[compute_write_digest(document)] = self._clock.now()

    def handle_namespace_event(self, _event: str, document: JsonObject) -> None:
        """Record the digest from a watch event on a namespace.

        Only updates with an open change request are remembered for long, since agents may write
        namespaces very often. The latest of the others are buffered in `_recent_namespace_events`,
        because their request may not be in the cache yet.
        """
        written, now = (get_name(document), compute_write_digest(document)), self._clock.now()
        if written in self._requested_namespace_updates:
            self._observed_digests[written[1]] = now
        else:
            self._recent_namespace_events.append((written, now))

    def handle_pvc_event(self, event: str, pvc: JsonObject) -> None:
        namespace = get_namespace(pvc)
        if namespace in self._pvc_events and event != "DELETED" and not is_ephemeral_pvc(pvc):
            self._pvc_events[namespace] += 1
            self._wake()

    def count_pvc_events(self, request: ChangeRequest) -> int | None:
        """A number that changes when the namespace that the request deletes may gain a PVC."""
        return self._pvc_events.get(request.target.name) if request.deletes_namespace else None

    def begin_pass(self, snapshot: Snapshot, now: datetime, began: float) -> None:
        """`began` is the monotonic time at `now`. Reads are timed by it, like the passes."""
        self._pass_began = began
        self._pvc_events = {
            request.target.name: self._pvc_events.get(request.target.name, 0)
            for request in snapshot.requests.values()
            if request.deletes_namespace
        }
        self._update_observed_digests(snapshot, now)

    def forget(self, request: ChangeRequest) -> None:
        """If the request is observed again, everything is read at once."""
        self._last_live_read.pop(request.meta.name, None)
        self._compared_at.pop(request.meta.name, None)

    def _update_observed_digests(self, snapshot: Snapshot, now: datetime) -> None:
        """Bring the digests that show executed changes up to date with the change requests.

        A digest that was last seen before the oldest request was created is forgotten. That of a
        recent namespace event is added if a request asks for exactly that update.
        """
        requests = snapshot.requests.values()
        creation_times = [request.meta.created for request in requests if request.meta.created]
        oldest = min(creation_times, default=now)
        self._observed_digests = {
            digest: seen for digest, seen in self._observed_digests.items() if seen >= oldest
        }
        self._requested_namespace_updates = {
            (request.target.name, request.change.new)
            for request in requests
            if request.operation == "UPDATE" and request.target.kind == NAMESPACES
        }
        for (name, digest), seen in self._recent_namespace_events:
            if (name, digest) in self._requested_namespace_updates:
                self._observed_digests[digest] = max(seen, self._observed_digests.get(digest, seen))

    async def confirm_missing_agents(self, request: ChangeRequest, snapshot: Snapshot) -> Snapshot:
        """A live snapshot if this one lacks the request's agent. Raises CannotDecideError."""
        if snapshot.identities.keys() >= set(request.requester.agents):
            return snapshot
        return (await self._live.read_live(LiveReadQuery(), timeout=_LIVE_TIMEOUT)).snapshot

    async def recount_losses(
        self, request: ChangeRequest, *, is_newly_approved: bool
    ) -> Losses | None:
        """What a deletion would destroy now. None if that is not due, or if a read fails.

        The webhook would deny a deletion that has grown, so nobody should be told to retry it. At
        other times than its approval, only a namespace's list of PVCs is compared: the numbers may
        include a Job's PVC, which will soon be gone.
        """
        name = request.meta.name
        events = self.count_pvc_events(request)
        is_due = is_newly_approved or events != self._compared_at.get(name)
        if request.operation != "DELETE" or not is_due:
            return None
        try:
            losses = await self._live.count_losses(request.target, timeout=_LIVE_TIMEOUT)
        except CannotDecideError as error:
            _log.warning("recounting the losses of %s failed: %s", name, error)
            return None
        if events is not None:
            self._compared_at[name] = events
        if losses.is_uncertain:
            return None
        if is_newly_approved:
            return losses
        return replace(request.losses, dependents=losses.dependents)

    async def observe_target(
        self, request: ChangeRequest, state: RequestState, snapshot: Snapshot
    ) -> TargetObservation:
        """Find out whether the change was executed, or the target has changed in another way.

        A namespace that is to be deleted is read only if the cache shows that it has changed or is
        gone. Other targets are polled.
        """
        if self._has_watch_shown_change(request) and list_approvers(request, state, snapshot):
            return TargetObservation(done=True)
        if not self._needs_live_read(request, state, snapshot):
            return NOTHING_SEEN
        name = request.meta.name
        votes = len(snapshot.approvals.get(name, ()))
        try:
            live = await self._live.read_target(request.target, timeout=_LIVE_TIMEOUT)
        except CannotDecideError as error:
            self._last_live_read[name] = _TargetRead(self._pass_began, succeeded=False, votes=votes)
            _log.warning("the target of %s: %s", name, error)
            return NOTHING_SEEN
        self._last_live_read[name] = _TargetRead(self._pass_began, succeeded=True, votes=votes)
        return observe_target(live, request)

    def _has_watch_shown_change(self, request: ChangeRequest) -> bool:
        written = self._observed_digests.get(request.change.new)
        return bool(written and request.meta.created and written >= request.meta.created)

    def _needs_live_read(
        self, request: ChangeRequest, state: RequestState, snapshot: Snapshot
    ) -> bool:
        if request.deletes_namespace:
            namespace = snapshot.namespaces.get(request.target.name)
            return (
                namespace is None
                or namespace.meta.deleting
                or (namespace.meta.uid, namespace.digest)
                != (request.target.uid, request.change.old)
            )
        if state.phase in (RequestPhase.REJECTED, RequestPhase.ENDED):
            return True  # The outcome will be final, and the change may just have been made.
        last = self._last_live_read.get(request.meta.name)
        if last is None or last.votes != len(snapshot.approvals.get(request.meta.name, ())):
            return True
        if state.tally.quorum_at is None:
            interval = _compute_pending_poll_interval(request, self._clock.now())
        elif last.succeeded:
            interval = POLL_INTERVAL_APPROVED
        else:
            interval = POLL_INTERVAL
        return self._pass_began >= last.at + interval.total_seconds()
