"""Groups the deletions that `recordDeletions: Always` has recorded into accidents."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime

from countersign.features.undo.cli.read.cascades import (
    is_by_controller,
    is_near_any,
    list_deleted_just_before,
)
from countersign.features.undo.history.cascades import LONGEST_PRUNE
from countersign.features.undo.history.entry import UNKNOWN_USER, HistoryEntry
from countersign.features.undo.history.kinds import DEFINITIONS


def group_into_accidents(roots: Sequence[HistoryEntry]) -> list[list[HistoryEntry]]:
    """Each accident begins with its latest deletion."""
    roots = _drop_parts_of_applications(roots)
    accidents = []
    by_namespace: defaultdict[str, list[list[HistoryEntry]]] = defaultdict(list)
    for prune in _group_into_prunes(roots):
        if prune[0].place.namespace:
            by_namespace[prune[0].place.namespace].append(prune)
        else:
            accidents.append(prune)
    for prunes in by_namespace.values():
        for group in _merge_last_reactions(prunes):
            group.sort(key=lambda entry: entry.at, reverse=True)
            accidents.append(group)
    return accidents


def is_major(root: HistoryEntry) -> bool:
    """Whether it deleted a namespace, or a CRD that may have had objects."""
    if root.place.qualified_resource == DEFINITIONS:
        return root.object_count != 0
    return root.place.qualified_resource == "namespaces"


def _drop_parts_of_applications(roots: Sequence[HistoryEntry]) -> list[HistoryEntry]:
    """Leaves out what an application had outside its namespace, if that went in the same minutes.

    An example is a chart's ClusterRole. Undoing the deletions inside the namespace restores such
    an object, or names it. If it is still absent after that undo, it gets a row of its own.
    """
    times: defaultdict[str, list[datetime]] = defaultdict(list)
    for root in sorted(roots, key=lambda entry: entry.at):
        if _is_inside(root) and root.author:
            times[root.username].append(root.at)
            times[UNKNOWN_USER].append(root.at)
    return [
        root
        for root in roots
        if _is_inside(root) or is_major(root) or not is_near_any(root.at, times[root.username])
    ]


def _is_inside(root: HistoryEntry) -> bool:
    return bool(root.place.effective_namespace) and not root.is_cluster_copy


def _group_into_prunes(roots: Iterable[HistoryEntry]) -> Iterator[list[HistoryEntry]]:
    """Each group begins with its latest deletion."""
    by_user: defaultdict[tuple[str, str], set[HistoryEntry]] = defaultdict(set)
    for root in roots:
        by_user[root.username, root.place.effective_namespace].add(root)
    for left in by_user.values():
        while left:
            prune = list_deleted_just_before(max(left, key=lambda entry: entry.at), left)
            left.difference_update(prune)
            yield prune


def _merge_last_reactions(prunes: Sequence[list[HistoryEntry]]) -> list[list[HistoryEntry]]:
    """Merges a namespace's last prune with earlier ones, as when an operator cleaned up after them.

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
    """Whether the prune soon followed the cause, and a controller made it or it shares a name."""
    if min(entry.at for entry in prune) - cause[0].at > LONGEST_PRUNE:
        return False
    if prune[0].username == cause[0].username:
        return False
    names = {entry.place.name for entry in cause}
    return is_by_controller(prune[0]) or any(entry.place.name in names for entry in prune)
