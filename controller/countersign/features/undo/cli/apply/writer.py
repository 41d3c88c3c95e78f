"""Writes single steps. What a step overwrites or deletes is first saved in the history.

If saving fails, the step either fails too, or goes on with a warning (`is_lost_unless_saved`).

Objects are written under our own field manager, which `hand_over_objects` removes at the very end.
If an object still has it, the next run knows that this one did not finish (`UndoAction.FINISH`).
"""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import batched, count
from typing import Final

from countersign.api.names import RBAC
from countersign.cli.cluster.kubectl import KubectlError, run_concurrently
from countersign.features.undo.cli.apply.documents import (
    build_creation,
    build_update,
    hand_over,
    is_created_paused,
    set_old_status,
)
from countersign.features.undo.cli.apply.journal import PlannedWrite, UndoJournal
from countersign.features.undo.cli.apply.owners import Owners
from countersign.features.undo.cli.apply.pod_security import explain_denied_pods
from countersign.features.undo.cli.apply.quotas import is_quota_denial
from countersign.features.undo.cli.apply.replacement import Replacements, UnsafeReplacementError
from countersign.features.undo.cli.apply.requests import (
    MAX_ATTEMPTS,
    delete_object,
    edit_object,
    write_object,
)
from countersign.features.undo.cli.apply.services import describe_other_values, is_load_balancer
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.dialog import WaitTimeoutError, wait_until
from countersign.features.undo.cli.plan.losses import add_questions, spare_owners_of_data
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.objects import plan_undo_step
from countersign.features.undo.cli.plan.step import JoinReason, UndoAction, UndoStep
from countersign.features.undo.cli.read.blockers import explain_blocked_deletions
from countersign.features.undo.cli.read.dependents import LiveOwnership
from countersign.features.undo.cli.read.live import get_object_or_empty, try_reading_live_objects
from countersign.features.undo.cli.read.presence import Absent, Present, is_server_error
from countersign.features.undo.history.entry import CREATE, DELETE, UPDATE, ObjectLocation
from countersign.features.undo.history.kinds import is_custom_resource_group
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import (
    JsonObject,
    get_mapping,
    get_owner_uids,
    get_uid,
    is_terminating,
)
from countersign.kube.words import format_truncated_list
from countersign.presentation.text import Alert, Caution

_BATCH_SIZE: Final = 100
_MAX_LISTED: Final = 5
_UPDATES: Final = (UndoAction.REVERT, UndoAction.REPLACE)
_RECREATABLE_KINDS: Final = (
    "secrets",
    "configmaps",
    "services",
    f"rolebindings.{RBAC}",
    "deployments.apps",
    "daemonsets.apps",
    "jobs.batch",
)
"""If a field of one of these kinds is immutable, `--replace` deletes and recreates the object."""


