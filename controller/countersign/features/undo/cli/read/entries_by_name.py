"""Finds the entries that a name may match, without comparing the name with every entry.

The list that a bare `undo` prints needs this, because it looks up a name for each row.
"""

from collections import defaultdict
from collections.abc import Sequence

from countersign.features.undo.history.entry import HistoryEntry


class EntriesByName:
    """An index of entries by their own name, that of their undo run, and that of their object."""

    def __init__(self, entries: Sequence[HistoryEntry]) -> None:
        self._entries = entries
        self._positions: defaultdict[str, list[int]] = defaultdict(list)
        for position, entry in enumerate(entries):
            short_name = entry.name.removeprefix("change-")
            for word in (entry.name, short_name, entry.undo_run, entry.place.name):
                if word:
                    self._positions[word].append(position)

    def list_candidates(self, name: str) -> list[HistoryEntry]:
        """Returns at least what `HistoryFilter.matches_name` accepts, in the entries' order."""
        positions: set[int] = set()
        after_slash = name.rpartition("/")[2]  # as in `shop/db`
        after_kind = name.partition(" ")[2]  # as in `Namespace shop`
        for word in (name, after_slash, after_kind):
            positions.update(self._positions.get(word, ()))
        return [self._entries[position] for position in sorted(positions)]
