"""What is to come back. Every source produces this one type."""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from types import MappingProxyType
from typing import NamedTuple

from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange


class SelectionKind(Enum):
    """What the user has asked for."""

    CHANGES = auto()
    DELETION = auto()
    """The one deletion in `Selection.records`."""
    DISKS = auto()
    """Volumes that `retainVolumes: Always` has retained, without the objects that used them."""


class Recorded(NamedTuple):
    """The deletions in a namespace, or in all if it is "", and those that the user means."""

    namespace: str
    cascades: Cascades
    causes: Sequence[HistoryEntry] = ()
    """Each is restored with all that it caused."""
    is_gone_again: bool = False
    """Whether what an earlier undo restored of them has been deleted with the named object."""


class Selection(NamedTuple):
    subject: SelectionKind
    changes: Sequence[RecordedChange]
    records: Sequence[DeletionRecord]
    """The deletions that are restored as a whole."""
    unfinished: Mapping[ObjectLocation, str] = MappingProxyType({})
    """The objects whose deletion Kubernetes does not finish, each with the error."""
    advice: str = ""
    """How to undo what the user may also have meant."""
    evicted: Sequence[str] = ()
    """The users of whose selected changes the history may have evicted a part."""
    partial_namespaces: Sequence[str] = ()
    """The deleted namespaces of whose contents the history has missed a part."""

    recorded: Recorded | None = None
    """None if the selection did not need the entries of `recordDeletions: Always`."""
    notes: Sequence[str] = ()
    warnings: Sequence[str] = ()
    """These two say how the arguments were understood, before anything is awaited."""

    @property
    def has_always_recorded(self) -> bool:
        return any(each.entry.always and each.selected for each in self.changes)
