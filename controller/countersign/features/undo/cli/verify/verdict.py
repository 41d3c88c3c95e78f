"""The verdict, which says how an undo has gone, or how a dry run expects it to go.

The exit status and the last line follow from its findings. To add one, give `FindingReason` a
member, and create an `UndoFinding`. If the plan already shows the problem, collect the finding in
`list_plan_findings`, so that a dry run reports it too, and otherwise in `judge` (both in judge.py).
"""

from collections.abc import Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from countersign.features.undo.cli.plan.notes import NoteReason, Rerun
from countersign.features.undo.history.entry import ObjectLocation


class FindingReason(Enum):
    """The kinds of finding, grouped by the file that mainly reports them."""

    # A step (steps.py)
    NOT_UNDONE = auto()
    STUCK = auto()
    """Finalizers hold a deletion, so steps are skipped (stuck.py)."""
    # What stays lost even if every step succeeds (unrecoverable.py)
    NOT_IN_HISTORY = auto()
    NOT_COMPARED = auto()
    COPY_NOT_RESTORED = auto()
    EVICTED = auto()
    PARTIAL_NAMESPACE = auto()
    DEAD_TOKEN = auto()
    DATA_LOST = auto()
    METADATA_LOST = auto()
    BARE_CLAIM = auto()
    NEW_ADDRESS = auto()
    MAY_BE_MISSED = auto()
    """The selection overlaps a gap in the history (coverage.py)."""
    # What a custom resource's controller may have deleted (custom_resources.py)
    ONLY_MANIFEST = auto()
    ONLY_VALUES = auto()
    OPERATED_DISK = auto()
    ADD_ON = auto()
    # What is outside the plan's namespaces (outside.py)
    OBJECTS_LOST = auto()
    NO_SERVICE = auto()
    WEBHOOK_SILENT = auto()
    UNDEPLOYED = auto()
    """What a Flux or Argo CD object had deployed is missing or unknown (deployed.py)."""
    # What the restored objects need (needs.py)
    NEED_ABSENT = auto()
    ABSENT_FROM_RELEASE = auto()
    NEED_NOT_CHECKED = auto()
    READ_FAILED = auto()
    """It is unknown whether a needed or deployed object exists."""
    # The values of --allow (answers.py)
    UNCLEAR_ANSWER = auto()
    # What a dry run leaves open (apply/trial.py)
    NOT_TRIED = auto()
    # What is left to do (judge.py, restarts.py, others.py)
    NOT_MARKED = auto()
    ONLY_RECORDED = auto()
    STALE_PODS = auto()
    KINDS_NOT_COPIED = auto()
    DISKS_ALONE = auto()
    ALSO_MEANT = auto()
    # Workloads (readiness.py)
    NOT_AWAITED = auto()
    NOT_READY = auto()


NEED_REASONS: Final = (FindingReason.NEED_ABSENT, FindingReason.ABSENT_FROM_RELEASE)


class UndoFinding(NamedTuple):
    """A failure, warning or hint for the user, with what to do about it."""

    reason: FindingReason
    subject: str = ""
    """The names of the objects concerned, or "" if the finding concerns the whole run."""
    description: str = ""
    remedy: str = ""
    more_lines: tuple[str, ...] = ()
    """The lines below the description, such as a list of objects or commands."""
    is_failure: bool = False
    """Whether the finding makes the exit status 1."""
    is_uncertain: bool = False
    """Whether `undo` cannot tell if the loss that this failure describes has happened."""
    rerun: Rerun | None = None
    """The command with which the remedy ends."""
    needs_administrator: bool = False
    """Whether that command is for a cluster administrator."""
    place: ObjectLocation | None = None
    """The object of a step with obstacles. Steps with the same `description` are printed as one."""
    detail: str = ""
    """The part of the explanation that applies only to the step of `place`."""
    arguments: tuple[str, ...] = ()
    """The names that `Rerun.BY_NAME` and `Rerun.EXCEPT` put into the command."""

    @property
    def is_next(self) -> bool:
        """Whether its remedy belongs at the end of the output."""
        return self.is_failure or self.rerun is not None


_TRY_AGAIN: Final = UndoFinding(
    reason=FindingReason.NOT_UNDONE, remedy=NoteReason.ERROR.remedy, rerun=Rerun.SAME
)


class UndoVerdict(NamedTuple):
    findings: Sequence[UndoFinding]
    restored: int
    """The number of objects that were restored or reverted, or that would be."""
    deleted: int = 0
    """The number of objects that the selected changes had created, and that the undo deletes."""
    unchanged: int = 0
    skipped: int = 0
    awaited: int = 0
    """The number of workloads for which `--wait` has waited."""

    @property
    def failures(self) -> list[UndoFinding]:
        return [finding for finding in self.findings if finding.is_failure]

    @property
    def exit_status(self) -> int:
        return 1 if self.failures else 0

    @property
    def next_steps(self) -> list[UndoFinding]:
        """The findings whose remedies end the output.

        A stuck deletion gets the only remedy, since other failures follow from it. Waiting for
        workloads is advised only if nothing else has failed.
        """
        can_wait = FindingReason.NOT_READY
        urgent = [finding for finding in self.failures if finding.reason is not can_wait]
        if not urgent:
            return [finding for finding in self.findings if finding.is_next]
        with_remedy = [finding for finding in urgent if finding.remedy]
        return self.select(FindingReason.STUCK) or with_remedy or [_TRY_AGAIN]

    def select(self, *reasons: FindingReason) -> list[UndoFinding]:
        return [finding for finding in self.findings if finding.reason in reasons]
