"""What it takes to undo some changes, given the objects as they are now.

features/undo/history/evidence.py decides which changes count.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import deepcopy
from enum import StrEnum
from typing import Final, NamedTuple

from countersign.features.undo.history.entry import CREATE, DELETE, UPDATE, Place
from countersign.features.undo.history.evidence import Change, stored
from countersign.features.undo.history.fields import (
    APPLIED,
    by_entries,
    changed,
    digest,
    in_words,
    is_as_before,
    is_displaced,
    substance,
    take_back,
)
from countersign.features.undo.history.kinds import CLAIMS, DEFINITIONS, HOLD_MORE, starts_a_run
from countersign.features.undo.history.manifests import manifest
from countersign.kube.document import Json, JsonObject, items, mapping, text, uid_of
from countersign.kube.words import listed

MANAGER: Final = "countersign-undo"
"""The field manager of `undo`, until it has handed the fields back."""
_BOOKKEEPING: Final = (APPLIED, "deployment.kubernetes.io/revision")
_ASSIGNED: Final = ("clusterIP", "clusterIPs", "nodePort", "healthCheckNodePort")
_UNREADABLE: Final = "you may not read it, but a cluster administrator can"
_NAMED: Final = 5


class Action(StrEnum):
    BRING_BACK = "restore"
    CHANGE_BACK = "revert"
    REPLACE = "replace"
    FINISH = "finish"  # an interrupted undo has created it
    DELETE = "delete"
    STAYS = "leave"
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

    `live`: as it is now. Each is empty if there is none. `changes`: the stored, selected ones.
    `left`: why the object will not be as before, or "". `open_fields`: others changed them since.
    `is_touched`: the object is new, and somebody else has changed it.
    """

    action: Action
    place: Place
    changes: Sequence[Change]
    wanted: JsonObject
    live: JsonObject
    note: str = ""
    left: str = ""
    open_fields: Sequence[str] = ()
    is_touched: bool = False

    def leave(self, why: str) -> "Step":
        return self._replace(action=Action.CANNOT, note=why, left=why)

    def finished(self) -> dict[str, list[str]]:
        """The changes that need no further undo, each with its fields that are still open."""
        if self.action is not Action.NOTHING and not (
            self.action is Action.STAYS and self.open_fields
        ):
            return {}
        found = {
            each.entry.name: [
                name for name in map(in_words, _open(each)) if name in self.open_fields
            ]
            for each in self.changes
        }
        return {
            each.entry.name: found[each.entry.name]
            for each in self.changes
            if each.entry.uid
            and not (each.undone and found[each.entry.name] == list(each.open_fields))
        }


def _open(change: Change) -> list[JsonObject]:
    return [
        each
        for whole in items(change.body, "fields")
        for each in by_entries(whole)
        if not change.undone or in_words(each) in change.open_fields
    ]


def by_object(changes: Iterable[Change]) -> list[list[Change]]:
    """The changes of each name, the oldest first."""
    found: dict[str, list[Change]] = {}
    for change in sorted(changes, key=lambda each: each.entry.at):
        found.setdefault(change.entry.place.words, []).append(change)
    return list(found.values())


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
        # The live object with only its own changes reverted, once an earlier one comes into view.
        self.above: Json | None = None
        self.open_above: list[str] = []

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
            for field in _open(change) if self.state else ():
                name = in_words(field)
                self._oldest[name] = field
                # Once somebody else has written a field, older changes of it no longer apply.
                if is_displaced(self.state, field, _open(change), self._failed):
                    self._failed.add(name)
                elif name not in self._failed and take_back(self.state, field):
                    taken += 1
                elif change.proven or not is_as_before(self.state, field):
                    self._failed.add(name)
        # Or else somebody else made it again in between, and theirs is newer.
        elif not (self.was_deleted and self.state):
            if self.above is None:
                self.above, self.open_above = self.state, self.open_fields()
            self._failed.clear()
            self.state, self.lost, self.was_deleted = (
                deepcopy(dict(mapping(change.body, "object"))),
                entry.lost,
                True,
            )
        return taken

    def open_fields(self) -> list[str]:
        """The fields that somebody has changed since."""
        return sorted(
            name
            for name in self._failed
            if not is_as_before(self.state, self._oldest[name]) and not name.endswith(_BOOKKEEPING)
        )


