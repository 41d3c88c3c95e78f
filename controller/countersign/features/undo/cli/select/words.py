"""Decides whether two words on the command line are one name or two.

`undo` prints names such as `Secret shop/db`, which users may type without quotes. Spelling cannot
show whether the first word is a kind: a Role may be called `Admin`, and a Secret
`docs.example.com`. So this module looks the words up in the history.
"""

from functools import cached_property

from countersign.cli.cluster.kubectl import KubectlClient
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.select.scope import read_history_of_names


class RecordedNames:
    """Looks up names in the history, within `namespace` if given. It reads only when asked."""

    def __init__(self, cluster: KubectlClient, namespace: str = "") -> None:
        self._cluster = cluster
        self._namespace = namespace
        self._cache: dict[str, bool] = {}

    def are_two_names(self, first: str, second: str) -> bool:
        """Whether `first` is a recorded name, and `first second` is not. Raises KubectlError."""
        return self._is_recorded(first) and not self._is_recorded(f"{first} {second}")

    @cached_property
    def _reader(self) -> HistoryReader:
        return HistoryReader(self._cluster)

    def _is_recorded(self, name: str) -> bool:
        if name not in self._cache:
            history_filter = HistoryFilter(namespace=self._namespace, names=[name])
            history = read_history_of_names(self._reader, history_filter)
            entries = history.list_entries(history.scope)
            self._cache[name] = any(history_filter.matches_entry(entry) for entry in entries)
        return self._cache[name]
