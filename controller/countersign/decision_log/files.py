"""Reads log files in the forms in which people save them: compressed, in UTF-16, or as one large
JSON document.
"""

import contextlib
import io
import json
import re
from collections.abc import Iterator
from importlib import import_module
from typing import Final

from countersign.kube.errors import CountersignError

_COMPRESSED: Final = {
    b"\x1f\x8b": "gzip",
    b"BZh": "bz2",
    b"\xfd7zXZ\x00": "lzma",
    b"\x28\xb5\x2f\xfd": "compression.zstd",
}
"""The first bytes of compressed files, and the module that reads them."""

_PIECE: Final = 1 << 21
"""The number of characters to read at a time from a JSON document. No record is longer."""

_DEEPEST: Final = 100

_DOCUMENT: Final = re.compile(r'\s*(?:\[\s*(?:[\[{"]|\Z)|\{\s*\Z)')
"""The first line of a JSON document that goes on over several lines, or holds a list."""

_BETWEEN: Final = re.compile(r'(?<=,"hash":"[0-9a-f]{64}"\})(?=\{")')
"""Between two records on one line: Vector ends the last line of an object in S3 without an end of
line, and Firehose all of them.

Text from agents cannot look like this, since its quotes are escaped.
"""

_CONTAINERD: Final = re.compile(r"\S+ stdout ([PF]) ")
_SPLIT: Final = 16_384
"""Container runtimes split lines after so many characters. containerd marks all parts but the last
with P.
"""


def text_of(stream: io.BufferedReader, name: str) -> io.TextIOWrapper:
    """Raises CountersignError for a compression that this Python cannot read."""
    start = stream.peek(6)[:6]
    for magic, module in _COMPRESSED.items():
        if start.startswith(magic):
            try:
                opened = io.BufferedReader(import_module(module).open(stream))
            except ModuleNotFoundError:
                raise CountersignError(
                    f"{name} is compressed with zstd, which needs Python 3.14. Run zstd -d first."
                ) from None
            return text_of(opened, name)
    return io.TextIOWrapper(stream, _encoding(start), "replace")


def _encoding(start: bytes) -> str:
    """PowerShell saves text as UTF-16, or as UTF-8 with a byte-order mark."""
    if start.startswith((b"\xff\xfe", b"\xfe\xff")):
        return "utf-16"
    if b"\0" in start[:2]:
        return "utf-16-be" if start.startswith(b"\0") else "utf-16-le"
    return "utf-8-sig"


def entries_of(text: io.TextIOWrapper) -> Iterator[str]:
    """The lines of a log, or the parts of a JSON document."""
    start = text.readline(_PIECE)
    while start.isspace():
        start = text.readline(_PIECE)
    if _DOCUMENT.match(start) or len(start) == _PIECE:
        yield from _parts(text, start)
    else:
        yield from _joined(text, start)


def _parts(text: io.TextIOWrapper, buffer: str) -> Iterator[str]:
    """The values in a document.

    A value that does not fit into one piece is split into the values that it contains.
    """
    decoder, opening = json.JSONDecoder(), re.compile(r'[\[{"]')
    position, misses, ended = 0, 0, False
    while True:
        if not ended and len(buffer) - position < _PIECE:
            more = text.read(_PIECE)
            buffer, position, misses, ended = buffer[position:] + more, 0, 0, not more
        found = opening.search(buffer, position)
        if not found and ended:
            return
        start, position = found.span() if found else (0, len(buffer))
        if found:
            try:
                _, position = decoder.raw_decode(buffer, start)
            except (ValueError, RecursionError) as error:
                misses += 1
                if misses > _DEEPEST or isinstance(error, RecursionError):
                    position = len(buffer)  # this is no JSON, or no log
                    yield buffer[start : start + _DEEPEST]
            else:
                yield buffer[start:position]


def _joined(text: io.TextIOWrapper, line: str) -> Iterator[str]:
    """The lines of a log. Lines that Docker or containerd have split are joined again."""
    rest = ""
    while line:
        piece = _piece(line, follows=bool(rest))
        if piece is None:
            yield from _BETWEEN.split(line) if '"}{"' in line else (line,)
        elif piece[1] or len(rest) > _PIECE:
            yield rest + piece[0]
            rest = ""
        else:
            rest += piece[0]
        line = text.readline()
    if rest:
        yield rest


def _piece(line: str, *, follows: bool) -> tuple[str, bool] | None:
    """The text from a process's stdout in a line of the container runtime, and whether it ends a
    line. None if this line was not split.
    """
    if not line.startswith("{"):
        start = _CONTAINERD.match(line)
        return (line[start.end() :].rstrip("\r\n"), start[1] == "F") if start else None
    if not line.startswith('{"log":"') or not (follows or len(line) > _SPLIT):
        return None
    with contextlib.suppress(ValueError, RecursionError):
        envelope = json.loads(line)
        if envelope.get("stream") == "stdout" and isinstance(envelope["log"], str):
            return envelope["log"], len(envelope["log"]) != _SPLIT
    return None