class Writer:
    """Writes the steps of one run, and collects in `failed` those that it could not apply."""

    def __init__(self, context: Context, journal: UndoJournal, steps: Sequence[UndoStep]) -> None:
        self._cluster = context.cluster
        self._terminal = context.terminal
        self._options = context.options
        self._exempt = context.reader.store.exempt_finalizers
        self._journal = journal
        self._owners = Owners(context, steps)
        self._written: dict[ObjectLocation, tuple[UndoStep, JsonObject]] = {}
        self._has_recorded_creations = False
        self._total = len([step for step in steps if step.writes])
        self._progress = count(1)
        self.replacements = Replacements(context, journal, self._owners)
        self.failed: dict[ObjectLocation, UndoStep] = {}

    def fail(self, step: UndoStep, *reasons: StepNote) -> None:
        self.failed[step.place] = step.skip(*reasons)

    def drop_failed(self, steps: Iterable[UndoStep]) -> list[UndoStep]:
        return [step for step in steps if step.place not in self.failed]

    def apply(self, steps: Sequence[UndoStep]) -> None:
        """Saves and writes the steps in batches, each batch concurrently.

        It leaves out the objects that it has written already, and those whose steps have failed.
        """

        def apply_and_count(step: UndoStep) -> None:
            self._apply_step(step)
            done = min(next(self._progress), self._total)
            self._terminal.set_progress(f"Applying the plan: {done} of {self._total} objects ...")

        steps = [step for step in steps if step.place not in self._written]
        updates = [step for step in self.drop_failed(steps) if step.action in _UPDATES]
        run_concurrently(*(partial(self._check_pods, step) for step in updates))
        for batch in batched(steps, _BATCH_SIZE, strict=False):
            saved = self._save(self.drop_failed(batch))
            run_concurrently(*(partial(apply_and_count, step) for step in saved))

    def _check_pods(self, step: UndoStep) -> None:
        """Fails the step if Pod Security would deny the pods of the workload that it updates."""
        with suppress(*MALFORMED_DATA_ERRORS):  # `_apply_step` reports a malformed copy.
            if denial := explain_denied_pods(self._cluster, step):
                self.fail(step, denial)

    def wait_for_free_names(self, steps: Sequence[UndoStep]) -> list[UndoStep]:
        """Waits for terminating objects to go, so that the steps can restore their names.

        A step fails if its object is still there after two minutes. Returns the steps that have
        not failed. Those that have waited now have an empty `live`.
        """
        awaited = {step.place for step in steps if step.action is UndoAction.RESTORE and step.live}
        stuck = {step.place: step.live for step in steps if step.place in awaited}

        def are_gone() -> bool:
            for place, live in try_reading_live_objects(self._cluster, stuck).items():
                if isinstance(live, Present) and is_terminating(live.document):
                    stuck[place] = live.document
                elif not is_server_error(live):
                    del stuck[place]
            return not stuck

        names = _name_objects(awaited)
        explain = partial(explain_blocked_deletions, self._cluster, stuck.values())
        with suppress(WaitTimeoutError):
            wait_until(
                self._terminal, are_gone, f"the deletion of {names} is complete", "", explain
            )
        steps = [step._replace(live={}) if step.place in awaited else step for step in steps]
        for step in steps:
            if step.place in stuck:
                self.fail(step, NoteReason.STILL_TERMINATING.of())
        return self.drop_failed(steps)

    def list_begun_replacements(self) -> list[UndoStep]:
        """Returns the steps that create what was deleted for a replacement and is still missing."""
        return self.drop_failed(self.replacements.missing.values())

    def find_unsettled_secrets(self) -> set[ObjectLocation]:
        """Returns the written Secrets that a controller may still change.

        A Secret counts if it was replaced, or if it was restored and had an owner. A restored
        ServiceAccount token does not count, since it always gets a new value.
        """
        secrets = set()
        for place, (step, _) in self._written.items():
            if not place.is_secret:
                continue
            had_owner = step.recreates and bool(get_owner_uids(step.wanted))
            if step.action is UndoAction.REPLACE or (had_owner and not step.is_token):
                secrets.add(place)
        return secrets

    def report_unfinished_replacements(self) -> None:
        for place in sorted(self.replacements.missing):
            line = f"Deleted for its replacement, and not created again: {place.display_name}."
            self._terminal.print_line(Alert(line))

    def record_creations(self) -> None:
        """Records the created objects in the history, once, so that this undo can be reversed."""
        if self._has_recorded_creations:
            return
        self._terminal.set_progress("Recording the restored objects in the history ...")
        creations: list[PlannedWrite] = []
        for step, written in self._written.values():
            if self._has_created(step, written):
                creations.append(PlannedWrite(step._replace(live={}), CREATE, written))
        self._has_recorded_creations = True
        unrecorded = self._journal.record_writes(creations)
        if unrecorded and self._journal.has_saved:  # A run that saved nothing offers no reversal.
            warning = (
                f"Warning: reversing this undo might not delete {_name_objects(unrecorded)}: "
                f"{self._journal.fault}."
            )
            self._terminal.print_line(Caution(warning))

    def hand_over_objects(self) -> None:
        """Gives the written objects back to their owners and field managers."""
        numbers = count(1)

        def finish_and_count(step: UndoStep, written: JsonObject) -> None:
            self._finish_object(step, written)
            counts = f"{next(numbers)} of {len(self._written)}"
            self._terminal.set_progress(f"Restoring owners and field managers: {counts} ...")

        run_concurrently(*(partial(finish_and_count, *pair) for pair in self._written.values()))

    def _has_created(self, step: UndoStep, written: JsonObject) -> bool:
        """Whether `undo` has created the object, and has yet to record that in the history."""
        if NoteReason.GETS_OWNER in step.note_reasons:  # It existed, and only gets its owner back.
            return False
        if step.action is UndoAction.FINISH:  # The interrupted run may have recorded it already.
            return step.recreates and not self._journal.has_history_entry(get_uid(written))
        return get_uid(written) != get_uid(step.live)

    def _save(self, steps: Sequence[UndoStep]) -> list[UndoStep]:
        """Records what the steps will overwrite or delete, and returns those that may proceed."""
        unsaved = self._journal.record_writes(list_overwrites(steps))
        for step in steps:
            if step.place not in unsaved:
                continue
            if is_lost_unless_saved(step) and not self._options.accept_loss:
                self.fail(step, NoteReason.NOT_SAVED.of(self._journal.fault))
            elif self._journal.may_write:  # Otherwise the user was warned with the plan.
                warning = (
                    "Warning: continuing without saving "
                    f"the current version of {step.place.display_name}, "
                    f"so this step cannot be reversed: {self._journal.fault}."
                )
                self._terminal.print_line(Caution(warning))
        return self.drop_failed(steps)

    def _apply_step(self, step: UndoStep, attempts: int = MAX_ATTEMPTS) -> None:
        """Deletes or writes one object. A conflict is retried, and other errors fail the step."""
        try:
            if step.action is UndoAction.DELETE:
                delete_object(self._cluster, step)
                self._remember(step.place, {})
            elif written := self._write(step):
                self._remember(step.place, written)
                self._written[step.place] = (step, self._restore_status(step, written))
                if step.reason in (JoinReason.NAMESPACE_OF_DISK, JoinReason.NAMESPACE_OF_OBJECT):
                    # After Ctrl-C, the next run would have no step that finishes this namespace.
                    self._finish_object(step, written)
        except UnsafeReplacementError as error:
            self.fail(step, *error.reasons)
        except MALFORMED_DATA_ERRORS:
            self.fail(step, NoteReason.MALFORMED.of())
        except KubectlError as error:
            if error.is_conflict and attempts:
                self._plan_again(step, attempts - 1)
            else:
                self.fail(step, explain_error(error))

    def _remember(self, place: ObjectLocation, live: JsonObject) -> None:
        """Remembers that `live` is the object at `place`. It is empty if there is none."""
        self._owners.remember(place, live)
        if live and not is_terminating(live):
            self.replacements.missing.pop(place, None)

    def _plan_again(self, step: UndoStep, attempts: int) -> None:
        """After a conflict, plans the step against the object as it is now, and applies that.

        Somebody else has written the object first, or a retried request was stored after all. The
        new step is applied only if it has the same action, or is a REPLACE or a FINISH. Otherwise
        nothing is written, and reading the object back judges the result (verify/steps.py).
        If the new step may do harm (its `question`) that the user has not accepted, it fails.
        """
        try:
            live = get_object_or_empty(self._cluster, step.place.api_path)
        except KubectlError as error:
            self.fail(step, NoteReason.ERROR.of(str(error)))
            return
        self._remember(step.place, live)
        if not step.changes:  # It was to create a bare namespace, and any namespace will do.
            return
        deletes_new = step.action is UndoAction.DELETE
        replace = self._options.replace and not step.is_claim  # Only binding.py replaces PVCs.
        again = plan_undo_step(
            step.changes, live, created=deletes_new, replace=replace, exempt=self._exempt
        )
        ownership = LiveOwnership(self._cluster)
        [again] = spare_owners_of_data(ownership, [again], self._exempt)
        [again] = add_questions(ownership, [again], self._exempt)
        is_same = again.question == step.question and again.question_values == step.question_values
        is_answered = is_same or self._options.is_allowed(step.place)
        if again.question and not is_answered:
            self.fail(step, again.question)
        elif again.action in (step.action, UndoAction.REPLACE, UndoAction.FINISH):
            for saved in self._save([again]):
                self._apply_step(saved, attempts)

    def _write(self, step: UndoStep) -> JsonObject | None:
        """Creates or updates the object, and returns it. Returns None if the step has failed.

        An update carries the resourceVersion that was saved, so it overwrites nothing unsaved. If
        an immutable field prevents a REPLACE, `--replace` deletes the object and creates it again.
        """
        if step.action is UndoAction.FINISH:
            return step.live
        if step.action is UndoAction.RESTORE:
            return self._create(step)
        try:
            return self._send("replace", step, build_update(step))
        except KubectlError as error:
            if not needs_recreation(step, error):
                raise
        if not self._options.replace:
            self.fail(step, NoteReason.IMMUTABLE_FIELDS.of())
            return None
        self.replacements.delete(self.replacements.prepare([step]))
        if not self.wait_for_free_names([step.take(UndoAction.RESTORE)]):
            return None
        return self._create(step)

    def _create(self, step: UndoStep) -> JsonObject:
        """Creates the object. If we have deleted its predecessor, it retries a quota's denial.

        A ResourceQuota goes on counting a deleted object for a moment. After two minutes, one last
        attempt raises the API server's own error.
        """
        document = build_creation(step, self._owners.build_references(step))
        if step.place not in self.replacements.missing:
            return self._send("create", step, document)
        created: list[JsonObject] = []

        def is_created() -> bool:
            try:
                created.append(self._send("create", step, document))
            except KubectlError as error:
                if not is_quota_denial(error.status):
                    raise
            return bool(created)

        description = f"the ResourceQuota has room for {step.place.display_name} again"
        with suppress(WaitTimeoutError):
            wait_until(self._terminal, is_created, description, "")
            return created[0]
        return self._send("create", step, document)

    def _send(self, verb: str, step: UndoStep, document: JsonObject) -> JsonObject:
        """Writes and returns the object. Tells the user if a Service has got other addresses."""
        written = write_object(self._cluster, verb, step.place, document)
        if step.place.qualified_resource != "services":
            return written
        if changes := list(describe_other_values(step.wanted, written)):
            why = "another Service now uses the original"
            if verb == "replace":
                why = "the live Service cannot get the original back"
            self._terminal.print_line(
                f"Service {step.place.namespaced_name} was restored with {' and '.join(changes)}, "
                f"because {why}. "
                "Update any client that has the original hard-coded."
            )
        return written

    def _restore_status(self, step: UndoStep, written: JsonObject) -> JsonObject:
        """Gives a recreated custom resource its old status, and returns the object.

        Repeated conflicts are no failure: they show that its controller writes the status itself.
        The exception is an object that was created paused, whose controller needs the old status.
        """
        status = get_mapping(step.wanted, "status")
        needs_status = step.recreates and is_custom_resource_group(step.place.group) and status
        if not needs_status or status == get_mapping(written, "status"):
            return written
        try:
            edit = partial(set_old_status, step)
            return edit_object(self._cluster, step.place, written, edit, "/status")
        except KubectlError as error:
            if not error.is_conflict or is_created_paused(step):
                raise
        return written

    def _finish_object(self, step: UndoStep, written: JsonObject) -> None:
        """Adds the ownerReferences that the object still lacks, and restores its field managers.

        An object may have been created before its owner. If the owner's step has failed, and the
        object has no other owner, it keeps our field manager, so that the next run finishes it.
        """
        owners = []
        try:
            if step.recreates and not get_owner_uids(written):
                owners = self._owners.build_references(step)
                if not owners and self._has_failed_owner(step):
                    return
            if owners:
                written = edit_object(
                    self._cluster,
                    step.place,
                    written,
                    lambda live: live["metadata"].setdefault("ownerReferences", owners),
                )
            edit_object(self._cluster, step.place, written, partial(hand_over, step))
        except (KubectlError, *MALFORMED_DATA_ERRORS) as error:
            # The step fails only if the error leaves the object without its owner, or paused.
            is_gone = isinstance(error, KubectlError) and error.is_not_found
            is_unfinished = (owners and not get_owner_uids(written)) or is_created_paused(step)
            if is_unfinished and self._was_deleted(step.place, written):
                self.fail(step, NoteReason.DELETED_AGAIN.of())
            elif is_unfinished:
                self.fail(step, NoteReason.UNFINISHED.of(str(error)))
            elif not is_gone:  # verify/steps.py reports an object that is gone again.
                warning = (
                    f"Restored {step.place.display_name}, but not its field managers. "
                    "If server-side apply reports a conflict, run the same command again."
                )
                self._terminal.print_lines(Caution(warning), f" {error}")

    def _has_failed_owner(self, step: UndoStep) -> bool:
        return any(place in self.failed for place in self._owners.list_places(step))

    def _was_deleted(self, place: ObjectLocation, written: JsonObject) -> bool:
        """Whether a new read shows that the object is gone. A write's error 404 is no proof."""
        live = try_reading_live_objects(self._cluster, [place])[place]
        if isinstance(live, Present):
            return get_uid(live.document) != get_uid(written)
        return isinstance(live, Absent)


