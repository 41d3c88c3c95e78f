"""Chooses the action for each object, from its recorded changes and its live version.

rewind.py first reverts the changes in memory. `_choose_action` then tells three cases apart: the
changes deleted the object (`plan_recreation`), created it (`_plan_removal`), or only updated it
(`plan_revert`). history/evidence.py decides which changes the API server really stored.

`created` is the flag `--created`: also delete the objects that the changes created. `replace` is
`--replace`: also replace an object that somebody else has created under the same name. `exempt` is
the Helm value `exemptFinalizers`.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from countersign.api.ephemeral import RECREATED_BY_CONTROLLERS
from countersign.api.helm_storage import parse_revision_name
from countersign.features.undo.cli.plan.compare import (
    RESTARTED_AT,
    compare_with_recreated,
    is_regenerated,
    name_fields,
)
from countersign.features.undo.cli.plan.losses import (
    could_revert_delete_data,
    drops_claims,
    stands_for_data,
)
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.rewind import Rewind, Version, is_bookkeeping
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.plan.unrestored import find_unrestored_copies
from countersign.features.undo.cli.read.claims import get_volume_name
from countersign.features.undo.cli.read.presence import LiveObjects, Unreadable, get_document
from countersign.features.undo.history.entry import (
    CREATE,
    DELETE,
    NAME_TOO_LONG,
    UNDO_FIELD_MANAGER,
    UPDATE,
    ObjectLocation,
)
from countersign.features.undo.history.evidence import (
    RecordedChange,
    group_changes_by_object,
    select_changes_persisted_by_api_server,
)
from countersign.features.undo.history.fields import diff_fields, strip_metadata_and_status
from countersign.features.undo.history.kinds import (
    DATA_HOLDING_KINDS,
    would_creation_start_backup_or_job,
)
from countersign.features.undo.history.manifests import (
    get_hook_deletion_policy,
    list_time_to_live_keys,
)
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_owner_uids,
    get_string,
    is_terminating,
)

_ENFORCED_LEVEL: Final = "pod-security.kubernetes.io/enforce"
_REQUESTED_SIZE: Final = ["spec", "resources", "requests", "storage"]


def plan_undo(
    changes: Iterable[RecordedChange],
    live: LiveObjects,
    *,
    created: bool = False,
    replace: bool = False,
    exempt: Sequence[str] = (),
) -> list[UndoStep]:
    """Plans one step for each object name, the most recently changed first."""
    steps = []
    groups = group_changes_by_object(changes)
    for group in sorted(groups, key=lambda group: group[-1].entry.at, reverse=True):
        place = group[-1].entry.place
        presence = live[place]
        if isinstance(presence, Unreadable):
            selected = [change for change in group if change.selected]
            if presence.is_denied:  # Lacking access is no failure if the change is already undone.
                selected = [change for change in selected if not change.is_fully_undone]
            if selected:
                steps.append(_plan_unreadable(place, selected, presence, created=created))
            continue
        document = get_document(presence)
        stored_changes = select_changes_persisted_by_api_server(group, document)
        if selected := [change for change in stored_changes if change.selected]:
            step = plan_undo_step(
                selected, document, created=created, replace=replace, exempt=exempt
            )
            if step.action is UndoAction.NOTHING and _is_deleted_again(selected, document):
                note = NoteReason.GONE_AGAIN.of(_name_latest_copy(stored_changes))
                step = step.skip(note, action=UndoAction.STAYS)
            steps.append(step)
    return steps


def _plan_unreadable(
    place: ObjectLocation, changes: Sequence[RecordedChange], read: Unreadable, *, created: bool
) -> UndoStep:
    """Plans a step that fails, unless the unreadable object is new and would stay anyway."""
    note = NoteReason.UNREADABLE.of() if read.is_denied else NoteReason.READ_FAILED.of(read.error)
    step = UndoStep(
        action=UndoAction.STAYS,
        place=place,
        changes=changes,
        wanted={},
        live={},
        notes=[note],
        unreadable=read,
    )
    operations = [change.entry.operation for change in changes]
    would_stay = not created and operations[0] == CREATE
    # After a server's error, as opposed to a denial, a recorded deletion always fails the step.
    may_be_deleted = step.has_read_failed and DELETE in operations
    if may_be_deleted or not would_stay:
        return step.skip(note)
    return step


def plan_undo_step(
    changes: Sequence[RecordedChange],
    live: JsonObject,
    *,
    created: bool = False,
    replace: bool = False,
    exempt: Sequence[str] = (),
) -> UndoStep:
    """Plans the step for one object. `changes` are its stored changes, the oldest first."""
    place = changes[-1].entry.place
    pending = [change for change in changes if not change.is_fully_undone]
    deletions = [change for change in changes if change.entry.operation == DELETE]
    step = UndoStep(
        action=UndoAction.NOTHING,
        place=place,
        changes=pending,
        wanted={},
        live=live,
        deletions=deletions,
    )
    try:
        step = _set_aside(step, find_unrestored_copies(changes, created=created))
        step = _choose_action(step, exempt, created=created, replace=replace)
    except MALFORMED_DATA_ERRORS:
        return step.skip(NoteReason.MALFORMED.of())
    if step.action is not UndoAction.NOTHING:
        return step
    # `undo` removes its own field manager last. If it is still there, an earlier run broke off.
    managers = get_list(live, "metadata", "managedFields")
    if any(get_string(manager, "manager") == UNDO_FIELD_MANAGER for manager in managers):
        return step.take(UndoAction.FINISH)
    if NoteReason.COPY_LOST in step.note_reasons:
        return step.take(UndoAction.CANNOT)
    if step.obstacles:
        return step.take(UndoAction.STAYS)
    if step.unrestored and not step.changes:
        return step.take(UndoAction.STAYS, NoteReason.COPY_NOT_RESTORED.of())
    return step


def _is_deleted_again(changes: Sequence[RecordedChange], live: JsonObject) -> bool:
    """Whether an earlier run has undone the object's changes, but the object is missing again."""
    is_alive = live and not is_terminating(live)
    if is_alive or not any(change.undone for change in changes):
        return False
    # Plan as if nothing had been undone, to see whether the object should exist.
    again = plan_undo_step([change._replace(undone=False) for change in changes], live)
    is_missing = again.action in (UndoAction.RESTORE, UndoAction.CANNOT)
    return is_missing and not _is_routinely_removed(again.place, again.wanted)


