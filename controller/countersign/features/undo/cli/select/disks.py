"""Selects the released volumes that the user names in `undo` or `discard`.

These are the volumes that `retainVolumes: Always` retains. Each has a record of its own.

Several disks can have had one PVC name, when a GitOps tool has recreated the PVC and deleted it
again. The newest may then be the tool's empty one, so the user chooses.
"""

from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.cli.program_name import get_program_name
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.read.claims import is_bound
from countersign.features.undo.cli.read.records import DeletionRecord, RecordKind, read_volumes_of
from countersign.features.undo.cli.select.deletions import (
    check_not_discarded,
    select_executed,
)
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.kube.document import JsonObject, get_name, get_owner_uids, get_string
from countersign.kube.errors import CountersignError

# The PVCs of one owner are not released at once, since each waits for its pod to stop.
_LONGEST_DELETION: Final = timedelta(minutes=10)


class Disk(NamedTuple):
    """A PersistentVolume, with the newest record that lists it."""

    record: DeletionRecord
    claim: str
    """The deleted PVC, as NAMESPACE/NAME."""
    volume: JsonObject

    @property
    def name(self) -> str:
        return get_name(self.volume)

    @property
    def size(self) -> str:
        return get_string(self.volume, "spec", "capacity", "storage")

    @property
    def is_bound(self) -> bool:
        return is_bound(self.volume)

    @property
    def description(self) -> str:
        return f"PVC {self.claim}, {self.size} (volume {self.name})"


ChooseDisk = Callable[[Sequence[Disk]], Disk]
"""Returns the one of a PVC name's disks that the user means. Raises CountersignError."""


def select_disks(context: Context, name: str, choose: ChooseDisk) -> Selection:
    """It has no records if the name means something else, such as an approved deletion.

    Raises CountersignError.
    """
    records = context.records
    named = find_released_records(records, name)
    if not named and not any(name in each.volume_names for each in records):
        return Selection(SelectionKind.DISKS, (), ())
    check_not_discarded(named, name)
    disks = list_disks(records, read_volumes_of(context.cluster, records))
    chosen = _choose_disks(context, disks, named, name, choose)
    notes = [
        f"Also retained: {disk.description}. To restore that disk, run: {get_program_name()} undo {disk.name}"
        for disk in disks
        if disk.record in named and disk not in chosen and not disk.is_bound
    ]
    claims = [claim for each in chosen for claim in each.record.unpack_claims()]
    return Selection(SelectionKind.DISKS, claims, [each.record for each in chosen], notes=notes)


def _choose_disks(
    context: Context,
    disks: Sequence[Disk],
    named: Sequence[DeletionRecord],
    name: str,
    choose: ChooseDisk,
) -> list[Disk]:
    """Returns one disk for each PVC that the name selects."""
    namesakes = [each for each in context.records if each.display_name == name]
    if any(name in each.namespaces for each in named):
        if select_executed(context.cluster, [each for each in namesakes if each.is_namespace]):
            return []
        named = _drop_outdated(named)
    elif not any(name == each.display_name for each in named):
        if namesakes:  # A volume has the name of a deleted object, which comes first.
            return []
        chosen = [each for each in disks if name in (each.name, each.record.name)]
        for disk in chosen:
            check_has_own_record(disk, "undo")
        return chosen
    chosen = []
    for claim in sorted({each.display_name for each in named}):
        found = [each for each in disks if each.claim == claim]
        begun = [each for each in found if each.record.restoring_into]
        if len(begun) == 1:  # The user has chosen already, and repeats the command.
            chosen += begun
        elif found:
            chosen.append(choose(found))
    return [each for each in chosen if each.record.kind is RecordKind.RELEASED]


def _drop_outdated(records: Sequence[DeletionRecord]) -> list[DeletionRecord]:
    """Leaves out the PVCs that their owner dropped long before its last ones, as in a scale-down."""
    last: dict[str, datetime] = {}
    current = []
    for record in records:
        for claim in record.unpack_claims():
            owner = min(get_owner_uids(claim.body["object"]), default=record.name)
            if last.setdefault(owner, record.approved) - record.approved <= _LONGEST_DELETION:
                current.append(record)
    return current


def find_released_records(records: Sequence[DeletionRecord], name: str) -> list[DeletionRecord]:
    """Returns the records of released volumes that a name selects.

    The name is that of a record, a PVC, a namespace or a volume.
    """
    released = [each for each in records if each.kind is RecordKind.RELEASED]
    found = [each for each in released if name in (each.name, each.display_name, *each.namespaces)]
    return found or [each for each in released if name in each.volume_names]


def list_disks(records: Sequence[DeletionRecord], volumes: Mapping[str, JsonObject]) -> list[Disk]:
    """The disks that are released, or that an undo has restored. `records` are newest first."""
    disks: dict[str, Disk] = {}
    for record in records:
        if record.is_discarded or record.is_unused:
            continue
        for listed in record.volumes:
            volume = volumes.get(listed.name)
            if volume and (record.restoring_into or not is_bound(volume)):
                disks.setdefault(listed.name, Disk(record, listed.claim, volume))
    return list(disks.values())


def check_has_own_record(disk: Disk, command: str) -> None:
    """Raises CountersignError for a disk of a deletion that may include more than this disk."""
    if disk.record.kind is not RecordKind.RELEASED:
        raise CountersignError(
            f"Nothing was changed: the volume {disk.name} is part of the deletion of {disk.record.target_description}. To {command} all of that, run: {get_program_name()} {command} {disk.record.name}"
        )
