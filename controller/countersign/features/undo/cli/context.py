"""What all stages of one `undo` share."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from countersign.cli.kubectl import KubectlClient
from countersign.cli.terminal import Terminal
from countersign.features.undo.cli.read.history import HistoryStore
from countersign.features.undo.cli.read.records import DeletionRecord


class UndoOptions(NamedTuple):
    """The flags of `undo`."""

    yes: bool = False
    dry_run: bool = False
    created: bool = False
    into_existing: bool = False
    replace: bool = False
    privileged: bool = False
    accept_loss: bool = False
    without: Sequence[str] = ()
    all_deletions: bool = False
    wait: timedelta | None = None
    """How long to wait until the workloads are ready, or None for not at all."""


class Context(NamedTuple):
    cluster: KubectlClient
    terminal: Terminal
    options: UndoOptions
    now: datetime
    history: HistoryStore
    records: Sequence[DeletionRecord]
    """All deletion records, newest first."""
