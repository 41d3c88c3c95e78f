"""Notifies an address when somebody adds it to the notification Secret, or removes it.

So a team sees at once that an address works, and nobody can silence an address secretly. An address
under `on_deletion` gets no last message, so only an Event reports its removal.
"""

import asyncio
import logging
from collections.abc import Mapping
from pathlib import Path

from countersign.api.names import DEFAULT_ENVIRONMENT
from countersign.decision.snapshot import Snapshot
from countersign.features.notifications.known_addresses import KnownAddressStore
from countersign.features.notifications.messages import (
    build_address_added_notification,
    build_address_removed_notification,
)
from countersign.features.notifications.outbox import Delivery, Outbox
from countersign.features.notifications.recipients import (
    ON_DELETION,
    Address,
    Recipients,
    parse_recipients,
    read_mounted_secret,
)
from countersign.kube.api import Clock
from countersign.operator.events import ApiEventRecorder
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import NotificationSender, build_environment_event

_log = logging.getLogger(__name__)


class AddressChangeReconciler:
    """Notifies added and removed addresses. `recipients` has the current addresses."""

    def __init__(
        self,
        clock: Clock,
        post: NotificationSender,
        outbox: Outbox,
        known: KnownAddressStore,
        event_recorder: ApiEventRecorder,
        metrics: OperatorMetrics,
        *,
        folder: Path,
        deletions_outbox: Outbox,
    ) -> None:
        self.recipients = Recipients()
        self._clock = clock
        self._post = post
        self._outbox = outbox
        self._deletions_outbox = deletions_outbox
        self._secret = known
        self._event_recorder = event_recorder
        self._metrics = metrics
        self._folder = folder
        self._texts: Mapping[str, str] | None = None  # None until the address files were read
        self._known: frozenset[Address] | None = None
        self._pending_deliveries: dict[Address, Delivery] = {}

    def get_deletion_addresses(self) -> frozenset[Address] | None:
        """Returns None until the address files were read."""
        return None if self._texts is None else self.recipients.on_deletion

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Reload the addresses, and notify those that were added or removed. Raises ApiError."""
        await self._load_addresses()
        if self._texts is None:
            return
        current = self.recipients.list_all_addresses() | self.recipients.on_deletion
        failing = self._outbox.failing_urls | self._deletions_outbox.failing_urls
        failing &= {address.url for address in current}
        self._metrics.set_failing_notification_urls(len(self.recipients.errors) + len(failing))
        if self._known is None:
            self._known = await self._load_known_addresses(current, snapshot)
        changed = self._known ^ current
        for address in sorted(changed - self._pending_deliveries.keys()):
            await self._notify_address_change(address, snapshot, is_new=address in current)
        settled = frozenset(
            address
            for address, delivery in self._pending_deliveries.items()
            if not delivery.pending
        )
        if settled:
            # `^` adds the new addresses and drops the removed ones, once their delivery has ended.
            await self._secret.save_addresses(self._known ^ settled)
            self._known ^= settled
            self._pending_deliveries = {
                address: delivery
                for address, delivery in self._pending_deliveries.items()
                if delivery.pending
            }

    async def _load_addresses(self) -> None:
        try:
            texts = await asyncio.to_thread(read_mounted_secret, self._folder)
        except OSError as error:
            _log.info("reading the addresses failed, next attempt soon: %s", error)
            return
        if texts == self._texts:
            return
        self.recipients, self._texts = (
            await asyncio.to_thread(parse_recipients, texts, self._post.check_url),
            texts,
        )
        for fault in self.recipients.errors:
            _log.error("notifications: %s", fault)

    async def _load_known_addresses(
        self, current: frozenset[Address], snapshot: Snapshot
    ) -> frozenset[Address]:
        """Once, after an upgrade, this forgets removed addresses without a last message.

        An earlier version may have read them from comments, which must receive nothing.
        """
        known = await self._secret.load_addresses()
        if not known or not await self._secret.may_include_comments():
            return known
        await self._secret.save_addresses(known & current)
        for address in sorted(known - current):
            await self._record_removal(address, snapshot)
        return known & current

    async def _notify_address_change(
        self, address: Address, snapshot: Snapshot, *, is_new: bool
    ) -> None:
        notification = (
            build_address_added_notification if is_new else build_address_removed_notification
        )(address, snapshot.cluster.name)
        notified = [address] if is_new or address.name != ON_DELETION else []
        self._pending_deliveries[address] = self._outbox.enqueue(
            f"address {address.name} {address.url}", notification, notified, self._clock.now()
        )
        if not is_new:
            await self._record_removal(address, snapshot)

    async def _record_removal(self, address: Address, snapshot: Snapshot) -> None:
        uid = snapshot.default_environment.meta.uid if snapshot.default_environment else ""
        sentence = f"A notification address of {address.name} was removed or is no longer valid. If that was not intended, restore it in Countersign's notification Secret."
        await self._event_recorder.record_event(
            build_environment_event(DEFAULT_ENVIRONMENT, uid, "AddressRemoved", sentence)
        )
