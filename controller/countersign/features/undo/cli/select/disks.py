"""Selects the released volumes that the user names in `undo` or `discard`.

`retainVolumes: Always` retains a volume whose PVC is deleted, and gives it a record of its own
(`RecordKind.RELEASED`). Other volumes are listed in the record of a deletion that may include more.

Several disks can have had one PVC name, when a GitOps tool has recreated the PVC and deleted it
again. The newest may then be the tool's empty one, so the user chooses.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.read.claims import is_bound
from countersign.features.undo.cli.read.records import DeletionRecord, RecordKind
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


type ChooseDisk = Callable[[Sequence[Disk]], Disk]
"""Returns the one of a PVC name's disks that the user means. Raises CountersignError."""


def is_name_of_disks(records: Sequence[DeletionRecord], name: str) -> bool:
    """Whether the name can mean disks. Only then does `list_disk_choices` need their volumes."""
    if find_released_records(records, name):
        return True
    return any(name in record.volume_names for record in records)


def list_disk_choices(
    records: Sequence[DeletionRecord],
    executed: Collection[str],
    disks: Sequence[Disk],
    name: str,
) -> list[list[Disk]]:
    """For each PVC that the name selects, returns the disks among which the user chooses.

    The result is empty if the name means a whole deletion instead, such as the approved deletion of
    a namespace. `executed` has the names of the records whose deletions really took place.
    """
    released = find_released_records(records, name)
    records_of_object = [record for record in records if record.display_name == name]
    if any(name in record.namespaces for record in released):  # The name is a namespace's.
        if any(record.is_namespace and record.name in executed for record in records_of_object):
            return []
        return _group_by_claim(_drop_outdated(released), disks)
    if any(record.display_name == name for record in released):  # The name is a PVC's.
        return _group_by_claim(released, disks)
    if records_of_object:  # A deleted object takes precedence over a volume with the same name.
        return []
    return [[disk] for disk in disks if name == disk.name or disk.record in released]


def _group_by_claim(named: Sequence[DeletionRecord], disks: Sequence[Disk]) -> list[list[Disk]]:
    """Returns the disks of each named PVC, unless its only disk belongs to a larger deletion."""
    by_claim: dict[str, list[Disk]] = {}
    for disk in disks:
        by_claim.setdefault(disk.claim, []).append(disk)
    choices = []
    for claim in sorted({record.display_name for record in named}):
        candidates = by_claim.get(claim, [])
        being_restored = [disk for disk in candidates if disk.record.restoring_into]
        if len(being_restored) == 1:  # The user has chosen already, and repeats the command.
            candidates = being_restored
        has_own_record = any(disk.record.kind is RecordKind.RELEASED for disk in candidates)
        if len(candidates) > 1 or has_own_record:
            choices.append(candidates)
    return choices


def describe_other_disks(
    records: Sequence[DeletionRecord],
    disks: Sequence[Disk],
    name: str,
    chosen: Sequence[Disk],
) -> list[str]:
    """Returns a note for each released disk that has the name, and is not restored."""
    named = {record.name for record in find_released_records(records, name)}
    restored = {disk.name for disk in chosen}
    return [
        f"Also retained: {disk.description}. "
        f"To restore that disk, run: {format_command('undo', disk.name)}"
        for disk in disks
        if disk.record.name in named and disk.name not in restored and not disk.is_bound
    ]


def _drop_outdated(records: Sequence[DeletionRecord]) -> list[DeletionRecord]:
    """Leaves out the PVCs deleted more than `_LONGEST_DELETION` before their owner's last PVC.

    The owner no longer used such a PVC, as after a scale-down. A PVC without an owner is always
    kept. `records` has the newest first, so the first PVC seen of an owner was deleted last.
    """
    last_by_owner: dict[str, datetime] = {}
    current = []
    for record in records:
        for claim in record.unpack_claims():
            owner = min(get_owner_uids(claim.body["object"]), default=record.name)
            # For a released volume, `approved` is the time at which its PVC was gone.
            last_deleted_at = last_by_owner.setdefault(owner, record.approved)
            if last_deleted_at - record.approved <= _LONGEST_DELETION:
                current.append(record)
    return current


def find_released_records(records: Sequence[DeletionRecord], name: str) -> list[DeletionRecord]:
    """Returns the records of released volumes that a name selects.

    The name is that of a record, a PVC, a namespace or a volume.
    """
    released = [record for record in records if record.kind is RecordKind.RELEASED]
    named = [
        record
        for record in released
        if name in (record.name, record.display_name, *record.namespaces)
    ]
    return named or [record for record in released if name in record.volume_names]


def list_disks(records: Sequence[DeletionRecord], volumes: Mapping[str, JsonObject]) -> list[Disk]:
    """Returns the disks that are released, or restored by an undo. `records` are newest first."""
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
        raise CountersignError(explain_part_of_deletion(disk, command))


def explain_part_of_deletion(disk: Disk, command: str) -> str:
    return (
        "Nothing was changed: "
        f"the volume {disk.name} is part of the deletion of {disk.record.target_description}. "
        f"To {command} all of that, run: {format_command(command, disk.record.name)}"
    )
