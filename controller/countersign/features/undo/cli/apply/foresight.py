"""Skips the steps that are known to fail, so that the printed plan does not promise them.

For example, if the user's roles do not allow them to restore a PVC, its step is skipped, and so is
that of the deleted StatefulSet that uses it. Other steps stay. The functions raise KubectlError.

Besides writing its object, a step may have to save the live version in the history, and to annotate
a deletion record. The annotation has the operator free retained volumes, or revoke the approval of
the deletion, so that its requester cannot delete again (records.py).
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from countersign.features.undo.cli.apply.order import find_missing_prerequisite, split_into_batches
from countersign.features.undo.cli.apply.records import find_usable_approvals, locate_record
from countersign.features.undo.cli.apply.writer import is_lost_unless_saved, overwrites
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.helm import skip_with_whole_upgrades
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.outages import list_recreated
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.plan.volumes import (
    find_retaining_record,
    list_replaced_with_claims,
    needs_old_volume,
)
from countersign.features.undo.cli.read.live import read_live_objects, read_username
from countersign.features.undo.cli.read.permissions import Permission, build_permission, find_denied
from countersign.features.undo.cli.read.presence import select_present
from countersign.features.undo.cli.read.records import DeletionRecord, RecordKind
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import must_store_history_in_secret
from countersign.kube.document import get_uid


class _Requirement(NamedTuple):
    """A permission that a step needs, and the step's obstacle without it."""

    permission: Permission
    obstacle: StepNote


class FeasiblePlan(NamedTuple):
    plan: Plan
    may_save: bool
    """Whether the user may write to the history."""


def skip_infeasible_steps(context: Context, selection: Selection, plan: Plan) -> FeasiblePlan:
    """Skips the steps that the user may not take, and those that depend on a skipped step."""
    required = _list_requirements(context, selection, plan)
    needed: set[Permission] = set()
    for requirements in required.values():
        needed.update(requirement.permission for requirement in requirements)
    needed.update(_permission_to_annotate(record) for record in plan.records)
    saving = Permission("create", "", "configmaps", context.reader.store.namespace)
    if plan.has_work:
        needed.add(saving)
    denied = find_denied(context.cluster, needed)
    # A ServiceAccount may be an agent. Let it try, since a denial tells it whom to ask (dialog.py).
    if denied and read_username(context.cluster).startswith("system:serviceaccount:"):
        denied = set()
    obstacles = {}
    for place, requirements in required.items():
        if notes := [note for permission, note in requirements if permission in denied]:
            obstacles[place] = notes[0]
    steps = _skip_dependents(_skip_denied(plan.steps, obstacles))
    records = [record for record in plan.records if _keeps_record(record, plan, steps, denied)]
    feasible = plan._replace(steps=steps, records=records).drop_unneeded_namespaces()
    return FeasiblePlan(feasible, may_save=saving not in denied)


def _list_requirements(
    context: Context, selection: Selection, plan: Plan
) -> dict[ObjectLocation, list[_Requirement]]:
    """Returns what each step requires. The permission that best explains a denial is first."""
    recreated = {step.place for step in list_recreated(plan.steps, replace=context.options.replace)}
    approvals = _find_approvals(context, selection, plan)
    required = {}
    for step in plan.steps:
        is_recreated = step.place in recreated
        requirements = []
        if NoteReason.CLAIM_TAKEN in step.note_reasons:
            # A newer PVC has the name. We would advise --replace, which has to delete that PVC.
            obstacle = NoteReason.MAY_NOT_REPLACE.of()
            requirements.append(_Requirement(build_permission("delete", step.place), obstacle))
        elif step.writes or is_recreated:
            requirements += [_require_revoking(record) for record in approvals.get(step.place, ())]
            requirements += _require_writing(context, step, is_recreated=is_recreated)
            requirements += _require_saving(context, step, is_recreated=is_recreated)
        required[step.place] = requirements
    return required


def _find_approvals(
    context: Context, selection: Selection, plan: Plan
) -> dict[ObjectLocation, list[DeletionRecord]]:
    """Returns, for each written object, the records whose approvals must be revoked first.

    An approval must be revoked if the step undoes the approved deletion, or if it still allows
    deleting the live object or its namespace.
    """
    approved_records = [record for record in plan.records if record.kind is RecordKind.APPROVED]
    writes = [step for step in plan.steps if step.writes]
    usable_by_target: dict[str, list[DeletionRecord]] = {}
    for record in find_usable_approvals(context):
        usable_by_target.setdefault(record.target_uid, []).append(record)
    namespace_uids = {}
    if usable_by_target:
        live = select_present(read_live_objects(context.cluster, plan.namespaces))
        namespace_uids = {place.name: get_uid(document) for place, document in live.items()}
    approvals = {}
    for step in writes:
        records = [record for record in approved_records if _is_part_of(step, record)]
        # If the user has named one deletion, every step is in the plan only to restore it.
        if selection.kind is SelectionKind.DELETION:
            records = list(approved_records)
        for uid in (get_uid(step.live), namespace_uids.get(step.place.effective_namespace)):
            if uid:
                records += usable_by_target.get(uid, ())
        approvals[step.place] = records
    return approvals


