"""Groups recorded deletions into the rows of `undo`'s list. One accident is one row.

Each row has the arguments that select it. select/recorded.py is the other half of that promise.
"""

import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from countersign.features.undo.cli.read.cascades import (
    LONGEST_PRUNE,
    format_all_deletions_flags,
    is_by_controller,
    list_deleted_just_before,
    list_namesakes,
)
from countersign.features.undo.history.entry import HistoryEntry
from countersign.kube.times import render_time


class Accident(NamedTuple):
    arguments: str
    roots: Sequence[HistoryEntry]
    """The latest comes first."""


def group_into_accidents(
    roots: Sequence[HistoryEntry], latest: Mapping[str, HistoryEntry]
) -> list[Accident]:
    """`latest` has for each NAMESPACE/NAME the change that `undo` would take it to mean."""
    accidents = []
    by_namespace: defaultdict[str, list[list[HistoryEntry]]] = defaultdict(list)
    for prune in _group_into_prunes(roots):
        if prune[0].place.namespace:
            by_namespace[prune[0].place.namespace].append(prune)
        else:
            accidents.append(Accident(_name_deletion(prune[0], latest), prune))
    for prunes in by_namespace.values():
        for group in _merge_last_reactions(prunes):
            group.sort(key=lambda entry: entry.at, reverse=True)
            accidents.append(Accident(_format_arguments(group, latest), group))
    return accidents


def _group_into_prunes(roots: Iterable[HistoryEntry]) -> Iterator[list[HistoryEntry]]:
    """Each group begins with its latest deletion."""
    by_user: defaultdict[tuple[str, str], set[HistoryEntry]] = defaultdict(set)
    for root in roots:
        by_user[root.username, root.place.effective_namespace].add(root)
    for left in by_user.values():
        while left:
            prune = list_deleted_just_before(max(left, key=lambda each: each.at), left)
            left.difference_update(prune)
            yield prune


def _merge_last_reactions(prunes: Sequence[list[HistoryEntry]]) -> list[list[HistoryEntry]]:
    """Merges a namespace's last prune with those that it followed, if it is a reaction to them.

    Earlier ones stay apart, since `--all-deletions` would also select all that came after them.
    """
    earlier = sorted(prunes, key=lambda prune: min(entry.at for entry in prune))
    following = earlier.pop()
    merged = list(following)
    while earlier and _is_reaction(following, earlier[-1]):
        following = earlier.pop()
        merged += following
    start = min(entry.at for entry in merged)
    if any(prune[0].at >= start for prune in earlier):
        return list(prunes)
    return [*earlier, merged]


def _is_reaction(prune: Sequence[HistoryEntry], cause: Sequence[HistoryEntry]) -> bool:
    """A controller's deletions are, and those of an object's namesakes."""
    if min(entry.at for entry in prune) - cause[0].at > LONGEST_PRUNE:
        return False
    if prune[0].username == cause[0].username:
        return False
    names = {entry.place.name for entry in cause}
    return is_by_controller(prune[0]) or any(entry.place.name in names for entry in prune)


def _format_arguments(roots: Sequence[HistoryEntry], latest: Mapping[str, HistoryEntry]) -> str:
    last = roots[0]
    if len(roots) == 1:
        return _name_deletion(last, latest)
    name = last.place.namespaced_name
    if all(entry.username == last.username for entry in roots):
        since = render_time(roots[-1].at)
        return shlex.join(["-n", last.place.namespace, "--by", last.username, "--since", since])
    namesakes = list_namesakes(
        last, (entry for entry in roots if entry.place.name == last.place.name)
    )
    if len(namesakes) == len(roots) and latest.get(name) == last:
        return shlex.quote(name)
    return format_all_deletions_flags(roots)


def _name_deletion(entry: HistoryEntry, latest: Mapping[str, HistoryEntry]) -> str:
    name = entry.place.namespaced_name
    if latest.get(name) != entry:
        return entry.name
    return shlex.quote(name)
