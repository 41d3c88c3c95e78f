"""Finds the history entries of agents' Helm uninstallations, in whichever namespaces they lie.

Helm updates the status of the release's last revision, deletes the objects in its manifest, and
then deletes all revisions. They stay after `--keep-history`, and after an interruption.
"""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from countersign.api.helm_storage import ReleaseTooLargeError, parse_revision_name
from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.listing.releases import is_uninstalled
from countersign.features.undo.cli.plan.helm import get_replaced_status
from countersign.features.undo.cli.plan.needs import locate_manifest
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import select_present
from countersign.features.undo.cli.read.recorded_kinds import RecordedKinds
from countersign.features.undo.history.entry import DELETE, UPDATE, HistoryEntry, ObjectLocation
from countersign.kube.document import JsonObject, get_mapping, get_uid

_LONGEST_UNINSTALLATION: Final = timedelta(hours=1)  # The webhook allows it no more time.


class Uninstallation(NamedTuple):
    release: str
    entries: Sequence[HistoryEntry]
    """Its deletions and its updates of the last revision, the oldest first."""


def find_uninstallations(
    reader: HistoryReader, history: History, entries: Sequence[HistoryEntry]
) -> tuple[History, list[Uninstallation]]:
    """Returns the uninstallations whose last revisions the `entries` wrote. Raises KubectlError.

    `entries` has the oldest first. The returned history also covers the releases' other namespaces.
    """
    kinds = RecordedKinds(reader, history)
    manifests: dict[HistoryEntry, list[ObjectLocation]] = {}
    namespaces: set[str] = set()
    for last_write, revision in _read_revisions(reader, history, entries).items():
        if is_uninstalled(revision):
            places = manifests[last_write] = []
            with suppress(KubectlError, ReleaseTooLargeError):  # Times still group the objects.
                places += [
                    each.place for each in locate_manifest(last_write.place, revision, kinds)
                ]
            namespaces.update(place.effective_namespace for place in places)
    history = reader.widen(history, build_scope(namespaces))
    uids = {last_write.uid for last_write in manifests}
    updates = [entry for entry in entries if entry.uid in uids and entry.operation == UPDATE]
    beginnings = {}
    for change in reader.load_bodies(history, updates):
        if get_replaced_status(change) in ("deployed", "failed"):
            beginnings[change.entry.uid] = change.entry.at
    uninstallations = [
        _collect(history, last_write, manifest, beginnings.get(last_write.uid))
        for last_write, manifest in manifests.items()
    ]
    return history, uninstallations


def _read_revisions(
    reader: HistoryReader, history: History, entries: Sequence[HistoryEntry]
) -> dict[HistoryEntry, JsonObject]:
    """Maps the last write of each deleted revision, and of each release, to that revision."""
    writes = [entry for entry in entries if parse_revision_name(entry.place).release]
    deletions = {entry.uid: entry for entry in writes if entry.operation == DELETE}
    revisions = {}
    for change in reader.load_bodies(history, list(deletions.values())):
        revisions[change.entry] = get_mapping(change.body, "object")
    latest = {parse_revision_name(entry.place).release: entry for entry in writes}
    updates = {entry.place: entry for entry in latest.values() if entry.operation == UPDATE}
    for place, live in select_present(try_reading_live_objects(reader.cluster, updates)).items():
        if get_uid(live) == updates[place].uid:
            revisions[updates[place]] = live
    return revisions


def _collect(
    history: History,
    last_write: HistoryEntry,
    manifest: Sequence[ObjectLocation],
    beginning: datetime | None,
) -> Uninstallation:
    """Returns the uninstallation that made this last write of a revision with this manifest.

    `beginning` is when it changed the revision's status, or None if the history lacks that update.
    """
    release = parse_revision_name(last_write.place).release
    start = beginning or last_write.at - _LONGEST_UNINSTALLATION
    end = last_write.at
    if last_write.operation == UPDATE:  # After an interruption, the deletions are the last writes.
        end += _LONGEST_UNINSTALLATION
    keys = {place.key for place in manifest}
    scope = build_scope(place.effective_namespace for place in (last_write.place, *manifest))
    entries = []
    for entry in history.list_entries(scope._replace(since=start)):
        if entry.author != last_write.author or entry.at > end:
            continue
        is_part = entry.place.key in keys or parse_revision_name(entry.place).release == release
        is_update_of_revision = beginning and entry.uid == last_write.uid
        if is_update_of_revision or (is_part and entry.operation == DELETE):
            entries.append(entry)
    return Uninstallation(release, sorted(entries, key=lambda entry: entry.at))
