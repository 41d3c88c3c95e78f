"""Writes single steps. Whatever a step overwrites or deletes is saved first."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from copy import deepcopy
from functools import partial
from typing import Final

from countersign.api.names import RBAC
from countersign.cli.kubectl import KubectlError, run_concurrently
from countersign.cli.terminal import style_red, style_yellow
from countersign.features.undo.cli.apply.documents import (
    build_creation,
    build_update,
    hand_over,
    is_created_paused,
    list_address_fallbacks,
    set_old_status,
)
from countersign.features.undo.cli.apply.journal import PlannedWrite, UndoJournal
from countersign.features.undo.cli.apply.owners import Owners
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.dialog import wait_until
from countersign.features.undo.cli.plan.claims import explain_danger_to_claims
from countersign.features.undo.cli.plan.objects import plan_undo_step
from countersign.features.undo.cli.plan.reasons import Cause, Reason, describe_reasons
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.blockers import explain_blocked_deletions
from countersign.features.undo.cli.read.dependents import find_owners_of_claims, read_dependents
from countersign.features.undo.cli.read.live import (
    get_object_or_empty,
    read_live_objects,
    try_reading_live_objects,
)
from countersign.features.undo.history.entry import (
    CREATE,
    DELETE,
    UNDO_FIELD_MANAGER,
    UPDATE,
    ObjectLocation,
)
from countersign.features.undo.history.kinds import is_custom_resource_group
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import (
    Json,
    JsonObject,
    get_mapping,
    get_owner_uids,
    get_string,
    get_uid,
    is_terminating,
)
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_truncated_list

_FIELD_MANAGER_QUERY: Final = f"?fieldManager={UNDO_FIELD_MANAGER}"
_MAX_ATTEMPTS: Final = 8
_BATCH_SIZE: Final = 100
# The API server's error text when another Service has the cluster IP or node port.
_ALREADY_ALLOCATED: Final = "is already allocated"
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
    """`failed` collects the steps that could not be applied, each with its obstacles."""

    def __init__(self, context: Context, journal: UndoJournal, steps: Sequence[UndoStep]) -> None:
        self._cluster = context.cluster
        self._terminal = context.terminal
        self._options = context.options
        self._journal = journal
        self._owners = Owners(context, steps)
        self._written: list[tuple[UndoStep, JsonObject]] = []
        self.failed: dict[ObjectLocation, UndoStep] = {}

    def fail(self, step: UndoStep, *reasons: Reason) -> None:
        self.failed[step.place] = step.skip(*reasons)
        why = describe_reasons(reasons)
        if reasons[0].cause is not Cause.ERROR:
            why = f"{why[:1].upper()}{why[1:]}"
        self._terminal.print_line(
            style_red(f"Not restored: {step.place.display_name}."), f" {why}."
        )

    def drop_failed(self, steps: Iterable[UndoStep]) -> list[UndoStep]:
        return [each for each in steps if each.place not in self.failed]

    def apply(self, steps: Sequence[UndoStep]) -> None:
        for start in range(0, len(steps), _BATCH_SIZE):
            batch = steps[start : start + _BATCH_SIZE]
            saved = self._save(self.drop_failed(batch))
            run_concurrently(*(partial(self._apply_step, each) for each in saved))
            if len(steps) > _BATCH_SIZE:
                self._terminal.print_line(
                    f"Processed {start + len(batch)} of {len(steps)} objects in this stage ..."
                )

    def wait_for_free_names(self, steps: Sequence[UndoStep]) -> list[UndoStep]:
        """Waits for the terminating objects that the steps recreate, and fails those that stay."""
        ending = {each.place for each in steps if each.action is UndoAction.RESTORE and each.live}
        stuck = {each.place: each.live for each in steps if each.place in ending}

        def are_gone() -> bool:
            found = try_reading_live_objects(self._cluster, stuck).found
            stuck.clear()
            stuck.update(
                {place: each for place, each in found.items() if each and is_terminating(each)}
            )
            return not stuck

        names = format_truncated_list(sorted(each.display_name for each in ending), 5)
        explain = partial(explain_blocked_deletions, self._cluster, stuck.values())
        with suppress(CountersignError):
            wait_until(
                self._terminal, are_gone, f"the deletion of {names} is complete", "", explain
            )
        steps = [each._replace(live={}) if each.place in ending else each for each in steps]
        for step in steps:
            if step.place in stuck:
                self.fail(step, Cause.STILL_TERMINATING.of())
        return self.drop_failed(steps)

    def save_for_replacement(self, steps: Sequence[UndoStep]) -> list[UndoStep]:
        """Saves the live objects and all that they own, and returns the steps that delete them.

        If that would lose anything, the steps fail instead. The caller retains the volumes of the
        PVCs among them. Raises KubectlError.
        """
        retained = [get_uid(each.live) for each in steps if each.is_claim]
        for step in (each for each in steps if not each.is_claim):
            owners = find_owners_of_claims(self._cluster, step.place.namespace, ignored=retained)
            if danger := explain_danger_to_claims(step.live, owners):
                return self._refuse_replacement(steps, step, danger)
        try:
            owned = read_dependents(self._cluster, [each.live for each in steps])
        except KubectlError as error:
            if not self._options.accept_loss:
                why = Cause.DEPENDENTS_UNKNOWN.of(str(error))
                return self._refuse_replacement(steps, steps[0], why)
            owned = {}
        live = read_live_objects(self._cluster, (each.place for each in steps))
        doomed = [
            each._replace(action=UndoAction.DELETE, live=live[each.place] or each.live)
            for each in steps
        ]
        others = [
            doomed[0]._replace(place=each, live=owned[each]) for each in owned if each not in live
        ]
        for other in others:
            if other.is_claim:
                return self._refuse_replacement(steps, steps[0], Cause.OWNS_CLAIMS.of())
        unsaved = self._journal.record_writes([(each, DELETE, {}) for each in (*others, *doomed)])
        for step in (*others, *doomed):
            if step.place in unsaved and not self._options.accept_loss:
                return self._refuse_replacement(
                    steps, step, Cause.NOT_SAVED.of(self._journal.fault)
                )
        for other in others:
            self._terminal.print_line(
                f"Deleted with its replaced owner: {other.place.display_name}."
            )
        return doomed

    def _refuse_replacement(
        self, steps: Sequence[UndoStep], culprit: UndoStep, reason: Reason
    ) -> list[UndoStep]:
        for step in steps:
            self.fail(step, Cause.NOT_REPLACED.of(culprit.place.display_name), reason)
        return []

    def delete(self, step: UndoStep) -> None:
        """Deletes the version that was saved. Raises KubectlError."""
        saved = {key: get_string(step.live, "metadata", key) for key in ("uid", "resourceVersion")}
        if step.is_claim:  # Its owner may just have been deleted, and its data is in its volume.
            del saved["resourceVersion"]
        options = {"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": "Background"}
        try:
            self._cluster.send_raw_request(
                "delete", step.place.api_path, {**options, "preconditions": saved}
            )
        except KubectlError as error:
            if not error.is_not_found:
                raise
        self._owners.note(step.place, {})

    def finish(self) -> None:
        """Records the created objects in the history, and restores owners and field managers."""
        created = [each for each in self._written if self._has_created(*each)]
        self._journal.record_writes(
            [(step._replace(live={}), CREATE, made) for step, made in created]
        )
        run_concurrently(*(partial(self._finish_object, *each) for each in self._written))

    def _has_created(self, step: UndoStep, written: JsonObject) -> bool:
        """Whether this undo, or the interrupted one that it finishes, has created the object."""
        if step.action is UndoAction.FINISH:
            return step.recreates and not self._journal.has_history_entry(get_uid(written))
        return bool(step.changes) and get_uid(written) != get_uid(step.live)

    def _save(self, steps: Sequence[UndoStep]) -> list[UndoStep]:
        """Records what the steps will overwrite or delete, and returns those that may proceed."""
        writes: list[PlannedWrite] = []
        for step in steps:
            if step.action is UndoAction.DELETE:
                writes.append((step, DELETE, {}))
            elif step.action in (UndoAction.REVERT, UndoAction.REPLACE):
                writes.append((step, UPDATE, build_update(step)))
        unsaved = self._journal.record_writes(writes)
        for step in (each for each in steps if each.place in unsaved):
            is_loss = step.action is UndoAction.DELETE or step.place.qualified_resource == "secrets"
            if is_loss and not self._options.accept_loss:
                self.fail(step, Cause.NOT_SAVED.of(self._journal.fault))
            else:
                warning = f"Warning: continuing without saving the current version of {step.place.display_name}, so this step cannot be reversed: {self._journal.fault}."
                self._terminal.print_line(style_yellow(warning))
        return self.drop_failed(steps)

    def _apply_step(self, step: UndoStep, attempts: int = _MAX_ATTEMPTS) -> None:
        try:
            if step.action is UndoAction.DELETE:
                self.delete(step)
            elif written := self._write(step):
                self._owners.note(step.place, written)
                self._written.append((step, self._restore_status(step, written)))
        except MALFORMED_DATA_ERRORS:
            self.fail(step, Cause.MALFORMED.of())
        except KubectlError as error:
            if error.is_conflict and attempts:
                self._plan_again(step, attempts - 1)
            elif error.is_rbac_denial:
                self.fail(step, Cause.FORBIDDEN.of(error.answer.splitlines()[-1]))
            else:
                self.fail(step, Cause.ERROR.of(str(error)))

    def _plan_again(self, step: UndoStep, attempts: int) -> None:
        """Somebody else has written the object first, or a retried request was stored after all."""
        try:
            live = get_object_or_empty(self._cluster, step.place.api_path)
        except KubectlError as error:
            self.fail(step, Cause.ERROR.of(str(error)))
            return
        self._owners.note(step.place, live)
        if not step.changes:
            return
        created = step.action is UndoAction.DELETE
        replace = self._options.replace and not step.is_claim
        again = plan_undo_step(step.changes, live, created=created, replace=replace)
        if again.action in (step.action, UndoAction.REPLACE, UndoAction.FINISH):
            for each in self._save([again]):
                self._apply_step(each, attempts)

    def _write(self, step: UndoStep) -> JsonObject | None:
        """None if the step has failed. An update needs the resourceVersion that was saved."""
        if step.action is UndoAction.FINISH:
            return step.live
        if step.action is UndoAction.RESTORE:
            return self._create(step)
        try:
            return self._send("replace", step.place.api_path, build_update(step))
        except KubectlError as error:
            is_immutable = " is invalid" in error.answer and step.action is UndoAction.REPLACE
            if not (is_immutable and step.place.qualified_resource in _RECREATABLE_KINDS):
                raise
        if not self._options.replace:
            self.fail(step, Cause.IMMUTABLE_FIELDS.of())
        elif doomed := self.save_for_replacement([step]):
            self.delete(doomed[0])
            if self.wait_for_free_names([step.take(UndoAction.RESTORE)]):
                return self._create(step)
        return None

    def _create(self, step: UndoStep) -> JsonObject:
        made = build_creation(step, self._owners.build_references(step))
        versions: list[tuple[str, JsonObject]] = [("", made)]
        if step.place.qualified_resource == "services":
            versions += list_address_fallbacks(made)
        for difference, document in versions:
            try:
                written = self._send("create", step.place.collection_path, document)
            except KubectlError as error:
                if _ALREADY_ALLOCATED not in error.answer:
                    raise
                continue
            if difference:
                self._terminal.print_line(
                    f"Service {step.place.namespaced_name} was restored with {difference}, because another Service now uses the original. Update any client that has the original hard-coded."
                )
            return written
        raise KubectlError(
            "Other Services now use its cluster IP or node ports (kubectl get services -A shows which). If their owners can move them to other addresses, run the same command again afterwards."
        )

    def _restore_status(self, step: UndoStep, written: JsonObject) -> JsonObject:
        """It is no failure if the object's controller keeps writing the status itself."""
        status = get_mapping(step.wanted, "status")
        is_wanted = step.recreates and is_custom_resource_group(step.place.group) and status
        if not is_wanted or status == get_mapping(written, "status"):
            return written
        try:
            return self._update(step.place, written, partial(set_old_status, step), "/status")
        except KubectlError as error:
            if not error.is_conflict or is_created_paused(step):
                raise
        return written

    def _finish_object(self, step: UndoStep, written: JsonObject) -> None:
        """An object whose owner has failed keeps our field manager, so the next run finishes it."""
        owners = []
        try:
            if step.recreates and not get_owner_uids(written):
                owners = self._owners.build_references(step)
                if not owners and self.failed.keys() & self._owners.list_places(step):
                    return
            if owners:
                written = self._update(
                    step.place,
                    written,
                    lambda live: live["metadata"].setdefault("ownerReferences", owners),
                )
            self._update(step.place, written, partial(hand_over, step))
        except (KubectlError, *MALFORMED_DATA_ERRORS) as error:
            is_gone = isinstance(error, KubectlError) and error.is_not_found
            if (owners and not get_owner_uids(written)) or is_created_paused(step):
                self.fail(step, Cause.UNFINISHED.of(str(error)))
            elif not is_gone:  # Reading it back reports that.
                warning = f"Restored {step.place.display_name}, but not its field managers. If server-side apply reports a conflict, run the same command again."
                self._terminal.print_line(style_yellow(warning), f" {error}")

    def _update(
        self,
        place: ObjectLocation,
        live: JsonObject,
        edit: Callable[[Json], object],
        subresource: str = "",
    ) -> JsonObject:
        """Controllers write concurrently, so after a conflict this edits their version."""
        attempts = _MAX_ATTEMPTS
        while True:
            document = deepcopy(dict(live))
            edit(document)
            try:
                return self._send("replace", place.api_path + subresource, document)
            except KubectlError as error:
                attempts -= 1
                if not (error.is_conflict and attempts):
                    raise
            live = self._cluster.send_raw_request("get", place.api_path)

    def _send(self, verb: str, path: str, document: JsonObject) -> JsonObject:
        return get_mapping(
            self._cluster.send_raw_request(verb, path + _FIELD_MANAGER_QUERY, document)
        )
