"""Text formatting that several messages share."""

from collections.abc import Sequence


def format_count(count: int, noun: str) -> str:
    """Such as `1 record` or `2 processes`."""
    plural = f"{noun}es" if noun.endswith("s") else f"{noun}s"
    return f"{count:,} {noun if count == 1 else plural}"


def truncate_list(items: Sequence[str], limit: int, plural: str = "") -> list[str]:
    """The first `limit` items. If there are more, a last item says so: `and 3 more objects`."""
    if len(items) <= limit:
        return list(items)
    return [*items[:limit], f"and {len(items) - limit} more {plural}".rstrip()]


def format_truncated_list(names: Sequence[str], limit: int = 20, separator: str = ", ") -> str:
    """The same in one line: `a, b and 3 more`."""
    shown = truncate_list(names, limit)
    return " ".join([separator.join(shown[:limit]), *shown[limit:]])
