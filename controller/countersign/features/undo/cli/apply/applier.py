"""Applies a plan, stage by stage (order.py). The functions raise CountersignError."""

from collections.abc import Mapping, Sequence

from countersign.features.undo.cli.apply.claims import delete_newer_claims, restore_claims
from countersign.features.undo.cli.apply.journal import UndoJournal
from countersign.features.undo.cli.apply.order import Stage, find_missing_prerequisite, find_stage
from countersign.features.undo.cli.apply.records import request_volumes, revoke_approvals
from countersign.features.undo.cli.apply.writer import Writer
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.dialog import wait_until
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.reasons import Cause
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.live import is_deleted, read_live_objects
from countersign.features.undo.cli.read.records import DeletionRecord, RecordKind
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import get_mapping, get_name, get_uid, is_terminating
from countersign.kube.errors import CountersignError


def apply_plan(
    context: Context, plan: Plan, journal: UndoJournal
) -> Mapping[ObjectLocation, UndoStep]:
    """Returns the steps that failed. Each was reported when it did."""
    writer = Writer(context, journal, plan.steps)
    for step in plan.steps:
        if step.action is UndoAction.CANNOT:
            writer.fail(step, *step.obstacles)
    steps = writer.wait_for_free_names([each for each in plan.steps if each.writes])
    namespaces = _create_namespaces(context, plan, writer, steps)
    for record in plan.records:
        request_volumes(context.cluster, record, namespaces)
    revoke_approvals(context, _find_approvals_to_revoke(context, journal, steps, namespaces))
    deleted = delete_newer_claims(context, writer, writer.drop_failed(plan.steps))
    steps = list({each.place: each for each in (*steps, *deleted)}.values())
    for stage in Stage:
        batch = [each for each in writer.drop_failed(steps) if find_stage(each) is stage]
        failed = list(writer.failed.values())
        for step in batch:
            if missing := find_missing_prerequisite(step, failed):
                writer.fail(step, missing)
        if stage is Stage.CLAIMS:
            restore_claims(context, writer, batch, namespaces)
        elif stage is not Stage.NAMESPACES:
            writer.apply(batch)
            _wait_for_quotas(context, writer.drop_failed(batch))
    writer.finish()
    return writer.failed


def _create_namespaces(
    context: Context, plan: Plan, writer: Writer, steps: Sequence[UndoStep]
) -> dict[str, str]:
    """Returns the UIDs of the namespaces into which something can be restored, by name."""
    found = read_live_objects(context.cluster, plan.namespaces)
    missing = [place for place in found if not found[place]]
    planned = {each.place: each for each in steps}
    bare = {"apiVersion": "v1", "kind": "Namespace"}
    creations = [
        planned.get(each) or UndoStep(UndoAction.RESTORE, each, (), bare, {}) for each in missing
    ]
    writer.apply(creations)
    found = {**found, **read_live_objects(context.cluster, missing)}
    for step in writer.drop_failed(creations):
        if is_deleted(found[step.place]):
            writer.fail(step, Cause.DELETED_AGAIN.of())
    usable = (each for each in found.values() if each and not is_terminating(each))
    uids = {get_name(each): get_uid(each) for each in usable}
    if any(name not in uids for each in plan.records for name in each.namespaces):
        raise CountersignError(
            "The namespace could not be created, so nothing in it was restored. Fix the error above, then run the same command again."
        )
    for step in steps:
        is_homeless = step.place.namespace and step.place.namespace not in uids
        if is_homeless and step.action is UndoAction.RESTORE:
            writer.fail(step, Cause.NO_NAMESPACE.of())
    return uids


def _find_approvals_to_revoke(
    context: Context, journal: UndoJournal, steps: Sequence[UndoStep], namespaces: Mapping[str, str]
) -> list[DeletionRecord]:
    """Those with which their requester could delete the restored objects again."""
    written = {get_uid(each.live) for each in steps}
    touched = {*namespaces.values(), *written}
    return [
        each
        for each in context.records
        if each.kind is RecordKind.APPROVED
        and each.target_uid in touched
        # This user may have got an approval for a step of this undo, and is about to use it.
        and not (each.target_uid in written and each.requester == journal.username)
    ]


def _wait_for_quotas(context: Context, steps: Sequence[UndoStep]) -> None:
    """A new ResourceQuota limits nothing until Kubernetes has written its status."""
    quotas = [each.place for each in steps if each.place.qualified_resource == "resourcequotas"]

    def are_in_force() -> bool:
        found = read_live_objects(context.cluster, quotas).values()
        limiting = (each for each in found if get_mapping(each, "spec", "hard"))
        return all(get_mapping(each, "status", "hard") for each in limiting)

    remedy = "Run the same command again to continue."
    wait_until(context.terminal, are_in_force, "the ResourceQuotas are in force", remedy)