def _is_routinely_removed(place: ObjectLocation, copy: JsonObject) -> bool:
    """Whether the copy is an old Helm revision, a Job that is cleaned up, a ReplicaSet or such."""
    if parse_revision_name(place).revision:
        return get_string(copy, "metadata", "labels", "status") == "superseded"
    return place.qualified_resource in RECREATED_BY_CONTROLLERS and (
        is_regenerated(place, copy)
        or get_hook_deletion_policy(copy) is not None
        or "ttlSecondsAfterFinished" in get_mapping(copy, "spec")
    )


def _name_latest_copy(changes: Sequence[RecordedChange]) -> list[str]:
    """Names the entries that the user must pass to `undo` to get the latest copy back.

    They are the latest deletion, selected or not, and the selected changes with the same UID.
    """
    deletions = [change for change in changes if change.entry.operation == DELETE]
    latest = (deletions or changes)[-1]
    same_object = [change for change in changes if change.entry.uid == latest.entry.uid]
    return [change.entry.name for change in same_object if change.selected or change is latest]


def _set_aside(step: UndoStep, unrestored: Sequence[RecordedChange]) -> UndoStep:
    """Takes out the changes of the objects whose copies are not restored (unrestored.py)."""
    uids = {deletion.entry.uid for deletion in unrestored}
    changes = [change for change in step.changes if change.entry.uid not in uids]
    return step._replace(changes=changes, unrestored=unrestored)


