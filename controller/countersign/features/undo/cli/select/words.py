"""Tells two names from a printed name that was typed without quotes, such as `Secret shop/db`.

The spelling cannot decide it: a Role may be called `Admin`, and a Secret `docs.example.com`.
"""

from functools import cached_property

from countersign.cli.cluster.kubectl import KubectlClient
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.select.scope import read_history_of_names


class RecordedNames:
    """It reads nothing until it is asked. `namespace` is the one in which names are looked up."""

    def __init__(self, cluster: KubectlClient, namespace: str = "") -> None:
        self._cluster = cluster
        self._namespace = namespace
        self._known: dict[str, bool] = {}

    def are_two_names(self, first: str, second: str) -> bool:
        """Whether the history has the first word, but not both as one name. Raises KubectlError."""
        return self._is_recorded(first) and not self._is_recorded(f"{first} {second}")

    @cached_property
    def _reader(self) -> HistoryReader:
        return HistoryReader(self._cluster)

    def _is_recorded(self, name: str) -> bool:
        if name not in self._known:
            wanted = HistoryFilter(namespace=self._namespace, names=[name])
            history = read_history_of_names(self._reader, wanted)
            self._known[name] = any(map(wanted.matches_entry, history.list_entries(history.scope)))
        return self._known[name]
