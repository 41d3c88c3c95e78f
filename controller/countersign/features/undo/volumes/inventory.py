"""Lists the objects that an approved deletion will delete.

After the deletion, it reports those that the history did not record.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from countersign.api.ephemeral import is_ephemeral_object
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.status import build_retention_status_fields, read_retention_from_status
from countersign.api.types import ChangeRequest, Target
from countersign.cache.views import LiveReader
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.inventory import (
    InventoryItem,
    build_inventory_item,
    find_objects_missing_from_history,
)
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.volumes.record import DeletionRecord
from countersign.features.undo.volumes.store import RetentionStore, run_in_batches
from countersign.kube.api import Api, Clock
from countersign.kube.document import JsonObject, get_name, get_uid, is_terminating
from countersign.kube.errors import CannotDecideError
from countersign.kube.words import truncate_list
from countersign.operator.reports import StatusReport
from countersign.operator.status import StatusWriter
from countersign.presentation.printable import sanitize_line

_log: Final = logging.getLogger(__name__)

_INVENTORY_KINDS: Final = (
    ("apps", "daemonsets"),
    ("apps", "deployments"),
    ("apps", "statefulsets"),
    ("batch", "cronjobs"),
    ("batch", "jobs"),
    ("rbac.authorization.k8s.io", "roles"),
    ("rbac.authorization.k8s.io", "rolebindings"),
    ("networking.k8s.io", "ingresses"),
    ("", "services"),
    ("", "configmaps"),
)
"""The kinds that the operator may list.

