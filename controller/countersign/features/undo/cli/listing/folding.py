"""Folds what an application had outside its namespace into the row whose command restores it.

It asks the planner, so the list and the plan agree on what belongs to an accident.
"""

from collections.abc import Sequence
from typing import NamedTuple

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.listing.search import FoundAccidents
from countersign.features.undo.cli.read.cascades import is_near_any
from countersign.features.undo.cli.read.history import EVERYTHING
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.entry import UNKNOWN_USER, HistoryEntry
from countersign.kube.errors import CountersignError


class Accident(NamedTuple):
    roots: Sequence[HistoryEntry]
    """The deletions that its command selects, the latest first."""
    joined: Sequence[HistoryEntry] = ()
    """The plan adds these by itself."""


def fold_accidents(context: Context, found: FoundAccidents) -> list[Accident]:
    outside = [roots for roots in found.accidents if _is_outside(roots[0])]
    left = {root for roots in outside for root in roots}
    accidents = []
    for roots in found.accidents:
        if _is_outside(roots[0]):
            continue
        joined = {entry for entry in left if _went_together(entry, roots)}
        if joined:
            joined &= _find_planned_deletions(context, found, roots)
        left -= joined
        accidents.append(Accident(roots, list(joined)))
    rest = ([root for root in roots if root in left] for roots in outside)
    return [*accidents, *map(Accident, filter(None, rest))]


def _is_outside(root: HistoryEntry) -> bool:
    return root.is_cluster_copy or not root.place.effective_namespace


def _went_together(entry: HistoryEntry, roots: Sequence[HistoryEntry]) -> bool:
    """Nobody knows who has deleted a webhook configuration, so any requester may have."""
    own = [
        root for root in roots if root.author and entry.username in (root.username, UNKNOWN_USER)
    ]
    return is_near_any(entry.at, sorted(root.at for root in own))


def _find_planned_deletions(
    context: Context, found: FoundAccidents, roots: Sequence[HistoryEntry]
) -> set[HistoryEntry]:
    """The result is empty if planning fails. Each deletion then keeps its own row."""
    from countersign.features.undo.cli.plan.joins import join_objects  # noqa: PLC0415  # Imported lazily for a fast start

    # For a CRD's objects, the planner would read the whole history. This part has them already.
    history = found.history._replace(scope=EVERYTHING)
    selection = Selection(SelectionKind.CHANGES, history, causes=roots, cascades=found.cascades)
    try:
        steps = join_objects(context, selection).steps
    except CountersignError:
        return set()
    return {change.entry for step in steps for change in step.deletions}
