"""Measures and splits JSON without parsing it, so that no input can be too odd or too large.

Nothing here checks the syntax. Invalid JSON gives wrong answers, and the parser rejects it later.
"""

import codecs
import re
from collections.abc import Iterable, Iterator
from itertools import accumulate
from operator import indexOf
from typing import Final

# The memory of each part once it is parsed, in bytes.
_CONTAINER_BYTES: Final = 192
_KEY_BYTES: Final = 96
_STRING_BYTES: Final = 64
_NUMBER_BYTES: Final = 112

_CHUNK_BYTES: Final = 65_536
_NO_BRACKETS: Final = bytes(set(range(256)) - set(b"{}[]"))
# Turns an opening bracket into 1, a closing one into -1, and any other byte into 0.
_DEPTH_STEPS: Final = bytes(
    dict(zip(b"{[}]", (1, 1, 255, 255), strict=True)).get(byte, 0) for byte in range(256)
)
_SURROGATE: Final = r"u[dD][89a-fA-F].."
_SURROGATE_PAIR: Final = r"u[dD][89abAB]..\\u[dD][c-fC-F].."
_VALID_ESCAPES: Final = rf"(?>[^\\]++|\\(?:{_SURROGATE_PAIR}|(?!{_SURROGATE}).))*+"
_STRING_OR_BRACKET: Final = r'"(?>[^"\\]++|\\.)*+"|[{}\[\]]'


class JsonText:
    """One JSON value in a larger text. Its parts share that text's memory."""

    def __init__(self, raw: bytes | bytearray, blanked: bytearray, start: int, end: int) -> None:
        self._raw = raw
        self._blanked = blanked
        self.start = start
        self.end = end

    @classmethod
    def scan(cls, raw: bytes | bytearray) -> JsonText:
        return cls(raw, _blank_strings(raw), 0, len(raw))

    def __bytes__(self) -> bytes:
        return bytes(memoryview(self._raw)[self.start : self.end])

    def estimate_parsed_bytes(self) -> int:
        """The memory that the parsed value takes at most, without the characters of its strings."""
        containers = self._count(b"{") + self._count(b"[")
        keys = self._count(b":")
        strings = self._count(b'"') // 2 - keys
        values = 1 + containers + self._count(b",") - self._count(b"{}") - self._count(b"[]")
        numbers = max(values - containers - strings, 0)
        return (
            containers * _CONTAINER_BYTES
            + keys * _KEY_BYTES
            + max(strings, 0) * _STRING_BYTES
            + numbers * _NUMBER_BYTES
        )

    def reaches_depth(self, depth: int) -> bool:
        """Whether it has an object or list at this depth. Its own depth is 1."""
        brackets = self._blanked[self.start : self.end].translate(_DEPTH_STEPS, _NO_BRACKETS)
        return depth in accumulate(memoryview(brackets).cast("b"))

    def is_unicode(self) -> bool:
        r"""Whether it is valid UTF-8, and has no escape of a lone surrogate, such as `\ud800`."""
        try:
            check_utf8(memoryview(self._raw)[self.start : self.end])
        except UnicodeDecodeError:
            return False
        if all(self._raw.find(start, self.start, self.end) < 0 for start in (rb"\ud", rb"\uD")):
            return True  # This is many times as fast as the pattern.
        valid = re.compile(_VALID_ESCAPES.encode())
        return bool(valid.fullmatch(self._raw, self.start, self.end))

    def find(self, *path: str) -> JsonText | None:
        """The object, list or string at a path of keys, or None."""
        if not path:
            return self
        key = re.compile(rb'"%s"\s*:\s*(?=[{\["])' % re.escape(path[0].encode()))
        depth = 0
        position = self.start
        for found in key.finditer(self._raw, self.start, self.end):
            passed = self._blanked[position : found.start()].translate(_DEPTH_STEPS, _NO_BRACKETS)
            depth += passed.count(1) - passed.count(255)
            position = found.start()
            if depth == 1 and self._blanked.startswith(b'"', position):
                return self._read_value(found.end()).find(*path[1:])
        return None

    def list_objects(self) -> Iterator[JsonText]:
        """The objects in this list."""
        position = self.start
        while (start := self._blanked.find(b"{", position, self.end)) >= 0:
            item = self._read_value(start)
            yield item
            position = item.end

    def replace(self, parts: Iterable[JsonText], replacement: bytes) -> JsonText:
        """A copy in which these parts are replaced. The replacement must have no string."""
        raw = bytearray()
        blanked = bytearray()
        position = self.start
        for start, end in sorted((part.start, part.end) for part in parts):
            raw += self._raw[position:start] + replacement
            blanked += self._blanked[position:start] + replacement
            position = end
        raw += memoryview(self._raw)[position : self.end]
        blanked += memoryview(self._blanked)[position : self.end]
        return JsonText(raw, blanked, 0, len(raw))

    def _count(self, token: bytes) -> int:
        return self._blanked.count(token, self.start, self.end)

    def _read_value(self, start: int) -> JsonText:
        """The object, list or string that begins here. If it is not closed, it takes the rest."""
        if self._blanked.startswith(b'"', start):
            end = self._blanked.find(b'"', start + 1, self.end) + 1
            return JsonText(self._raw, self._blanked, start, end or self.end)
        depth = 0
        for position in range(start, self.end, 1024):
            chunk = self._blanked[position : min(position + 1024, self.end)]
            brackets = memoryview(chunk.translate(_DEPTH_STEPS, _NO_BRACKETS)).cast("b")
            if -depth in accumulate(brackets):
                steps = memoryview(chunk.translate(_DEPTH_STEPS)).cast("b")
                end = position + indexOf(accumulate(steps), -depth) + 1
                return JsonText(self._raw, self._blanked, start, end)
            depth += sum(brackets)
        return JsonText(self._raw, self._blanked, start, self.end)


