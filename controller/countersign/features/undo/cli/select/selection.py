"""Defines what the user has asked `undo` to restore. plan/joins.py adds what comes with that."""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from types import MappingProxyType
from typing import NamedTuple

from countersign.features.undo.cli.read.history import History
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange


class SelectionKind(Enum):
    CHANGES = auto()
    """The arguments select changes or deletions from the history."""
    DELETION = auto()
    """The user has named the one deletion in `Selection.records`."""
    DISKS = auto()
    """The user has named volumes of `retainVolumes: Always`, and no workload that uses them."""


class Selection(NamedTuple):
    """What the arguments mean, with the part of the history that was read to find that out."""

    kind: SelectionKind
    history: History
    changes: Sequence[RecordedChange] = ()
    """The changes that the arguments match, and others of the same objects as evidence."""
    records: Sequence[DeletionRecord] = ()
    """The records of the deletions that are restored as a whole."""
    causes: Sequence[HistoryEntry] = ()
    """The deletions that are restored together with their effects, which `cascades` knows."""
    cascades: Cascades = Cascades(())
    is_gone_again: bool = False
    """Whether the named object is absent. If so, its cascade is restored even if undone before."""
    notes: Sequence[str] = ()
    """Messages on how the arguments were understood. `undo` prints them before it waits."""
    warnings: Sequence[str] = ()
    """Messages on what the selection leaves out."""
    advice: str = ""
    """A message on how to undo what the user may also have meant, or ""."""

    # gather.py sets the following fields, once it has waited for the deletions to finish.
    names: frozenset[str] = frozenset()
    """The NAME arguments."""
    unfinished: Mapping[ObjectLocation, str] = MappingProxyType({})
    """The objects whose deletion Kubernetes does not finish, each with the error."""
    deleted_namespaces: Sequence[HistoryEntry] = ()
    """The deletions of namespaces among the causes and their effects."""

    has_evidence: bool = False
    """Whether the history's gaps are known for all of the selected time (verify/coverage.py)."""
