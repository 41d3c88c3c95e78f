"""`kubectl countersign discard`: deletes retained data and recorded changes before they expire.

The command deletes no disk itself. It annotates the deletion records, and the operator then gives
their volumes the original reclaim policy back. discard_history.py deletes history entries.

A volume is *released* once its PVC is gone. The setting `retainVolumes: Always` retains volumes in
*advance* of any deletion, and each gets its own record, of the kind RELEASED, when it is released.
"""

import shlex
from collections.abc import Mapping, Sequence
from functools import cache, partial
from typing import Final, NamedTuple

from countersign.api.advance_retention import read_advance_retention
from countersign.api.names import ANNOTATION_DISCARD, LABEL_KEPT
from countersign.cli.arguments import build_command_parser, build_kubectl, reject_empty_value
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.cli.console.confirmation import prompt_user
from countersign.cli.console.layout import print_labelled_values
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.apply.records import annotate_record
from countersign.features.undo.cli.dialog import (
    WaitTimeoutError,
    explain_permission_errors,
    wait_until,
)
from countersign.features.undo.cli.discard_history import (
    confirm_and_delete_entries,
    delete_entries,
    discard_history_entries,
    discard_malformed,
    list_entries_of_namespace,
)
from countersign.features.undo.cli.disk_choice import choose_disk
from countersign.features.undo.cli.read.claims import is_bound
from countersign.features.undo.cli.read.history import EVERYTHING
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.live import (
    VOLUMES,
    get_existing_objects,
    get_object_or_empty,
    list_all_pages,
    list_retained_volumes,
    read_volumes,
)
from countersign.features.undo.cli.read.records import (
    DeletionRecord,
    RecordKind,
    find_malformed_record,
    list_deletion_records,
)
from countersign.features.undo.cli.report.deletions import format_volume_lines
from countersign.features.undo.cli.select.deletions import (
    describe_older_deletions,
    list_records_named,
    select_executed,
)
from countersign.features.undo.cli.select.disks import (
    check_has_own_record,
    find_released_records,
    list_disks,
)
from countersign.features.undo.cli.select.scope import read_history_of_names
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.volumes.record import find_record_outlasting_discard
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, get_name, get_string
from countersign.kube.errors import CountersignError
from countersign.presentation.text import Alert, Fact, Strong, Success, make_titled_fact

_EXAMPLES: Final = """\
  {program} discard payments    delete the retained volumes and recorded changes of this namespace now
  {program} discard --all       delete the retained disks of all deleted PVCs; volumes in use are not deleted"""


def discard_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "discard",
        "Permanently delete what Countersign keeps for `undo`, before it expires: "
        "the disks of deleted PVCs, whoever deleted them, "
        "and the recorded previous versions of objects. "
        "Afterwards they cannot be restored. "
        "Live objects and the decision log are not affected.",
        _EXAMPLES,
    )
    parser.add_argument(
        "name",
        nargs="?",
        metavar="NAME",
        help="a namespace, a deletion that `undo` lists, a retained volume, "
        "or a change or object that `changes` lists",
    )
    parser.add_argument(
        "--all",
        action="store_true",
        help="delete the retained disks of everybody's deletions, "
        "and the objects of approved ones, for example before uninstalling; "
        "other recorded changes stay",
    )
    parser.add_argument(
        "-y", "--yes", action="store_true", help="delete without asking for confirmation"
    )
    parser.add_argument(
        "--secret",
        metavar="NAMESPACE/NAME",
        help="delete the recorded previous values of one Secret; this never requires approval",
    )
    options = parser.parse_args(arguments)
    reject_empty_value(parser, "NAME", options.name)
    reject_empty_value(parser, "--secret", options.secret)
    given = [value for value in (options.name, options.secret, options.all) if value]
    if len(given) != 1:
        parser.error("specify what to delete: exactly one of NAME, --secret and --all")
    cluster = build_kubectl(options)
    without_yes = [word for word in arguments if word not in ("-y", "--yes")]
    command = shlex.join(["discard", *without_yes])
    with cluster.share_login(), explain_permission_errors(cluster, command):
        if options.secret:
            return discard_history_entries(
                cluster, Terminal(), options.secret, yes=options.yes, only_secret_values=True
            )
        return discard_retained_data(cluster, Terminal(), options.name or "", yes=options.yes)


