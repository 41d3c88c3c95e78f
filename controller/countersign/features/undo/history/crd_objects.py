"""Copies the objects of a CRD that is being deleted, which Kubernetes removes without admission.

The webhook lists the objects before it answers the CRD's deletion, and writes their copies
afterwards. Whatever goes wrong, the deletion goes on, and the CRD's entry says why objects are
lost. If the listing breaks off, the finished copies are still written.
"""

import asyncio
import logging
from collections.abc import Iterator
from contextlib import aclosing
from dataclasses import dataclass, field, replace
from typing import Final

from countersign.api.history import get_history_namespace
from countersign.api.names import GROUP
from countersign.api.protected_kinds import CRDS
from countersign.decision.request import Operation, Request
from countersign.decision.snapshot import Snapshot
from countersign.features.undo.history.coverage_reporter import CoverageReporter
from countersign.features.undo.history.crd_limits import MAX_CRD_BYTES, MAX_CRD_OBJECTS
from countersign.features.undo.history.drafts import (
    Draft,
    draft_entry,
    is_recordable,
    mark_as_always_recorded,
)
from countersign.features.undo.history.entry import (
    OBJECTS_TOO_MANY,
    OBJECTS_TOO_SLOW,
    OBJECTS_UNREADABLE,
    HistoryEntry,
    ObjectLocation,
)
from countersign.features.undo.history.entry_writer import HistoryEntryWriter
from countersign.kube.api import Api
from countersign.kube.document import JsonObject, get_list, get_name, get_namespace, get_string
from countersign.kube.errors import CountersignError

_log: Final = logging.getLogger(__name__)

# Helm deletes all CRDs of a release at once, and a parsed page can take 24 MB. The CRDs take turns
# page by page, so that a small one does not wait until the large ones are finished.
_MAX_PARALLEL_PAGES: Final = 3
# With large objects, most of the time would otherwise go to pages that are too large to be read.
_FIRST_PAGE_OBJECTS: Final = 8
_MAX_PARALLEL_WRITES: Final = 8
# While the unwritten copies of all CRDs take more than this, only small CRDs are copied whole.
_MAX_UNWRITTEN_BYTES: Final = 4 * MAX_CRD_BYTES
_SMALL_CRD_BYTES: Final = 128 * 2**10
_BYTES_PER_DRAFT: Final = 2 * 2**10


@dataclass(eq=False, slots=True)
class _Copies:
    """The finished copies of one CRD's objects."""

    drafts: list[Draft] = field(default_factory=list)
    body_bytes: int = 0

    @property
    def memory_bytes(self) -> int:
        return self.body_bytes + len(self.drafts) * _BYTES_PER_DRAFT


