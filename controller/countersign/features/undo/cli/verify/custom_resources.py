"""Reports the data that may not return with a custom resource.

A custom resource may stand for a cloud database, which its controller deletes in a finalizer.
`undo` restores only the manifest, and the controller may then create an empty database.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.data_owners import DATA_OWNERS, GITOPS_KINDS
from countersign.api.finalizers import list_protecting_finalizers
from countersign.api.pod_kinds import BUILT_IN_POD_KINDS
from countersign.api.protected_kinds import may_have_operator
from countersign.api.types import GroupResource
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.notes import NoteReason, describe_notes
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.claims import get_volume_name
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.object_names import ObjectNames
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.kube.document import JsonObject, trace_owners
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5
_REMEDY: Final = "Check the data, and restore it from your own backups if it is gone."


def find_data_left_to_controllers(
    context: Context, history_filter: HistoryFilter, plan: Plan
) -> Iterator[UndoFinding]:
    """Yields findings for the deleted custom resources whose controllers may have erased data.

    A custom resource with a finalizer is a failure if the user wants it back (`_is_target`), and
    none of its workloads or disks returns. Otherwise it gets at most a warning.
    """
    returning = list(filter(_is_restored, plan.steps))
    owners = _find_owners_of_workloads_and_disks(returning, context.records)
    names_by_failure: dict[bool, list[str]] = defaultdict(list)
    exempt = context.reader.store.exempt_finalizers
    for step in plan.steps:
        if not list_protecting_finalizers(_get_kind(step), step.deleted_copy, exempt):
            continue
        name = plan.names.describe(step.place)
        returns_alone = owners.isdisjoint(step.old_uids)
        is_failure = returns_alone and _is_target(step, history_filter, context.records)
        if _is_restored(step):
            names_by_failure[is_failure].append(name)
        elif is_failure and NoteReason.WOULD_RUN_AGAIN in step.note_reasons:
            # For example, `undo` does not recreate a Velero Backup, which would run again.
            yield UndoFinding(
                subject=name,
                reason=FindingReason.DATA_LOST,
                description=f"Neither {name} nor its data returns, "
                "and its controller may have deleted that data.",
                remedy=_REMEDY,
                is_failure=True,
                is_uncertain=True,
            )

    for is_failure, names in sorted(names_by_failure.items()):
        subject = format_truncated_list(sorted(names), _MAX_LISTED)
        opening = "Only" if is_failure else "Warning: only"
        yield UndoFinding(
            subject=subject,
            reason=FindingReason.ONLY_MANIFEST,
            description=f"{opening} the manifest returns for {subject}. "
            "Its controller may have deleted what it stood for, such as a cloud database, "
            "and may create an empty one.",
            remedy=_REMEDY,
            is_failure=is_failure,
            is_uncertain=True,
        )
    if any(map(_is_disk, returning)) and any(_may_manage_disks(step, owners) for step in returning):
        description = "Warning: a disk returns as its operator left it, which may be empty."
        yield UndoFinding(
            reason=FindingReason.OPERATED_DISK, description=description, remedy=_REMEDY
        )


def list_warnings_of_steps(steps: Sequence[UndoStep], names: ObjectNames) -> Iterator[UndoFinding]:
    for step in steps:
        if step.warning:
            name = names.describe(step.place)
            description = f"Warning for {name}: {describe_notes([step.warning], names)}."
            yield UndoFinding(subject=name, reason=FindingReason.ADD_ON, description=description)


def warn_of_reverted_values(steps: Sequence[UndoStep], names: ObjectNames) -> Iterator[UndoFinding]:
    """Yields one warning for all reverts that needed the user's consent to a risk for data."""
    reverts = [step for step in steps if step.action is UndoAction.REVERT]
    reverted = [names.describe(step.place) for step in reverts if step.question]
    if reverted:
        subject = format_truncated_list(sorted(reverted), _MAX_LISTED)
        yield UndoFinding(
            subject=subject,
            reason=FindingReason.ONLY_VALUES,
            description=f"Warning: only the values return for {subject}. "
            "A controller may already have deleted data because of the reverted change.",
            remedy=_REMEDY,
        )


def _get_kind(step: UndoStep) -> GroupResource:
    return GroupResource(step.place.group, step.place.resource)


def _may_manage_disks(step: UndoStep, owners: set[str]) -> bool:
    """Whether the object is a custom resource whose operator may have emptied a disk.

    Its kind must be known to hold data, or it must be one of the `owners` of workloads and PVCs.
    """
    kind = _get_kind(step)
    if not may_have_operator(kind) or kind in GITOPS_KINDS:
        return False
    return kind in DATA_OWNERS or not owners.isdisjoint(step.old_uids)


def _is_restored(step: UndoStep) -> bool:
    """Whether the deleted object exists again after this undo."""
    writes_object = step.writes and step.action is not UndoAction.DELETE
    # An object that is already back counts too, since its data is just as gone.
    return step.is_back or bool(step.deletions and writes_object)


def _is_disk(step: UndoStep) -> bool:
    return step.is_claim and bool(get_volume_name(step.deleted_copy))


def _is_target(
    step: UndoStep, history_filter: HistoryFilter, records: Sequence[DeletionRecord]
) -> bool:
    """Whether the user has named the object, or its deletion was approved or has a record."""
    entries = [deletion.entry for deletion in step.deletions]
    if history_filter.names and any(map(history_filter.matches_entry, entries)):
        return True
    has_record = any(record.target_uid in step.old_uids for record in records)
    return has_record or any(entry.is_approved for entry in entries)


def _find_owners_of_workloads_and_disks(
    steps: Sequence[UndoStep], records: Sequence[DeletionRecord]
) -> set[str]:
    """Returns the UIDs of the direct and indirect owners of the steps' workloads and PVCs."""
    volumes = {get_volume_name(step.deleted_copy) for step in steps if _is_disk(step)}
    # The target of a deletion record counts as an owner of the volumes that the record lists.
    owners = {record.target_uid for record in records if volumes & set(record.volume_names)}
    by_uid: dict[str, JsonObject] = {}
    dependents = []
    for step in steps:
        by_uid.update(dict.fromkeys(step.old_uids, step.deleted_copy))
        if _is_disk(step) or step.place.resource in BUILT_IN_POD_KINDS.get(step.place.group, ()):
            dependents.append(step.deleted_copy)
    return owners | trace_owners(dependents, by_uid)