def discard_retained_data(
    cluster: KubectlClient, terminal: Terminal, name: str = "", *, yes: bool = False
) -> int:
    """Deletes the retained data of the deletion `name`, or of all deletions if `name` is empty.

    A namespace's name also selects its history entries. Other deletions in that namespace are only
    listed, because the user has not asked to delete their disks. A name that matches no deletion
    selects recorded changes.

    Returns the exit status once the disks are deleted. Raises CountersignError.
    """
    records = list_deletion_records(cluster, terminal)
    retained = list_retained_volumes(cluster)
    if not name:
        _discard_deletions(cluster, terminal, records, retained, "", (), shared={}, yes=yes)
        return 0
    reader = HistoryReader(cluster)
    history = read_history_of_names(reader, HistoryFilter(names=[name]), records)
    malformed = find_malformed_record(cluster, name)
    may_be_invalid = name.startswith("change-") and name not in history.stored
    if may_be_invalid and name in reader.widen(history, EVERYTHING).invalid:
        malformed = f"{reader.store.root}/configmaps/{name}"
    if malformed:
        discard_malformed(cluster, terminal, malformed, yes=yes)
        return 0
    # An approved deletion has a record even before it is executed.
    deletions = select_executed(cluster, reader, history, list_records_named(records, name))
    chosen = _select_records(terminal, records, deletions, retained, name, may_ask=not yes)
    unchosen = [record for record in records if name in record.namespaces and record not in chosen]
    other_deletions = select_executed(cluster, reader, history, unchosen)
    entries = []
    # `name` may mean a namespace, unless it has selected the deletion of some other object.
    if all(record.is_namespace or record.kind is RecordKind.RELEASED for record in chosen):
        entries = list_entries_of_namespace(history, name, other_deletions)
    if chosen:
        shared = _find_shared_volumes(records, chosen, retained)
        _discard_deletions(
            cluster, terminal, chosen, retained, name, entries, shared=shared, yes=yes
        )
    elif entries:
        confirm_and_delete_entries(
            cluster, terminal, entries, name, f"the objects in namespace {name}", yes=yes
        )
    elif not other_deletions:
        discard_history_entries(cluster, terminal, name, yes=yes)
    for record in other_deletions:
        terminal.print_line(
            f"Still retained: {record.target_description}. "
            f"To discard it, run: {get_program_name()} discard {record.name}"
        )
    if other_deletions and not chosen and not entries:  # Nothing was deleted.
        return 1
    return 0


