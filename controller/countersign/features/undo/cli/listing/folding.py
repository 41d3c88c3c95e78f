"""Merges rows of the list that one `undo` command restores together.

Uninstalling an operator deletes its namespace, and also *outside* objects, such as ClusterRoles.
Restoring the namespace restores those too, so they need no rows of their own. This module asks the
planner which ones it would add, so that the list and the plan agree.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import chain
from typing import NamedTuple

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.listing.search import FoundAccidents
from countersign.features.undo.cli.read.cascades import is_near_any
from countersign.features.undo.cli.read.history import EVERYTHING
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.entry import UNKNOWN_USER, HistoryEntry
from countersign.kube.errors import CountersignError


class Accident(NamedTuple):
    """Deletions that one command restores, and that are one row of the list."""

    roots: Sequence[HistoryEntry]
    """The deletions that its command selects, the latest first."""
    joined: Sequence[HistoryEntry] = ()
    """The deletions of outside objects that the planner adds without being asked."""
    arguments: Sequence[str] = ()
    """The command's arguments if the row spans several namespaces (wide_accidents.py), or empty."""


def fold_accidents(context: Context, search: FoundAccidents) -> list[Accident]:
    """Returns the accidents, with outside objects moved into the accident that restores them."""
    outside = [roots for roots in search.accidents if _is_outside(roots[0])]
    inside = [roots for roots in search.accidents if not _is_outside(roots[0])]
    not_joined = set(chain.from_iterable(outside))
    planned = _find_planned_deletions(context, search, _select_near(inside, not_joined))
    accidents = []
    for roots in inside:
        in_plan = [entry for entry in planned.get(roots[0], ()) if entry in not_joined]
        joined = {entry for entry in in_plan if _was_deleted_with(entry, roots)}
        not_joined -= joined
        accidents.append(Accident(roots, list(joined)))
    for roots in outside:
        remaining = [root for root in roots if root in not_joined]
        if remaining:
            accidents.append(Accident(remaining))
    return accidents


def _is_outside(root: HistoryEntry) -> bool:
    """Whether the object is cluster-scoped (but no Namespace), or is treated as such.

    `is_cluster_copy` also marks objects in `kube-system`, and those copied with their deleted CRD.
    """
    return root.is_cluster_copy or not root.place.effective_namespace


def _was_deleted_with(entry: HistoryEntry, roots: Sequence[HistoryEntry]) -> bool:
    """Whether one user deleted the entry's object and one of the roots at about the same time.

    Admission never sees who deletes a webhook configuration, so UNKNOWN_USER matches any user.
    """
    requested = [root for root in roots if not root.is_by_kubernetes]
    by_same_user = [root for root in requested if entry.username in (root.username, UNKNOWN_USER)]
    return is_near_any(entry.at, sorted(root.at for root in by_same_user))


def _select_near(
    accidents: Iterable[Sequence[HistoryEntry]], entries: Iterable[HistoryEntry]
) -> list[Sequence[HistoryEntry]]:
    """Returns the accidents whose user also deleted one of the `entries` at about the same time."""
    times = defaultdict(list)
    for entry in sorted(entries, key=lambda entry: entry.at):
        times[entry.username].append(entry.at)

    def is_near(root: HistoryEntry) -> bool:
        if root.is_by_kubernetes:
            return False
        return any(is_near_any(root.at, times[user]) for user in (root.username, UNKNOWN_USER))

    return [roots for roots in accidents if any(is_near(root) for root in roots)]


def _find_planned_deletions(
    context: Context, search: FoundAccidents, accidents: Sequence[Sequence[HistoryEntry]]
) -> dict[HistoryEntry, set[HistoryEntry]]:
    """Returns the deletions that each accident's plan would restore, by the accident's first root.

    An accident is missing if its planning fails. Each deletion then keeps its own row.
    """
    if not accidents:
        return {}
    from countersign.features.undo.cli.plan.joins import join_objects  # noqa: PLC0415  # Imported lazily for a fast start
    from countersign.features.undo.cli.plan.outside_index import OutsideIndex  # noqa: PLC0415  # Likewise

    # The planner would read the whole history to find a CRD's objects. The part that was read has
    # them already, so it is declared complete.
    history = search.history._replace(scope=EVERYTHING)
    cascades = search.cascades
    index = OutsideIndex(context.reader, history, cascades)
    with suppress(CountersignError):
        outside = [roots for roots in search.accidents if _is_outside(roots[0])]
        index.read_ahead(cascades.expand(chain(*accidents, *outside)))
    planned = {}
    for roots in accidents:
        selection = Selection(SelectionKind.CHANGES, history, causes=roots, cascades=cascades)
        with suppress(CountersignError):
            steps = join_objects(context, selection, index).steps
            planned[roots[0]] = {change.entry for step in steps for change in step.deletions}
    return planned