def _name_objects(places: Iterable[ObjectLocation]) -> str:
    return format_truncated_list(sorted(place.display_name for place in places), _MAX_LISTED)


def overwrites(step: UndoStep) -> bool:
    return step.action is UndoAction.DELETE or step.action in _UPDATES


def list_overwrites(steps: Sequence[UndoStep]) -> list[PlannedWrite]:
    """Returns the deletions and updates among the steps, as the journal records them."""
    writes: list[PlannedWrite] = []
    for step in steps:
        if step.action is UndoAction.DELETE:
            writes.append(PlannedWrite(step, DELETE, {}))
        elif step.action in _UPDATES:
            writes.append(PlannedWrite(step, UPDATE, build_update(step)))
    return writes


def is_lost_unless_saved(step: UndoStep) -> bool:
    """Whether the step must fail if the live object cannot be saved, without `--accept-loss`.

    That holds for deletions and for Secrets. Other steps go on with a warning.
    """
    return step.action is UndoAction.DELETE or step.place.is_secret


def explain_error(error: KubectlError) -> StepNote:
    """Returns the obstacle for a request that has failed."""
    if error.is_rbac_denial:
        return NoteReason.FORBIDDEN.of(error.answer.splitlines()[-1])
    # Cut off the object's name, so that the report can group all that one quota or policy denies.
    return NoteReason.ERROR.of(re.sub(r'^.*?" is forbidden: ', "", str(error)))


def needs_recreation(step: UndoStep, error: KubectlError) -> bool:
    """Whether an update has failed for an immutable field, and the object may be deleted instead.

    The error must name a field, since an admission policy's denial can have the same HTTP status.
    A Service with a load balancer is never deleted, because that would release its address.
    """
    if step.action is not UndoAction.REPLACE or is_load_balancer(step.live):
        return False
    return bool(error.status.invalid_fields) and step.place.qualified_resource in _RECREATABLE_KINDS