def _discard_deletions(
    cluster: KubectlClient,
    terminal: Terminal,
    chosen: Sequence[DeletionRecord],
    retained: Mapping[str, JsonObject],
    name: str,
    entries: Sequence[HistoryEntry],
    *,
    shared: Mapping[str, DeletionRecord],
    yes: bool,
) -> None:
    """Shows what will be lost, asks the user, and deletes the data of the `chosen` deletions.

    It annotates their records, and waits until the operator has given each volume its original
    reclaim policy back. That deletes the disk, unless a PVC uses it. Then it deletes the history
    `entries`. `name` is what the user typed, or "" for `--all`. `shared` maps each volume that must
    stay retained to the other record that still needs it.
    """
    unshared = {volume: retained[volume] for volume in retained if volume not in shared}
    volumes = _select_volumes(unshared, chosen, is_all=not name)
    if not volumes and not chosen:
        terminal.print_line(
            _describe_remaining_history(cluster) or "There is no retained data to delete."
        )
        return
    unbound = [name for name, volume in volumes.items() if not is_bound(volume)]
    endangered = _find_endangered_volumes(cluster, unbound)
    released = [volumes[name] for name in unbound if name not in endangered]
    in_use = [volume for volume in volumes.values() if is_bound(volume)]
    title, expected_answer = _name_deletions(chosen, name)
    terminal.print_line(Strong(f"Permanently delete the retained data of {title}"))
    staying = [
        f"{_describe_volume(retained[volume])}, retained for {record.name}"
        for volume, record in shared.items()
    ]
    staying += [
        f"{_describe_volume(volumes[volume])}, whose disk also holds the data of volume {other}"
        for volume, other in endangered.items()
    ]
    facts = _list_consequences(chosen, released, in_use, entries)
    print_labelled_values(terminal, [*facts, make_titled_fact("Not deleted (shared)", *staying)])
    if not yes:
        what = f"the name {expected_answer}" if name else "the word all"
        question = f"This cannot be undone. To continue, type {what}: "
        if prompt_user(terminal, question, "--yes") != expected_answer:
            raise CountersignError("Cancelled. Nothing was changed.")
    for record in chosen:
        annotate_record(cluster, record, {ANNOTATION_DISCARD: "true"})
    _wait_until_discarded(cluster, terminal, chosen, volumes)
    if entries:
        delete_entries(cluster, entries, only_secret_values=False)
    remaining = [volume for volume in read_volumes(cluster, unbound).values() if _stays(volume)]
    terminal.print_line(
        Success("Done."),
        f" Volumes deleted: {len(unbound) - len(remaining)}. "
        f"Volumes still in use, with their original reclaim policy restored: {len(in_use)}.",
    )
    if remaining:
        terminal.print_line(
            "These volumes stay on Retain, because erasing them could erase another volume's data: "
            f"{', '.join(map(get_name, remaining))}. "
            "Countersign no longer retains them. "
            "Kubernetes does not erase their disks if you delete them with kubectl."
        )
    if not name and (remaining_history := _describe_remaining_history(cluster)):
        terminal.print_line(remaining_history)
    if in_use:
        terminal.print_line(
            "While an approval to delete these volumes is still valid, "
            "Countersign retains them again after a minute. "
            "If you are uninstalling Countersign, do that now."
        )


class _Confirmation(NamedTuple):
    title: str
    expected_answer: str


def _name_deletions(chosen: Sequence[DeletionRecord], name: str) -> _Confirmation:
    """Returns what the heading calls the deletions, and what the user must type to confirm."""
    if not name:
        return _Confirmation("all deletions", "all")
    if len(chosen) == 1:
        return _Confirmation(chosen[0].target_description, chosen[0].display_name)
    return _Confirmation(f"namespace {name}", name)


def _list_consequences(
    chosen: Sequence[DeletionRecord],
    released: Sequence[JsonObject],
    in_use: Sequence[JsonObject],
    entries: Sequence[HistoryEntry],
) -> list[Fact]:
    """Returns the titled rows that say what is deleted, and which volumes are not."""
    deleted = [_describe_volume(volume) for volume in released]
    with_own_policy = []
    for record in chosen:
        if objects := _describe_recorded_objects(record):
            deleted.append(objects)
        with_own_policy += [volume for volume in record.volumes if volume.policy == "Retain"]
    history_lines = []
    if entries:
        history_lines.append(Alert(f"{len(entries)}, with the recorded objects"))
    deleted_lines: list[str] = [Alert(line) for line in deleted] or ["no volumes"]
    return [
        make_titled_fact("Permanently deleted", *deleted_lines),
        make_titled_fact("History entries", *history_lines),
        make_titled_fact("Not deleted (in use)", *map(_describe_volume, in_use)),
        make_titled_fact("Not deleted (own Retain policy)", *format_volume_lines(with_own_policy)),
    ]


