"""Asks the user which retained disk they mean, if several have belonged to PVCs of one name.

That happens when a GitOps tool recreates a deleted PVC, and the new PVC is deleted too.
"""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime

from countersign.cli.console.layout import print_table
from countersign.cli.console.printed_commands import format_command
from countersign.cli.console.terminal import NoTerminalError, Terminal
from countersign.features.undo.cli.read.claims import get_release_time
from countersign.features.undo.cli.select.disks import Disk, check_has_own_record
from countersign.kube.document import get_string
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_optional_time
from countersign.presentation.change_requests import format_short_duration


def choose_disk(
    terminal: Terminal, disks: Sequence[Disk], command: str, now: datetime, *, may_ask: bool
) -> Disk:
    """Returns the only disk, or the one that the user picks. Raises CountersignError otherwise."""
    if len(disks) == 1:
        return disks[0]
    terminal.print_line(
        f"{len(disks)} disks have belonged to a PVC named {disks[0].claim}. "
        "The newest may be an empty one that a tool created."
    )
    print_table(
        terminal,
        ("VOLUME", "SIZE", "CREATED", "PVC DELETED"),
        [_build_row(disk, now) for disk in disks],
    )
    answer = ""
    if may_ask:
        with suppress(NoTerminalError):
            answer = terminal.prompt("Which one? Type the name of its volume: ")
    chosen = next((disk for disk in disks if disk.name == answer), None)
    if chosen is None:
        raise CountersignError(
            f"Nothing was changed. To choose a disk, run: {format_command(command, 'VOLUME')}"
        )
    check_has_own_record(chosen, command)
    return chosen


def _build_row(disk: Disk, now: datetime) -> Sequence[str]:
    created = parse_optional_time(get_string(disk.volume, "metadata", "creationTimestamp"))
    deleted = get_release_time(disk.volume) or disk.record.approved
    age = f"{format_short_duration(now - created)} ago" if created else "unknown"
    return disk.name, disk.size, age, f"{format_short_duration(now - deleted)} ago"