def check_utf8(raw: bytes | memoryview) -> None:
    """Checks in chunks that the bytes are UTF-8.

    Raises UnicodeDecodeError. As one string, the text could take four times its size.
    """
    decoder = codecs.getincrementaldecoder("utf-8")()
    for start in range(0, len(raw), _CHUNK_BYTES):
        end = start + _CHUNK_BYTES
        decoder.decode(raw[start:end], final=end >= len(raw))


def _blank_strings(raw: bytes | bytearray) -> bytearray:
    """The text with a zero for each byte inside a string, so that only its structure remains."""
    blanked = bytearray(len(raw))
    position = 0
    in_string = 0  # 1 if the chunk begins inside a string
    while position < len(raw):
        chunk = bytes(raw[position : position + _CHUNK_BYTES])
        chunk = chunk.replace(b"\\\\", b"__").replace(b'\\"', b"__")
        # An escape that the chunk's end has split goes to the next chunk.
        chunk = chunk.removesuffix(b"\\") or chunk
        # After splitting at quotes, the parts lie alternately outside and inside of strings.
        parts = chunk.split(b'"')
        inside = slice(1 - in_string, None, 2)
        parts[inside] = map(bytes, map(len, parts[inside]))
        blanked[position : position + len(chunk)] = b'"'.join(parts)
        position += len(chunk)
        in_string = (in_string + len(parts) - 1) % 2
    return blanked


def replace_invalid_unicode(raw: bytes) -> bytes:
    """The JSON text, with U+FFFD for each invalid byte and each lone surrogate."""
    chunks = (raw[start : start + _CHUNK_BYTES] for start in range(0, len(raw), _CHUNK_BYTES))
    valid = b"".join(text.encode() for text in codecs.iterdecode(chunks, "utf-8", "replace"))
    until_lone_surrogate = rf"({_VALID_ESCAPES})(?:\\{_SURROGATE})?"
    return re.sub(until_lone_surrogate.encode(), _replace_lone_surrogate, valid)


def _replace_lone_surrogate(found: re.Match[bytes]) -> bytes:
    return found[1] if found.end(1) == found.end() else found[1] + "\ufffd".encode()


def cut_deep_values(text: str, max_depth: int) -> str:
    """The JSON text with `null` for each object or list at this depth."""
    if text.count("{") + text.count("[") < max_depth:
        return text
    parts = []
    start = 0
    depth = 0
    for token in re.finditer(_STRING_OR_BRACKET, text):
        first = text[token.start()]
        if first in "{[":
            depth += 1
            if depth == max_depth:
                parts += [text[start : token.start()], "null"]
        elif first in "}]":
            if depth == max_depth:
                start = token.end()
            depth -= 1
    return "".join([*parts, text[start:]])
