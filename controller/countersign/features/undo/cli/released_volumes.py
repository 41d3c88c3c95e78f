"""Selects the released volumes that the user names in `undo` or `discard`.

These are the volumes that `retainVolumes: Always` retains. Each has a record of its own.

Several disks can have had one PVC name, when a GitOps tool has recreated the PVC and deleted it
again. The newest may then be the tool's empty one, so the user chooses.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from countersign.api.names import ANNOTATION_DISCARD, ANNOTATION_UNUSED
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import NoTerminalError, Terminal
from countersign.features.undo.cli.retained_records import DeletionRecord
from countersign.kube.document import JsonObject, get_list, get_name, get_string
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time
from countersign.presentation.change_requests import format_short_duration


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
        return get_string(self.volume, "status", "phase") == "Bound"

    @property
    def is_undo_begun(self) -> bool:
        return bool(self.record.restore_namespace_uids)

    @property
    def description(self) -> str:
        return f"PVC {self.claim}, {self.size} (volume {self.name})"


def find_released_records(records: Sequence[DeletionRecord], name: str) -> list[DeletionRecord]:
    """Returns the records of released volumes that a name selects.

    The name is that of a record, a PVC, a namespace or a volume.
    """
    released = [each for each in records if each.is_for_released_volume]
    found = [each for each in released if name in (each.name, each.display_name, *each.namespaces)]
    return found or [each for each in released if name in each.volume_names]


def list_disks(records: Sequence[DeletionRecord], volumes: Mapping[str, JsonObject]) -> list[Disk]:
    """The disks that are released, or that an undo has restored. `records` are newest first."""
    disks: dict[str, Disk] = {}
    for record in records:
        if ANNOTATION_DISCARD in record.annotations or ANNOTATION_UNUSED in record.annotations:
            continue
        for listed in get_list(record.details, "volumes"):
            volume = volumes.get(get_string(listed, "name"))
            if volume is None:
                continue
            disk = Disk(record, get_string(listed, "claim"), volume)
            if disk.is_undo_begun or not disk.is_bound:
                disks.setdefault(disk.name, disk)
    return list(disks.values())


def choose_disk(
    terminal: Terminal, disks: Sequence[Disk], command: str, now: datetime, *, may_ask: bool
) -> Disk:
    """Ask which of the disks of one PVC name is meant. Raises CountersignError."""
    if len(disks) == 1:
        return disks[0]
    terminal.print_line(
        f"{len(disks)} disks have belonged to a PVC named {disks[0].claim}. The newest may be an empty one that a tool created."
    )
    terminal.print_table(
        ("VOLUME", "SIZE", "CREATED", "PVC DELETED"), [_build_row(each, now) for each in disks]
    )
    answer = ""
    if may_ask:
        try:
            answer = terminal.prompt("Which one? Type the name of its volume: ")
        except NoTerminalError:
            answer = ""
    chosen = next((each for each in disks if each.name == answer), None)
    if chosen is None:
        raise CountersignError(
            f"Nothing was changed. To choose a disk, run: {get_program_name()} {command} VOLUME"
        )
    check_has_own_record(chosen, command)
    return chosen


def check_has_own_record(disk: Disk, command: str) -> None:
    """Raises CountersignError for a disk of a deletion that may include more than this disk."""
    if not disk.record.is_for_released_volume:
        raise CountersignError(
            f"Nothing was changed: the volume {disk.name} is part of the deletion of {disk.record.target_description}. To {command} all of that, run: {get_program_name()} {command} {disk.record.name}"
        )


def _build_row(disk: Disk, now: datetime) -> tuple[str, str, str, str]:
    created = get_string(disk.volume, "metadata", "creationTimestamp")
    deleted = get_string(disk.volume, "status", "lastPhaseTransitionTime")
    if disk.is_bound or not deleted:
        deleted = get_string(disk.record.details, "approved")
    return disk.name, disk.size, _format_age(created, now), _format_age(deleted, now)


def _format_age(time: str, now: datetime) -> str:
    if not time:
        return "unknown"
    return f"{format_short_duration(now - parse_time(time))} ago"