They never include Secrets, since listing them returns their contents.
"""
# The size limit of the list of objects in a deletion record. The record is one ConfigMap, which
# also holds the PVC manifests.
_MAX_INVENTORY_BYTES: Final = 512 * 1024
# the bytes that one listed object takes in a deletion record, besides its name and namespace
_BYTES_PER_ITEM: Final = 240
_TIMEOUT_SECONDS: Final = 10.0
# A history write that fails this soon before a namespace disappears may have lost its last objects.
_FINAL_DELETIONS_WINDOW: Final = timedelta(seconds=10)
_MAX_LOSSES_IN_RECORD: Final = 1000
_MAX_LOSSES_IN_STATUS: Final = 5
_UNKNOWN_LOSSES_MESSAGE: Final = (
    "perhaps Secrets and other objects, since the history missed deletions "
    "(the webhook's log may name them)"
)


async def _read_inventory_item(live_reader: LiveReader, target: Target) -> InventoryItem | None:
    place = ObjectLocation(
        target.group, target.version, target.resource, target.namespace, target.name
    )
    if place.qualified_resource in ("secrets", CLAIMS):
        return None
    try:
        document = await live_reader.read_partial(target, timeout=_TIMEOUT_SECONDS)
    except CannotDecideError:
        return None  # the operator lacks permission to read some kinds
    if not document or get_uid(document) != target.uid or is_ephemeral_object(place, document):
        return None
    return build_inventory_item(place, document)


async def list_objects_deleted_with_target(
    api: Api, live_reader: LiveReader, request: ChangeRequest, list_slots: asyncio.Semaphore
) -> list[InventoryItem]:
    """Lists the target, its protected dependents, and a namespace's objects of `_INVENTORY_KINDS`.

    Secrets are left out. So are PVCs, since the deletion record has copies of them. The kinds are
    listed concurrently, each while it holds one of `list_slots`. Raises ApiError.
    """
    target = request.target
    named = [target, *(Target(*each) for each in request.dependents.listed)]
    found = [item for each in named if (item := await _read_inventory_item(live_reader, each))]
    if target.kind != NAMESPACES:
        return found
    kinds = [
        ObjectLocation(group, "v1", resource, target.name, "")
        for group, resource in _INVENTORY_KINDS
    ]
    size = 0
    for items in await run_in_batches(kinds, partial(_list_kind, api, list_slots)):
        for item in items:
            size += _BYTES_PER_ITEM + len(item.place.namespaced_name)
            if size > _MAX_INVENTORY_BYTES:
                _log.warning("the record of %s lists only %d objects", target.name, len(found))
                return found
            found.append(item)
    return found


async def _list_kind(
    api: Api, list_slots: asyncio.Semaphore, kind: ObjectLocation
) -> list[InventoryItem]:
    """Lists one kind in one namespace, until it has more objects than a record can hold."""
    items: list[InventoryItem] = []
    async with list_slots:
        async for page in api.list_pages(kind.collection_path, timeout=_TIMEOUT_SECONDS):
            items += _build_items(kind, page.objects)
            del page  # Otherwise each list would keep a parsed page while it waits for the next.
            if len(items) * _BYTES_PER_ITEM > _MAX_INVENTORY_BYTES:
                break
    return items


def _build_items(kind: ObjectLocation, documents: Sequence[JsonObject]) -> list[InventoryItem]:
    items = []
    for document in documents:
        place = kind._replace(name=get_name(document))
        if not (is_ephemeral_object(place, document) or is_terminating(document)):
            items.append(build_inventory_item(place, document))
    return items


class LossReportReconciler:
    """Reports the objects of an approved namespace deletion that the history did not record.

    It does so after the deletion has finished, in the deletion record and in the change request's
    status.

    `entries` returns the history entries of a namespace. `failed_at` returns when a dry-run write
    to the history last failed.
    """

    def __init__(
        self,
        clock: Clock,
        statuses: StatusWriter,
        store: RetentionStore,
        *,
        entries: Callable[[str], Awaitable[Sequence[HistoryEntry]]],
        failed_at: Callable[[], datetime | None],
    ) -> None:
        self._clock = clock
        self._statuses = statuses
        self._store = store
        self._entries = entries
        self._failed_at = failed_at

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Reports the unrecorded objects of each namespace whose deletion has finished.

        Raises CountersignError.
        """
        self._store.check()
        for record in list(self._store.records.values()):
            is_awaited = record.awaits_check and not (record.is_unused or record.is_discarded)
            if not (is_awaited and record.is_namespace):
                continue
            namespace = snapshot.namespaces.get(record.target.name)
            if namespace is None or namespace.meta.uid != record.target_uid:
                await self._report_unrecorded_objects(record, snapshot)

    async def _report_unrecorded_objects(self, record: DeletionRecord, snapshot: Snapshot) -> None:
        """Reports the objects whose deletion has no history entry, or only one without a body."""
        entries = await self._fetch_entries_of_deleted_objects(record)
        inventory = await self._store.fetch_inventory(record)
        without_entry = find_objects_missing_from_history(inventory, entries)
        without_body = _select_deletions_without_body(record, entries)
        places = [item.place for item in without_entry] + [entry.place for entry in without_body]
        lost = list(dict.fromkeys(sanitize_line(place.key) for place in places))

        # The inventory lacks Secrets and many other kinds, so those losses cannot be named.
        unnamed = []
        if without_entry or self._has_history_just_failed():
            unnamed.append(_UNKNOWN_LOSSES_MESSAGE)

        request = snapshot.requests.get(record.name)
        if request and (lost or unnamed):
            await self._add_losses_to_status(
                request, [*truncate_list(lost, _MAX_LOSSES_IN_STATUS, "objects"), *unnamed]
            )
        await self._store.record_lost_object_names(
            record, [*truncate_list(lost, _MAX_LOSSES_IN_RECORD, "objects"), *unnamed]
        )

    async def _fetch_entries_of_deleted_objects(self, record: DeletionRecord) -> list[HistoryEntry]:
        """Fetches the entries about what was deleted, except those of `recordDeletions: Always`."""
        entries = await self._entries(record.target.name)
        if record.scope is None:
            return []
        return [
            entry
            for entry in entries
            if not entry.always and record.scope.involves_deleted_object(entry)
        ]

    def _has_history_just_failed(self) -> bool:
        # A failed history write normally blocks the deletion, so nothing is lost. Only a failure
        # just before the deletion finished may mean that objects went unrecorded.
        failed_at = self._failed_at()
        return failed_at is not None and failed_at >= self._clock.now() - _FINAL_DELETIONS_WINDOW

    async def _add_losses_to_status(self, request: ChangeRequest, losses: Sequence[str]) -> None:
        meta = request.meta
        status = self._statuses.get_cached_status("changerequests", meta.name, meta.uid)
        retention = read_retention_from_status(status)
        lost = tuple(dict.fromkeys((*retention.lost, *losses)))
        fields = build_retention_status_fields(retention._replace(lost=lost))
        await self._statuses.write_status(StatusReport("changerequests", meta, (), fields))


def _select_deletions_without_body(
    record: DeletionRecord, entries: Sequence[HistoryEntry]
) -> list[HistoryEntry]:
    """Returns the record's entries for objects of which no deletion was recorded with a body."""
    if record.scope is None:
        return []
    restorable = {entry.uid for entry in entries if entry.operation == DELETE and not entry.lost}
    return [
        entry
        for entry in entries
        if record.scope.includes_history_entry(entry) and entry.uid not in restorable
    ]
