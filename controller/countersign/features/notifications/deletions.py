"""Announces the namespaces, PVCs and CRDs that were deleted without approval.

Only the addresses under the key `on_deletion` get these messages. An address's progress is saved
after it has got one, so a restart may repeat a message, and loses none.
"""

from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from hashlib import sha256
from math import inf
from typing import Final

from countersign.decision.snapshot import Snapshot
from countersign.features.notifications.deletion_progress import (
    NO_ACCIDENT,
    AddressProgress,
    DeletionProgress,
    parse_progress,
    render_progress,
)
from countersign.features.notifications.known_addresses import KnownAddressStore
from countersign.features.notifications.messages import build_accidents_notification
from countersign.features.notifications.outbox import Delivery, Outbox
from countersign.features.notifications.recipients import Address
from countersign.kube.api import Clock
from countersign.operator.accidents import AccidentFinder

MIN_INTERVAL: Final = timedelta(minutes=15)
# Events start a pass many times a second, and each goes through all recorded deletions.
_MIN_PAUSE_SECONDS: Final = 4.0


class DeletionNotificationReconciler:
    """Sends notifications about deletions that nobody approved.

    `get_addresses` returns None until the addresses were read.

    `outbox` must be its own, since a combined message leaves out what does not fit.
    """

    def __init__(
        self,
        clock: Clock,
        outbox: Outbox,
        store: KnownAddressStore,
        get_addresses: Callable[[], frozenset[Address] | None],
        finder: AccidentFinder,
    ) -> None:
        self._clock = clock
        self._outbox = outbox
        self._store = store
        self._get_addresses = get_addresses
        self._finder = finder
        self._progress: DeletionProgress | None = None
        self._saved = ""
        self._paused_until = -inf
        # by the address's digest, its queued message and the last round that this includes
        self._queued: dict[str, tuple[Delivery, int]] = {}

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Announces the accidents that are not yet announced. Raises CountersignError."""
        current = self._get_addresses()
        if current is None or self._clock.monotonic() < self._paused_until:
            return
        self._paused_until = self._clock.monotonic() + _MIN_PAUSE_SECONDS
        if self._progress is None:
            self._saved = await self._store.load_deletion_progress()
            self._progress = parse_progress(self._saved)
        progress, now = self._progress, self._clock.now()
        addresses = {sha256(address.url.encode()).hexdigest()[:16]: address for address in current}
        progress.addresses = {
            digest: progress.addresses.get(digest) or AddressProgress(since=now)
            for digest in addresses
        }
        self._follow_deliveries(progress, now)
        try:
            if addresses:
                await self._queue_messages(progress, addresses, snapshot.cluster.name, now)
        finally:
            if (text := render_progress(progress)) != self._saved:
                await self._store.save_deletion_progress(text)
                self._saved = text

    def _follow_deliveries(self, progress: DeletionProgress, now: datetime) -> None:
        """Sends the messages that are due, and advances the progress of each address that got one.

        If the outbox gives a message up, the progress stays, so `_queue_messages` queues it again.
        """
        for digest in self._queued.keys() - progress.addresses.keys():
            self._queued.pop(digest)[0].pending.clear()
        self._outbox.flush(now)
        for digest, (delivery, last_round) in tuple(self._queued.items()):
            if delivery.reached:
                since = progress.addresses[digest].since
                progress.addresses[digest] = AddressProgress(since, last_round, now)
            if not delivery.pending:
                del self._queued[digest]

    async def _queue_messages(
        self,
        progress: DeletionProgress,
        addresses: Mapping[str, Address],
        cluster: str,
        now: datetime,
    ) -> None:
        """Queues one message for each address that has not been notified of some accident yet.

        An address gets at most one message in `MIN_INTERVAL`, and none about deletions that were
        attempted before the address was added. `addresses` is keyed by the digest of the URL.
        """
        attempted_at = self._finder.list_attempts()
        await self._confirm_new_deletions(progress, attempted_at)
        for digest, (added_at, notified_round, notified_at) in progress.addresses.items():
            if digest in self._queued:
                continue
            if notified_at and now - notified_at < MIN_INTERVAL:
                continue
            new_keys = {
                key
                for key, round_number in progress.rounds.items()
                if round_number > notified_round and attempted_at[key] >= added_at
            }
            if not new_keys:
                continue
            if accidents := self._finder.describe_accidents(new_keys):
                notification = build_accidents_notification(accidents, cluster)
                delivery = self._outbox.enqueue(digest, notification, [addresses[digest]], now)
                self._queued[digest] = (delivery, progress.last_round)

    async def _confirm_new_deletions(
        self, progress: DeletionProgress, attempted_at: Mapping[str, datetime]
    ) -> None:
        """Adds the objects that a live read shows to be gone to `progress`, as a new round.

        An approved deletion gets the round `NO_ACCIDENT`, which is never announced. Deletions that
        the history no longer has, or that are older than every address, are forgotten.
        """
        earliest = min(address.since for address in progress.addresses.values())
        keys = {key for key, at in attempted_at.items() if at >= earliest}
        progress.rounds = {key: number for key, number in progress.rounds.items() if key in keys}
        if confirmed := await self._finder.confirm_deletions(keys - progress.rounds.keys()):
            progress.last_round += 1
            for key, is_accident in confirmed.items():
                progress.rounds[key] = progress.last_round if is_accident else NO_ACCIDENT
