"""Holds a plan while objects are still being added to it, and plans the steps for those objects.

Each function that joins.py lists takes a `Draft`, and returns it with any further changes or steps.
planner.py turns the last draft into a `Plan`. The functions raise CountersignError.
"""

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.helm import (
    adjust_steps_for_release,
    identify_release,
    select_new_revisions,
    skip_reinstalled_releases,
)
from countersign.features.undo.cli.plan.losses import spare_owners_of_data
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.outside_index import OutsideIndex
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.dependents import LiveOwnership
from countersign.features.undo.cli.read.history import History
from countersign.features.undo.cli.read.live import list_all_pages, try_reading_live_objects
from countersign.features.undo.cli.read.presence import Unreadable
from countersign.features.undo.cli.select.selection import Selection
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.kube.document import JsonObject


class Draft(NamedTuple):
    selection: Selection
    history: History
    """The selection's history, plus what has been read since for the added objects."""
    changes: Sequence[RecordedChange] = ()
    """The changes from which the first steps are planned."""
    steps: Sequence[UndoStep] = ()
    checked: int = 0
    """How many of `steps`, from the start, have been checked for what they need (needed.py)."""
    needed: frozenset[ObjectLocation] = frozenset()
    """The absent objects that the steps need. `--except` may name them."""
    left_deleted: Mapping[ObjectLocation, HistoryEntry] = MappingProxyType({})
    """The application's cluster-scoped objects that another person has deleted (belonging.py)."""
    outside_index: OutsideIndex | None = None
    """A cache for `../listing`, which builds many plans. It does not change the plan."""


def plan_steps(context: Context, changes: Sequence[RecordedChange]) -> list[UndoStep]:
    """Compares the changes with the live objects, and plans one step for each object."""
    cluster = context.cluster
    options = context.options
    live = try_reading_live_objects(cluster, (change.entry.place for change in changes))
    exempt = context.reader.store.exempt_finalizers
    steps = plan_undo(
        changes, live, created=options.created, replace=options.replace, exempt=exempt
    )
    steps = [identify_release(step) for step in steps]
    new_revisions = {step.release: step for step in select_new_revisions(steps)}
    for release, revision in new_revisions.items():
        steps = adjust_steps_for_release(steps, release, _list_revisions(cluster, revision))
    steps = skip_reinstalled_releases(steps)
    return spare_owners_of_data(LiveOwnership(cluster), steps, exempt)


def plan_if_missing(context: Context, changes: Sequence[RecordedChange]) -> list[UndoStep]:
    """Plans steps only for objects that are absent, or unreadable because of a server's error."""
    steps = plan_steps(context, changes)
    return [step for step in steps if step.action is UndoAction.RESTORE or step.has_read_failed]


def _list_revisions(cluster: KubectlClient, revision: UndoStep) -> list[JsonObject] | Unreadable:
    """Returns all live revisions of the step's Helm release."""
    if revision.unreadable:
        return revision.unreadable
    selector = f"owner=helm,name={revision.release.partition('/')[2]}"
    try:
        return list(list_all_pages(cluster, revision.place.collection_path, selector))
    except KubectlError as error:
        return Unreadable(error)
