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
