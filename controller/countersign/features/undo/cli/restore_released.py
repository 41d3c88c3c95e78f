"""`undo` for the volumes that `retainVolumes: Always` has retained.

Countersign did not see their deletion, so it has only the disks and the labels of their PVCs and
namespaces. It recreates those two kinds of objects, and nothing else.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from countersign.api.names import ANNOTATION_DISCARD, ANNOTATION_REVOKED
from countersign.cli.kubectl import KubectlClient
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import Terminal, style_bold, style_red, style_yellow
from countersign.features.undo.cli.history_reader import HistoryStore, is_name_of_object
from countersign.features.undo.cli.live_objects import read_live_objects
from countersign.features.undo.cli.released_volumes import (
    Disk,
    check_has_own_record,
    choose_disk,
    find_released_records,
    list_disks,
)
from countersign.features.undo.cli.report import report_undo_result
from countersign.features.undo.cli.restore_claims import get_volume_name
from countersign.features.undo.cli.retained_records import (
    DeletionRecord,
    annotate_deletion_record,
    find_approved_but_unexecuted_deletions,
    get_existing_objects,
    get_volumes_of_deletion_records,
    is_terminating,
)
from countersign.features.undo.cli.run import (
    UndoOptions,
    UndoRun,
    require_confirmation,
    wait_until_deleted,
)
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import get_mapping, get_string
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_stored_time, parse_time, render_time

_NOTHING_ELSE: Final = "Nothing else returns, because Countersign has no copy of what was deleted with these PVCs. Apply your workloads and Secrets again from your own manifests."


def select_disks_to_restore(
    cluster: KubectlClient,
    terminal: Terminal,
    records: Sequence[DeletionRecord],
    name: str,
    now: datetime,
    *,
    may_ask: bool,
) -> list[Disk]:
    """Returns one disk for each PVC that the name selects.

    The list is empty if the name means something else, such as an approved deletion. Raises
    CountersignError.
    """
    if not any(each.is_for_released_volume for each in records):
        return []
    named = find_released_records(records, name)
    if not named and not any(name in each.volume_names for each in records):
        return []
    if named and all(ANNOTATION_DISCARD in each.annotations for each in named):
        raise CountersignError(
            f"Cannot restore {name}: somebody has discarded its retained data, which is being deleted now. Restore it from your own backups."
        )
    disks = list_disks(records, get_volumes_of_deletion_records(cluster, records))
    claims = {each.display_name for each in named}
    is_namespace = any(name in each.namespaces for each in named)
    if not is_namespace and name not in claims:
        return _select_named_disk(records, disks, name)
    if is_namespace and _has_approved_deletion(cluster, records, name):
        _mention_disks(terminal, [each for each in disks if each.record in named])
        return []
    chosen = []
    for claim in sorted(claims):
        candidates = [each for each in disks if each.claim == claim]
        begun = [each for each in candidates if each.is_undo_begun]
        if len(begun) == 1:  # The user has chosen already, and repeats the command.
            chosen += begun
            _mention_disks(terminal, [each for each in candidates if each not in begun])
        elif candidates:
            chosen.append(choose_disk(terminal, candidates, "undo", now, may_ask=may_ask))
    return [each for each in chosen if each.record.is_for_released_volume]


def _select_named_disk(
    records: Sequence[DeletionRecord], disks: Sequence[Disk], name: str
) -> list[Disk]:
    """The disk with this volume's or record's name. Raises CountersignError."""
    if any(name == each.display_name for each in records):
        return []  # A volume has the name of a deleted object, which comes first.
    found = [each for each in disks if name in (each.name, each.record.name)]
    for disk in found:
        check_has_own_record(disk, "undo")
    return found


def _has_approved_deletion(
    cluster: KubectlClient, records: Sequence[DeletionRecord], namespace: str
) -> bool:
    approved = [each for each in records if each.is_namespace and each.display_name == namespace]
    return len(approved) > len(find_approved_but_unexecuted_deletions(cluster, approved))


def _mention_disks(terminal: Terminal, disks: Sequence[Disk]) -> None:
    for disk in disks:
        if not disk.is_bound:
            terminal.print_line(
                f"Also retained: {disk.description}. To restore that disk, run: {get_program_name()} undo {disk.name}"
            )


def restore_disks(
    cluster: KubectlClient,
    terminal: Terminal,
    store: HistoryStore,
    records: Sequence[DeletionRecord],
    disks: Sequence[Disk],
    options: UndoOptions,
    now: datetime,
) -> int:
    """Binds the disks to PVCs with their old names, and returns the exit status.

    Raises CountersignError.
    """
    disks = _leave_out_excepted(disks, options.without)
    for disk in disks:
        if disk.is_bound:
            terminal.print_line(f"Already restored: {disk.description}.")
    disks = [each for each in disks if not each.is_bound]
    for disk in disks:
        # A dry run checks the user's permission.
        revoked = {ANNOTATION_REVOKED: render_time(now)}
        annotate_deletion_record(cluster, disk.record, revoked, dry_run=True)
        wait_until_deleted(cluster, terminal, disk.record)
    conflicts = _find_disks_with_newer_pvc(cluster, disks)
    blocked = []
    if not options.replace:
        blocked = conflicts
    for disk in blocked:
        terminal.print_line(
            style_red(f"Not restored: {disk.description}."),
            " A PVC of this name exists. To switch it to this disk, run the same command with --replace.",
        )
    disks = [each for each in disks if each not in blocked]
    if not disks:
        return int(bool(blocked))
    namespaces = _build_missing_namespaces(cluster, disks)
    _print_plan(terminal, disks, namespaces, [each for each in conflicts if each in disks])
    if not options.yes:
        require_confirmation(terminal, "Restore it?", "--yes")
    run = UndoRun(cluster, terminal, records, options, now, store)
    claims = [claim for each in disks for claim in each.record.unpack_saved_pvcs()]
    steps = run.plan_steps([*namespaces, *claims])
    failed = run.execute_steps(steps, [each.record for each in disks])
    status = report_undo_result(terminal, run, steps, run.verify_steps(steps), failed, None)
    terminal.print_line(style_yellow(_NOTHING_ELSE))
    return status or int(bool(blocked))


def _locate_claim(disk: Disk) -> ObjectLocation:
    namespace, _, name = disk.claim.partition("/")
    return ObjectLocation("", "v1", CLAIMS, namespace, name)


def _leave_out_excepted(disks: Sequence[Disk], names: Sequence[str]) -> list[Disk]:
    """Raises CountersignError for a name that matches no PVC."""
    excepted = []
    for name in names:
        matching = [each for each in disks if is_name_of_object(name, _locate_claim(each))]
        if not matching:
            raise CountersignError(
                f"--except {name!a} matches none of the selected PVCs, so nothing was changed. Correct the name: `{get_program_name()} undo` lists the PVCs."
            )
        excepted += matching
    return [each for each in disks if each not in excepted]


def _find_disks_with_newer_pvc(cluster: KubectlClient, disks: Sequence[Disk]) -> list[Disk]:
    """A PVC that is not bound yet counts too: it would get the data as soon as the disk is free."""
    live = read_live_objects(cluster, map(_locate_claim, disks))
    found = []
    for disk in disks:
        claim = live[_locate_claim(disk)]
        if claim and not is_terminating(claim) and get_volume_name(claim) != disk.name:
            found.append(disk)
    return found


def _build_missing_namespaces(
    cluster: KubectlClient, disks: Sequence[Disk]
) -> list[RecordedChange]:
    """The disks' namespaces that do not exist, each with the labels that it had last."""
    oldest_first = sorted(disks, key=lambda each: get_string(each.record.details, "approved"))
    newest = {_locate_claim(each).namespace: each.record for each in oldest_first}
    changes = []
    for name, record in newest.items():
        if get_existing_objects(cluster, "namespaces", [name]):
            continue
        metadata = {"name": name, "labels": get_mapping(record.details, "namespace", "labels")}
        manifest = {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
        at = parse_time(get_string(record.details, "approved"))
        place = ObjectLocation("", "v1", "namespaces", "", name)
        entry = HistoryEntry(record.name, at, at, DELETE, place)
        changes.append(RecordedChange(entry, {"object": manifest}))
    return changes


def _print_plan(
    terminal: Terminal,
    disks: Sequence[Disk],
    namespaces: Sequence[RecordedChange],
    replacing: Sequence[Disk],
) -> None:
    terminal.print_line(style_bold("Restore retained disks"))
    restored = [f"namespace {each.entry.place.name}, with its labels" for each in namespaces]
    restored += [f"{each.description}, with its labels" for each in disks]
    replaced = [
        f"the newer PVC {each.claim}. Kubernetes removes it only when no pod uses it, so delete such pods when this command waits"
        for each in replacing
    ]
    terminal.print_titled_rows(
        [
            ("Restores", restored),
            ("Replaces", replaced),
            ("Not restorable", [style_red("everything else, such as workloads and Secrets")]),
            (
                "Retained until",
                [
                    format_stored_time(
                        min(get_string(each.record.details, "until") for each in disks)
                    )
                ],
            ),
        ]
    )