def _select_records(
    terminal: Terminal,
    records: Sequence[DeletionRecord],
    deletions: Sequence[DeletionRecord],
    volumes: Mapping[str, JsonObject],
    name: str,
    *,
    may_ask: bool,
) -> list[DeletionRecord]:
    """Returns the records that the name selects. Raises CountersignError.

    `deletions` are the records of the executed deletions with this name, the newest first.
    """
    disks = [disk for disk in list_disks(records, volumes) if not disk.is_bound]
    volume_records = find_released_records(records, name)
    # A PVC's name. If the PVC was deleted several times, the user must choose one of its disks.
    if any(name == record.display_name for record in volume_records):
        candidates = [disk for disk in disks if disk.claim == name]
        if candidates:
            now = SystemClock().now()
            return [choose_disk(terminal, candidates, "discard", now, may_ask=may_ask).record]
    # A deletion's name selects only the newest deletion with that name.
    for note in describe_older_deletions(name, deletions[1:]):
        terminal.print_line(note)
    if deletions:
        return [deletions[0]]
    if volume_records:  # The name of a released volume, of its record, or of its namespace.
        return volume_records
    if read_advance_retention(volumes.get(name, {})) is None:
        return []
    # A volume that is retained in advance, but has no record of its own to discard. Say why not.
    for disk in disks:
        if disk.name == name:
            check_has_own_record(disk, "discard")
    raise CountersignError(
        f"Nothing was changed: the volume {name} is bound, "
        "or Countersign's operator has not yet seen that it is released."
    )


def _find_shared_volumes(
    records: Sequence[DeletionRecord],
    chosen: Sequence[DeletionRecord],
    volumes: Mapping[str, JsonObject],
) -> dict[str, DeletionRecord]:
    """Maps each volume of the `chosen` records that another record still needs to that record."""
    from countersign.api.retained_volumes import parse_volume  # noqa: PLC0415  # Imported lazily for a fast start

    now = SystemClock().now()
    afterwards = [
        record._replace(is_discarded=True) if record in chosen else record for record in records
    ]
    listed: set[str] = set()
    for record in chosen:
        listed.update(record.volume_names)
    shared = {}
    for name in sorted(listed & volumes.keys()):
        if other := find_record_outlasting_discard(afterwards, parse_volume(volumes[name]), now):
            shared[name] = other
    return shared


def _find_endangered_volumes(cluster: KubectlClient, released: Sequence[str]) -> dict[str, str]:
    """Maps each of these volumes that will stay on Retain to another one that shares its disk."""
    from countersign.api.retained_volumes import parse_volume  # noqa: PLC0415  # Imported lazily for a fast start
    from countersign.features.undo.volumes import shared_disks  # noqa: PLC0415  # Likewise

    if not released:
        return {}
    volumes = list(map(parse_volume, list_all_pages(cluster, VOLUMES.collection_path)))
    index = shared_disks.LocationIndex(volumes)
    read = cache(partial(get_object_or_empty, cluster))
    names = set(released)
    endangered = {}
    for volume in volumes:
        if volume.name not in names:
            continue
        storage_class: JsonObject = {}
        if name := shared_disks.get_class_of_hidden_folder(volume):
            storage_class = read(f"/apis/storage.k8s.io/v1/storageclasses/{name}")
        if other := index.find_volume_sharing_disk(
            volume, storage_class, lambda v: v.name in names
        ):
            endangered[volume.name] = other.name
    return endangered


