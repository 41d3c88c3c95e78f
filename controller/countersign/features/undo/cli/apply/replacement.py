"""The one place where `undo` deletes live objects in order to create their old versions.

`--replace` needs that where an update cannot work, as for a PVC or an immutable Secret. Nothing is
deleted until the API server has accepted each creation in a dry run, and the objects and their
dependents are saved in the history. With `--accept-loss`, saving them may fail.
"""

from collections.abc import Sequence
from contextlib import suppress

from countersign.cli.cluster.kubectl import KubectlError, run_concurrently
from countersign.features.undo.cli.apply.documents import build_creation
from countersign.features.undo.cli.apply.journal import PlannedWrite, UndoJournal
from countersign.features.undo.cli.apply.owners import Owners
from countersign.features.undo.cli.apply.pod_security import explain_denied_pods
from countersign.features.undo.cli.apply.quotas import fits_quota_without
from countersign.features.undo.cli.apply.requests import MAX_ATTEMPTS, delete_object, write_object
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.plan.volumes import find_claims_lost_by_replacing
from countersign.features.undo.cli.read.dependents import read_dependents
from countersign.features.undo.cli.read.live import get_object_or_empty, read_live_objects
from countersign.features.undo.cli.read.presence import select_present
from countersign.features.undo.history.entry import DELETE, ObjectLocation
from countersign.kube.document import get_uid


class UnsafeReplacementError(Exception):
    """A check has stopped a replacement before anything was deleted. `reasons` say why."""

    def __init__(self, culprit: UndoStep, reason: StepNote) -> None:
        super().__init__()
        self.reasons = (NoteReason.NOT_REPLACED.of(culprit.place), reason)


class Replacements:
    """Deletes the objects that one run replaces. Call `prepare`, and then `delete`."""

    def __init__(self, context: Context, journal: UndoJournal, owners: Owners) -> None:
        self._cluster = context.cluster
        self._terminal = context.terminal
        self._accepts_loss = context.options.accept_loss
        self._is_dry_run = context.options.dry_run
        self._journal = journal
        self._owners = owners
        self.missing: dict[ObjectLocation, UndoStep] = {}
        """The objects that we have deleted and that are not back yet, with steps to create them."""

    def prepare(self, steps: Sequence[UndoStep]) -> list[UndoStep]:
        """Checks the replacement, saves the live objects, and returns steps that delete them.

        The caller retains the volumes of the PVCs among them. Raises UnsafeReplacementError and
        KubectlError.
        """
        if danger := find_claims_lost_by_replacing(self._cluster, steps):
            raise UnsafeReplacementError(*danger)
        for step in steps:
            self._try_creation(step)
            if denial := explain_denied_pods(self._cluster, step.take(UndoAction.REPLACE)):
                raise UnsafeReplacementError(step, denial)
        live = select_present(read_live_objects(self._cluster, (step.place for step in steps)))
        deletions = [
            step._replace(action=UndoAction.DELETE, live=live.get(step.place, step.live))
            for step in steps
        ]
        dependents = self._list_dependents(deletions)
        self._save([*dependents, *deletions])
        heading = "Would be deleted" if self._is_dry_run else "Deleted"
        for dependent in dependents:
            self._terminal.print_line(
                f"{heading} with its replaced owner: {dependent.place.display_name}."
            )
        return deletions

    def delete(self, deletions: Sequence[UndoStep]) -> None:
        """Deletes the live objects, one after the other. Raises KubectlError.

        If a dry run denies one of the deletions, that one is sent first, and its error stops the
        rest before anything is deleted. It is sent for real because it may need an approval, and
        Countersign opens no change request for a dry run.
        """
        ordered = list(deletions)
        if len(deletions) > 1:
            ordered.sort(key=self._may_delete)  # False sorts first.

        def delete_all() -> None:
            for step in ordered:
                self._delete(step)

        run_concurrently(delete_all)  # Ctrl-C does not interrupt a worker thread.

    def _try_creation(self, step: UndoStep) -> None:
        """Raises UnsafeReplacementError unless a dry run shows that the old version is accepted.

        The live object still exists, so two errors count as accepted: AlreadyExists, which comes
        only after admission, and the denial of a quota that has room once that object is gone.
        """
        document = build_creation(step, self._owners.build_references(step))
        try:
            write_object(self._cluster, "create", step.place, document, dry_run=True)
        except KubectlError as error:
            is_accepted = error.status.reason == "AlreadyExists"
            if not (is_accepted or fits_quota_without(error.status, step.live)):
                raise UnsafeReplacementError(step, NoteReason.NOT_ACCEPTED.of(str(error))) from None

    def _list_dependents(self, deletions: Sequence[UndoStep]) -> list[UndoStep]:
        """Returns a step for each object that the garbage collector would delete with these."""
        try:
            owned = read_dependents(self._cluster, [step.live for step in deletions])
        except KubectlError as error:
            if self._accepts_loss:
                return []
            reason = NoteReason.DEPENDENTS_UNKNOWN.of(str(error))
            raise UnsafeReplacementError(deletions[0], reason) from None
        for step in deletions:
            owned.pop(step.place, None)
        # A dependent has no step in the plan. To be saved, it borrows the first deletion's.
        dependents = [deletions[0]._replace(place=place, live=owned[place]) for place in owned]
        if claims := [step.place.namespaced_name for step in dependents if step.is_claim]:
            raise UnsafeReplacementError(deletions[0], NoteReason.LOSES_CLAIMS.of(claims))
        return dependents

    def _save(self, steps: Sequence[UndoStep]) -> None:
        unsaved = self._journal.record_writes([PlannedWrite(step, DELETE, {}) for step in steps])
        for step in steps:
            if step.place in unsaved and not self._accepts_loss:
                raise UnsafeReplacementError(step, NoteReason.NOT_SAVED.of(self._journal.fault))

    def _may_delete(self, step: UndoStep) -> bool:
        with suppress(KubectlError):
            delete_object(self._cluster, step, dry_run=True)
            return True
        return False

    def _delete(self, step: UndoStep) -> None:
        """Deletes one object. If it has changed, as in its status, saves it again and retries."""
        for attempts_left in reversed(range(MAX_ATTEMPTS)):
            try:
                delete_object(self._cluster, step)
                break
            except KubectlError as error:
                if not (error.is_conflict and attempts_left):
                    raise
                live = get_object_or_empty(self._cluster, step.place.api_path)
                if get_uid(live) != get_uid(step.live):
                    raise
                step = step._replace(live=live)
                unsaved = self._journal.record_writes([PlannedWrite(step, DELETE, {})])
                if unsaved and not self._accepts_loss:
                    raise
        self._owners.remember(step.place, {})
        self.missing[step.place] = step.take(UndoAction.RESTORE)
