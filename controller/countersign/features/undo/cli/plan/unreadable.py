"""Skips the steps that might be wrong, because a server's error hides another step's object."""

from collections.abc import Sequence

from countersign.features.undo.cli.plan.notes import StepCause
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import DELETE, ObjectLocation


def skip_dependents_of_failed_reads(steps: Sequence[UndoStep]) -> list[UndoStep]:
    """These steps depend on an object that cannot be read:

    1. Those for what was deleted with it, since its own deletion may have been denied.
    2. Those of a Helm release of which it is a revision, since that may have been installed again.
       Likewise those of an upgrade in its namespace, which is reverted as a whole or not at all.
    3. The replacement of a PVC that it may use.
    """
    unread = [step for step in steps if step.has_read_failed]
    if not unread:
        return list(steps)
    cascades = Cascades(change.entry for step in steps for change in step.changes)
    upgrades = [step for step in steps if step.revision and step.action is UndoAction.DELETE]
    by_effect: dict[ObjectLocation, ObjectLocation] = {}
    by_release: dict[str, ObjectLocation] = {}
    workloads: dict[str, ObjectLocation] = {}
    for step in unread:
        # 1.
        deletions = [change.entry for change in step.changes if change.entry.operation == DELETE]
        for effect in cascades.expand(deletions):
            by_effect[effect.place] = step.place
        # 2.
        for revision in (step, *upgrades):
            if revision.revision and step.place.namespace in ("", revision.place.namespace):
                by_release[revision.release] = step.place
        # 3.
        if step.place.group == "apps":
            workloads[step.place.namespace] = step.place

    def check(step: UndoStep) -> UndoStep:
        cause = by_effect.get(step.place) or by_release.get(step.release)
        if step.is_claim and step.action is UndoAction.REPLACE:
            cause = cause or workloads.get(step.place.namespace)
        if cause and step.writes:
            return step.skip(StepCause.DEPENDS_ON_UNREAD.of(cause.display_name))
        return step

    return list(map(check, steps))