def _select_volumes(
    volumes: Mapping[str, JsonObject], records: Sequence[DeletionRecord], *, is_all: bool
) -> dict[str, JsonObject]:
    """Returns the volumes that get their reclaim policy back when these records are discarded."""
    from countersign.api.retained_volumes import parse_volume  # noqa: PLC0415  # Imported lazily for a fast start

    record_names = {record.name for record in records}
    listed = set()  # Pairs of a volume's name and the UID in its claimRef, which may be empty.
    for record in records:
        for recorded in record.volumes:
            listed |= {(recorded.name, recorded.uid), (recorded.name, "")}
    selected = {}
    for name, document in volumes.items():
        volume = parse_volume(document)
        is_released = volume.phase != "Bound"
        has_own_retain_policy = volume.saved and volume.original_policy == "Retain"
        if is_released and (volume.has_another_pvc or has_own_retain_policy):
            continue  # The operator leaves such a volume on Retain, so its disk is not deleted.
        if volume.advance:  # `retainVolumes: Always` retains it.
            is_selected = is_released and (name, volume.claim_uid) in listed
        else:
            retention = volume.retention
            is_selected = is_all or (retention is not None and retention.record in record_names)
        if is_selected:
            selected[name] = document
    return selected


def _describe_remaining_history(cluster: KubectlClient) -> str:
    """Returns a note on the entries that the history still has, or "" if it has none."""
    reader = HistoryReader(cluster)
    history = reader.read(EVERYTHING)
    history.check_readable()
    if not history.stored:
        return ""
    return (
        f"The history still has {len(history.stored)} changes, "
        "which may contain previous values of Secrets. "
        f"After uninstalling, delete them with: kubectl delete namespace {reader.store.namespace}"
    )


def _wait_until_discarded(
    cluster: KubectlClient,
    terminal: Terminal,
    deletion_records: Sequence[DeletionRecord],
    volumes: Mapping[str, JsonObject],
) -> None:
    """Waits until the old reclaim policies are restored, and the disks and records are deleted.

    The operator restores the policies, and the storage drivers then delete the disks. Raises
    CountersignError.
    """
    pending_volumes: list[str] = []

    def is_discard_complete() -> bool:
        pending_volumes[:] = [
            get_name(volume)
            for volume in get_existing_objects(cluster, "persistentvolumes", volumes)
            if _is_volume_cleanup_pending(volume)
        ]
        if pending_volumes:
            return False
        if not deletion_records:
            return True
        names = [record.name for record in deletion_records]
        namespace = deletion_records[0].own_namespace
        return not get_existing_objects(cluster, "configmaps", names, namespace)

    try:
        wait_until(terminal, is_discard_complete, "the retained data is deleted", "")
    except WaitTimeoutError:
        raise CountersignError(
            "The retained data is not yet deleted after two minutes. "
            f"Remaining volumes: {', '.join(pending_volumes) or 'none'}. "
            "Check that Countersign's operator and the storage driver are running. "
            "Then run the same command again. "
            "Do not delete the PersistentVolumes with kubectl, "
            "because that would leave their disks behind."
        ) from None


def _is_volume_cleanup_pending(volume: JsonObject) -> bool:
    is_retained = get_string(volume, "metadata", "labels", LABEL_KEPT) == "true"
    is_released = get_string(volume, "status", "phase") in ("Released", "Failed")
    return is_retained or (is_released and not _stays(volume))


def _stays(volume: JsonObject) -> bool:
    """Whether the volume is on Retain, and no longer has our label. No driver deletes it then."""
    is_marked = get_string(volume, "metadata", "labels", LABEL_KEPT)
    return not is_marked and get_string(volume, "spec", "persistentVolumeReclaimPolicy") == "Retain"


def _describe_recorded_objects(record: DeletionRecord) -> str:
    """Says what is deleted with the record besides its volumes, or returns "" if nothing is."""
    if record.scope:
        return f"the recorded objects of {record.target_description}, including any Secrets"
    if record.packed_manifests:
        return f"the saved manifests of {record.target_description}"
    return ""


def _describe_volume(volume: JsonObject) -> str:
    namespace = get_string(volume, "spec", "claimRef", "namespace")
    claim = get_string(volume, "spec", "claimRef", "name")
    size = get_string(volume, "spec", "capacity", "storage")
    return f"PVC {namespace}/{claim}, {size} (volume {get_name(volume)})"
