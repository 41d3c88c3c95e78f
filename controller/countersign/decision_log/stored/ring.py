"""Appends batches to one share of the stored log, while other processes do the same."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Final

from countersign.api.log_segment import COLLECTION, MAX_DATA_LENGTH, SEGMENT_BYTES
from countersign.decision_log.stored.segment import (
    BatchHeader,
    Segment,
    belongs_to_share,
    format_segment_name,
    parse_segment,
    read_segment_number,
)
from countersign.decision_log.stored.shares import Share
from countersign.kube.api import METADATA_ONLY, Api, Clock, ConflictError, NotFoundError
from countersign.kube.document import JsonObject, get_name, get_string
from countersign.kube.errors import MalformedObjectError

MAX_SEGMENT_AGE: Final = timedelta(days=1)
"""Segments expire as a whole, so none may span more than this."""

_MAX_ATTEMPTS: Final = 8
_METADATA_BYTES: Final = SEGMENT_BYTES - MAX_DATA_LENGTH


@dataclass(frozen=True, slots=True)
class Appended:
    records: int | None
    """How many records the batch has, or None if the write only closed a segment."""
    size: int
    """The bytes that the write cost etcd. A closed segment counts in full: it uses up a slot."""


class Ring:
    """One share of the stored log.

    The methods raise ApiError, and MalformedObjectError for an answer that is no list.
    """

    def __init__(self, api: Api, clock: Clock, share: Share, slots: int) -> None:
        self._api = api
        self._clock = clock
        self._share = share
        self._slots = slots
        self._newest: Segment | None = None

    async def append(self, header: BatchHeader, lines: Sequence[str]) -> Appended:
        """Stores as many of `lines` as one segment has room for."""
        for _ in range(_MAX_ATTEMPTS - 1):
            # Another process wrote first, or the segment has expired.
            with suppress(ConflictError, NotFoundError):
                return await self._append_once(header, lines)
        return await self._append_once(header, lines)

    async def _append_once(self, header: BatchHeader, lines: Sequence[str]) -> Appended:
        segment = await self._find_open_segment()
        grown = None
        if self._clock.now() - segment.since < MAX_SEGMENT_AGE:
            grown = await asyncio.to_thread(segment.append, header, lines)
        segment, count = grown or (segment, None)
        size = len(segment.data) + _METADATA_BYTES
        if count != len(lines):
            segment = replace(segment, next=(segment.slot + 1) % self._slots)
            size = SEGMENT_BYTES
        if segment.version:
            stored = await self._api.replace(f"{COLLECTION}/{segment.name}", segment.render())
        else:
            stored = await self._api.create(COLLECTION, segment.render())
        self._newest = parse_segment(stored)
        return Appended(count, size)

    async def _find_open_segment(self) -> Segment:
        """Returns the segment to append to. If it has no data, it is not stored yet."""
        segment = await self._read_newest_known()
        if segment is None:
            occupant = await self._read_slot(0)
            segment = _parse_if_valid(occupant)  # Another process may just have begun the share
            if segment is None:
                return Segment(self._share, 0, 1, self._clock.now(), version=_get_version(occupant))
        while (slot := self._find_next_slot(segment)) is not None:
            occupant = await self._read_slot(slot)
            following = _parse_if_valid(occupant)
            if following is None or following.number <= segment.number:
                return self._begin_segment(segment, slot, occupant)
            segment = following
        return segment

    def _find_next_slot(self, segment: Segment) -> int | None:
        """Returns None if the segment is open.

        One that somebody has changed counts as closed, because a new hash would hide the change.
        """
        if segment.hash != segment.compute_hash():
            return (segment.slot + 1) % self._slots
        try:
            segment.read_text()
        except MalformedObjectError:
            return (segment.slot + 1) % self._slots
        return segment.next

    def _begin_segment(self, previous: Segment, slot: int, occupant: JsonObject) -> Segment:
        overwritten = read_segment_number(occupant)
        if overwritten > previous.number:  # The occupant is a damaged successor, not the oldest
            overwritten = 0
        return Segment(
            self._share,
            slot,
            number=previous.number + 1,
            since=self._clock.now(),
            overwritten=max(previous.overwritten, overwritten),
            previous=previous.hash,
            previous_since=previous.since,
            version=_get_version(occupant),
        )

    async def _read_newest_known(self) -> Segment | None:
        """Reads the segment that this process wrote last, or else the newest of the share."""
        if self._newest is not None:
            segment = _parse_if_valid(await self._read_slot(self._newest.slot))
            if segment is not None and segment.number == self._newest.number:
                return segment
        for document in reversed(await list_segment_metadata(self._api, self._share)):
            segment = _parse_if_valid(await self._api.get(f"{COLLECTION}/{get_name(document)}"))
            if segment is not None:
                return segment
        return None

    async def _read_slot(self, slot: int) -> JsonObject:
        """Returns {} if the slot is empty."""
        try:
            return await self._api.get(f"{COLLECTION}/{format_segment_name(self._share, slot)}")
        except NotFoundError:
            return {}


async def list_segment_metadata(api: Api, share: Share) -> list[JsonObject]:
    """The metadata of a share's segments, oldest first."""
    documents = [
        document
        async for page in api.list_pages(COLLECTION, accept=METADATA_ONLY)
        for document in page.objects
        if belongs_to_share(document, share)
    ]
    return sorted(documents, key=read_segment_number)


def _parse_if_valid(document: JsonObject) -> Segment | None:
    """None for an empty slot, or a damaged segment. Writing goes on; `log verify` reports it."""
    try:
        return parse_segment(document)
    except MalformedObjectError:
        return None


def _get_version(document: JsonObject) -> str:
    return get_string(document, "metadata", "resourceVersion")
