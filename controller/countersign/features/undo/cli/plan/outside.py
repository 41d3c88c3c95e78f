"""Adds to a draft of the plan what the restored application had outside its namespaces.

For example, uninstalling an operator deletes its namespace, but also its ClusterRoles and CRDs, and
with the CRDs all their custom resources.

joins.py calls both `add_` functions repeatedly. They add nothing until needed.py has checked what
all steps need (`draft.checked`). So any step that is added after theirs is in the plan only because
of an outside object (`UndoStep.is_from_outside`). The functions raise CountersignError.
"""

from collections.abc import Sequence

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.belonging import (
    Application,
    map_deletions_by_people,
    select_deletions_by_others,
)
from countersign.features.undo.cli.plan.draft import Draft, plan_steps
from countersign.features.undo.cli.plan.needs import get_resulting_object, is_disk_alone
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.cascades import (
    list_cluster_deletions_near,
    load_cascades,
    read_cascades,
)
from countersign.features.undo.cli.read.history import CLUSTER_SCOPE, EVERYTHING, build_scope
from countersign.features.undo.cli.read.kinds import ServedKinds
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.kinds import DEFINITIONS, is_custom_resource_group


def add_cluster_copies(context: Context, draft: Draft) -> Draft:
    """Adds the cluster-scoped objects that belong to the restored ones (belonging.py)."""
    restored = _list_restored(context, draft.steps)
    if draft.checked < len(draft.steps) or not restored:
        return draft
    history = context.reader.widen(draft.history, build_scope([CLUSTER_SCOPE]))
    draft = draft._replace(history=history)
    planned = {step.place.key for step in draft.steps}
    deletions = [step.deletions[-1].entry for step in restored]
    deleted_at = max(deletion.at for deletion in deletions)
    application = Application(restored, draft.needed, ServedKinds(context.cluster))
    if draft.outside_index:
        nearby = draft.outside_index.list_linked(application.steps_by_key, deletions)
    else:
        nearby = list_cluster_deletions_near(history, deletions)
    # A deletion that was undone before the application was deleted is from an earlier accident.
    candidates = [
        entry
        for entry in nearby
        if not (entry.place.key in planned or context.reader.was_undone_before(entry, deleted_at))
    ]
    if not candidates:
        return draft
    return _add_members(context, draft, application, candidates)


def _add_members(
    context: Context, draft: Draft, application: Application, candidates: Sequence[HistoryEntry]
) -> Draft:
    """Adds the candidates that belong to the application, unless another person deleted them."""
    history = draft.history
    index = draft.outside_index
    members = {}
    notes = {}
    for deletion in context.reader.load_changes(history, candidates, candidates):
        if note := application.explain_membership(deletion):
            members[deletion.entry.place] = deletion  # Of several deletions, the latest counts.
            notes[deletion.entry.place] = note
    by_people = index.deletions_by_people if index else map_deletions_by_people(history)
    deleted_by_people = {place: by_people[place] for place in members if place in by_people}
    left_deleted = select_deletions_by_others(deleted_by_people, draft.changes)
    returning = [members[place] for place in members if place not in left_deleted]
    joined = []
    for step in plan_steps(context, returning):
        if step.action is UndoAction.DIFFERS:
            continue  # Somebody has created a newer object, which the application can use.
        joined.append(step._replace(notes=[notes[step.place], *step.notes]))
    return draft._replace(steps=[*draft.steps, *joined], left_deleted=left_deleted)


def add_contents_of_cluster_objects(context: Context, draft: Draft) -> Draft:
    """Adds what was deleted with the draft's CRDs and cluster-scoped custom resources."""
    if draft.checked < len(draft.steps):
        return draft
    deletions = [step.deletions[-1].entry for step in draft.steps if step.deletions]
    causes = [
        deletion
        for deletion in deletions
        if _may_have_contents(deletion) and not context.options.is_excepted(deletion.place)
    ]
    if not causes:
        return draft
    history = context.reader.widen(draft.history, EVERYTHING)
    if draft.outside_index:
        cascades = draft.outside_index.cascades
    else:
        cascades = read_cascades(context.reader, history, EVERYTHING)
    notes = {}
    for cause in causes:
        for entry in cascades.expand([cause]):
            notes[entry.place] = NoteReason.WENT_WITH.of(cause.place)
    planned = {step.place.key for step in draft.steps}
    changes = load_cascades(context.reader, history, cascades, causes)
    unplanned = [change for change in changes if change.entry.place.key not in planned]
    joined = [
        step._replace(notes=[notes[step.place], *step.notes])
        for step in plan_steps(context, unplanned)
    ]
    return draft._replace(history=history, steps=[*draft.steps, *joined])


def _list_restored(context: Context, steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Returns the steps that bring back the application. A PVC restored by itself is not one."""
    restored = []
    for step in steps:
        comes_back = step.deletions and get_resulting_object(step)
        if comes_back and not (is_disk_alone(step) or context.options.is_excepted(step.place)):
            restored.append(step)
    return restored


def _may_have_contents(deletion: HistoryEntry) -> bool:
    """Whether the object is a CRD that may have had objects, or a cluster-wide custom resource."""
    place = deletion.place
    if place.qualified_resource == DEFINITIONS:
        return deletion.object_count != 0  # None means that the count is unknown.
    return (
        deletion.is_cluster_copy and not place.namespace and is_custom_resource_group(place.group)
    )
