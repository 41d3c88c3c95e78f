"""Lists the reasons for which an object joins a plan.

A plan has more than the user selected: a Deployment brings the deleted Secret that it mounts. The
only other code that adds objects is namespaces.py, which must first know which steps will write.

To add a reason, give `JoinReason` (step.py) a member, and `_JOINS` a row. The row's function adds
changes or steps to the draft. If it needs the history of another namespace, it widens the draft's.
To tell the user why, it gives its steps a note (notes.py).
"""

from collections.abc import Callable, Sequence
from enum import Enum, auto
from itertools import groupby, takewhile
from typing import Final, NamedTuple

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan import contents, helm_upgrades, needed, outside
from countersign.features.undo.cli.plan.draft import Draft, plan_steps
from countersign.features.undo.cli.plan.helm import rewind_uninstalled_revisions
from countersign.features.undo.cli.plan.outside_index import OutsideIndex
from countersign.features.undo.cli.plan.step import JoinReason
from countersign.features.undo.cli.select.selection import Selection


class _Timing(Enum):
    BEFORE_STEPS = auto()
    """The join adds changes. All changes of one object then become one step."""
    ONCE = auto()
    """The join adds steps, and runs once."""
    REPEATED = auto()
    """The join adds steps, whose objects may need further objects.

    Adjacent rows with this timing repeat as a group, until the needs of all steps are checked.
    """


class _Join(NamedTuple):
    reason: JoinReason
    timing: _Timing
    add: Callable[[Context, Draft], Draft]


_JOINS: Final = (
    _Join(JoinReason.SELECTED, _Timing.BEFORE_STEPS, contents.add_selected_changes),
    _Join(JoinReason.IN_RECORD, _Timing.BEFORE_STEPS, contents.add_contents_of_records),
    _Join(JoinReason.IN_CASCADE, _Timing.BEFORE_STEPS, contents.add_cascades),
    _Join(JoinReason.DISK_OF_NAMESPACE, _Timing.BEFORE_STEPS, contents.add_disks_of_namespaces),
    _Join(JoinReason.IN_HELM_UPGRADE, _Timing.ONCE, helm_upgrades.add_rest_of_upgrades),
    _Join(JoinReason.IN_INVENTORY, _Timing.ONCE, contents.add_objects_without_copies),
    _Join(JoinReason.DISK_OF_OBJECT, _Timing.REPEATED, needed.add_retained_claims),
    _Join(JoinReason.NEEDED, _Timing.REPEATED, needed.add_needed_copies),
    _Join(JoinReason.IN_CLUSTER_OBJECT, _Timing.REPEATED, outside.add_contents_of_cluster_objects),
    _Join(JoinReason.IN_APPLICATION, _Timing.REPEATED, outside.add_cluster_copies),
    _Join(JoinReason.NAMESPACE_OF_DISK, _Timing.ONCE, needed.add_namespaces_of_claims),
)


def join_objects(
    context: Context, selection: Selection, index: OutsideIndex | None = None
) -> Draft:
    """Applies `_JOINS` in their order. Each step gets the first reason that held for its object.

    Raises CountersignError.
    """
    draft = Draft(selection, selection.history, outside_index=index)
    reasons: dict[str, JoinReason] = {}
    for timing, group in groupby(_JOINS, key=lambda join: join.timing):
        joins = list(group)
        draft = _apply_joins(context, draft, joins, reasons)
        if timing is _Timing.BEFORE_STEPS:
            draft = contents.reopen_named_changes(context, draft)
            steps = plan_steps(context, rewind_uninstalled_revisions(draft.changes))
            draft = draft._replace(steps=steps)
        while timing is _Timing.REPEATED and draft.checked < len(draft.steps):
            draft = _apply_joins(context, draft, joins, reasons)
    return _set_join_reasons(draft, reasons)


def _set_join_reasons(draft: Draft, reasons: dict[str, JoinReason]) -> Draft:
    """Sets each step's `reason` and `is_from_outside`. `reasons` is in the order of joining.

    The first cluster-scoped object of the application is *from outside*, and so is all that joined
    after it, except a disk's namespace. consent.py skips these together if the user declines.
    """
    inside = set(takewhile(lambda key: reasons[key] is not JoinReason.IN_APPLICATION, reasons))
    steps = []
    for step in draft.steps:
        key = step.place.key
        is_inside = key in inside or reasons[key] is JoinReason.NAMESPACE_OF_DISK
        steps.append(step._replace(reason=reasons[key], is_from_outside=not is_inside))
    return draft._replace(steps=steps)


def _apply_joins(
    context: Context, draft: Draft, joins: Sequence[_Join], reasons: dict[str, JoinReason]
) -> Draft:
    """Returns the draft after these joins, and adds each new object to `reasons` as it joins."""
    for join in joins:
        draft = join.add(context, draft)
        places = [step.place for step in draft.steps]
        if join.timing is _Timing.BEFORE_STEPS:
            places = [change.entry.place for change in draft.changes if change.selected]
        for place in places:
            reasons.setdefault(place.key, join.reason)
    return draft
