"""Groups the deletions of `recordDeletions: Always` into accidents, for the rows of `undo`'s list.

Nothing links the requests of one accident, so they are grouped by user and time:

- What one user deletes in a namespace within five minutes (`LONGEST_PRUNE`) is one prune.
- A *reaction* joins the prune before it. For example, Alice deletes a database's custom resource,
  and its operator then deletes the PVC and a Secret.
- One user's deletions in any namespaces are a *series*, which lasts up to half an hour, and ends at
  a pause of over a minute. wide_accidents.py tries to give a series one row.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import timedelta
from itertools import chain
from typing import Final

from countersign.features.undo.cli.read.cascades import is_by_controller
from countersign.features.undo.history.cascades import LONGEST_PRUNE
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.kinds import DEFINITIONS

# What a pipeline deletes in another namespace after such a pause is other work, such as a cleanup.
_LONGEST_PAUSE: Final = timedelta(minutes=1)
_LONGEST_SERIES: Final = timedelta(minutes=30)  # A cleanup tool may never pause.

type Roots = Sequence[HistoryEntry]
"""The roots of one accident, the latest first."""


def group_into_accidents(roots: Iterable[HistoryEntry]) -> list[list[HistoryEntry]]:
    """Returns the roots of each accident, the latest first. No accident spans two namespaces."""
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


def group_across_namespaces(accidents: Sequence[Roots]) -> list[list[Roots]]:
    """Groups the accidents that one user began in one series of deletions, the latest first.

    An accident stays alone if Kubernetes began it, or if its first user's roots span two series.
    """
    ends = _find_ends_of_series(chain(*accidents))
    groups = defaultdict(list)
    alone = []
    for roots in sorted(accidents, key=lambda roots: roots[0].at, reverse=True):
        earliest = roots[-1]
        series = {ends[root] for root in roots if root.username == earliest.username}
        if not earliest.is_by_kubernetes and len(series) == 1:
            groups[ends[earliest]].append(roots)
        else:
            alone.append([roots])
    return [*groups.values(), *alone]


def _find_ends_of_series(roots: Iterable[HistoryEntry]) -> dict[HistoryEntry, HistoryEntry]:
    """Maps each root to the last root of its series, which identifies that series."""
    ends: dict[HistoryEntry, HistoryEntry] = {}
    next_by_user: dict[str, HistoryEntry] = {}
    for root in sorted(roots, key=lambda root: root.at, reverse=True):
        later = next_by_user.get(root.username, root)
        end = ends.get(later, root)
        goes_on = later.at - root.at <= _LONGEST_PAUSE and end.at - root.at <= _LONGEST_SERIES
        ends[root] = end if goes_on else root
        next_by_user[root.username] = root
    return ends


def choose_accidents(groups: Iterable[Sequence[Roots]], limit: int) -> list[Roots]:
    """Returns the accidents of at most `limit` groups, where each group counts as one row.

    The newest get half of the rows. For the other half, deleted namespaces and CRDs come first.
    """
    newest_first = sorted(groups, key=lambda group: group[0][0].at, reverse=True)
    older = newest_first[limit // 2 :]
    older.sort(key=_has_major_deletion, reverse=True)
    ranked = newest_first[: limit // 2] + older
    return list(chain.from_iterable(ranked[:limit]))


def _has_major_deletion(group: Sequence[Roots]) -> bool:
    return any(_is_major(root) for root in chain.from_iterable(group))


def _is_major(root: HistoryEntry) -> bool:
    """Whether the root deleted a namespace, or a CRD that may have had objects."""
    if root.place.qualified_resource == DEFINITIONS:
        return root.object_count != 0
    return root.place.is_namespace


def _group_into_prunes(roots: Iterable[HistoryEntry]) -> list[list[HistoryEntry]]:
    """Returns each user's prunes by namespace or cluster scope, each with its latest root first."""
    prunes = []
    current: dict[tuple[str, str, str], list[HistoryEntry]] = {}
    for root in sorted(roots, key=lambda entry: entry.at, reverse=True):
        # The loop goes back in time. A namespace's deletion ends a prune, and earlier deletions in
        # it join by its UID. A cluster-scoped object that Kubernetes deleted stays alone.
        ends_prune = root.place.is_namespace or (root.is_by_kubernetes and not root.place.namespace)
        scope_uid = root.uid if ends_prune else root.namespace_uid
        key = (root.username, root.place.effective_namespace, scope_uid)
        if ends_prune or key not in current or current[key][0].at - root.at > LONGEST_PRUNE:
            current[key] = []
            prunes.append(current[key])
        current[key].append(root)
    return prunes


def _merge_last_reactions(prunes: Sequence[list[HistoryEntry]]) -> list[list[HistoryEntry]]:
    """Returns a namespace's prunes. If the last is a reaction, it is merged with what led to it.

    A merged row has several users, so its command may need `--all-deletions --since TIME`. Those
    flags select every deletion from TIME on. So only the last prunes can be merged, and only if no
    other prune ends after they begin.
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


def _is_reaction(prune: Sequence[HistoryEntry], earlier: Sequence[HistoryEntry]) -> bool:
    """Whether `prune` looks like another user's reaction to the prune `earlier`.

    It must begin soon after, and either come from a controller or delete an object of equal name.
    """
    if min(entry.at for entry in prune) - earlier[0].at > LONGEST_PRUNE:
        return False
    if prune[0].username == earlier[0].username:
        return False
    names = {entry.place.name for entry in earlier}
    return is_by_controller(prune[0]) or any(entry.place.name in names for entry in prune)
