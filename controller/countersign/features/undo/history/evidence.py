"""Which recorded requests the API server stored.

Admission also shows retried attempts, attempts on a stale version, and those that another webhook
denied. At most one attempt on each version was stored, and the later states say which.
"""

from collections.abc import Iterator, Sequence
from copy import deepcopy
from itertools import groupby
from typing import NamedTuple

from countersign.features.undo.history.entry import CREATE, DELETE, UPDATE, Entry
from countersign.features.undo.history.fields import digest, is_as_after, take_back, written
from countersign.kube.document import Json, JsonObject, items, mapping, text, uid_of


class Change(NamedTuple):
    """`body`: empty if the entry is `lost`.

    `selected`: False if it only serves as evidence. `undone`: an undo has finished it, except for
    `open_fields`. `proven`: False for an update that later states neither prove nor rule out.
    """

    entry: Entry
    body: JsonObject
    selected: bool = True
    undone: bool = False
    open_fields: Sequence[str] = ()
    proven: bool = True

    @property
    def is_finished(self) -> bool:
        return self.undone and not self.open_fields


def stored(changes: Sequence[Change], live: JsonObject) -> list[Change]:
    """Those changes of one name that are not ruled out. Both lists have the oldest first."""
    by_uid: dict[str, list[Change]] = {}
    for change in changes:
        by_uid.setdefault(change.entry.uid, []).append(change)
    return [
        change
        for uid in sorted(by_uid, key=lambda each: bool(each) and each == uid_of(live))
        for change in _of_one_object(by_uid[uid], live)
    ]


def _version(change: Change) -> int:
    return int(change.entry.based_on) if change.entry.based_on.isdecimal() else 0


def _of_one_object(changes: Sequence[Change], live: JsonObject) -> list[Change]:
    creations, updates, deletions = (
        sorted((each for each in changes if each.entry.operation == operation), key=_version)
        for operation in (CREATE, UPDATE, DELETE)
    )
    is_live = bool(uid_of(live)) and changes[0].entry.uid == uid_of(live)
    if (is_live and not text(live, "metadata", "deletionTimestamp")) or (
        deletions and _was_outlived(deletions[-1], updates)
    ):
        deletions = []
    last, end = live, text(live, "metadata", "resourceVersion")
    if deletions:
        last, end = mapping(deletions[-1].body, "object"), deletions[-1].entry.based_on
    if end.isdecimal() and (is_live or deletions):
        updates = [each for each in updates if _version(each) < int(end)]
    existed = is_live or len(changes) > len(creations)
    return [
        *(creations[-1:] if existed else ()),
        *reversed(list(_updates(updates, last))),
        *deletions[-1:],
    ]


def _was_outlived(deletion: Change, updates: Sequence[Change]) -> bool:
    """A new owner is also recorded as a deletion, since the garbage collector may follow unseen."""
    is_for_owner = any(
        field["path"] == ["metadata", "ownerReferences"]
        for each in updates
        if _version(each) == _version(deletion)
        for field in items(each.body, "fields")
    )
    return not is_for_owner and any(_version(each) > _version(deletion) for each in updates)


def _updates(updates: Sequence[Change], last: JsonObject) -> Iterator[Change]:
    """Walks back from the object's last state, version by version."""
    state: Json = deepcopy(dict(last))
    following, generation = digest(written(last)), mapping(last, "metadata").get("generation")
    later: list[Change] = []
    for _, group in groupby(reversed(updates), _version):
        attempts = list(group)
        possible = [each for each in attempts if not _raises_past(each, generation)]
        scores = [_score(each, state, following) for each in possible]
        if any(scores):
            yield possible[scores.index(max(scores))]
        else:
            for each in possible:
                if not any(_repeats(other, each) for other in later):
                    yield each._replace(proven=False)
                    later.append(each)
        # Every attempt shows true old values, whether or not it was stored.
        for each in attempts:
            for field in items(each.body, "fields"):
                take_back(state, field, force=True)
        later += attempts
        following = text(attempts[0].body, "before")
        generation = next(iter(items(attempts[0].body, "generation")), None)


def _raises_past(attempt: Change, generation: int | None) -> bool:
    return bool(generation) and max(items(attempt.body, "generation"), default=0) > (
        generation or 0
    )


def _score(attempt: Change, state: JsonObject, following: str) -> float:
    """2 if the next version is its very result; otherwise the share of its fields that it has."""
    if following and text(attempt.body, "after") == following:
        return 2
    fields = items(attempt.body, "fields")
    return sum(is_as_after(state, each) for each in fields) / max(len(fields), 1)


def _repeats(later: Change, attempt: Change) -> bool:
    asked, again = (
        {(str(field["path"]), text(field, "became")) for field in items(each.body, "fields")}
        for each in (attempt, later)
    )
    return later.entry.username == attempt.entry.username and bool(asked) and asked <= again
