"""Sends a message to an address that somebody adds to the Secret of addresses, or removes from it.

So a team sees at once that an address works, and nobody can silence an address secretly.
"""

import asyncio
import logging
from collections.abc import Mapping
from pathlib import Path

from countersign.api.names import DEFAULT_ENVIRONMENT
from countersign.decision.snapshot import Snapshot
from countersign.features.notifications.known_addresses import KnownAddresses
from countersign.features.notifications.messages import added, removed
from countersign.features.notifications.outbox import Delivery, Outbox
from countersign.features.notifications.recipients import (
    Address,
    AddressBook,
    parse_book,
    read_folder,
)
from countersign.kube.api import Clock
from countersign.operator.events import ApiNotices
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Post, environment_notice

_log = logging.getLogger(__name__)


class AddressChanges:
    """`book`: the current addresses."""

    def __init__(
        self,
        clock: Clock,
        post: Post,
        outbox: Outbox,
        known: KnownAddresses,
        notices: ApiNotices,
        meter: OperatorMetrics,
        *,
        folder: Path,
    ) -> None:
        self.book = AddressBook()
        self._clock = clock
        self._post = post
        self._outbox = outbox
        self._secret = known
        self._notices = notices
        self._meter = meter
        self._folder = folder
        self._texts: Mapping[str, str] | None = None  # None until they could be read
        self._known: frozenset[Address] | None = None
        self._under_way: dict[Address, Delivery] = {}

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Raises ApiError."""
        await self._read()
        if self._texts is None:
            return
        failing = self._outbox.failing & {address.url for address in self.book.all()}
        self._meter.addresses_failing(len(self.book.faults) + len(failing))
        if self._known is None:
            self._known = await self._secret.read()
        changed = self._known ^ self.book.all()
        for address in sorted(changed - self._under_way.keys()):
            await self._tell(address, snapshot)
        settled = frozenset(
            address for address, delivery in self._under_way.items() if not delivery.left
        )
        if settled:
            await self._secret.write(self._known ^ settled)
            self._known ^= settled
            self._under_way = {
                address: delivery for address, delivery in self._under_way.items() if delivery.left
            }

    async def _read(self) -> None:
        try:
            texts = await asyncio.to_thread(read_folder, self._folder)
        except OSError as error:
            _log.info("reading the addresses failed, next attempt soon: %s", error)
            return
        if texts == self._texts:
            return
        self.book, self._texts = await asyncio.to_thread(parse_book, texts, self._post.fault), texts
        for fault in self.book.faults:
            _log.error("notifications: %s", fault)

    async def _tell(self, address: Address, snapshot: Snapshot) -> None:
        is_new = address in self.book.all()
        news = (added if is_new else removed)(address, snapshot.cluster.name)
        self._under_way[address] = self._outbox.put(
            f"address {address.name} {address.url}", news, [address], self._clock.now()
        )
        if is_new:
            return
        uid = snapshot.default.meta.uid if snapshot.default else ""
        sentence = f"A notification address of {address.name} was removed or is no longer valid. If that was not intended, restore it in Countersign's notification Secret."
        await self._notices.tell(
            environment_notice(DEFAULT_ENVIRONMENT, uid, "AddressRemoved", sentence)
        )
