"""Checks that the steps have worked: it reads their objects back, and plans each step again.

If the new plan still has something to write, the step has not worked.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from countersign.cli.cluster.kubectl import KubectlClient
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.autoscalers import (
    differs_only_in_replicas,
    excuse_autoscaled_replicas,
    is_autoscaled,
)
from countersign.features.undo.cli.plan.compare import compare_with_recreated
from countersign.features.undo.cli.plan.notes import NoteReason, Rerun, describe_notes
from countersign.features.undo.cli.plan.objects import changes_pod_security, plan_undo_step
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.object_names import ObjectNames
from countersign.features.undo.cli.read.presence import (
    LiveObjects,
    Unreadable,
    get_document,
    is_alive,
    is_deleted,
    is_server_error,
)
from countersign.features.undo.cli.verify.secrets import read_after_pause, verify_old_keys
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.entry import CREATE, ObjectLocation
from countersign.kube.document import JsonObject, get_owner_uids, get_uid


class StepResult(NamedTuple):
    """A step as it was planned, and how applying it has gone."""

    planned: UndoStep
    remaining: UndoStep
    """What is left to do afterwards. Its obstacles say why the object is not as it was before."""
    has_failed: bool
    """Whether the step failed while the plan was applied."""

    @property
    def is_done(self) -> bool:
        return not self.remaining.obstacles

    def drop_cancelled_changes(self) -> UndoStep:
        """Returns `remaining` without the changes that only later changes have cancelled.

        If an agent has created an object and deleted it again, nothing is left to do, but nothing
        is restored either. Neither change counts as undone, so a later `--since` still restores it.
        """
        step = self.planned
        if step.changes and not step.writes and plan_undo_step(step.changes[-1:], step.live).writes:
            return self.remaining._replace(changes=())  # The latest change is still in effect.
        created = {change.entry.uid for change in step.changes if change.entry.operation == CREATE}
        already_gone = created - {get_uid(step.live)}
        changes = [
            change for change in self.remaining.changes if change.entry.uid not in already_gone
        ]
        return self.remaining._replace(changes=changes)


def verify_steps(
    context: Context,
    steps: Sequence[UndoStep],
    failed: Mapping[ObjectLocation, UndoStep],
    unsettled: set[ObjectLocation],
) -> list[StepResult]:
    """Returns the result of each step.

    `failed` has the steps that could not be applied, with their obstacles. `unsettled` are the
    Secrets that a controller may still change, which are read after a pause (secrets.py).
    """
    cluster = context.cluster
    written = {step.place for step in steps if step.writes and step.changes} - failed.keys()
    live = dict(try_reading_live_objects(cluster, written - unsettled))
    live.update(read_after_pause(context, written & unsettled))
    absent_owners: set[str] = set()
    for step in failed.values():
        absent_owners |= step.old_uids
    results = []
    for step in steps:
        planned = step
        remaining = failed.get(step.place, step)
        if step.action is UndoAction.FINISH and absent_owners & get_owner_uids(step.wanted):
            # An interrupted run has written the object. Finishing it needs its owner, whose step
            # has failed, so this run has done nothing to it.
            planned = step.take(UndoAction.NOTHING)
        elif step.place in written:
            remaining = _verify_step(cluster, step, live, steps, unsettled)
        results.append(StepResult(planned, remaining, has_failed=step.place in failed))
    return results


def explain_obstacles(steps: Sequence[UndoStep], names: ObjectNames) -> Iterator[UndoFinding]:
    """Yields a failure for each step that has obstacles."""
    failed_cluster_steps = [step for step in steps if step.obstacles and not step.place.namespace]
    for step in steps:
        if not step.obstacles:
            continue
        description, _, detail = describe_notes(step.obstacles, names).partition(": ")
        # Of the obstacles that have a remedy, the last is the most specific.
        with_remedy = [note for note in step.obstacles if note.reason.remedy]
        obstacle = (with_remedy or step.obstacles)[-1]
        reason = obstacle.reason
        has_arguments = reason.rerun in (Rerun.BY_NAME, Rerun.EXCEPT)
        is_denied = reason is NoteReason.PODS_DENIED
        if is_denied and any(changes_pod_security(other, step) for other in failed_cluster_steps):
            # The step that would restore the namespace's Pod Security level has failed too. Its
            # remedy is enough, so give the workload a reason that has no remedy.
            reason = NoteReason.WITH_NAMESPACE
        yield UndoFinding(
            subject=names.describe(step.place),
            reason=FindingReason.NOT_UNDONE,
            description=description,
            remedy=reason.remedy,
            is_failure=True,
            rerun=reason.rerun,
            needs_administrator=reason.needs_administrator,
            place=step.place,
            detail=detail,
            arguments=tuple(obstacle.details[0]) if has_arguments else (),
        )


def _verify_step(
    cluster: KubectlClient,
    step: UndoStep,
    live: LiveObjects,
    plan: Sequence[UndoStep],
    unsettled: set[ObjectLocation],
) -> UndoStep:
    """Returns what is left to do of a written step. Its obstacles say what has not worked."""
    state = live[step.place]
    if is_server_error(state):
        return step.skip(NoteReason.READ_FAILED.of(state.error))
    if isinstance(state, Unreadable):
        return step.skip(NoteReason.NOT_VERIFIED.of())
    if step.action is UndoAction.DELETE:
        if is_alive(state) and get_uid(state.document) == get_uid(step.live):
            return step.skip(NoteReason.STILL_EXISTS.of())
        return step.take(UndoAction.NOTHING)
    if step.recreates and is_deleted(state):
        return step.skip(NoteReason.DELETED_AGAIN.of())
    verified = _verify_fields(cluster, step, get_document(state), plan)
    is_restored_secret = step.place in unsettled and step.action is not UndoAction.REPLACE
    if is_restored_secret and verified.action is UndoAction.DIFFERS:
        return verify_old_keys(cluster, step, get_document(state), plan)
    return verified


def _verify_fields(
    cluster: KubectlClient, step: UndoStep, live: JsonObject, plan: Sequence[UndoStep]
) -> UndoStep:
    """Plans the step again, against the object that was read after the write.

    A remaining difference is an obstacle, unless an autoscaler or a default has caused it. A
    recreated object has a new UID, so the planner takes a difference for a conflict (DIFFERS).
    """
    replanned = plan_undo_step(step.changes, live)
    replanned = excuse_autoscaled_replicas(cluster, replanned, plan)
    if differs_only_in_replicas(replanned) and is_autoscaled(cluster, replanned):
        return replanned.take(UndoAction.NOTHING)
    differs = replanned.action is UndoAction.DIFFERS
    if differs and step.action is UndoAction.RESTORE:
        fields = compare_with_recreated(step.place, step.wanted, live)
        if any("old" in field for field in fields):  # A field of the copy was changed or removed.
            return replanned
        # The object has only gained fields, such as defaults. Obstacles known beforehand remain.
        return step.take(UndoAction.STAYS if step.obstacles else UndoAction.NOTHING)
    if differs and step.action is UndoAction.REPLACE:
        reason = NoteReason.CHANGED_AGAIN if step.place.is_secret else NoteReason.MUTATED
        return replanned.skip(reason.of())
    if replanned.writes and replanned.action is not UndoAction.FINISH:
        return replanned.skip(NoteReason.STILL_DIFFERS.of())
    return replanned
