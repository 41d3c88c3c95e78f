"""Reads log files as people save them: compressed, in UTF-16, or as one large JSON document."""

import contextlib
import io
import json
import re
from collections.abc import Iterator
from typing import Final, cast

from countersign.kube.encodings import open_as_text

_CHUNK_CHARS: Final = 1 << 21
"""The number of characters to read at a time from a JSON document. No record is longer."""

_MAX_LINE_CHARS: Final = 32 * _CHUNK_CHARS
"""A line may hold many records, or a batch of audit events."""

_MAX_DEPTH: Final = 100
"""How many values in one chunk may fail to parse, as the enclosing ones of a large document do."""

_PREAMBLE: Final = re.compile(r"\s+\Z|#|//|```|~~~|\$ ")
"""Matches an empty line, a comment, a Markdown fence, or a shell's prompt."""

_JSON_DOCUMENT_START: Final = re.compile(r'\s*(?:\[\s*(?:[\[{"]|\Z)|\{\s*\Z)')
"""Matches the first line of a JSON document that spans several lines or is a list."""

_RECORD_BOUNDARY: Final = re.compile(r'(?<=,"hash":"[0-9a-f]{64}"\})(?=\{")')
"""Matches between two records on one line.

Vector omits the newline after the last line of an S3 object, and Firehose omits all newlines. Text
from agents cannot match, because its quotes are escaped.
"""

_CONTAINERD_PREFIX: Final = re.compile(r"\S+ stdout ([PF]) ")
"""Matches `2026-01-02T03:04:05Z stdout F `. P marks a part of a line, and F its last part."""
_RUNTIME_LINE_LIMIT: Final = 16_384
"""Container runtimes split lines after this many characters.

containerd marks all parts but the last with P.
"""


class EndlessLineError(Exception):
    """The input goes on for `_MAX_LINE_CHARS` without the end of a line or of a JSON value."""


def open_log_as_text(stream: io.BufferedReader) -> io.TextIOWrapper:
    """Opens a log as text, and decompresses it if necessary."""
    from xopen import xopen  # noqa: PLC0415  # Imported lazily for a fast start

    decompressed = xopen(stream, "rb", threads=0)  # With threads, it would start other programs.
    return open_as_text(cast("io.BufferedReader", decompressed))  # Each of its types has `peek`.


def read_log_entries(text: io.TextIOWrapper) -> Iterator[str]:
    """The lines of a log, or the parts of a JSON document. Raises EndlessLineError."""
    start = text.readline(_CHUNK_CHARS)
    while _PREAMBLE.match(start) and len(start) < _CHUNK_CHARS:
        if not start.isspace():
            yield start
        start = text.readline(_CHUNK_CHARS)
    if _JSON_DOCUMENT_START.match(start) or len(start) == _CHUNK_CHARS:
        yield from _split_json_document(text, start)
    else:
        yield from _join_split_lines(text, start)


def _split_json_document(text: io.TextIOWrapper, buffer: str) -> Iterator[str]:
    """Yields the values in a JSON document, and any other text between them.

    A value that is larger than one chunk is split into the values that it contains.
    """
    decoder, opening = json.JSONDecoder(), re.compile(r'[\[{"]')
    position, misses, ended = 0, 0, False
    read_since_value = 0
    while True:
        if not ended and len(buffer) - position < _CHUNK_CHARS:
            more = text.read(_CHUNK_CHARS)
            read_since_value += len(more)
            if read_since_value > _MAX_LINE_CHARS:
                raise EndlessLineError
            buffer, position, misses, ended = buffer[position:] + more, 0, 0, not more
        found = opening.search(buffer, position)
        start = found.start() if found else len(buffer)
        if other_text := buffer[position:start].strip(" \t\r\n,:]}"):
            yield other_text
        if not found and ended:
            return
        position = found.end() if found else len(buffer)
        if found:
            try:
                _, position = decoder.raw_decode(buffer, start)
            except (ValueError, RecursionError) as error:
                misses += 1
                if misses > _MAX_DEPTH or isinstance(error, RecursionError):
                    # Skip the rest: the input is not JSON, or not a decision log
                    position = len(buffer)
                    yield buffer[start : start + _MAX_DEPTH]
            else:
                read_since_value = 0
                yield buffer[start:position]


def _join_split_lines(text: io.TextIOWrapper, line: str) -> Iterator[str]:
    """The lines of a log. Lines that Docker or containerd have split are joined again."""
    rest = ""
    while line:
        piece = _parse_container_runtime_partial_line(line, is_continuation=bool(rest))
        if piece is None:
            yield from _RECORD_BOUNDARY.split(line) if '"}{"' in line else (line,)
        elif piece[1] or len(rest) > _CHUNK_CHARS:
            yield rest + piece[0]
            rest = ""
        else:
            rest += piece[0]
        line = text.readline(_MAX_LINE_CHARS)
        if len(line) == _MAX_LINE_CHARS:
            raise EndlessLineError
    if rest:
        yield rest


def _parse_container_runtime_partial_line(
    line: str, *, is_continuation: bool
) -> tuple[str, bool] | None:
    """Extracts the process's stdout from a line of the container runtime's log.

    Also says whether that text ends a line. Returns None for any other line, and for one that
    Docker did not split.
    """
    if not line.startswith("{"):
        start = _CONTAINERD_PREFIX.match(line)
        return (line[start.end() :].rstrip("\r\n"), start[1] == "F") if start else None
    if not line.startswith('{"log":"') or not (is_continuation or len(line) > _RUNTIME_LINE_LIMIT):
        return None
    with contextlib.suppress(ValueError, RecursionError):
        envelope = json.loads(line)
        if envelope.get("stream") == "stdout" and isinstance(envelope["log"], str):
            return envelope["log"], len(envelope["log"]) != _RUNTIME_LINE_LIMIT
    return None
