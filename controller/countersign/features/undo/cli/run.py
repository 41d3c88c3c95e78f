"""Runs the stages of an undo in order.

It restores the namespaces, revokes the old approvals, restores the PVCs with their old volumes, and
then restores all other objects.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from countersign.api.names import ANNOTATION_CREATED_BY, OWN_WORK_PREFIX, PERSON_PREFIX
from countersign.cli.kubectl import KubectlClient, KubectlError
from countersign.cli.terminal import Terminal, style_yellow
from countersign.features.undo.cli.data_owners import spare_owners_of_pvcs
from countersign.features.undo.cli.history_reader import HistoryStore
from countersign.features.undo.cli.live_objects import (
    LiveObjects,
    get_object_or_empty,
    list_all_pages,
    read_live_objects,
    try_reading_live_objects,
)
from countersign.features.undo.cli.restore_claims import (
    annotate_restore_namespaces,
    delete_conflicting_pvcs,
    restore_pvcs,
    uses_pvc,
)
from countersign.features.undo.cli.restore_objects import ObjectRestorer
from countersign.features.undo.cli.retained_records import (
    DeletionRecord,
    get_existing_objects,
    get_visible_targets,
    is_terminating,
    prompt_user,
    revoke_deletion_approvals,
    wait_until,
)
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.helm import (
    adjust_steps_for_release,
    identify_release,
    select_new_records,
    skip_reinstalled_releases,
)
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.plan import (
    WRITE_ACTIONS,
    UndoAction,
    UndoStep,
    has_all_wanted_fields,
    plan_undo,
    plan_undo_step,
)
from countersign.kube.document import JsonObject, get_list, get_name, get_string, get_uid
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time
from countersign.presentation.change_requests import format_short_duration

_COMING = (*WRITE_ACTIONS, UndoAction.DIFFERS)
_RETRY_REMEDY = "Use `kubectl describe` to see what blocks the deletion, such as a finalizer. Then run the same command again."


class UndoOptions(NamedTuple):
    """The flags of `undo`."""

    yes: bool = False
    created: bool = False
    into_existing: bool = False
    replace: bool = False
    privileged: bool = False
    accept_loss: bool = False
    without: Sequence[str] = ()


def require_confirmation(terminal: Terminal, question: str, non_interactive_flag: str) -> None:
    """Raises CountersignError unless the user answers yes."""
    if prompt_user(terminal, f"{question} [y/N] ", non_interactive_flag).lower() not in (
        "y",
        "yes",
    ):
        raise CountersignError("Cancelled. Nothing was changed.")


def wait_until_deleted(
    cluster: KubectlClient, terminal: Terminal, deletion_record: DeletionRecord
) -> None:
    """Waits until the deletion is complete, because only then has the history recorded all of it.

    Raises CountersignError.
    """
    uid, claims = (
        get_string(deletion_record.target, "uid"),
        [
            each.entry.place
            for each in deletion_record.unpack_saved_pvcs()
            if each.entry.place.qualified_resource == CLAIMS
        ],
    )
    if deletion_record.resource == CLAIMS:
        _check_no_pod_uses_pvcs(
            cluster,
            [
                place
                for place, each in read_live_objects(cluster, claims).items()
                if each and is_terminating(each)
            ],
        )

    def is_deletion_complete() -> bool:
        target = get_visible_targets(
            cluster,
            deletion_record.resource,
            [get_string(deletion_record.target, "name")],
            get_string(deletion_record.target, "namespace"),
        )
        namespaces, left = (
            get_existing_objects(cluster, "namespaces", deletion_record.namespaces),
            list(filter(None, read_live_objects(cluster, claims).values())),
        )
        owners = {
            get_string(owner, "uid")
            for claim in left
            for owner in get_list(claim, "metadata", "ownerReferences")
        }
        # Also wait for PVCs whose owner is gone, because the garbage collector deletes them shortly
        # afterwards.
        return not any(map(is_terminating, [*target, *namespaces, *left])) and (
            uid in map(get_uid, target) or uid not in owners
        )

    wait_until(
        terminal,
        is_deletion_complete,
        f"the deletion of {deletion_record.target_description} is complete",
        _RETRY_REMEDY,
    )


def _check_no_pod_uses_pvcs(cluster: KubectlClient, pvcs: Iterable[ObjectLocation]) -> None:
    """Raises CountersignError if a pod blocks the deletion of a PVC.

    Waiting for that deletion would not help.
    """
    for claim in pvcs:
        for pod in list_all_pages(cluster, claim._replace(resource="pods").collection_path):
            if not is_terminating(pod) and any(
                get_string(each, "persistentVolumeClaim", "claimName") == claim.name
                for each in get_list(pod, "spec", "volumes")
            ):
                raise CountersignError(
                    f"PVC {claim.namespaced_name} is terminating, but pod {get_name(pod)} still uses it. Its data is safe. It can be restored only after Kubernetes has finished deleting it. "
                    "At a convenient time, scale that pod's workload to zero, then run the same command again."
                )


def _verify_step(step: UndoStep, live: LiveObjects) -> UndoStep:
    """What remains to do for a step that was executed."""
    found = live.found[step.place]
    if step.place in live.errors:
        return step.skip_with_reason(f"it cannot be read: {live.errors[step.place]}")
    if found is None:
        return step.skip_with_reason(
            "you do not have permission to read it. Ask a cluster administrator to run the same command"
        )
    if step.action is UndoAction.DELETE:
        if get_uid(found) == get_uid(step.live) and not is_terminating(found):
            return step.skip_with_reason(
                "it still exists after its deletion. Run the same command again"
            )
        return step._replace(action=UndoAction.NOTHING, left="")
    after = plan_undo_step(step.changes, found)
    is_created = step.action is UndoAction.RESTORE and after.action is UndoAction.DIFFERS
    if is_created and has_all_wanted_fields(step.place, step.wanted, found):
        action = UndoAction.STAYS if step.left else UndoAction.NOTHING
        return after._replace(action=action, left=step.left)
    if step.action is UndoAction.REPLACE and after.action is UndoAction.DIFFERS:
        return after.skip_with_reason(
            "it differs from its previous version after it was written. If a controller or an admission webhook changes it, fix it there"
        )
    if after.action in WRITE_ACTIONS and after.action is not UndoAction.FINISH:
        return after.skip_with_reason(
            "it still differs from its previous version. Run the same command again, or fix it with kubectl edit"
        )
    return after


class UndoRun:
    """Plans, executes and verifies one undo.

    `deletion_records` are all deletion records, newest first. The methods raise CountersignError.
    """

    def __init__(
        self,
        cluster: KubectlClient,
        terminal: Terminal,
        deletion_records: Sequence[DeletionRecord],
        wishes: UndoOptions,
        now: datetime,
        store: HistoryStore,
    ) -> None:
        from countersign.features.undo.cli.journal import UndoJournal  # noqa: PLC0415  # Imported lazily for a fast start

        self.journal = UndoJournal(cluster, store)
        self._has_history = store.is_installed
        self._cluster = cluster
        self._terminal = terminal
        self._deletion_records = deletion_records
        self._wishes = wishes
        self._now = now

    def plan_steps(self, changes: Sequence[RecordedChange]) -> list[UndoStep]:
        live = try_reading_live_objects(self._cluster, (each.entry.place for each in changes))
        steps = plan_undo(
            changes,
            live.found,
            live.errors,
            created=self._wishes.created,
            replace=self._wishes.replace,
        )
        steps = list(map(identify_release, steps))
        for record in {each.release: each for each in select_new_records(steps)}.values():
            steps = adjust_steps_for_release(steps, record, self._list_release_records(record))
        return spare_owners_of_pvcs(self._cluster, skip_reinstalled_releases(steps))

    def _list_release_records(self, record: UndoStep) -> list[JsonObject] | None:
        """None if they cannot be read."""
        if record.error:
            return None
        selector = f"owner=helm,name={record.release.partition('/')[2]}"
        try:
            return list(list_all_pages(self._cluster, record.place.collection_path, selector))
        except KubectlError:
            return None

    def verify_steps(self, steps: Sequence[UndoStep]) -> list[UndoStep]:
        """Reads the objects again, and returns for each step what still remains to do."""
        # Also re-read objects that differed from their saved version: such a PVC may since have
        # been bound to its old volume.
        written = {each.place for each in steps if each.action in _COMING}
        live = try_reading_live_objects(self._cluster, written)
        return [_verify_step(each, live) if each.place in written else each for each in steps]

    def execute_steps(
        self, steps: Sequence[UndoStep], approved_deletions: Sequence[DeletionRecord]
    ) -> set[ObjectLocation]:
        """Executes the steps, and returns the objects that could not be restored.

        `approved_deletions` are undone as a whole.
        """
        cluster, terminal = self._cluster, self._terminal
        steps = self._wait_for_terminating_objects(steps)
        steps = self._confirm_recreated_namespaces(steps, approved_deletions)
        restorer = ObjectRestorer(
            cluster,
            terminal,
            steps,
            self.journal,
            replace=self._wishes.replace,
            accept_loss=self._wishes.accept_loss,
        )
        namespaces = self._ensure_namespaces(restorer, steps, approved_deletions)
        missing = {name for name, uid in namespaces.items() if not uid}
        if any(missing.intersection(each.namespaces) for each in approved_deletions):
            raise CountersignError(
                "The namespace could not be created, so nothing in it was restored. Fix the error above, then run the same command again."
            )
        steps = [
            each.skip_with_reason("its namespace could not be created")
            if each.place.namespace in missing
            else each
            for each in steps
        ]
        for record in approved_deletions:
            annotate_restore_namespaces(cluster, record, namespaces)
        written = {get_uid(each.live) for each in steps if each.action in WRITE_ACTIONS}
        touched = {*namespaces.values(), *written}
        revoke_deletion_approvals(
            cluster,
            terminal,
            [
                each
                for each in self._deletion_records
                if get_string(each.target, "uid") in touched
                and not each.name.startswith(OWN_WORK_PREFIX)
                # Do not revoke an approval that this user got for a step of this undo: it is about
                # to be used.
                and not (
                    get_string(each.target, "uid") in written
                    and get_string(each.details, "requester") == self.journal.username
                )
            ],
            self._now,
            wait=self._has_history,
        )
        steps = [
            each
            for each in steps
            if each.place.qualified_resource != "namespaces"
            or each.action is not UndoAction.RESTORE
        ]
        if any(
            each.place.qualified_resource == CLAIMS and each.action is UndoAction.REPLACE
            for each in steps
        ):
            users = delete_conflicting_pvcs(
                cluster, terminal, restorer, self._deletion_records, steps
            )
            removed = {each.place for each in users} | {
                place
                for place, each in read_live_objects(
                    cluster,
                    (
                        each.place
                        for each in steps
                        if each.place.qualified_resource == CLAIMS
                        and each.action is UndoAction.REPLACE
                    ),
                ).items()
                if not each or is_terminating(each)
            }
            steps = self._wait_for_terminating_objects(
                [
                    each._replace(action=UndoAction.RESTORE) if each.place in removed else each
                    for each in steps
                ]
            )
        claims = {
            each.place: each
            for each in steps
            if each.place.qualified_resource == CLAIMS
            and each.wanted
            and each.action not in (UndoAction.REVERT, UndoAction.CANNOT)
            and get_uid(each.live) != (get_uid(each.wanted) or None)
        }
        restore_pvcs(
            cluster, terminal, restorer, self._deletion_records, list(claims.values()), namespaces
        )
        skipped = [
            each.place
            for each in steps
            if each.action is UndoAction.CANNOT and each.wanted and not each.live
        ]
        lacking = [
            place.namespaced_name
            for place in (*restorer.failed, *skipped)
            if place.qualified_resource == CLAIMS
        ]
        steps = [each for each in steps if each.place not in claims]
        for step in steps:
            if step.action is UndoAction.CANNOT:
                restorer.report_restore_failure(
                    step.place, f"{step.note[:1].upper()}{step.note[1:]}."
                )
            elif step.action is UndoAction.RESTORE and (
                needed := sorted(claim for claim in lacking if uses_pvc(step.wanted, claim))
            ):
                restorer.report_restore_failure(
                    step.place,
                    f"It would start without the data of PVC {', '.join(needed)}. Fix the error for that PVC above, then run the same command again.",
                )
        restorer.apply_undo_steps(
            [
                each
                for each in steps
                if each.action in WRITE_ACTIONS and each.place not in restorer.failed
            ]
        )
        restorer.finalize_restored_objects()
        return restorer.failed

    def _wait_for_terminating_objects(self, steps: Sequence[UndoStep]) -> list[UndoStep]:
        """Waits until the terminating objects are gone, so that their names are free.

        Returns the updated steps, which skip the objects that are still terminating.
        """
        ending = {each.place for each in steps if each.action is UndoAction.RESTORE and each.live}
        stuck = set(ending)

        def are_gone() -> bool:
            for place, found in try_reading_live_objects(self._cluster, stuck).found.items():
                if not (found and is_terminating(found)):
                    stuck.remove(place)
            return not stuck

        names = ", ".join(sorted(each.display_name for each in ending))
        with suppress(CountersignError):
            wait_until(self._terminal, are_gone, f"the deletion of {names} is complete", "")
        why = f"it is still terminating after two minutes. {_RETRY_REMEDY.removesuffix('.')}"
        steps = [each._replace(live={}) if each.place in ending else each for each in steps]
        return [each.skip_with_reason(why) if each.place in stuck else each for each in steps]

    def _read_namespaces(
        self, steps: Sequence[UndoStep], approved_deletions: Sequence[DeletionRecord]
    ) -> Mapping[ObjectLocation, JsonObject | None]:
        """The namespaces into which something is restored."""
        names = {each.place.effective_namespace for each in steps if each.action in _COMING}
        names.update(*(each.namespaces for each in approved_deletions))
        places = [ObjectLocation("", "v1", "namespaces", "", name) for name in names if name]
        return dict(sorted(read_live_objects(self._cluster, places).items()))

    def _ensure_namespaces(
        self,
        restorer: ObjectRestorer,
        steps: Sequence[UndoStep],
        approved_deletions: Sequence[DeletionRecord],
    ) -> dict[str, str]:
        """Creates the missing namespaces into which something is restored.

        Returns the UIDs of the existing and the created namespaces by name, with "" for one that
        could not be created.
        """
        found = self._read_namespaces(steps, approved_deletions)
        own = {each.place: each for each in steps if each.action in _COMING}
        bare = {"apiVersion": "v1", "kind": "Namespace"}
        restorer.apply_undo_steps(
            own.get(place) or UndoStep(UndoAction.RESTORE, place, (), bare, {})
            for place in found
            if not found[place]
        )
        uids = dict.fromkeys((place.name for place in found), "")
        for place in found.keys() - restorer.failed:
            namespace = found[place] or get_object_or_empty(self._cluster, place.api_path)
            uids[place.name] = get_uid(namespace)
        return uids

    def _confirm_recreated_namespaces(
        self, steps: Sequence[UndoStep], approved_deletions: Sequence[DeletionRecord]
    ) -> list[UndoStep]:
        """Asks before restoring data into a namespace that was created again after its deletion.

        If the user declines, the steps that concern the old namespace are skipped. An approved
        deletion is restored as a whole, so for its namespaces this raises CountersignError instead.
        """
        if self._wishes.into_existing or self._wishes.replace:
            return list(steps)
        declined: set[ObjectLocation] = set()
        for place, namespace in self._read_namespaces(steps, approved_deletions).items():
            if not namespace or not (older := self._find_objects_older_than(namespace, steps)):
                continue
            self._terminal.print_line(style_yellow(_describe_new_namespace(namespace, self._now)))
            try:
                require_confirmation(
                    self._terminal,
                    "Everyone with access to the new namespace will be able to read the restored data. Restore into it?",
                    "--into-existing",
                )
            except CountersignError:
                if any(place.name in each.namespaces for each in approved_deletions):
                    raise
                declined |= older
        why = "its namespace has been created again. To restore into it, add --into-existing"
        return [each.skip_with_reason(why) if each.place in declined else each for each in steps]

    def _find_objects_older_than(
        self, namespace: JsonObject, steps: Sequence[UndoStep]
    ) -> set[ObjectLocation]:
        """Returns the objects that belonged to an earlier namespace of this name.

        The set is empty if an undo into the new namespace has already begun.
        """
        uid = get_uid(namespace)
        if any(uid in each.restore_namespace_uids for each in self._deletion_records):
            return set()
        created = parse_time(get_string(namespace, "metadata", "creationTimestamp"))
        # An object saved in the record of an approved deletion has no namespace UID, so use the UID
        # of the deleted namespace that the record names.
        targets = {
            each.name: get_string(each.target, "uid")
            for each in self._deletion_records
            if each.is_namespace
        }
        older = set()
        for step in steps:
            if step.action in _COMING and step.place.namespace == get_name(namespace):
                entry = step.changes[-1].entry
                old_uid = entry.namespace_uid or targets.get(entry.name)
                if old_uid != uid if old_uid else created > entry.at:
                    older.add(step.place)
        return older


def _describe_new_namespace(namespace: JsonObject, now: datetime) -> str:
    annotation = get_string(namespace, "metadata", "annotations", ANNOTATION_CREATED_BY)
    creator = annotation.removeprefix(PERSON_PREFIX) or "Somebody"
    age = now - parse_time(get_string(namespace, "metadata", "creationTimestamp"))
    return f"{creator} created a new namespace named {get_name(namespace)} {format_short_duration(age)} ago. It is not the namespace that was deleted."
