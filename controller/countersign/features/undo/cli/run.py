"""Runs an undo in order: it revokes the old approvals, then restores namespaces, PVCs with their
old volumes, and all other objects.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

from countersign.api.names import ANNOTATION_CREATED_BY, OWN_WORK_PREFIX, PERSON_PREFIX
from countersign.cli.kubectl import KubectlClient, KubectlError
from countersign.cli.terminal import Terminal, style_yellow
from countersign.features.undo.cli.history_reader import (
    HistoryStore,
    get_object_or_empty,
    list_all_pages,
    read_live_objects,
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
    is_terminating,
    prompt_user,
    revoke_deletion_approvals,
    wait_until,
)
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.helm import (
    adjust_undo_steps_for_helm_release,
    parse_release_record_name,
    select_steps_for_new_helm_revisions,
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
        target = get_existing_objects(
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
    """Raises CountersignError if a pod blocks the deletion of a PVC, because waiting would not
    help.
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


class UndoRun:
    """Plans, executes and verifies one undo. It is given all deletion records, newest first. The
    methods raise CountersignError.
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
        live = read_live_objects(self._cluster, (each.entry.place for each in changes))
        steps = plan_undo(changes, live, created=self._wishes.created, replace=self._wishes.replace)
        releases = {
            (each.place.namespace, parse_release_record_name(each.place.name)[0]): each.place
            for each in select_steps_for_new_helm_revisions(steps)
        }
        for (_, release), record in releases.items():
            try:
                found = list(
                    list_all_pages(
                        self._cluster, record.collection_path, f"owner=helm,name={release}"
                    )
                )
            except KubectlError as error:
                if not error.is_forbidden:
                    raise
                found = []
            steps = adjust_undo_steps_for_helm_release(steps, record, found)
        return skip_reinstalled_releases(steps)

    def verify_steps(self, steps: Sequence[UndoStep]) -> list[UndoStep]:
        """Reads the objects again, and returns for each step what still remains to do."""
        # Also re-read objects that differed from their saved version: such a PVC may since have
        # been bound to its old volume.
        written = {
            each.place for each in steps if each.action in (*WRITE_ACTIONS, UndoAction.DIFFERS)
        }
        live = read_live_objects(self._cluster, written)

        def verify_step(step: UndoStep) -> UndoStep:
            if (found := live[step.place]) is None:
                return step.skip_with_reason(
                    "you do not have permission to read it. Ask a cluster administrator to run the same command"
                )
            if step.action is UndoAction.DELETE:
                if found and get_uid(found) == get_uid(step.live) and not is_terminating(found):
                    return step.skip_with_reason(
                        "it still exists after its deletion. Run the same command again"
                    )
                return step._replace(action=UndoAction.NOTHING, left="")
            after = (
                plan_undo_step(step.load_changes, found)
                if step.load_changes
                else step._replace(action=UndoAction.NOTHING)
            )
            is_created = step.action is UndoAction.RESTORE and after.action is UndoAction.DIFFERS
            if is_created and has_all_wanted_fields(step.place, step.wanted, found):
                action = UndoAction.STAYS if step.left else UndoAction.NOTHING
                return after._replace(action=action, left=step.left)
            if step.action is UndoAction.REPLACE and after.action is UndoAction.DIFFERS:
                return after.skip_with_reason(
                    "it differs from its previous version again, probably because a controller changed it. Fix it in that controller's configuration"
                )
            if after.action in WRITE_ACTIONS and after.action is not UndoAction.FINISH:
                return after.skip_with_reason(
                    "it still differs from its previous version. Run the same command again, or fix it with kubectl edit"
                )
            return after

        return [verify_step(each) if each.place in written else each for each in steps]

    def execute_steps(
        self, steps: Sequence[UndoStep], approved_deletions: Sequence[DeletionRecord]
    ) -> set[ObjectLocation]:
        """`approved_deletions` are undone as a whole. Returns the objects that could not be
        restored.
        """
        cluster, terminal = self._cluster, self._terminal
        steps = self._wait_for_terminating_objects(steps)
        restorer = ObjectRestorer(
            cluster,
            terminal,
            steps,
            self.journal,
            replace=self._wishes.replace,
            accept_loss=self._wishes.accept_loss,
        )
        namespaces = self._ensure_namespaces(restorer, steps, approved_deletions)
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
        lacking = [place.namespaced_name for place in restorer.failed]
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
        """Waits until the terminating objects are gone, so that their names are free. Returns the
        updated steps.
        """
        ending = {each.place for each in steps if each.action is UndoAction.RESTORE and each.live}
        what = (
            f"the deletion of {', '.join(sorted(each.display_name for each in ending))} is complete"
        )
        wait_until(
            self._terminal,
            lambda: (
                not any(
                    each and is_terminating(each)
                    for each in read_live_objects(self._cluster, ending).values()
                )
            ),
            what,
            _RETRY_REMEDY,
        )
        return [each._replace(live={}) if each.place in ending else each for each in steps]

    def _ensure_namespaces(
        self,
        restorer: ObjectRestorer,
        steps: Sequence[UndoStep],
        approved_deletions: Sequence[DeletionRecord],
    ) -> dict[str, str]:
        """The UIDs, by name, of the namespaces into which something is restored.

        Missing namespaces are created.
        """
        coming = [each for each in steps if each.action in (*WRITE_ACTIONS, UndoAction.DIFFERS)]
        names = {each.place.effective_namespace for each in coming} | {
            name for each in approved_deletions for name in each.namespaces
        }
        places = [
            ObjectLocation("", "v1", "namespaces", "", name) for name in sorted(names) if name
        ]
        found, own = read_live_objects(self._cluster, places), {each.place: each for each in coming}
        for place, there in found.items():
            if there and not (self._wishes.into_existing or self._wishes.replace):
                self._confirm_if_namespace_recreated(
                    there, [each for each in coming if each.place.namespace == place.name]
                )
        bare = {"apiVersion": "v1", "kind": "Namespace"}
        restorer.apply_undo_steps(
            own.get(place) or UndoStep(UndoAction.RESTORE, place, (), bare, {})
            for place in places
            if not found[place]
        )
        if restorer.failed:
            raise CountersignError(
                "The namespace could not be created, so nothing in it was restored. Fix the error above, then run the same command again."
            )
        return {
            place.name: get_uid(found[place] or get_object_or_empty(self._cluster, place.api_path))
            for place in places
        }

    def _confirm_if_namespace_recreated(
        self, namespace: JsonObject, steps: Sequence[UndoStep]
    ) -> None:
        """Asks before restoring data into a namespace that somebody has created since the deletion."""
        uid, created = (
            get_uid(namespace),
            parse_time(get_string(namespace, "metadata", "creationTimestamp")),
        )
        # An object saved in a deletion record has no namespace UID, so use the UID of the deleted
        # namespace that the record names.
        targets = {
            each.name: get_string(each.target, "uid")
            for each in self._deletion_records
            if each.is_namespace
        }
        before = [
            (entry.namespace_uid or targets.get(entry.name), entry.at)
            for entry in (each.load_changes[-1].entry for each in steps)
        ]
        if any(old != uid if old else created > at for old, at in before) and not any(
            uid in each.restore_namespace_uids for each in self._deletion_records
        ):
            creator = (
                get_string(
                    namespace, "metadata", "annotations", ANNOTATION_CREATED_BY
                ).removeprefix(PERSON_PREFIX)
                or "Somebody"
            )
            self._terminal.print_line(
                style_yellow(
                    f"{creator} created a new namespace named {get_name(namespace)} {format_short_duration(self._now - created)} ago. It is not the namespace that was deleted."
                )
            )
            require_confirmation(
                self._terminal,
                "Everyone with access to the new namespace will be able to read the restored data. Restore into it?",
                "--into-existing",
            )
