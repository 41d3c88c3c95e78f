"""Applies a plan, stage by stage (order.py). The functions raise CountersignError.

After Ctrl-C no new step starts. The replacements that have begun are finished, and the created
objects are recorded, so that the run can be continued or reversed. A second Ctrl-C exits at once.

In this module, `namespaces` maps the names of the plan's usable namespaces to their UIDs.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress

from countersign.cli.console.interrupts import offer_immediate_exit, on_interrupt
from countersign.features.undo.cli.apply.binding import delete_newer_claims, restore_claims
from countersign.features.undo.cli.apply.journal import UndoJournal
from countersign.features.undo.cli.apply.order import (
    Stage,
    find_missing_prerequisite,
    split_into_batches,
)
from countersign.features.undo.cli.apply.records import (
    request_volumes,
    revoke_approvals,
    was_requested,
)
from countersign.features.undo.cli.apply.webhooks import (
    list_restored_callbacks,
    select_late_steps,
    wait_for_answers,
    wait_for_backends,
)
from countersign.features.undo.cli.apply.writer import Writer
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.dialog import WaitTimeoutError, wait_until
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.claims import may_use_claim
from countersign.features.undo.cli.read.kinds import ServedKinds
from countersign.features.undo.cli.read.live import read_live_objects
from countersign.features.undo.cli.read.presence import (
    Present,
    is_alive,
    is_deleted,
    select_present,
)
from countersign.features.undo.cli.read.records import DeletionRecord, RecordKind
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import DEFINITIONS
from countersign.kube.document import get_mapping, get_uid
from countersign.kube.errors import CountersignError


def apply_plan(
    context: Context, plan: Plan, journal: UndoJournal, failed: dict[ObjectLocation, UndoStep]
) -> set[ObjectLocation]:
    """Writes the steps, and returns the written Secrets that a controller may still change.

    It adds the steps that fail to `failed`, also if it is interrupted.
    """
    writer = Writer(context, journal, plan.steps)

    def stop() -> None:
        offer_immediate_exit()
        raise KeyboardInterrupt

    with on_interrupt(stop):
        try:
            _apply_steps(context, plan, journal, writer)
            writer.record_creations()
            writer.hand_over_objects()
        except KeyboardInterrupt, CountersignError:
            # The objects keep our field manager, so the next run finishes them.
            writer.record_creations()
            raise
        finally:
            writer.report_unfinished_replacements()
            failed.update(writer.failed)
    return writer.find_unsettled_secrets()


def _apply_steps(context: Context, plan: Plan, journal: UndoJournal, writer: Writer) -> None:
    """Creates the namespaces, revokes the deletion's approvals, and applies the other steps."""
    for step in plan.steps:
        if step.action is UndoAction.CANNOT:
            writer.fail(step, *step.obstacles)
    steps = writer.wait_for_free_names([step for step in plan.steps if step.writes])
    namespaces = _create_namespaces(context, plan, writer, steps)
    _require_namespaces(plan, writer, steps, namespaces)
    for record in plan.records:
        if not was_requested(record, namespaces):
            request_volumes(context.cluster, record, namespaces)
    revoke_approvals(context, _find_approvals_to_revoke(context, journal, steps, namespaces))
    try:
        recreations = delete_newer_claims(
            context, writer, writer.drop_failed(plan.steps), namespaces
        )
        _apply_around_webhooks(context, plan, writer, [*steps, *recreations], namespaces)
    except KeyboardInterrupt:  # Create again what was already deleted for a replacement.
        begun = writer.wait_for_free_names(writer.list_begun_replacements())
        _apply_stages(context, plan, writer, [*_list_claims_of(begun, steps), *begun], namespaces)
        raise


def _apply_around_webhooks(
    context: Context,
    plan: Plan,
    writer: Writer,
    steps: Sequence[UndoStep],
    namespaces: Mapping[str, str],
) -> None:
    """Applies the steps in two rounds if a restored webhook must admit some of them (webhooks.py).

    The first round restores the webhook. The second begins once the webhook answers.
    """
    late = select_late_steps(steps, list_restored_callbacks(plan.steps))
    late_places = {step.place for step in late}
    early = [step for step in steps if step.place not in late_places]
    _apply_stages(context, plan, writer, early, namespaces)
    if late:
        callbacks = list_restored_callbacks(writer.drop_failed(plan.steps))
        wait_for_answers(context, callbacks, writer.drop_failed(late))
        _apply_stages(context, plan, writer, late, namespaces)