def _choose_action(
    step: UndoStep, exempt: Sequence[str], *, created: bool, replace: bool
) -> UndoStep:
    if any(change.entry.lost == NAME_TOO_LONG for change in step.changes):
        # The entry has only the start of the name, so the object may exist under its whole name.
        return step.skip(NoteReason.COPY_LOST.of(NAME_TOO_LONG), action=UndoAction.CANNOT)
    rewind = Rewind(step.live)
    for change in reversed(step.changes):
        rewind.revert(change)
    current = rewind.current.document
    if rewind.was_deleted:
        step = plan_recreation(step, rewind, replace=replace)
        if step.action is not UndoAction.REPLACE and current and current != step.live:
            # A newer object keeps the name, but the selected updates to it are reverted.
            return plan_revert(step._replace(wanted=current), replace=replace)
        return step
    if rewind.is_new:
        step = step._replace(is_new_and_untouched=rewind.is_untouched)
        return _plan_removal(step, exempt, created=created)
    if step.live:
        return plan_revert(_set_wanted(step, rewind.current), replace=replace)
    # The object is absent. That fails if it existed before, and the last change is no deletion.
    operations = [change.entry.operation for change in step.changes]
    if operations and operations[0] == UPDATE and operations[-1] != DELETE:
        return step.skip(NoteReason.NOT_FOUND.of(), action=UndoAction.STAYS)
    return step


def _set_wanted(step: UndoStep, version: Version) -> UndoStep:
    """Makes `version` the step's wanted object. What could not be reverted becomes an obstacle."""
    conflicts = version.list_conflicts()
    obstacles = []
    if conflicts:
        obstacles.append(NoteReason.CHANGED_SINCE.of(conflicts))
    if version.lost:
        obstacles.append(NoteReason.COPY_LOST.of(version.lost))
    return step._replace(wanted=version.document, obstacles=obstacles, open_fields=conflicts)


def plan_revert(step: UndoStep, *, replace: bool = False) -> UndoStep:
    """Plans the update from `step.live` to `step.wanted`, unless it is unsafe or impossible."""
    fields = diff_fields(step.wanted, step.live, omit_new_values=True)
    # Reverting a rollout restart would restart the pods again.
    if all(is_bookkeeping(field) or field["path"][-1] == RESTARTED_AT for field in fields):
        return step.take(UndoAction.NOTHING)
    names = name_fields(fields)
    paths = [field["path"] for field in fields]
    notes = [NoteReason.FIELDS.of(names)]
    if could_revert_delete_data(step.wanted, step.live):
        return step.skip(NoteReason.MAY_DELETE_DATA.of(names))
    if step.live.get("immutable") is True and any(path[0] != "metadata" for path in paths):
        if replace:
            return step.take(UndoAction.REPLACE, *notes)
        return step.skip(NoteReason.IMMUTABLE.of())
    if step.is_claim and _REQUESTED_SIZE in paths:
        return step.skip(NoteReason.CANNOT_SHRINK.of())
    if get_string(step.live, "spec", "type") == "LoadBalancer" and ["spec", "type"] in paths:
        notes.append(NoteReason.RELEASES_ADDRESS.of())
    return step.take(UndoAction.REVERT, *notes)


def changes_pod_security(namespace: UndoStep, workload: UndoStep) -> bool:
    """Whether the first step is meant to change the Pod Security level for the workload."""
    place = namespace.place
    if not place.is_namespace or place.name != workload.place.namespace:
        return False
    old = get_string(namespace.wanted, "metadata", "labels", _ENFORCED_LEVEL)
    current = get_string(namespace.live, "metadata", "labels", _ENFORCED_LEVEL)
    return bool(namespace.wanted) and old != current


def _plan_removal(step: UndoStep, exempt: Sequence[str], *, created: bool) -> UndoStep:
    """Plans the step for an object that the selected changes created.

    It is deleted only with `created`, and only if it stands for no data and nobody else has
    changed it. If it stays although `created` asked to delete it, the reason is an obstacle.
    """
    if stands_for_data(step.place, step.live, exempt):
        reason = NoteReason.NEW_WITH_DATA
    elif not created:
        reason = NoteReason.NEW
    elif not step.is_new_and_untouched:
        reason = NoteReason.NEW_AND_CHANGED
    else:
        return step.take(UndoAction.DELETE, NoteReason.DELETES_DEPENDENTS.of())
    if created:
        return step.skip(reason.of(), action=UndoAction.STAYS)
    return step.take(UndoAction.STAYS, reason.of())


