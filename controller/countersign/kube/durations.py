"""Durations as people write them in our resources and settings: `90s`, `1h30m`, `24h`, `7d`.

Go's notation, as in Kubernetes manifests, plus days, without fractions. The length is limited, so
that adding one to a date cannot overflow.
"""

import re
from datetime import timedelta
from typing import Final

PATTERN: Final = r"^([0-9]{1,5}[dhms]){1,4}$"
"""The syntax of a duration. The pattern works in Python and in the API server (RE2)."""

_WHOLE: Final = re.compile(PATTERN.removesuffix("$") + r"\Z", re.ASCII)
_PART: Final = re.compile(r"([0-9]+)([dhms])", re.ASCII)
_UNITS: Final = {"d": 86_400, "h": 3_600, "m": 60, "s": 1}


def parse_duration(text: str) -> timedelta:
    """Parse a duration such as `1h30m`.

    Raises ValueError with a message for the user if the text is not one.
    """
    if not _WHOLE.match(text):
        raise ValueError(f"{text!r} is not a duration; write it like 90s, 1h30m, 24h or 7d")
    return timedelta(seconds=sum(int(count) * _UNITS[unit] for count, unit in _PART.findall(text)))


def render_duration(duration: timedelta) -> str:
    """Write a duration in its shortest notation, dropping fractions of a second.

    Raises ValueError for a negative duration.
    """
    rest = int(duration.total_seconds())
    if rest < 0:
        raise ValueError(f"a duration cannot be negative: {duration}")
    parts: list[str] = []
    for unit, seconds in _UNITS.items():
        count, rest = divmod(rest, seconds)
        if count:
            parts.append(f"{count}{unit}")
    return "".join(parts) or "0s"
