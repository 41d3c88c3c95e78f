"""Estimates how much memory a body will take, before it is parsed."""

from typing import Final

_CONTAINER: Final = 250  # bytes of a parsed object or list, with what is made of it for a digest
_FEW: Final = 50_000
_PIECE: Final = 65_536


def text_size(piece: bytes) -> int:
    """The length, with each escape counted as one character.

    The API server writes `<`, `>` and `&` as six characters, so a review may be longer than the
    object.
    """
    return len(piece) - 5 * piece.count(b"\\u00")


def parsed_size(body: bytes) -> int:
    """The memory for the objects and lists in a body.

    The fast count includes brackets in strings; if it is high, the exact count leaves them out.
    """
    opened = _opened(body)
    return _CONTAINER * (opened if opened <= _FEW else _opened_outside_strings(body))


def _opened(body: bytes) -> int:
    return body.count(b"{") + body.count(b"[")


def _opened_outside_strings(body: bytes) -> int:
    plain, opened, within = body.replace(b"\\\\", b"").replace(b'\\"', b""), 0, 0
    for start in range(0, len(plain), _PIECE):
        parts = plain[start : start + _PIECE].split(b'"')  # outside and within, by turns
        opened += _opened(b"".join(parts[within::2]))
        within = (within + len(parts) - 1) % 2
    return opened
