"""Holds long lists of rules or subjects compressed.

As Python objects, they would take up to thirty times the space that they take in etcd.
"""

import json
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final, override

_MAX_UNPACKED_CHARACTERS: Final = 1024


@dataclass(frozen=True, slots=True)
class Packed[T](Sequence[T]):
    """Builds its items anew for each iteration, one at a time."""

    compressed_lines: bytes
    length: int
    build: Callable[[Any], T]

    @override
    def __len__(self) -> int:
        return self.length

    @override
    def __iter__(self) -> Iterator[T]:
        for line in zlib.decompress(self.compressed_lines).decode().splitlines():
            yield self.build(json.loads(line))

    @override
    def __getitem__(self, index: Any) -> Any:
        return tuple(self)[index]


def pack_if_long[T](values: Iterable[object], build: Callable[[Any], T]) -> Sequence[T]:
    """Return `build(value)` for each distinct JSON value, as a tuple if they are short."""
    lines = dict.fromkeys(map(json.dumps, values))
    if sum(map(len, lines)) <= _MAX_UNPACKED_CHARACTERS:
        return tuple(build(json.loads(line)) for line in lines)
    return Packed(zlib.compress("\n".join(lines).encode(), level=1), len(lines), build)
