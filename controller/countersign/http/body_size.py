"""Estimates the size of a JSON body without parsing it."""

from typing import Final

# the estimated memory of one parsed JSON object or list, including the copy that is made to hash it
_CONTAINER_BYTES: Final = 250
_MAX_FAST_COUNT: Final = 50_000
_CHUNK_BYTES: Final = 65_536


def measure_unescaped_json_length(chunk: bytes) -> int:
    """The length, with each six-character escape of a single byte counted as one character.

    The API server writes `<`, `>` and `&` as six characters, so a review may be longer than the
    object.
    """
    return len(chunk) - 5 * chunk.count(b"\\u00")


def estimate_parsed_bytes(body: bytes) -> int:
    """The memory that the body's objects and lists will take.

    The fast count includes brackets in strings. If it is high, an exact count leaves them out.
    """
    count = _count_brackets(body)
    if count > _MAX_FAST_COUNT:
        count = _count_brackets_outside_strings(body)
    return _CONTAINER_BYTES * count


def _count_brackets(body: bytes) -> int:
    return body.count(b"{") + body.count(b"[")


def _count_brackets_outside_strings(body: bytes) -> int:
    unescaped = body.replace(b"\\\\", b"").replace(b'\\"', b"")
    count = 0
    in_string = 0  # 1 if the chunk begins inside a string
    for start in range(0, len(unescaped), _CHUNK_BYTES):
        # After splitting at quotes, the parts lie alternately outside and inside of JSON strings.
        parts = unescaped[start : start + _CHUNK_BYTES].split(b'"')
        count += _count_brackets(b"".join(parts[in_string::2]))
        in_string = (in_string + len(parts) - 1) % 2
    return count
