"""`discard` for history entries: those of one change, of one object, or of a namespace."""

from collections.abc import Sequence
from functools import partial

from countersign.api.history import DISCARD_OPTION
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.console.confirmation import prompt_user
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.read.history import EVERYTHING, History, build_scope
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.select.changes import match_entries
from countersign.features.undo.cli.select.scope import read_history_of_names
from countersign.features.undo.history.entry import HistoryEntry
from countersign.kube.errors import CountersignError
from countersign.presentation.text import Strong, Success


def list_entries_of_namespace(
    history: History, name: str, remaining: Sequence[DeletionRecord]
) -> list[HistoryEntry]:
    """Returns the entries of the namespace `name` that the `remaining` deletions do not need.

    The list is empty if `name` may also mean a change, or a cluster-scoped object that an agent has
    changed. An object that only `recordDeletions: Always` has copied (`is_cluster_copy`) does not
    count. `history` must be the result of `read_history_of_names` for `name`.
    """
    history.check_readable()
    entries = []
    for entry in history.list_stored_entries(history.scope):
        if entry.place.effective_namespace == name:
            entries.append(entry)
        elif HistoryFilter().matches_name(name, entry) and not entry.is_cluster_copy:
            return []
    return [entry for entry in entries if not any(record.includes(entry) for record in remaining)]


def discard_history_entries(
    cluster: KubectlClient,
    terminal: Terminal,
    name: str,
    *,
    yes: bool = False,
    only_secret_values: bool = False,
) -> int:
    """Deletes one recorded change, or all recorded changes of one object.

    With `only_secret_values`, only a Secret's old values are deleted, and `changes` still lists
    the change. Raises CountersignError.
    """
    reader = HistoryReader(cluster)
    history_filter = HistoryFilter(names=[name])
    history = read_history_of_names(reader, history_filter)
    stored = history.list_stored_entries(history.scope)
    entries = match_entries(reader.store, history, history_filter, stored)
    if only_secret_values:
        entries = [entry for entry in entries if entry.place.is_secret]
    if not entries:
        raise CountersignError(
            f"The history has no Secret {name!a}. "
            "Check the name with `kubectl countersign changes`, and give it as NAMESPACE/NAME."
        )
    subject = ", ".join(sorted({entry.place.display_name for entry in entries}))
    if objects := _list_objects_of_definitions(reader, history, entries):
        entries += objects
        subject += ", and of its objects"
    confirm_and_delete_entries(
        cluster, terminal, entries, name, subject, yes=yes, only_secret_values=only_secret_values
    )
    return 0


def _list_objects_of_definitions(
    reader: HistoryReader, history: History, entries: Sequence[HistoryEntry]
) -> list[HistoryEntry]:
    """Returns the entries of the custom resources that went with a CRD among the `entries`."""
    uids = {entry.uid for entry in entries if entry.object_count}  # Only CRDs have a count.
    if not uids:
        return []
    stored = reader.widen(history, EVERYTHING).list_stored_entries(EVERYTHING)
    return [entry for entry in stored if entry.is_cluster_copy and uids.intersection(entry.owners)]


def confirm_and_delete_entries(
    cluster: KubectlClient,
    terminal: Terminal,
    entries: Sequence[HistoryEntry],
    name: str,
    subject: str,
    *,
    yes: bool,
    only_secret_values: bool = False,
) -> None:
    """Deletes the entries once the user has typed `name` to confirm. Raises CountersignError."""
    terminal.print_line(
        Strong(
            f"Permanently delete the recorded previous versions of {subject} "
            f"(history entries: {len(entries)}). Live objects are not affected."
        )
    )
    question = f"These changes can then no longer be undone. To continue, type {name}: "
    if not yes and prompt_user(terminal, question, "--yes") != name:
        raise CountersignError("Cancelled. Nothing was changed.")
    delete_entries(cluster, entries, only_secret_values=only_secret_values)
    terminal.print_line(Success("Done."), " Backups of etcd may still contain the previous values.")


def discard_malformed(cluster: KubectlClient, terminal: Terminal, path: str, *, yes: bool) -> None:
    """Deletes the ConfigMap of a malformed record or entry. Raises CountersignError."""
    name = path.rpartition("/")[2]
    terminal.print_line(
        Strong(f"Permanently delete the malformed ConfigMap {name}."),
        " Any disk that it retains is then deleted at its own deadline, which may have passed.",
    )
    question = f"This cannot be undone. To continue, type {name}: "
    if not yes and prompt_user(terminal, question, "--yes") != name:
        raise CountersignError("Cancelled. Nothing was changed.")
    _delete_undo_data(cluster, path)
    terminal.print_line(Success("Done."))


def _delete_undo_data(cluster: KubectlClient, path: str) -> None:
    # The option changes nothing, but lets admission tell `discard` from a cleanup job.
    cluster.send_raw_request("delete", f"{path}?{DISCARD_OPTION}=false")


def delete_entries(
    cluster: KubectlClient, entries: Sequence[HistoryEntry], *, only_secret_values: bool
) -> None:
    """Deletes the entries' ConfigMaps and Secrets, or only their Secrets. Raises KubectlError."""
    reader = HistoryReader(cluster)
    # Some entries may be gone already: the operator deletes those of a discarded deletion itself.
    history = reader.read(build_scope(entry.place.effective_namespace for entry in entries))
    history.check_readable()

    def delete_entry(entry: HistoryEntry) -> None:
        resources = [] if only_secret_values else ["configmaps"]
        if entry.sealed:
            resources.append("secrets")
        for resource in resources:
            try:
                _delete_undo_data(cluster, f"{reader.store.root}/{resource}/{entry.name}")
            except KubectlError as error:
                # The garbage collector deletes an entry's Secret with its ConfigMap.
                is_collected = resource == "secrets" and not only_secret_values
                if not (error.is_not_found or (is_collected and error.is_forbidden)):
                    raise

    calls = [partial(delete_entry, entry) for entry in entries if entry.name in history.stored]
    # Try one entry first: where discarding requires approval, each denial opens a change request.
    for batch in (calls[:1], calls[1:]):
        if batch:
            run_concurrently(*batch)
