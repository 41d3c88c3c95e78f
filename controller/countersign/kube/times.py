"""Times, always in UTC.

`render_…` writes for programs: RFC 3339 (`2026-11-22T21:00:00Z`), as the API server writes
creationTimestamp. `format_…` writes for people: `2026-11-22 21:00:00 UTC`, or only the day.
"""

import re
from datetime import UTC, date, datetime
from typing import Final

PATTERN: Final = r"^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z$"

EXAMPLE: Final = "such as 2027-11-01T00:00:00Z"

MAX_TIME_LENGTH: Final = 64
"""The maximum length of a time field.

It is long enough for wrong notations, so that people get a better error than "too long".
"""

_WHOLE: Final = re.compile(PATTERN.removesuffix("$") + r"\Z", re.ASCII)

# `fromisoformat` accepts far more. It reads 18.30 as a fraction of a second after 18:00, 18-15 as
# 18:00 in a distant time zone, and 2026-12-24+01:00 as one o'clock.
_DAY: Final = "[0-9]{4}-([0-9]{2}-[0-9]{2}|W[0-9]{2}(-[1-7])?)"
_ZONE_HOURS: Final = "[-+](0[0-9]|1[0-4])"
_ZONE: Final = f"Z|{_ZONE_HOURS}:?(00|30|45)"
_CLOCK: Final = (
    f"[0-9]{{2}}(:?[0-9]{{2}})?( ?({_ZONE}))?"
    f"|[0-9]{{2}}:?[0-9]{{2}}:?[0-9]{{2}}([.,][0-9]+)?( ?({_ZONE}|{_ZONE_HOURS}))?"
)
# For example: 2026-12-24, 2026-12-24T18:00, 2026-12-24 18:00:30Z or 2026-12-24T18:00+01:00
_TYPED_TIME: Final = f"{_DAY}([T_ ]({_CLOCK}))?"


def parse_time(text: str) -> datetime:
    """Parse a time such as `2026-11-22T21:00:00Z`.

    Raises ValueError with a message for the user for any other format, or an impossible date.
    """
    if not _WHOLE.match(text):
        raise ValueError(f"{text!r} is not a time in UTC; write it like 2026-11-22T21:00:00Z")
    try:
        return datetime.fromisoformat(text)
    except ValueError as error:
        raise ValueError(f"{text!r} is no date: {error}") from error


def parse_optional_time(text: str) -> datetime | None:
    """Parses a time. Returns None if the text is empty, or if `parse_time` rejects it."""
    try:
        return parse_time(text)
    except ValueError:
        return None


def parse_typed_time(text: str) -> datetime:
    """Parses an ISO 8601 date or time as a user has typed it, with or without a zone.

    Raises ValueError, also if the user could have meant another time.
    """
    text = text.upper().replace(" UTC", "Z")
    if not re.fullmatch(_TYPED_TIME, text):
        raise ValueError(text)
    return datetime.fromisoformat(text)


def render_time(time: datetime) -> str:
    """Write a time for programs, in RFC 3339 and whole seconds: `2026-11-22T21:00:00Z`.

    Raises ValueError if it has no time zone.
    """
    if time.tzinfo is None:
        raise ValueError("the time has no time zone; use UTC")
    return time.astimezone(UTC).replace(microsecond=0, tzinfo=None).isoformat() + "Z"


def render_time_microseconds(moment: datetime) -> str:
    """Write a time in RFC 3339, in UTC and to the microsecond."""
    return moment.astimezone(UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")


def format_time(time: datetime) -> str:
    """Write a time for people: `2026-11-22 21:00:00 UTC`. With seconds, no deadline is rounded."""
    return render_time(time).replace("T", " ").replace("Z", " UTC")


def format_stored_time(text: str) -> str:
    """Format the value of a time field. Text that is not such a time is returned as it is."""
    time = parse_optional_time(text)
    if time is None:
        return text
    return format_time(time)


def format_day(day: date) -> str:
    return f"{day.year:04}-{day.month:02}-{day.day:02}"
