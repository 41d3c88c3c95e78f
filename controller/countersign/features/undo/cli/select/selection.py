"""What the user has asked for. plan/joins.py adds what comes with it."""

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
    DELETION = auto()
    """The user has named the one deletion in `Selection.records`."""
    DISKS = auto()
    """The user has named volumes that `retainVolumes: Always` retains, and none of their users."""


class Selection(NamedTuple):
    kind: SelectionKind
    history: History
    changes: Sequence[RecordedChange] = ()
    """The changes that the arguments match, and others of the same objects as evidence."""
    records: Sequence[DeletionRecord] = ()
    """These deletions are restored as a whole."""
    causes: Sequence[HistoryEntry] = ()
    """Each of these deletions is restored with all that `cascades` says it has caused."""
    cascades: Cascades = Cascades(())
    is_gone_again: bool = False
    """Whether the named object is absent. Its effects then return even if they are marked as undone."""
    notes: Sequence[str] = ()
    """They say how the arguments were understood, before anything is awaited."""
    warnings: Sequence[str] = ()
    """They say what the selection leaves out."""
    advice: str = ""
    """It says how to undo what the user may also have meant."""

    # gather.py sets the following fields, once it has waited.
    names: frozenset[str] = frozenset()
    """The NAME arguments."""
    unfinished: Mapping[ObjectLocation, str] = MappingProxyType({})
    """The objects whose deletion Kubernetes does not finish, each with the error."""
    deleted_namespaces: Sequence[HistoryEntry] = ()
    """The deletions of namespaces among the causes and their effects."""

    has_evidence: bool = False
    """Whether it is known when deletions may have been missed (verify/coverage.py)."""