def step_for(
    changes: Sequence[Change], live: JsonObject, *, created: bool = False, replace: bool = False
) -> Step:
    """`changes`: the stored ones of one name, the oldest first.

    `created`: also delete what they made. `replace`: also what somebody else has made in its place.
    """
    place, rewind = changes[-1].entry.place, _Rewind(live)
    made = [each for each in changes if not each.is_finished]
    for change in reversed(made):
        rewind.back(change)
    fields, wanted = rewind.open_fields(), rewind.state
    if rewind.above and not (wanted or rewind.was_deleted):  # an earlier one came and went
        fields, wanted = rewind.open_above, rewind.above
    left = (
        f"somebody else has changed these fields since, so they are not reverted: {listed(fields, _NAMED)}. Check their current values yourself"
        if fields
        else ""
    )
    action, note = Action.NOTHING, ""
    if rewind.was_deleted:
        action, note = _after_deletion(place, rewind, live, replace=replace)
        if action is Action.DIFFERS:
            left = f"a newer object has its name and differs in {note}. To save and replace it, add --replace"
        if action is not Action.REPLACE and rewind.above and rewind.above != live:
            wanted = rewind.above
            action, note = _after_updates(place, wanted, live)
    elif rewind.is_new:
        action, note = _after_creation(place, rewind, created=created)
        left, fields = note if created and action is Action.STAYS else "", []
    elif not live:
        if made and made[0].entry.operation == UPDATE and made[-1].entry.operation != DELETE:
            left = (
                "somebody has deleted it since. Recreate it from your own manifests if you need it"
            )
    elif wanted:
        action, note = _after_updates(place, wanted, live)
        left = "; ".join(filter(None, (left, rewind.lost)))
        if rewind.lost and action is Action.NOTHING:
            action = Action.CANNOT
    if action is Action.CANNOT:
        left = note or left
    elif action is Action.NOTHING and any(
        text(each, "manager") == MANAGER for each in items(live, "metadata", "managedFields")
    ):
        action = Action.FINISH
    elif action is Action.NOTHING and left:
        action = Action.STAYS
    note = left if note in left else "; ".join(filter(None, (note, left)))
    return Step(action, place, made, wanted, live, note, left, fields, not rewind.is_untouched)


def _after_updates(place: Place, wanted: JsonObject, live: JsonObject) -> tuple[Action, str]:
    paths = [each["path"] for each in changed(wanted, live, secret=True)]
    if all(path[-1] in (*_BOOKKEEPING, "kubectl.kubernetes.io/restartedAt") for path in paths):
        return Action.NOTHING, ""  # reverting a restart would restart it again
    fields = _differences(wanted, live)
    if _may_delete(wanted, live):
        return Action.CANNOT, f"Kubernetes could delete data if this were reverted: {fields}"
    if live.get("immutable") is True and any(path[0] != "metadata" for path in paths):
        return Action.CANNOT, "it is immutable"
    if place.kind == CLAIMS and any(path[-1] == "storage" for path in paths):
        return Action.CANNOT, "a volume cannot shrink"
    if text(live, "spec", "type") == "LoadBalancer" != text(wanted, "spec", "type"):
        fields += "; this releases the address of its load balancer"
    return Action.CHANGE_BACK, fields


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
    if place.kind in HOLD_MORE:
        return (
            Action.STAYS,
            "it is new, but may contain other people's data. Delete it yourself if you are sure",
        )
    if not created:
        return Action.STAYS, "it is new. To delete it, add --created"
    return (
        (Action.DELETE, "also deletes the objects that it owns")
        if rewind.is_untouched
        else (
            Action.STAYS,
            "it is new, but somebody may have changed it since. Check it, and delete it yourself",
        )
    )