class CrdObjectCopier:
    """Copies a deleted CRD's objects, except in Countersign's `namespace` and the history's."""

    def __init__(
        self, api: Api, writer: HistoryEntryWriter, coverage: CoverageReporter, *, namespace: str
    ) -> None:
        self._coverage = coverage
        self._api = api
        self._writer = writer
        self._own_namespaces = (namespace, get_history_namespace(namespace))
        self._page_slots = asyncio.Semaphore(_MAX_PARALLEL_PAGES)
        self._write_slots = asyncio.Semaphore(_MAX_PARALLEL_WRITES)
        self._unwritten: set[_Copies] = set()
        self._writes: set[asyncio.Task[None]] = set()

    async def copy_objects(
        self, request: Request, snapshot: Snapshot, draft: Draft, *, timeout: float
    ) -> Draft:
        """If the request deletes a CRD, queue copies of its objects. Never raises.

        Return the request's `draft`, to which the outcome is added.
        """
        if request.kind != CRDS or request.operation is not Operation.DELETE or request.dry_run:
            return draft
        if get_string(request.old_object, "spec", "group") == GROUP:
            return draft
        copies = _Copies()
        self._unwritten.add(copies)
        try:
            async with asyncio.timeout(timeout):
                why_lost = await self._list_objects(request, snapshot, draft.entry, copies)
        except TimeoutError:
            why_lost = OBJECTS_TOO_SLOW
        except asyncio.CancelledError:
            self._unwritten.remove(copies)
            raise
        except Exception:  # noqa: BLE001  # No object, however malformed, may fail the deletion
            why_lost = OBJECTS_UNREADABLE
        task = asyncio.create_task(self._write(copies))
        self._writes.add(task)
        task.add_done_callback(self._writes.remove)
        task.add_done_callback(lambda _: self._unwritten.remove(copies))
        return draft._replace(entry=_add_outcome(draft.entry, len(copies.drafts), why_lost))

    async def drain(self) -> None:
        await asyncio.gather(*self._writes)

    async def _list_objects(
        self, request: Request, snapshot: Snapshot, crd_entry: HistoryEntry, copies: _Copies
    ) -> str:
        """Fill `copies`. Return why they are incomplete, or ""."""
        kind = _locate_objects(request.old_object or {})
        pages = self._api.list_pages(kind.collection_path, first_limit=_FIRST_PAGE_OBJECTS)
        async with aclosing(pages):
            while True:
                async with self._page_slots:
                    page = await anext(pages)
                    for document in page.objects:
                        deletion = _build_object_deletion(request, kind, document)
                        copy = self._draft_copy(deletion, snapshot, crd_entry)
                        if copy and (why_lost := self._add_copy(copies, copy)):
                            return why_lost
                    if not page.has_more:
                        return ""
                    del page  # Free it before another CRD gets the slot.

    def _add_copy(self, copies: _Copies, copy: Draft) -> str:
        """Return why the listing must end without this copy, or "" once it is added."""
        body_bytes = copies.body_bytes + len(copy.body)
        if len(copies.drafts) >= MAX_CRD_OBJECTS or body_bytes > MAX_CRD_BYTES:
            copies.drafts.clear()
            return OBJECTS_TOO_MANY
        is_full = sum(other.memory_bytes for other in self._unwritten) > _MAX_UNWRITTEN_BYTES
        if is_full and copies.memory_bytes > _SMALL_CRD_BYTES:
            return OBJECTS_TOO_SLOW
        copies.drafts.append(copy)
        copies.body_bytes = body_bytes
        return ""

    def _draft_copy(
        self, deletion: Request, snapshot: Snapshot, crd_entry: HistoryEntry
    ) -> Draft | None:
        if not is_recordable(deletion, self._own_namespaces):
            return None
        draft = draft_entry(deletion, snapshot, crd_entry.at, with_secrets=False)
        if draft is None:
            return None
        entry = draft.entry._replace(
            until=crd_entry.until, owners=(*draft.entry.owners, crd_entry.uid), is_cluster_copy=True
        )
        draft = draft._replace(entry=entry)
        return mark_as_always_recorded(draft) if crd_entry.always else draft

    async def _write(self, copies: _Copies) -> None:
        remaining = iter(copies.drafts)
        await asyncio.gather(*(self._write_next(remaining) for _ in range(_MAX_PARALLEL_WRITES)))

    async def _write_next(self, remaining: Iterator[Draft]) -> None:
        """Write copies until none remains.

        Several calls share `remaining`, since a task for each copy would take more memory.
        """
        for copy in remaining:
            async with self._write_slots:
                if await self._writer.write(copy):
                    self._coverage.report_lost_copy(copy.entry.place)


def _locate_objects(crd: JsonObject) -> ObjectLocation:
    """Return where the CRD's objects are served. Raises CountersignError.

    The storage version is preferred, because it needs no conversion webhook.
    """
    served = [version for version in get_list(crd, "spec", "versions") if version.get("served")]
    if not served:
        raise CountersignError("no version is served")
    chosen = next((version for version in served if version.get("storage")), served[0])
    group = get_string(crd, "spec", "group")
    plural = get_string(crd, "spec", "names", "plural")
    return ObjectLocation(group, get_string(chosen, "name"), plural, "", "")


def _build_object_deletion(
    crd_deletion: Request, kind: ObjectLocation, document: JsonObject
) -> Request:
    return replace(
        crd_deletion,
        group=kind.group,
        version=kind.version,
        resource=kind.resource,
        namespace=get_namespace(document),
        name=get_name(document),
        old_object=document,
    )


def _add_outcome(crd_entry: HistoryEntry, copied: int, why_lost: str) -> HistoryEntry:
    if not why_lost:
        return crd_entry._replace(object_count=copied)
    _log.warning("objects of the CRD %a are not copied: %s", crd_entry.place.name, why_lost)
    return crd_entry._replace(object_count=copied + 1 if copied else None, objects_lost=why_lost)
