"""Works out which of the recorded requests the API server really stored.

Admission also sees retried attempts, attempts on a stale resourceVersion, and those that another
webhook denied. At most one attempt on each resourceVersion was stored, and the object's later
states show which.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import Final, NamedTuple

from countersign.features.undo.history.entry import (
    CREATE,
    DELETE,
    NAME_TOO_LONG,
    UPDATE,
    HistoryEntry,
)
from countersign.features.undo.history.fields import (
    VALUE_MAPS,
    FieldState,
    compare_field,
    compute_digest,
    select_client_written_fields,
    with_new_value_from,
    write_old_value,
)
from countersign.kube.document import (
    Json,
    JsonObject,
    copy_json,
    get_list,
    get_mapping,
    get_string,
    get_uid,
    is_terminating,
)

DISCARDED: Final = "its old contents were discarded"
"""The value of `lost` for an entry whose body is missing. Scripts compare these words."""


class RecordedChange(NamedTuple):
    """A history entry with its body, which is empty if the entry is `lost`.

    `selected` is False if the change only serves as evidence about others. `undone` means that an
    earlier undo reverted it, except for `open_fields`. `proven` is False for an update that later
    states neither prove nor rule out. `is_from_operator` means that it comes from a deletion
    record, which cannot be forged, and not from the history.
    """

    entry: HistoryEntry
    body: JsonObject
    selected: bool = True
    undone: bool = False
    open_fields: Sequence[str] = ()
    proven: bool = True
    is_from_operator: bool = False

    @property
    def why_lost(self) -> str:
        """The text of `entry.lost` to show to people. A failed write also leaves no body."""
        if self.entry.lost == DISCARDED:
            return f"{DISCARDED}, or never stored"
        return self.entry.lost

    @property
    def is_fully_undone(self) -> bool:
        return self.undone and not self.open_fields


def group_changes_by_object(changes: Iterable[RecordedChange]) -> list[list[RecordedChange]]:
    """Group the changes by object name, with the oldest first in each group."""
    found: dict[str, list[RecordedChange]] = {}
    for change in sorted(changes, key=lambda each: each.entry.at):
        found.setdefault(change.entry.place.key, []).append(change)
    return list(found.values())


def select_changes_persisted_by_api_server(
    changes: Sequence[RecordedChange], live_object: JsonObject
) -> list[RecordedChange]:
    """Of the changes to one object name, return those that the API server may have stored.

    Both `changes` and the result have the oldest first.
    """
    by_uid: dict[str, list[RecordedChange]] = {}
    for change in changes:
        by_uid.setdefault(change.entry.uid, []).append(change)
    return [
        change
        for uid in sorted(by_uid, key=lambda each: bool(each) and each == get_uid(live_object))
        for change in _select_persisted_changes_of_one_uid(by_uid[uid], live_object)
    ]


def _get_base_resource_version(change: RecordedChange) -> int:
    return int(change.entry.based_on) if change.entry.based_on.isdecimal() else 0


def _select_persisted_changes_of_one_uid(
    changes: Sequence[RecordedChange], live_object: JsonObject
) -> list[RecordedChange]:
    """Return one object's creation, updates and deletion, as far as they may have been stored.

    `live_object` has the object's name now. It may be another object, or empty.
    """
    creations = _list_attempts(changes, CREATE)
    updates = _list_attempts(changes, UPDATE)
    deletions = _list_attempts(changes, DELETE)
    is_live = bool(get_uid(live_object)) and changes[0].entry.uid == get_uid(live_object)

    # Only the last attempt to delete the object can have succeeded.
    deletion = None
    has_survived = is_live and not is_terminating(live_object)
    if deletions and not has_survived and not _was_updated_after_deletion(deletions[-1], updates):
        deletion = deletions[-1]

    # An update that is based on the object's last resourceVersion was not stored, or else there
    # would be a later one.
    last_state: JsonObject = {}
    last_version = ""
    if deletion:
        last_state = get_mapping(deletion.body, "object")
        last_version = deletion.entry.based_on
    elif is_live:
        last_state = live_object
        last_version = get_string(live_object, "metadata", "resourceVersion")
    if last_version.isdecimal():
        updates = [
            update for update in updates if _get_base_resource_version(update) < int(last_version)
        ]

    persisted: list[RecordedChange] = []
    has_existed = is_live or len(changes) > len(creations)  # Any other request shows that it has.
    if has_existed or changes[0].entry.lost == NAME_TOO_LONG:  # A cut name cannot be looked up.
        persisted += creations[-1:]
    persisted += reversed(list(_select_persisted_updates(updates, last_state)))
    if deletion:
        persisted.append(deletion)
    return persisted


def _list_attempts(changes: Sequence[RecordedChange], operation: str) -> list[RecordedChange]:
    """Return the changes with this operation, sorted by the resourceVersion they are based on."""
    attempts = [change for change in changes if change.entry.operation == operation]
    if operation == DELETE:  # Of two entries for one attempt, the one with a copy counts.
        attempts.sort(key=lambda change: not change.entry.lost)
    return sorted(attempts, key=_get_base_resource_version)


def _was_updated_after_deletion(
    deletion: RecordedChange, updates: Sequence[RecordedChange]
) -> bool:
    """Whether a later update shows that the object survived this deletion.

    A change of `ownerReferences` is an exception. It is also recorded as a deletion, since the
    garbage collector may then delete the object without our seeing it.
    """
    is_for_owner = any(
        field["path"] == ["metadata", "ownerReferences"]
        for each in updates
        if _get_base_resource_version(each) == _get_base_resource_version(deletion)
        for field in get_list(each.body, "fields")
    )
    return not is_for_owner and any(
        _get_base_resource_version(each) > _get_base_resource_version(deletion) for each in updates
    )


def _select_persisted_updates(
    updates: Sequence[RecordedChange], last_object_state: JsonObject
) -> Iterator[RecordedChange]:
    """Yield the updates that may have been stored, the latest first.

    This walks back from the object's last state, one resourceVersion at a time.
    """
    state: Json = copy_json(dict(last_object_state))
    following = compute_digest(select_client_written_fields(last_object_state))
    generation = get_mapping(last_object_state, "metadata").get("generation")
    later: list[RecordedChange] = []
    for _, group in groupby(reversed(updates), _get_base_resource_version):
        attempts = list(group)
        possible = [each for each in attempts if not _exceeds_object_generation(each, generation)]
        scores = [_score_update_against_next_version(each, state, following) for each in possible]
        if before_gap := [each for each in attempts if each.entry.has_gap]:
            yield from (_bridge_gap(each, state) for each in before_gap)
        elif any(scores):
            yield possible[scores.index(max(scores))]
        else:
            for each in possible:
                if not any(_is_retry_of_update(other, each) for other in later):
                    yield each._replace(proven=False)
                    later.append(each)
        # A recorded update shows the object's true previous values, even if the API server never
        # stored that update.
        for each in attempts:
            for field in get_list(each.body, "fields"):
                write_old_value(state, field)
        later += attempts
        following = get_string(attempts[0].body, "before")
        generation = next(iter(get_list(attempts[0].body, "generation")), None)


def _bridge_gap(first_copy: RecordedChange, next_version: JsonObject) -> RecordedChange:
    """Count the values of the next known version as the values that this update wrote.

    The agent's updates in between were evicted. Otherwise the agent could make them look like
    somebody else's.
    """
    fields = [
        with_new_value_from(next_version, field) if field["path"][0] in VALUE_MAPS else field
        for field in get_list(first_copy.body, "fields")
    ]
    return first_copy._replace(body={**first_copy.body, "fields": fields})


def _exceeds_object_generation(attempted_update: RecordedChange, generation: int | None) -> bool:
    """Whether the update would have raised the generation beyond that of the next known version."""
    return bool(generation) and max(get_list(attempted_update.body, "generation"), default=0) > (
        generation or 0
    )


def _score_update_against_next_version(
    attempted_update: RecordedChange, next_version: JsonObject, next_digest: str
) -> float:
    """Rate how well the next version matches the attempt.

    The score is 2 if that version is exactly the attempt's result. Otherwise it is the fraction of
    the attempt's fields that the version has.
    """
    if next_digest and get_string(attempted_update.body, "after") == next_digest:
        return 2
    fields = get_list(attempted_update.body, "fields")
    states = [compare_field(next_version, each) for each in fields]
    return states.count(FieldState.AS_LEFT) / max(len(states), 1)


def _is_retry_of_update(later_update: RecordedChange, earlier_update: RecordedChange) -> bool:
    """Whether the same user later wrote again all the values that the earlier update wrote."""
    asked, again = (
        {
            (str(field["path"]), get_string(field, "became"))
            for field in get_list(each.body, "fields")
        }
        for each in (earlier_update, later_update)
    )
    return (
        later_update.entry.username == earlier_update.entry.username
        and bool(asked)
        and asked <= again
    )
