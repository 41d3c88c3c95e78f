"""Recognises the deletions with which tools clean up after themselves, and which are no accidents.

For example, Helm and Argo CD delete a hook's Job once it has succeeded, and cert-manager deletes
the temporary Secret that held a certificate's next private key.
"""

from collections.abc import Sequence

from countersign.api.names import RBAC
from countersign.features.undo.cli.add_ons import find_add_ons
from countersign.features.undo.cli.read.history import History
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import select_present
from countersign.features.undo.history.entry import HistoryEntry
from countersign.features.undo.history.manifests import get_hook_deletion_policy
from countersign.kube.document import get_mapping, get_uid


def find_cleanups(
    reader: HistoryReader, history: History, deletions: Sequence[HistoryEntry]
) -> set[HistoryEntry]:
    """Returns the deletions of finished hooks and of temporary objects. Raises KubectlError."""

    def list_temporary_labels(entry: HistoryEntry) -> set[str]:
        return {add_on.temporary_label for add_on in find_add_ons(entry.place, {})} - {""}

    cleanups = find_finished_hooks(reader, history, deletions)
    candidates = [entry for entry in deletions if entry.owners and list_temporary_labels(entry)]
    for change in reader.load_bodies(history, candidates):
        labels = get_mapping(change.body, "object", "metadata", "labels")
        if list_temporary_labels(change.entry).intersection(labels):
            cleanups.add(change.entry)
    return cleanups


def find_finished_hooks(
    reader: HistoryReader, history: History, deletions: Sequence[HistoryEntry]
) -> set[HistoryEntry]:
    """Returns the deletions of hooks that had succeeded, or that made room for their next run.

    A Secret or a custom resource never counts, since it may hold the only copy of something.
    Raises KubectlError.
    """
    # Both are `sealed` (stored in a Secret). Of the sealed kinds, only roles and bindings count.
    candidates = [entry for entry in deletions if not entry.sealed or entry.place.group == RBAC]
    finished = set()
    kept_on_success = []
    for change in reader.load_bodies(history, candidates):
        policy = get_hook_deletion_policy(change.body.get("object", {}))
        if policy is None:
            continue
        if "succeeded" in policy.lower():
            finished.add(change.entry)
        else:
            kept_on_success.append(change.entry)
    # A hook that is kept on success is deleted just before its next run. Such a run took place if
    # the hook's name was deleted again later, or if a newer object has that name.
    latest = {entry.place: entry for entry in sorted(kept_on_success, key=lambda entry: entry.at)}
    live = select_present(try_reading_live_objects(reader.cluster, latest))
    for entry in kept_on_success:
        has_newer_object = get_uid(live.get(entry.place)) not in ("", entry.uid)
        if entry != latest[entry.place] or has_newer_object:
            finished.add(entry)
    return finished
