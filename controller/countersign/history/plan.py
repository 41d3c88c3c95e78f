"""What it takes to undo some changes, given the objects as they are now.

The API server asks before it stores, and may ask twice. So a change counts only as far as the
objects show that it was made.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import deepcopy
from enum import StrEnum
from typing import Final, NamedTuple

from countersign.history.entry import CREATE, DELETE, UPDATE, Entry, Place
from countersign.history.fields import (
    APPLIED,
    changed,
    digest,
    in_words,
    is_as_before,
    substance,
    take_back,
)
from countersign.history.kinds import CLAIMS, DEFINITIONS, RUN_ONCE
from countersign.history.manifests import manifest
from countersign.kube.document import Json, JsonObject, items, mapping, text, uid_of
from countersign.kube.words import listed

MANAGER: Final = "countersign-undo"
"""The field manager of `undo`, until it has handed the fields back."""
_HOLD_MORE: Final = ("namespaces", CLAIMS, "persistentvolumes", DEFINITIONS)
_ASSIGNED: Final = ("clusterIP", "clusterIPs", "nodePort", "healthCheckNodePort")
_UNREADABLE: Final = "you may not read it"
_NAMED: Final = 5


class Change(NamedTuple):
    """`body`: empty if the entry is `lost`."""

    entry: Entry
    body: JsonObject


class Action(StrEnum):
    BRING_BACK = "bring back"
    CHANGE_BACK = "change back"
    REPLACE = "replace"
    FINISH = "finish"  # an interrupted undo has created it
    DELETE = "delete"
    STAYS = "stays"  # on purpose
    DIFFERS = "differs"  # somebody else's object has the name
    CANNOT = "cannot"
    NOTHING = "nothing"


WRITING: Final = (
    Action.BRING_BACK,
    Action.CHANGE_BACK,
    Action.REPLACE,
    Action.FINISH,
    Action.DELETE,
)


class Step(NamedTuple):
    """`wanted`: the object as it was stored before the changes.

    `live`: as it is now. Each is empty if there is none.
    """

    action: Action
    place: Place
    changes: Sequence[Change]
    wanted: JsonObject
    live: JsonObject
    note: str = ""


def by_object(changes: Iterable[Change]) -> list[list[Change]]:
    """The changes of each name, the oldest first."""
    found: dict[str, list[Change]] = {}
    for change in sorted(changes, key=lambda each: each.entry.at):
        found.setdefault(change.entry.place.words, []).append(change)
    return list(found.values())


def stored(changes: Sequence[Change], live: JsonObject) -> list[Change]:
    """Those changes of one name that were made.

    Of several requests about one version of an object, only the last can have passed.
    """
    found = []
    uids, deleted = {uid_of(live)}, set[str]()
    versions = {text(live, "metadata", "resourceVersion")}
    for change in reversed(changes):
        entry = change.entry
        if entry.operation == CREATE:
            was_made = entry.uid in uids
        elif entry.operation == DELETE:
            stands = (
                bool(entry.uid)
                and entry.uid == uid_of(live)
                and not text(live, "metadata", "deletionTimestamp")
            )
            was_made = not stands and entry.uid not in deleted
            deleted.add(entry.uid)
        else:
            was_made = entry.based_on not in versions
        if entry.operation != CREATE:
            uids.add(entry.uid)
            versions.add(entry.based_on)
        if was_made:
            found.append(change)
    return found[::-1]


class _Rewind:
    """Takes changes back in memory, the latest first. `state`: empty while there is no object.

    `is_new`: these changes made the live object. `is_untouched`: and nobody else has changed it
    since.
    """

    def __init__(self, live: JsonObject) -> None:
        self._live = live
        self.state: Json = deepcopy(dict(live))
        self.is_new = self.is_untouched = self.was_deleted = False
        self.lost = ""
        self._oldest: dict[str, JsonObject] = {}
        self._failed: set[str] = set()

    def back(self, change: Change) -> int:
        """Returns how many fields it took back."""
        entry, taken = change.entry, 0
        if entry.operation == CREATE:
            if entry.uid == uid_of(self._live) and not self.was_deleted:
                self.is_new, self.is_untouched = (
                    True,
                    digest(substance(self.state)) == text(change.body, "digest"),
                )
            if entry.uid == uid_of(self.state) or not self.state:
                self.state, self.lost, self.was_deleted = {}, "", False
                self._failed.clear()
        elif entry.operation == UPDATE:
            self.lost = self.lost or entry.lost
            for field in items(change.body, "fields") if self.state else ():
                self._oldest[in_words(field)] = field
                if take_back(self.state, field):
                    taken += 1
                else:
                    self._failed.add(in_words(field))
        # Or else somebody else made it again in between, and theirs is newer.
        elif not (self.was_deleted and self.state):
            self.state, self.lost, self.was_deleted = (
                deepcopy(dict(mapping(change.body, "object"))),
                entry.lost,
                True,
            )
        return taken

    def left(self) -> str:
        """Names the fields that somebody has changed since."""
        fields = sorted(
            name
            for name in self._failed
            if not is_as_before(self.state, self._oldest[name]) and not name.endswith(APPLIED)
        )
        return f"changed since, and left: {listed(fields, _NAMED)}" if fields else ""


def step_for(
    changes: Sequence[Change], live: JsonObject, *, created: bool = False, replace: bool = False
) -> Step:
    """`changes`: of one name, the oldest first.

    `created`: also delete what they made. `replace`: also what somebody else has made in its place.
    """
    place, made, rewind = changes[-1].entry.place, stored(changes, live), _Rewind(live)
    for change in reversed(made):
        rewind.back(change)
    if rewind.was_deleted:
        action, note = _after_deletion(place, rewind, live, replace=replace)
    elif rewind.is_new:
        action, note = _after_creation(place, rewind, created=created)
    elif not live:
        is_gone = bool(made) and made[0].entry.operation == UPDATE
        action, note = (
            (Action.STAYS, "somebody has deleted it since") if is_gone else (Action.NOTHING, "")
        )
    else:
        fields = _differences(rewind.state, live)
        action = (
            Action.CHANGE_BACK
            if fields
            else Action.CANNOT
            if rewind.lost
            else Action.STAYS
            if rewind.left()
            else Action.NOTHING
        )
        note = "; ".join(filter(None, (fields, rewind.left(), rewind.lost)))
        if not rewind.state:  # made and deleted, and the live object is somebody else's
            action, note = Action.NOTHING, ""
        elif _may_delete(rewind.state, live):
            action, note = (
                Action.CANNOT,
                f"Kubernetes could delete data after that, so change it back by hand: {fields}",
            )
    return Step(action, place, changes, rewind.state, live, note)


def _may_delete(wanted: JsonObject, live: JsonObject) -> bool:
    """Whether the old fields would have a controller delete claims, a disk, or the object
    itself.
    """
    was, now = mapping(wanted, "spec"), mapping(live, "spec")
    shrinks = text(
        was, "persistentVolumeClaimRetentionPolicy", "whenScaled"
    ) == "Delete" and was.get("replicas", 1) < now.get("replicas", 1)
    frees = (
        text(was, "persistentVolumeReclaimPolicy")
        == "Delete"
        != text(now, "persistentVolumeReclaimPolicy")
    )
    owners = [
        {text(owner, "uid") for owner in items(each, "metadata", "ownerReferences")}
        for each in (wanted, live)
    ]
    return shrinks or frees or not owners[0] <= owners[1]


def _after_creation(place: Place, rewind: _Rewind, *, created: bool) -> tuple[Action, str]:
    if place.kind in _HOLD_MORE:
        return Action.STAYS, "it is new, and may hold others' data: delete it with kubectl"
    if not created:
        return Action.STAYS, "it is new: --created deletes it"
    return (
        (Action.DELETE, "with all that it owns")
        if rewind.is_untouched
        else (Action.STAYS, "it is new, but somebody may have changed it since")
    )


def _after_deletion(
    place: Place, rewind: _Rewind, live: JsonObject, *, replace: bool
) -> tuple[Action, str]:
    if place.kind in RUN_ONCE:
        return (
            (Action.NOTHING, "")
            if live
            else (Action.STAYS, "deleted, and not created again: it would run a second time")
        )
    if not rewind.state:
        return Action.STAYS if live else Action.CANNOT, rewind.lost
    if not live or text(live, "metadata", "deletionTimestamp"):
        return Action.BRING_BACK, {
            "jobs.batch": "suspended",
            DEFINITIONS: "without its objects",
        }.get(place.kind, rewind.lost)
    fields = _differences(*(_comparable(place, each) for each in (rewind.state, live)))
    if not fields or place.kind == "namespaces":
        is_half_made = any(
            text(each, "manager") == MANAGER for each in items(live, "metadata", "managedFields")
        )
        return Action.FINISH if is_half_made else Action.NOTHING, ""
    # Kubernetes makes this account again at once, without what people had put into it.
    is_bare = (place.kind, place.name) == ("serviceaccounts", "default") and not (
        substance(live) or mapping(live, "metadata", "annotations")
    )
    is_agents = rewind.is_untouched and place.kind not in (*_HOLD_MORE, "jobs.batch")
    # No webhook may hold up writes there (docs/clusters.md).
    is_kept_aside = replace and place.namespace not in ("", "kube-system")
    return Action.REPLACE if is_kept_aside or is_bare or is_agents else Action.DIFFERS, fields


def _comparable(place: Place, document: JsonObject) -> JsonObject:
    """Without what differs anyway in an object that is made again."""
    if place.kind == CLAIMS:
        return {"spec": {"volumeName": text(document, "spec", "volumeName")}}
    made = manifest(place, document)
    if place.kind == "jobs.batch":
        return substance(made)
    for part in (
        (made.get("spec", {}), *items(made, "spec", "ports")) if place.kind == "services" else ()
    ):
        for member in _ASSIGNED:
            part.pop(member, None)
    return made


def _differences(wanted: JsonObject, live: JsonObject) -> str:
    fields = [
        in_words(each) for each in changed(wanted, live, secret=True) if each["path"][-1] != APPLIED
    ]
    return listed(fields, _NAMED) if fields else ""


def plan(
    changes: Iterable[Change],
    live: Mapping[Place, JsonObject | None],
    *,
    created: bool = False,
    replace: bool = False,
) -> list[Step]:
    """A step for each name, the latest first.

    `live`: None for an object that this person may not read.
    """
    steps = []
    for some in sorted(by_object(changes), key=lambda each: each[-1].entry.at, reverse=True):
        place = some[-1].entry.place
        if (found := live[place]) is not None:
            steps.append(step_for(some, found, created=created, replace=replace))
        else:
            is_new = some[0].entry.operation == CREATE and not created
            steps.append(
                Step(Action.STAYS if is_new else Action.CANNOT, place, some, {}, {}, _UNREADABLE)
            )
    return steps


def verdicts(step: Step) -> Iterator[tuple[Change, str]]:
    """Each change of a step that was made, and whether people can undo it, together with the later
    ones.
    """
    if step.note == _UNREADABLE:
        yield from ((each, f"no: {_UNREADABLE}") for each in step.changes)
        return
    rewind = _Rewind(step.live)
    for change in reversed(stored(step.changes, step.live)):
        entry, taken = change.entry, rewind.back(change)
        if entry.operation == CREATE:
            yield (
                change,
                "gone"
                if entry.uid != uid_of(step.live)
                else "with kubectl"
                if entry.place.kind in _HOLD_MORE
                else "with --created",
            )
        elif entry.lost:
            yield change, f"no: {entry.lost}"
        elif entry.operation == DELETE:
            action, _ = _after_deletion(step.place, rewind, step.live, replace=False)
            yield (
                change,
                {
                    Action.NOTHING: "is back",
                    Action.DIFFERS: "with --replace",
                    Action.STAYS: "no: it would run again",
                }.get(action, "yes"),
            )
        elif taken and _may_delete(rewind.state, step.live):
            yield change, "by hand"
        elif taken:
            yield change, "yes" if taken == len(change.body["fields"]) else "in part"
        else:
            yield (
                change,
                "gone"
                if not rewind.state
                else "is back"
                if step.action is Action.NOTHING
                else "no: changed since",
            )
