"""Skips the steps that might be wrong, because the API server failed to return another object.

For example, if a custom resource cannot be read, nothing shows whether it was really deleted. So
`undo` does not restore the objects that it owned either.
"""

from collections.abc import Mapping, Sequence

from countersign.features.undo.cli.plan.helm import select_reverted_upgrades
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import ObjectLocation


def skip_dependents_of_failed_reads(steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Returns the steps, and skips each write that depends on an unreadable object:

    1. If the object is a Helm revision, all steps of its release, which may have been reinstalled.
       The same holds if it may be part of a Helm upgrade, which is reverted only as a whole.
    2. If the object is a workload, the replacement of any PVC in its namespace, which it may use.
    3. The steps for what was deleted with the object, or with an object from 1 or 2, because that
       deletion may have been denied.
    """
    unread = [step for step in steps if step.has_read_failed]
    if not unread:
        return list(steps)
    # 1. Helm releases. Any object that changed after an upgrade began may be part of it.
    by_release = {step.release: step.place for step in unread if step.revision}
    for revision in select_reverted_upgrades(steps):
        upgrade_start = revision.changes[0].entry.at
        for step in unread:
            if step.changes[-1].entry.at >= upgrade_start:
                by_release[revision.release] = step.place
    # 2. Workloads
    workloads = {step.place.namespace: step.place for step in unread if step.place.group == "apps"}
    # For each affected object, the unreadable object on which it depends
    depends_on = {step.place: step.place for step in unread}
    for step in steps:
        replaces_claim = step.is_claim and step.action is UndoAction.REPLACE
        if step.release in by_release:
            depends_on[step.place] = by_release[step.release]
        elif replaces_claim and step.place.namespace in workloads:
            depends_on[step.place] = workloads[step.place.namespace]
    # 3. Effects. An object that is already in `depends_on` keeps its value.
    depends_on = _find_effects(steps, depends_on) | depends_on
    return [_skip_if_it_writes(step, depends_on.get(step.place)) for step in steps]


def _find_effects(
    steps: Sequence[UndoStep], depends_on: Mapping[ObjectLocation, ObjectLocation]
) -> dict[ObjectLocation, ObjectLocation]:
    """Returns what was deleted with an object in `depends_on`, each with the unreadable object."""
    entries = []
    for step in steps:
        entries += [change.entry for change in step.changes]
    cascades = Cascades(entries)
    effects = {}
    for deletion in cascades.deletions.values():
        if deletion.place in depends_on:
            for effect in cascades.expand([deletion]):
                effects[effect.place] = depends_on[deletion.place]
    return effects


def _skip_if_it_writes(step: UndoStep, unread: ObjectLocation | None) -> UndoStep:
    if unread and step.writes:
        return step.skip(NoteReason.DEPENDS_ON_UNREAD.of(unread))
    return step
