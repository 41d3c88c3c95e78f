"""Text formatting that several messages share."""

from collections.abc import Sequence


def format_truncated_list(names: Sequence[str], limit: int) -> str:
    """Join the first `limit` names, and say how many more there are."""
    more = len(names) - limit
    return ", ".join(names[:limit]) + (f" and {more} more" if more > 0 else "")