def _after_deletion(
    place: Place, rewind: _Rewind, live: JsonObject, *, replace: bool
) -> tuple[Action, str]:
    if starts_a_run(place):
        return (
            (Action.NOTHING, "")
            if live
            else (Action.STAYS, "not recreated, because it would run a second time")
        )
    if not rewind.state:
        return Action.STAYS if live else Action.CANNOT, rewind.lost
    if not live or text(live, "metadata", "deletionTimestamp"):
        return Action.BRING_BACK, {
            "jobs.batch": "restored as suspended, so that it does not run again",
            DEFINITIONS: "without its custom resources",
        }.get(place.kind, rewind.lost)
    old, new = (_comparable(place, each) for each in (rewind.state, live))
    for member in ("labels", "annotations"):  # controllers add their own
        for key in {*mapping(new, "metadata", member)} - {*mapping(old, "metadata", member)}:
            del new["metadata"][member][key]
    fields = _differences(old, new)
    # An owner derives these anew, but it cannot derive a password or a volume.
    is_derived = (
        place.kind not in ("secrets", CLAIMS)
        and not rewind.is_new
        and all(
            any(owner.get("controller") for owner in items(each, "metadata", "ownerReferences"))
            for each in (rewind.state, live)
        )
    )
    is_unbound = place.kind == CLAIMS and not text(old, "spec", "volumeName")
    if not fields or place.kind == "namespaces" or is_unbound or (is_derived and not replace):
        return Action.NOTHING, ""
    # Kubernetes makes this account again at once, without what people had put into it.
    is_bare = (place.kind, place.name) == ("serviceaccounts", "default") and not (
        substance(live) or mapping(live, "metadata", "annotations")
    )
    is_agents = rewind.is_untouched and place.kind not in (*HOLD_MORE, "jobs.batch")
    is_kept_aside = replace and bool(place.namespace)
    return Action.REPLACE if is_kept_aside or is_bare or is_agents else Action.DIFFERS, fields


def _comparable(place: Place, document: JsonObject) -> Json:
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


def has_all(place: Place, wanted: JsonObject, live: JsonObject) -> bool:
    """Whether the live object differs at most by additions, such as defaults."""
    fields = changed(*(_comparable(place, each) for each in (wanted, live)), secret=True)
    return not any("old" in each for each in fields)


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
        found = live[place]
        made = [each for each in (some if found is None else stored(some, found)) if each.selected]
        if made and found is not None:
            steps.append(step_for(made, found, created=created, replace=replace))
        elif made := [each for each in made if not each.is_finished]:
            step = Step(Action.STAYS, place, made, {}, {}, _UNREADABLE)
            is_new = made[0].entry.operation == CREATE and not created
            steps.append(step if is_new else step.leave(_UNREADABLE))
    return steps


def verdicts(step: Step, changes: Sequence[Change]) -> Iterator[tuple[Change, str]]:
    """Each change of a step that was made, and whether people can undo it, together with the later
    ones.
    """
    if step.note == _UNREADABLE:
        yield from ((each, f"no: {_UNREADABLE}") for each in changes)
        return
    rewind = _Rewind(step.live)
    for change in reversed(stored(changes, step.live)):
        if not change.selected:
            continue
        if change.is_finished:
            yield change, "is back"
            continue
        entry, taken = change.entry, rewind.back(change)
        if entry.operation == CREATE:
            yield (
                change,
                "gone"
                if entry.uid != uid_of(step.live)
                else "no: it may hold data"
                if entry.place.kind in HOLD_MORE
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
        elif (
            taken
            and (found := _after_updates(step.place, rewind.state, step.live))[0] is Action.CANNOT
        ):
            yield change, f"no: {found[1]}"
        elif taken:
            yield change, "yes" if taken == len(_open(change)) else "in part"
        else:
            yield (
                change,
                "gone"
                if not rewind.state
                else ("is back" if change.proven else "is back, or was never stored")
                if step.action is Action.NOTHING
                else "no: changed since",
            )