def plan_recreation(step: UndoStep, rewind: Rewind, *, replace: bool = False) -> UndoStep:
    """Plans the step for an object that the selected changes deleted."""
    step = _set_wanted(step, rewind.earliest)
    if would_creation_start_backup_or_job(step.place):
        step = step._replace(obstacles=())
        if step.live:
            return step.take(UndoAction.NOTHING)
        return step.take(UndoAction.STAYS, NoteReason.WOULD_RUN_AGAIN.of())
    if not step.wanted:  # The history has no copy.
        return step.take(UndoAction.CANNOT)
    if step.live and not is_terminating(step.live):
        return _plan_replacement(step, rewind, replace=replace)
    if keys := list_time_to_live_keys(step.place, step.wanted):
        return step.take(UndoAction.RESTORE, NoteReason.WITHOUT_TIME_TO_LIVE.of(keys))
    if step.place.qualified_resource == "jobs.batch":
        return step.take(UndoAction.RESTORE, NoteReason.SUSPENDED.of())
    return step.take(UndoAction.RESTORE)


def _plan_replacement(step: UndoStep, rewind: Rewind, *, replace: bool) -> UndoStep:
    """Plans the step for a deleted object whose name a newer object has now.

    There is nothing to do if the newer object serves as well. Otherwise the step replaces it if
    that is allowed and deletes no PVC. If it is not allowed, the step reports a name conflict.
    """
    differences = name_fields(compare_with_recreated(step.place, step.wanted, step.live))
    if not differences or step.place.is_namespace:
        return step.take(UndoAction.NOTHING)
    if step.is_claim and not get_volume_name(step.wanted):  # The deleted PVC had no data.
        return step.take(UndoAction.NOTHING)
    # What a controller has recreated serves as well, unless that creation is being undone too.
    is_derived = is_regenerated(step.place, step.wanted) and is_regenerated(step.place, step.live)
    if is_derived and not (rewind.is_new or replace):
        return step.take(UndoAction.NOTHING)
    if _is_later_run_of_hook(step) and not replace:
        return step.take(UndoAction.STAYS, NoteReason.HOOK_RAN_AGAIN.of())
    is_owned_secret = step.place.is_secret and bool(get_owner_uids(step.live))
    if not _may_replace(step, rewind, replace=replace):
        reason = NoteReason.NAME_TAKEN if step.place.namespace else NoteReason.CLUSTER_NAME_TAKEN
        obstacles = [reason.of(differences)]
        if is_owned_secret:
            obstacles.append(NoteReason.NEWER_HAS_CONTROLLER.of())
        return step.skip(*obstacles, action=UndoAction.DIFFERS)
    if drops_claims(step.wanted, step.live):
        return step.skip(NoteReason.MAY_DELETE_DATA.of(differences))
    if is_owned_secret:
        step = step._replace(warning=NoteReason.OLD_PASSWORD_MAY_FAIL.of())
    return step.take(UndoAction.REPLACE, NoteReason.FIELDS.of(differences))


def _is_later_run_of_hook(step: UndoStep) -> bool:
    """Whether the deleted object and the live one are both Jobs that are hooks, such as Helm's.

    Hooks of other kinds do not count: a Secret, say, can hold what the reverted workloads need.
    """
    policies = (get_hook_deletion_policy(job) for job in (step.wanted, step.live))
    return step.place.qualified_resource == "jobs.batch" and None not in policies


def _may_replace(step: UndoStep, rewind: Rewind, *, replace: bool) -> bool:
    """Whether `undo` may overwrite the newer object. `replace` is the flag `--replace`."""
    # Kinds that hold data, and Jobs, are never replaced without the flag.
    needs_flag = step.place.qualified_resource in (*DATA_HOLDING_KINDS, "jobs.batch")
    # `is_untouched` means that the selected changes created it, and nobody else has changed it.
    if rewind.is_untouched and not needs_flag:
        return True
    if _is_bare_default_account(step):
        return True
    # The flag does not apply to cluster-scoped objects.
    return replace and bool(step.place.namespace)


def _is_bare_default_account(step: UndoStep) -> bool:
    """Whether the live object is the ServiceAccount `default`, as Kubernetes has recreated it.

    Kubernetes recreates it at once, but without what people had added, such as pull secrets.
    """
    if (step.place.qualified_resource, step.place.name) != ("serviceaccounts", "default"):
        return False
    annotations = get_mapping(step.live, "metadata", "annotations")
    return not annotations and not strip_metadata_and_status(step.live)
