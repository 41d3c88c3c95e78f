"""What all stages of one `undo` share."""

from collections.abc import Container, Mapping, Sequence
from datetime import datetime, timedelta
from types import MappingProxyType
from typing import NamedTuple

from countersign.cli.cluster.kubectl import KubectlClient
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.read.history_filter import is_name_of_object
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.history.entry import ObjectLocation


class UndoOptions(NamedTuple):
    """The flags of `undo`."""

    yes: bool = False
    dry_run: bool = False
    created: bool = False
    into_existing: bool = False
    replace: bool = False
    privileged: bool = False
    accept_loss: bool = False
    finish_deletions: bool = False
    without: Sequence[str] = ()
    """The values of `--except`."""
    allow: Sequence[str] = ()
    all_deletions: bool = False
    wait: timedelta | None = None
    """How long to wait until the workloads are ready, or None for not at all."""
    short_names: Mapping[str, Container[str]] = MappingProxyType({})
    """The resources that each of the cluster's short names, such as `sts`, stands for."""

    def is_excepted(self, place: ObjectLocation) -> bool:
        return any(self.is_named_by(name, place) for name in self.without)

    def is_allowed(self, place: ObjectLocation) -> bool:
        return any(self.is_named_by(name, place) for name in self.allow)

    def is_named_by(self, name: str, place: ObjectLocation) -> bool:
        """Whether a value of `--except` or `--allow` means the object.

        For example, `sts/db`, `shop/db` and `StatefulSet shop/db` all mean the same one.
        """
        kind, _, rest = name.partition("/")
        is_short = place.qualified_resource in self.short_names.get(kind.lower(), ())
        return is_name_of_object(name, place) or (is_short and rest == place.name)


class Context(NamedTuple):
    """The cluster, the terminal and the flags of one run."""

    cluster: KubectlClient
    terminal: Terminal
    options: UndoOptions
    now: datetime
    reader: HistoryReader
    """Reads the history. The entries read so far are in `Selection.history` or `Plan.history`."""
    records: Sequence[DeletionRecord]
    """All deletion records, newest first."""
