"""Plans the steps that undo recorded changes, given the live objects.

features/undo/history/evidence.py decides which changes the API server really stored.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from enum import StrEnum
from typing import Final, NamedTuple

from countersign.features.undo.history.entry import CREATE, DELETE, UPDATE, ObjectLocation
from countersign.features.undo.history.evidence import (
    RecordedChange,
    select_changes_persisted_by_api_server,
)
from countersign.features.undo.history.fields import (
    LAST_APPLIED_ANNOTATION,
    compute_digest,
    diff_fields,
    format_field_path,
    has_value_from_before_change,
    is_item_renamed_and_not_revertible,
    revert_field,
    rewind_old_value,
    split_list_change_into_items,
    strip_metadata_and_status,
)
from countersign.features.undo.history.kinds import (
    CLAIMS,
    DATA_HOLDING_KINDS,
    DEFINITIONS,
    would_creation_start_backup_or_job,
)
from countersign.features.undo.history.manifests import build_restore_manifest
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import Json, JsonObject, get_list, get_mapping, get_string, get_uid
from countersign.kube.words import format_truncated_list

UNDO_FIELD_MANAGER: Final = "countersign-undo"
"""The field manager of `undo`, until it has returned the fields to their previous managers."""
_BOOKKEEPING: Final = (LAST_APPLIED_ANNOTATION, "deployment.kubernetes.io/revision")
_ASSIGNED_SERVICE_FIELDS: Final = ("clusterIP", "clusterIPs", "nodePort", "healthCheckNodePort")
_UNREADABLE: Final = "you may not read it, but a cluster administrator can"
MALFORMED: Final = (
    "its contents or its history entries are malformed. Restore it from your own manifests"
)
_IMMUTABLE: Final = "it is immutable"
_CANNOT_SHRINK: Final = "a volume cannot shrink"
_MAX_LISTED_FIELDS: Final = 5


class UndoAction(StrEnum):
    RESTORE = "restore"
    REVERT = "revert"
    REPLACE = "replace"
    FINISH = "finish"  # an interrupted undo has already created the object
    DELETE = "delete"
    STAYS = "leave"
    DIFFERS = "differs"  # somebody else's object now has this name
    CANNOT = "cannot"
    NOTHING = "nothing"


WRITE_ACTIONS: Final = (
    UndoAction.RESTORE,
    UndoAction.REVERT,
    UndoAction.REPLACE,
    UndoAction.FINISH,
    UndoAction.DELETE,
)


class UndoState(StrEnum):
    """Whether one change can be undone. `changes -o json` prints it as `undoState`."""

    POSSIBLE = "Possible"
    PARTIAL = "Partial"
    NEEDS_CREATED = "NeedsCreatedFlag"
    NEEDS_REPLACE = "NeedsReplaceFlag"
    UNDONE = "Undone"
    UNDONE_OR_NEVER_APPLIED = "UndoneOrNeverApplied"
    GONE = "Gone"
    CHANGED_SINCE = "ChangedSince"
    MAY_HOLD_DATA = "MayHoldData"
    MAY_DELETE_DATA = "MayDeleteData"
    WOULD_RUN_AGAIN = "WouldRunAgain"
    IMMUTABLE = "Immutable"
    CANNOT_SHRINK = "CannotShrink"
    NOT_RECORDED = "NotRecorded"
    UNREADABLE = "Unreadable"
    UNKNOWN = "Unknown"


class UndoStep(NamedTuple):
    """What `undo` does to one object.

    `wanted` is the object as it was before the changes, and `live` as it is now; each is empty if
    there is none. `changes` are the selected changes that were stored. `left` says why the
    object will not be as before, or is "". `open_fields` are the fields that cannot be reverted.
    For a new object, `is_touched` means that it differs from what the changes made of it; for other
    objects, it has no meaning. `error` says why no step could be planned. `release` is the object's
    Helm release as NAMESPACE/NAME, and `revision` is set if the object is one of its records.
    """

    action: UndoAction
    place: ObjectLocation
    changes: Sequence[RecordedChange]
    wanted: JsonObject
    live: JsonObject
    note: str = ""
    left: str = ""
    open_fields: Sequence[str] = ()
    is_touched: bool = False
    error: str = ""
    release: str = ""
    revision: int = 0

    def skip_with_reason(self, reason: str) -> "UndoStep":
        return self._replace(action=UndoAction.CANNOT, note=reason, left=reason)

    def collect_changes_needing_no_more_undo(self) -> dict[str, list[str]]:
        """Map each change that needs no further undo to its fields that could not be reverted."""
        if self.action is not UndoAction.NOTHING and not (
            self.action is UndoAction.STAYS and self.open_fields
        ):
            return {}
        found = {
            each.entry.name: [
                name
                for name in map(format_field_path, _list_unreverted_fields(each))
                if name in self.open_fields
            ]
            for each in self.changes
        }
        return {
            each.entry.name: found[each.entry.name]
            for each in self.changes
            if each.entry.uid
            and not (each.undone and found[each.entry.name] == list(each.open_fields))
        }


def _list_unreverted_fields(change: RecordedChange) -> list[JsonObject]:
    return [
        each
        for whole in get_list(change.body, "fields")
        for each in split_list_change_into_items(whole)
        if not change.undone or format_field_path(each) in change.open_fields
    ]


def group_changes_by_object(changes: Iterable[RecordedChange]) -> list[list[RecordedChange]]:
    """Group the changes by object name, with the oldest first in each group."""
    found: dict[str, list[RecordedChange]] = {}
    for change in sorted(changes, key=lambda each: each.entry.at):
        found.setdefault(change.entry.place.display_name, []).append(change)
    return list(found.values())


class _UndoSimulation:
    """Reverts changes in memory, the latest first. `state` is empty while there is no object.

    `is_new` means that these changes created the live object, and `is_untouched` that nobody else
    has changed it since.
    """

    def __init__(self, live: JsonObject) -> None:
        self._live = live
        self.state: Json = deepcopy(dict(live))
        self.is_new = self.is_untouched = self.was_deleted = False
        self.lost = ""
        # The fields that could not be reverted, by name, each with its value before all changes.
        self._failed: dict[str, JsonObject] = {}
        # If an object was deleted and recreated under one name: the live object with only the
        # changes since its recreation reverted.
        self.reverted_live: Json | None = None
        self.live_conflicts: list[str] = []

    def revert_change(self, change: RecordedChange) -> int:
        """Revert one change in memory, and return how many fields were reverted."""
        entry, taken = change.entry, 0
        if entry.operation == CREATE:
            if entry.uid == get_uid(self._live) and not self.was_deleted:
                self.is_new, self.is_untouched = (
                    True,
                    compute_digest(strip_metadata_and_status(self.state))
                    == get_string(change.body, "digest"),
                )
            if entry.uid == get_uid(self.state) or not self.state:
                self.state, self.lost, self.was_deleted = {}, "", False
                self._failed.clear()
        elif entry.operation == UPDATE:
            self.lost = self.lost or change.why_lost
            for field in _list_unreverted_fields(change) if self.state else ():
                name = format_field_path(field)
                self._failed = {
                    key: rewind_old_value(each, field) for key, each in self._failed.items()
                }
                # Once somebody else has written a field, the undo no longer reverts older changes
                # to that field.
                if is_item_renamed_and_not_revertible(
                    self.state, field, _list_unreverted_fields(change), self._failed
                ):
                    self._failed[name] = field
                elif name not in self._failed and revert_field(self.state, field):
                    taken += 1
                elif change.proven or not has_value_from_before_change(self.state, field):
                    self._failed[name] = field
        # Do not undo this deletion if somebody else recreated the object afterwards, since their
        # version is newer.
        elif not (self.was_deleted and self.state):
            if self.reverted_live is None:
                self.reverted_live, self.live_conflicts = self.state, self.list_conflicting_fields()
            self._failed.clear()
            self.state, self.lost, self.was_deleted = (
                deepcopy(dict(get_mapping(change.body, "object"))),
                change.why_lost,
                True,
            )
        return taken

    def list_conflicting_fields(self) -> list[str]:
        """List the fields that have neither their old values nor those that the changes wrote."""
        return sorted(
            name
            for name, field in self._failed.items()
            if not has_value_from_before_change(self.state, field)
            and not name.endswith(_BOOKKEEPING)
        )


def plan_undo_step(
    changes: Sequence[RecordedChange],
    live_object: JsonObject,
    *,
    created: bool = False,
    replace: bool = False,
) -> UndoStep:
    """Plan the undo of one object. `changes` are its stored changes, the oldest first.

    With `created`, also delete an object that they created. With `replace`, also replace an object
    that somebody else has created under its name.
    """
    try:
        return _plan_step(changes, live_object, created=created, replace=replace)
    except MALFORMED_DATA_ERRORS:
        step = UndoStep(
            UndoAction.CANNOT, changes[-1].entry.place, changes, {}, {}, error=MALFORMED
        )
        return step.skip_with_reason(MALFORMED)


def _plan_step(
    changes: Sequence[RecordedChange], live_object: JsonObject, *, created: bool, replace: bool
) -> UndoStep:
    place, rewind = changes[-1].entry.place, _UndoSimulation(live_object)
    made = [each for each in changes if not each.is_fully_undone]
    for change in reversed(made):
        rewind.revert_change(change)
    fields, wanted = rewind.list_conflicting_fields(), rewind.state
    # an earlier object of this name was created and deleted again
    if rewind.reverted_live and not (wanted or rewind.was_deleted):
        fields, wanted = rewind.live_conflicts, rewind.reverted_live
    left = (
        f"these fields do not have the values that the selected changes gave them, so they are not reverted: {format_truncated_list(fields, _MAX_LISTED_FIELDS)}. Check their current values yourself"
        if fields
        else ""
    )
    action, note = UndoAction.NOTHING, ""
    if rewind.was_deleted:
        action, note = _plan_deletion_undo(place, rewind, live_object, replace=replace)
        if action is UndoAction.DIFFERS:
            left = f"a newer object has its name and differs in {note}. To save and replace it, add --replace"
        if (
            action is not UndoAction.REPLACE
            and rewind.reverted_live
            and rewind.reverted_live != live_object
        ):
            wanted = rewind.reverted_live
            action, note = _plan_update_undo(place, wanted, live_object)
    elif rewind.is_new:
        action, note = _plan_creation_undo(place, rewind, created=created)
        left, fields = note if created and action is UndoAction.STAYS else "", []
    elif not live_object:
        if made and made[0].entry.operation == UPDATE and made[-1].entry.operation != DELETE:
            left = "it was not found, and the selected changes do not include its deletion. If `changes` lists none either, recreate it from your own manifests"
    elif wanted:
        action, note = _plan_update_undo(place, wanted, live_object)
        left = "; ".join(filter(None, (left, rewind.lost)))
        if rewind.lost and action is UndoAction.NOTHING:
            action = UndoAction.CANNOT
    if action is UndoAction.CANNOT:
        left = note or left
    elif action is UndoAction.NOTHING and any(
        get_string(each, "manager") == UNDO_FIELD_MANAGER
        for each in get_list(live_object, "metadata", "managedFields")
    ):
        action = UndoAction.FINISH
    elif action is UndoAction.NOTHING and left:
        action = UndoAction.STAYS
    note = left if note in left else "; ".join(filter(None, (note, left)))
    return UndoStep(
        action, place, made, wanted, live_object, note, left, fields, not rewind.is_untouched
    )


def _plan_update_undo(
    place: ObjectLocation, desired_object: JsonObject, live_object: JsonObject
) -> tuple[UndoAction, str]:
    paths = [
        each["path"] for each in diff_fields(desired_object, live_object, omit_new_values=True)
    ]
    if all(path[-1] in (*_BOOKKEEPING, "kubectl.kubernetes.io/restartedAt") for path in paths):
        return UndoAction.NOTHING, ""  # reverting a rollout restart would restart the pods again
    fields = _describe_differences(desired_object, live_object)
    if _could_revert_delete_data(desired_object, live_object):
        return UndoAction.CANNOT, f"Kubernetes could delete data if this were reverted: {fields}"
    if live_object.get("immutable") is True and any(path[0] != "metadata" for path in paths):
        return UndoAction.CANNOT, _IMMUTABLE
    if place.qualified_resource == CLAIMS and any(path[-1] == "storage" for path in paths):
        return UndoAction.CANNOT, _CANNOT_SHRINK
    if (
        get_string(live_object, "spec", "type")
        == "LoadBalancer"
        != get_string(desired_object, "spec", "type")
    ):
        fields += "; this releases the address of its load balancer"
    return UndoAction.REVERT, fields


def _could_revert_delete_data(desired_object: JsonObject, live_object: JsonObject) -> bool:
    """Whether the revert would make a controller delete PVCs, a disk, or the object itself."""
    was, now = get_mapping(desired_object, "spec"), get_mapping(live_object, "spec")
    frees = (
        get_string(was, "persistentVolumeReclaimPolicy")
        == "Delete"
        != get_string(now, "persistentVolumeReclaimPolicy")
    )
    owners = [
        {get_string(owner, "uid") for owner in get_list(each, "metadata", "ownerReferences")}
        for each in (desired_object, live_object)
    ]
    return _drops_pvcs(desired_object, live_object) or frees or not owners[0] <= owners[1]


def _drops_pvcs(desired_object: JsonObject, live_object: JsonObject) -> bool:
    """Whether a StatefulSet would lose pods, and delete their PVCs."""
    policy = get_mapping(desired_object, "spec", "persistentVolumeClaimRetentionPolicy")
    if policy.get("whenScaled") != "Delete":
        return False
    wanted = _list_ordinals(desired_object)
    live = _list_ordinals(live_object)
    return bool(live) and (live[0] not in wanted or live[-1] not in wanted)


def _list_ordinals(stateful_set: JsonObject) -> range:
    start = get_mapping(stateful_set, "spec", "ordinals").get("start", 0)
    return range(start, start + get_mapping(stateful_set, "spec").get("replicas", 1))


def _plan_creation_undo(
    place: ObjectLocation, simulation: _UndoSimulation, *, created: bool
) -> tuple[UndoAction, str]:
    if place.qualified_resource in DATA_HOLDING_KINDS:
        return (
            UndoAction.STAYS,
            "it is new, but may contain other people's data. Delete it yourself if you are sure",
        )
    if not created:
        return UndoAction.STAYS, "it is new. To delete it, add --created"
    return (
        (UndoAction.DELETE, "also deletes the objects that it owns")
        if simulation.is_untouched
        else (
            UndoAction.STAYS,
            "it is new, but may have been changed since. Check it, and delete it yourself",
        )
    )


def _plan_deletion_undo(
    place: ObjectLocation,
    simulation: _UndoSimulation,
    live_object: JsonObject,
    *,
    replace: bool,
) -> tuple[UndoAction, str]:
    if would_creation_start_backup_or_job(place):
        return (
            (UndoAction.NOTHING, "")
            if live_object
            else (UndoAction.STAYS, "not recreated, because it would run a second time")
        )
    if not simulation.state:
        return UndoAction.STAYS if live_object else UndoAction.CANNOT, simulation.lost
    if not live_object or get_string(live_object, "metadata", "deletionTimestamp"):
        return UndoAction.RESTORE, {
            "jobs.batch": "restored as suspended, so that it does not run again",
            DEFINITIONS: "without its custom resources",
        }.get(place.qualified_resource, simulation.lost)
    old, new = (_normalize_for_comparison(place, each) for each in (simulation.state, live_object))
    # ignore added labels and annotations, since controllers add their own
    for member in ("labels", "annotations"):
        for key in {*get_mapping(new, "metadata", member)} - {
            *get_mapping(old, "metadata", member)
        }:
            del new["metadata"][member][key]
    fields = _describe_differences(old, new)
    # A controller can regenerate the objects that it owns, but not a password or a volume.
    is_derived = (
        place.qualified_resource not in ("secrets", CLAIMS)
        and not simulation.is_new
        and all(
            any(owner.get("controller") for owner in get_list(each, "metadata", "ownerReferences"))
            for each in (simulation.state, live_object)
        )
    )
    is_unbound = place.qualified_resource == CLAIMS and not get_string(old, "spec", "volumeName")
    if (
        not fields
        or place.qualified_resource == "namespaces"
        or is_unbound
        or (is_derived and not replace)
    ):
        return UndoAction.NOTHING, ""
    # Kubernetes recreates the ServiceAccount `default` at once, without what people had added to
    # it.
    is_bare = (place.qualified_resource, place.name) == (
        "serviceaccounts",
        "default",
    ) and not (
        strip_metadata_and_status(live_object)
        or get_mapping(live_object, "metadata", "annotations")
    )
    is_agents = simulation.is_untouched and place.qualified_resource not in (
        *DATA_HOLDING_KINDS,
        "jobs.batch",
    )
    can_back_up = replace and bool(place.namespace)
    if not (can_back_up or is_bare or is_agents):
        return UndoAction.DIFFERS, fields
    if _drops_pvcs(simulation.state, live_object):
        return UndoAction.CANNOT, f"Kubernetes could delete data if this were reverted: {fields}"
    return UndoAction.REPLACE, fields


def _normalize_for_comparison(place: ObjectLocation, document: JsonObject) -> Json:
    """The object without the fields that always differ after it is recreated."""
    if place.qualified_resource == CLAIMS:
        return {"spec": {"volumeName": get_string(document, "spec", "volumeName")}}
    made = build_restore_manifest(place, document)
    if place.qualified_resource == "jobs.batch":
        return strip_metadata_and_status(made)
    for part in (
        (made.get("spec", {}), *get_list(made, "spec", "ports"))
        if place.qualified_resource == "services"
        else ()
    ):
        for member in _ASSIGNED_SERVICE_FIELDS:
            part.pop(member, None)
    return made


def has_all_wanted_fields(
    place: ObjectLocation, desired_object: JsonObject, live_object: JsonObject
) -> bool:
    """Whether the live object differs at most by additions, such as defaults."""
    fields = diff_fields(
        *(_normalize_for_comparison(place, each) for each in (desired_object, live_object)),
        omit_new_values=True,
    )
    return not any("old" in each for each in fields)


def _describe_differences(desired_object: JsonObject, live_object: JsonObject) -> str:
    fields = [
        format_field_path(each)
        for each in diff_fields(desired_object, live_object, omit_new_values=True)
        if each["path"][-1] != LAST_APPLIED_ANNOTATION
    ]
    return format_truncated_list(fields, _MAX_LISTED_FIELDS) if fields else ""


def plan_undo(
    changes: Iterable[RecordedChange],
    live: Mapping[ObjectLocation, JsonObject | None],
    errors: Mapping[ObjectLocation, str] | None = None,
    *,
    created: bool = False,
    replace: bool = False,
) -> list[UndoStep]:
    """Plan one undo step for each object name, the most recently changed first.

    `live` has None for an object that cannot be read. `errors` says why, unless the user lacks the
    permission.
    """
    steps = []
    for some in sorted(
        group_changes_by_object(changes), key=lambda each: each[-1].entry.at, reverse=True
    ):
        place = some[-1].entry.place
        found = live[place]
        made = [
            each
            for each in (
                some if found is None else select_changes_persisted_by_api_server(some, found)
            )
            if each.selected
        ]
        if made and found is not None:
            steps.append(plan_undo_step(made, found, created=created, replace=replace))
        elif made := [each for each in made if not each.is_fully_undone]:
            why = _UNREADABLE
            if errors and place in errors:
                why = f"it cannot be read: {errors[place]}"
            step = UndoStep(UndoAction.STAYS, place, made, {}, {}, why, error=why)
            is_new = made[0].entry.operation == CREATE and not created
            steps.append(step if is_new else step.skip_with_reason(why))
    return steps


def assess_changes(
    step: UndoStep, changes: Sequence[RecordedChange]
) -> list[tuple[RecordedChange, UndoState]]:
    """Return each stored change of a step, and whether it can be undone with the later changes."""
    if step.error == _UNREADABLE:
        return [(each, UndoState.UNREADABLE) for each in changes if each.selected]
    if not step.error:
        with suppress(*MALFORMED_DATA_ERRORS):
            return list(_assess_stored_changes(step, changes))
    return [(each, UndoState.UNKNOWN) for each in changes if each.selected]


def _assess_stored_changes(
    step: UndoStep, changes: Sequence[RecordedChange]
) -> Iterator[tuple[RecordedChange, UndoState]]:
    rewind = _UndoSimulation(step.live)
    for change in reversed(select_changes_persisted_by_api_server(changes, step.live)):
        if not change.selected:
            continue
        if change.is_fully_undone:
            yield change, UndoState.UNDONE
            continue
        reverted = rewind.revert_change(change)
        if change.entry.operation == CREATE:
            yield change, _assess_creation(step, change)
        elif change.entry.lost:
            yield change, UndoState.NOT_RECORDED
        elif change.entry.operation == DELETE:
            yield change, _assess_deletion(step, rewind)
        elif reverted:
            yield change, _assess_revert(step, change, rewind.state, reverted)
        elif not rewind.state:
            yield change, UndoState.GONE
        elif step.action is not UndoAction.NOTHING:
            yield change, UndoState.CHANGED_SINCE
        elif change.proven:
            yield change, UndoState.UNDONE
        else:
            yield change, UndoState.UNDONE_OR_NEVER_APPLIED


def _assess_creation(step: UndoStep, change: RecordedChange) -> UndoState:
    if change.entry.uid != get_uid(step.live):
        return UndoState.GONE
    if step.place.qualified_resource in DATA_HOLDING_KINDS:
        return UndoState.MAY_HOLD_DATA
    return UndoState.NEEDS_CREATED


def _assess_deletion(step: UndoStep, rewind: _UndoSimulation) -> UndoState:
    action, _ = _plan_deletion_undo(step.place, rewind, step.live, replace=False)
    states = {
        UndoAction.NOTHING: UndoState.UNDONE,
        UndoAction.DIFFERS: UndoState.NEEDS_REPLACE,
        UndoAction.STAYS: UndoState.WOULD_RUN_AGAIN,
        UndoAction.CANNOT: UndoState.MAY_DELETE_DATA,
    }
    return states.get(action, UndoState.POSSIBLE)


def _assess_revert(
    step: UndoStep, change: RecordedChange, wanted: JsonObject, reverted_fields: int
) -> UndoState:
    action, note = _plan_update_undo(step.place, wanted, step.live)
    if action is UndoAction.CANNOT:
        states = {_IMMUTABLE: UndoState.IMMUTABLE, _CANNOT_SHRINK: UndoState.CANNOT_SHRINK}
        return states.get(note, UndoState.MAY_DELETE_DATA)
    if reverted_fields < len(_list_unreverted_fields(change)):
        return UndoState.PARTIAL
    return UndoState.POSSIBLE
