"""The format of the stored log.

A segment's data is a sequence of batches. A batch is a header line, followed by records exactly as
their process wrote them to standard output.
"""

import base64
import hashlib
import json
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from typing import Final, Self

from countersign.api.log_segment import KIND, LABEL_SEGMENT, MAX_DATA_LENGTH
from countersign.api.names import API_VERSION
from countersign.decision_log.stored.shares import Share
from countersign.kube.document import Json, JsonObject, get_mapping, get_name, get_string
from countersign.kube.errors import MalformedObjectError
from countersign.kube.times import parse_time, render_time

MAX_RECORD_LENGTH: Final = 20_000
"""A record of this length fits into an empty segment, however badly it compresses."""

_HEADER_START: Final = '{"batch":'
_GZIP: Final = 31  # zlib's `wbits` for the gzip format
_MAX_TEXT_LENGTH: Final = 512 * 1024
"""The limit of a segment's data after decompression."""


@dataclass(frozen=True, slots=True)
class BatchHeader:
    """The first line of a batch.

    Each process numbers the records that it has for a share, from 0 on. The records of a batch have
    consecutive numbers.
    """

    replica: str
    process: str
    time: str
    first: int
    """The number of the batch's first record."""
    after: int
    """The number at which the process's previous batch ended. What lies between was dropped."""
    previous: str
    """The time of the process's previous batch, or "" if there was none."""
    stopped: bool = False
    """Whether the process has stopped, and stored all that it had."""

    def render(self) -> str:
        return json.dumps({"batch": asdict(self)}, separators=(",", ":"))


@dataclass(frozen=True, slots=True)
class Batch:
    header: BatchHeader
    lines: list[str]


@dataclass(frozen=True, slots=True)
class Segment:
    """A DecisionLogSegment. api/log_segment.py describes the fields of its spec."""

    share: Share
    slot: int
    number: int
    since: datetime
    overwritten: int = 0
    previous: str = ""
    previous_since: datetime | None = None
    next: int | None = None
    data: str = ""
    hash: str = ""
    version: str = ""
    """The resourceVersion of the object in this slot, or "" if the slot is empty."""

    @property
    def name(self) -> str:
        return format_segment_name(self.share, self.slot)

    def compute_hash(self) -> str:
        fields = json.dumps(self._render_hashed_fields(), sort_keys=True, separators=(",", ":"))
        return hashlib.sha256(fields.encode()).hexdigest()

    def render(self) -> Json:
        """The object to write, with a new hash."""
        metadata: Json = {"name": self.name, "labels": {LABEL_SEGMENT: str(self.number)}}
        if self.version:
            metadata["resourceVersion"] = self.version
        spec = {**self._render_hashed_fields(), "hash": self.compute_hash()}
        return {"apiVersion": API_VERSION, "kind": KIND, "metadata": metadata, "spec": spec}

    def _render_hashed_fields(self) -> Json:
        fields: Json = {
            "number": self.number,
            "since": render_time(self.since),
            "overwritten": self.overwritten,
            "previous": self.previous,
            "data": self.data,
        }
        if self.previous_since is not None:
            fields["previousSince"] = render_time(self.previous_since)
        if self.next is not None:
            fields["next"] = self.next
        return fields

    def read_text(self) -> str:
        """Returns the segment's decompressed text. Raises MalformedObjectError."""
        if not self.data:
            return ""
        stream = zlib.decompressobj(_GZIP)
        try:
            text = stream.decompress(base64.b64decode(self.data), _MAX_TEXT_LENGTH + 1)
            if not stream.eof:
                raise MalformedObjectError("its data is truncated or too long")
            return text.decode("ascii")
        except (ValueError, zlib.error) as error:
            raise MalformedObjectError(f"its data cannot be decoded: {error}") from error

    def read_batches(self) -> list[Batch]:
        """Returns the segment's lines, grouped under their headers. Raises MalformedObjectError."""
        batches: list[Batch] = []
        for line in self.read_text().splitlines():
            if line.startswith(_HEADER_START) or not batches:
                batches.append(Batch(_parse_header(line), []))
            else:
                batches[-1].lines.append(line)
        return batches

    def append(self, header: BatchHeader, lines: Sequence[str]) -> tuple[Self, int] | None:
        """Returns the segment with a new batch, and how many of `lines` fitted into that batch.

        Returns None if not even one fits. Raises MalformedObjectError.
        """
        before = self.read_text()
        count = sum(1 for _ in _take_lines(lines, _MAX_TEXT_LENGTH - len(before)))
        while count or not lines:
            stopped = header.stopped and count == len(lines)
            batch = [replace(header, stopped=stopped).render(), *lines[:count], ""]
            text = before + "\n".join(batch)
            data = base64.b64encode(zlib.compress(text.encode("ascii"), wbits=_GZIP)).decode()
            if len(data) <= MAX_DATA_LENGTH and len(text) <= _MAX_TEXT_LENGTH:
                return replace(self, data=data), count
            if count <= 1:
                break
            # Each attempt compresses the whole segment, so estimate how many lines will fit.
            room = (MAX_DATA_LENGTH - len(self.data)) / max(len(data) - len(self.data), 1)
            count = max(int(count * min(room, 1) * 0.9), 1)
        return None


def _take_lines(lines: Sequence[str], max_length: int) -> Iterator[str]:
    for line in lines:
        max_length -= len(line) + 1
        if max_length < 0:
            return
        yield line


def _parse_header(line: str) -> BatchHeader:
    try:
        fields = json.loads(line)["batch"]
        header = BatchHeader(
            replica=str(fields["replica"]),
            process=str(fields["process"]),
            time=str(fields["time"]),
            first=int(fields["first"]),
            after=int(fields["after"]),
            previous=str(fields["previous"]),
            stopped=bool(fields["stopped"]),
        )
        parse_time(header.time)
    except (ValueError, TypeError, KeyError, OverflowError, RecursionError) as error:
        raise MalformedObjectError("a batch has no valid header") from error
    return header


def format_segment_name(share: Share, slot: int) -> str:
    return f"{share}-{slot}"


def read_segment_number(document: JsonObject) -> int:
    """The number in an object's label, or 0."""
    label = get_string(document, "metadata", "labels", LABEL_SEGMENT)
    if not label.isdecimal():
        return 0
    return int(label)


def belongs_to_share(document: JsonObject, share: Share) -> bool:
    return get_name(document).startswith(f"{share}-")


def parse_segment(document: JsonObject) -> Segment:
    """Parses a stored segment of the log. Raises MalformedObjectError."""
    share, _, slot = get_name(document).partition("-")
    spec = get_mapping(document, "spec")
    try:
        previous_since = None
        if "previousSince" in spec:
            previous_since = parse_time(spec["previousSince"])
        return Segment(
            share=Share(share),
            slot=int(slot),
            number=int(spec["number"]),
            since=parse_time(spec["since"]),
            overwritten=int(spec.get("overwritten", 0)),
            previous=get_string(spec, "previous"),
            previous_since=previous_since,
            next=spec.get("next"),
            data=get_string(spec, "data"),
            hash=get_string(spec, "hash"),
            version=get_string(document, "metadata", "resourceVersion"),
        )
    except (ValueError, TypeError, KeyError) as error:
        raise MalformedObjectError(f"it is not a valid {KIND}: {error}") from error