def _apply_stages(
    context: Context,
    plan: Plan,
    writer: Writer,
    steps: Sequence[UndoStep],
    namespaces: Mapping[str, str],
) -> None:
    """Applies the steps stage by stage."""
    # An object that was deleted for a replacement has two steps. The later one, its creation, wins.
    steps = list({step.place: step for step in steps}.values())
    for stage, planned in split_into_batches(steps):
        batch = writer.drop_failed(planned)
        failed = list(writer.failed.values())
        failed_claims = [step for step in failed if step.is_claim]
        for step in batch:
            # Only a failed PVC holds back a workload that we have deleted for a replacement. If a
            # NetworkPolicy could not be restored, say, the workload was already running without it.
            is_replaced = step.place in writer.replacements.missing
            if missing := find_missing_prerequisite(step, failed_claims if is_replaced else failed):
                writer.fail(step, missing)
        if stage is Stage.WEBHOOKS:
            wait_for_backends(context, writer, batch, plan.steps)
        if stage is Stage.CLAIMS:
            restore_claims(context, writer, batch, namespaces)
        elif stage is not Stage.NAMESPACES:  # `_create_namespaces` has written those.
            writer.apply(batch)
            _wait_for_quotas(context, writer.drop_failed(batch))
            _wait_for_definitions(context, writer.drop_failed(batch))


def _list_claims_of(workloads: Sequence[UndoStep], steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Returns the steps that restore the workloads' PVCs, so that no workload gets an empty one.

    A REPLACE becomes a RESTORE, since `delete_newer_claims` has deleted the PVC to be replaced.
    """
    claims = []
    for step in steps:
        if step.is_claim and any(may_use_claim(user.wanted, step.place) for user in workloads):
            is_replaced = step.action is UndoAction.REPLACE
            claims.append(step.take(UndoAction.RESTORE) if is_replaced else step)
    return claims


def _create_namespaces(
    context: Context, plan: Plan, writer: Writer, steps: Sequence[UndoStep]
) -> dict[str, str]:
    """Applies the steps that create namespaces.

    Returns the UID of each of the plan's namespaces by its name. It leaves out those that are still
    absent, are terminating, or cannot be read.
    """
    live = read_live_objects(context.cluster, plan.namespaces)
    missing = [place for place in live if not isinstance(live[place], Present)]
    creations = [step for step in steps if step.place in missing]
    writer.apply(creations)
    live = {**live, **read_live_objects(context.cluster, missing)}
    for step in writer.drop_failed(creations):
        if is_deleted(live[step.place]):
            writer.fail(step, NoteReason.DELETED_AGAIN.of())
    uids = {}
    for place, namespace in live.items():
        if is_alive(namespace):
            uids[place.name] = get_uid(namespace.document)
    return uids


def _require_namespaces(
    plan: Plan, writer: Writer, steps: Sequence[UndoStep], namespaces: Mapping[str, str]
) -> None:
    """Fails each step that would restore an object outside the usable `namespaces`.

    If a namespace of one of the plan's deletion records is unusable, the whole undo stops instead.
    """
    for record in plan.records:
        if any(name not in namespaces for name in record.namespaces):
            raise CountersignError(
                "The namespace could not be created, so nothing in it was restored. "
                "Fix the error above, then run the same command again."
            )
    for step in steps:
        lacks_namespace = step.place.namespace and step.place.namespace not in namespaces
        if lacks_namespace and step.action is UndoAction.RESTORE:
            writer.fail(step, NoteReason.NO_NAMESPACE.of())


def _find_approvals_to_revoke(
    context: Context, journal: UndoJournal, steps: Sequence[UndoStep], namespaces: Mapping[str, str]
) -> list[DeletionRecord]:
    """Returns the records whose approvals would let the requester delete the objects again."""
    written_uids = {get_uid(step.live) for step in steps}
    touched_uids = {*namespaces.values(), *written_uids}
    records = []
    for record in context.records:
        if record.kind is RecordKind.APPROVED and record.target_uid in touched_uids:
            # This user may have got an approval for a step of this undo, and is about to use it.
            is_written = record.target_uid in written_uids
            is_for_this_undo = is_written and record.requester == journal.username
            if not is_for_this_undo:
                records.append(record)
    return records


def _wait_for_definitions(context: Context, steps: Sequence[UndoStep]) -> None:
    """Waits until the API server serves the restored CRDs, which takes a moment.

    A timeout is no error here, because the steps of the CRD's objects then report the failure.
    """
    definitions = [
        step.place for step in steps if step.place.qualified_resource == DEFINITIONS and step.wanted
    ]

    def are_served() -> bool:
        kinds = ServedKinds(context.cluster)
        for place in definitions:
            resource, _, group = place.name.partition(".")
            if not kinds.serves(ObjectLocation(group, "", resource, "", "")):
                return False
        return True

    with suppress(WaitTimeoutError):
        wait_until(context.terminal, are_served, "the API server serves the restored CRDs", "")


def _wait_for_quotas(context: Context, steps: Sequence[UndoStep]) -> None:
    """Waits until each restored ResourceQuota has a status, since it limits nothing before that."""
    quotas = [step.place for step in steps if step.place.qualified_resource == "resourcequotas"]

    def are_in_force() -> bool:
        live = select_present(read_live_objects(context.cluster, quotas)).values()
        limiting = (quota for quota in live if get_mapping(quota, "spec", "hard"))
        return all(get_mapping(quota, "status", "hard") for quota in limiting)

    remedy = "Run the same command again to continue."
    wait_until(context.terminal, are_in_force, "the ResourceQuotas are in force", remedy)
