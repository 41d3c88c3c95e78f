"""Groups the deletions that `recordDeletions: Always` has recorded into accidents."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import timedelta
from itertools import chain
from typing import Final

from countersign.features.undo.cli.read.cascades import (
    is_by_controller,
)
from countersign.features.undo.history.cascades import LONGEST_PRUNE
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.kinds import DEFINITIONS

# What a pipeline deletes in another namespace after such a pause is other work, such as a cleanup.
_LONGEST_PAUSE: Final = timedelta(minutes=1)

Roots = Sequence[HistoryEntry]
"""The deletions of one accident that no other one caused, the latest first."""


def group_into_accidents(roots: Iterable[HistoryEntry]) -> list[list[HistoryEntry]]:
    """Each accident begins with its latest deletion."""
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


def group_across_namespaces(accidents: Iterable[Roots]) -> list[list[Roots]]:
    """Groups the accidents that one user made in one go. Each group begins with its latest."""
    groups = []
    earliest: dict[str, list[Roots]] = {}
    for roots in sorted(accidents, key=lambda roots: roots[0].at, reverse=True):
        last = roots[0]
        if not all(root.author and root.username == last.username for root in roots):
            groups.append([roots])
            continue
        group = earliest.get(last.username, [])
        is_near = group and group[-1][-1].at - last.at <= _LONGEST_PAUSE
        if not is_near or group[0][0].at - last.at > LONGEST_PRUNE:
            group = earliest[last.username] = []
            groups.append(group)
        group.append(roots)
    return groups


def choose_accidents(groups: Iterable[Sequence[Roots]], limit: int) -> list[Roots]:
    """Returns the accidents of `limit` groups.

    The newest get half of the rows. For the other half, namespaces and CRDs come first.
    """
    newest_first = sorted(groups, key=lambda group: group[0][0].at, reverse=True)
    older = newest_first[limit // 2 :]
    older.sort(key=lambda group: not any(map(_is_major, chain(*group))))
    return list(chain(*[*newest_first[: limit // 2], *older][:limit]))


def _is_major(root: HistoryEntry) -> bool:
    """Whether it deleted a namespace, or a CRD that may have had objects."""
    if root.place.qualified_resource == DEFINITIONS:
        return root.object_count != 0
    return root.place.qualified_resource == "namespaces"


def _group_into_prunes(roots: Iterable[HistoryEntry]) -> list[list[HistoryEntry]]:
    """Groups one user's deletions in a namespace, or outside all. Each begins with the latest."""
    prunes = []
    earliest: dict[tuple[str, str, str], list[HistoryEntry]] = {}
    for root in sorted(roots, key=lambda entry: entry.at, reverse=True):
        is_namespace = root.place.qualified_resource == "namespaces"
        # These never join a later deletion.
        is_last = is_namespace or not (root.author or root.place.namespace)
        within = root.uid if is_last else root.namespace_uid
        key = (root.username, root.place.effective_namespace, within)
        if is_last or key not in earliest or earliest[key][0].at - root.at > LONGEST_PRUNE:
            earliest[key] = []
            prunes.append(earliest[key])
        earliest[key].append(root)
    return prunes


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