def _require_revoking(record: DeletionRecord) -> _Requirement:
    return _Requirement(_permission_to_annotate(record), NoteReason.MAY_NOT_END.of(record.name))


def _require_writing(
    context: Context, step: UndoStep, *, is_recreated: bool
) -> Iterator[_Requirement]:
    record = find_retaining_record(context.records, step) if needs_old_volume(step) else None
    if record:
        obstacle = NoteReason.MAY_NOT.of("restore retained volumes")
        yield _Requirement(_permission_to_annotate(record), obstacle)
    verbs = ["update"]
    if is_recreated:
        verbs = ["delete", "create"]
    elif step.action is UndoAction.RESTORE:
        verbs = ["create"]
    elif step.action is UndoAction.DELETE:
        verbs = ["delete"]
    elif step.action is UndoAction.BIND:  # The PVC exists, and only waits for its volume.
        verbs = []
    for verb in verbs:
        permission = build_permission(verb, step.place)
        yield _Requirement(permission, NoteReason.MAY_NOT.of(permission.describe()))


def _require_saving(
    context: Context, step: UndoStep, *, is_recreated: bool
) -> Iterator[_Requirement]:
    """Yields the permissions for saving the live object, if the step must fail without a copy."""
    must_save = is_recreated or (overwrites(step) and is_lost_unless_saved(step))
    if context.options.accept_loss or not (must_save and context.reader.store.is_on):
        return
    history = context.reader.store.namespace
    permissions = [Permission("create", "", "configmaps", history)]
    if must_store_history_in_secret(step.place):
        permissions.append(Permission("create", "", "secrets", history))
    if is_recreated:
        # The object's dependents are saved too, and finding them takes a list of every kind. Only
        # Secrets are checked here, since most roles may not list them.
        permissions.append(Permission("list", "", "secrets", step.place.namespace))
    for permission in permissions:
        yield _Requirement(permission, NoteReason.MAY_NOT_SAVE.of(permission.describe()))


def _permission_to_annotate(record: DeletionRecord) -> Permission:
    return build_permission("patch", locate_record(record))


def _is_part_of(step: UndoStep, record: DeletionRecord) -> bool:
    """Whether the step undoes a part of the record's deletion."""
    return any(record.includes(change.entry) for change in step.changes)


def _skip_denied(
    steps: Sequence[UndoStep], denials: Mapping[ObjectLocation, StepNote]
) -> list[UndoStep]:
    """Returns all steps, having skipped the denied ones and those that only work with them.

    PVCs are replaced together with their workloads, and a Helm upgrade is reverted as a whole.
    """
    writes = {step.place for step in steps if step.writes}
    obstacles = {place: note for place, note in denials.items() if place in writes}
    group = [step.place for step in list_replaced_with_claims(steps)]
    # One denial stops the whole group. To quote a PVC's denial, search from the end: PVCs are last.
    if notes := [denials[place] for place in reversed(group) if place in denials]:
        obstacles = dict.fromkeys(writes.intersection(group), notes[0]) | obstacles
    all_steps = []
    for step in skip_with_whole_upgrades(steps, obstacles):
        if NoteReason.CLAIM_TAKEN in step.note_reasons and step.place in denials:
            # The step is skipped already. Add that --replace would not help this user.
            all_steps.append(step.skip(*step.obstacles, denials[step.place]))
        else:
            all_steps.append(step)
    return all_steps


def _skip_dependents(steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Skips what the applier would skip because of the steps that cannot be taken (order.py)."""
    failed = {step.place: step for step in steps if step.action is UndoAction.CANNOT}
    if not failed:
        return list(steps)
    for _, batch in split_into_batches(step for step in steps if step.writes):
        earlier = list(failed.values())
        for step in batch:
            if missing := find_missing_prerequisite(step, earlier):
                failed[step.place] = step.skip(missing)
    return [failed.get(step.place, step) for step in steps]


def _keeps_record(
    record: DeletionRecord, plan: Plan, steps: Sequence[UndoStep], denied: set[Permission]
) -> bool:
    """Whether the run should still annotate the record. `steps` are the plan's, after skipping."""
    if _permission_to_annotate(record) in denied:
        # The user must learn that they cannot revoke an approval. If no step has an obstacle to
        # report, keep the record, so that `check_permission` (records.py) fails on it.
        needs_revoking = record.kind is RecordKind.APPROVED and not record.restoring_into
        return needs_revoking and not any(step.obstacles for step in steps)
    # Leave the record alone if the user lacks permissions, and none of its objects is restored.
    had_writes = any(step.writes and _is_part_of(step, record) for step in plan.steps)
    has_writes = any(step.writes and _is_part_of(step, record) for step in steps)
    are_all_skipped = had_writes and not has_writes
    return not (denied and are_all_skipped)
