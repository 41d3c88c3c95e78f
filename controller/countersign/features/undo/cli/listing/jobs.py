"""Gives one row of `undo`'s list to each *job*: what an agent deleted in one namespace in one go.

A job consists of *actions* with pauses of at most five minutes, approved or not. An action is one
deletion, or a whole Helm uninstallation, which counts for the namespace of its release.

Only the namespaces that have a change request or a deletion record are searched, because the whole
history can hold over a hundred MiB. The functions raise KubectlError.
"""

import shlex
from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import datetime
from itertools import chain
from typing import NamedTuple

from countersign.features.undo.cli.listing.open_deletions import is_open, select_unrestored
from countersign.features.undo.cli.listing.releases import (
    describe_uninstalled,
    find_outdated_revisions,
)
from countersign.features.undo.cli.listing.uninstallations import find_uninstallations
from countersign.features.undo.cli.read.cascades import is_housekeeping
from countersign.features.undo.cli.read.change_requests import list_namespaces_of_requests
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.report.deletions import DeletionRow, describe_object
from countersign.features.undo.history.cascades import LONGEST_PRUNE, Cascades
from countersign.features.undo.history.entry import CREATE, DELETE, HistoryEntry
from countersign.kube.times import render_time


class _Action(NamedTuple):
    namespace: str
    entries: Sequence[HistoryEntry]
    """The oldest first."""
    release: str = ""
    """The uninstalled release, if any."""


class _Job:
    def __init__(self, start: datetime) -> None:
        self.actions: list[_Action] = []
        self.keys: set[str] = set()
        """Those of the actions' objects."""
        self.end = start


def fold_jobs(
    reader: HistoryReader,
    history: History,
    records: Iterable[DeletionRecord],
    rows: Sequence[DeletionRow],
) -> list[DeletionRow]:
    """Returns the rows, the latest first, with one row in place of the parts of each job."""
    namespaces = list_namespaces_of_requests(reader.cluster)
    namespaces.update(record.target.effective_namespace for record in records)
    scope = build_scope(namespaces - {""})
    history = reader.read(scope) if history.scope.since else reader.widen(history, scope)
    entries = sorted(history.list_entries(scope), key=lambda entry: entry.at)
    by_agents = [entry for entry in entries if entry.agents and is_open(history, entry)]
    history, actions = _list_actions(reader, history, by_agents)
    row_by_uid = {uid: index for index, row in enumerate(rows) for uid in _list_subject_uids(row)}
    notable = _find_foreign_or_approved(entries)
    notable.update(uid for uid, index in row_by_uid.items() if rows[index].approvers)
    jobs = [job for job in _group_into_jobs(actions) if _includes_any(job, notable)]
    unrestored = _find_unrestored(reader, history, chain.from_iterable(jobs), rows)
    unrestored.update(row_by_uid)
    other_rows = dict(enumerate(rows))
    job_rows = []
    for job in jobs:
        open_actions = [action for action in job if _includes_any([action], unrestored)]
        if _includes_any(open_actions, notable):
            uids = {entry.uid for entry in _list_entries(open_actions)}
            indexes = {row_by_uid[uid] for uid in uids if uid in row_by_uid}
            parts = [other_rows.pop(index) for index in sorted(indexes) if index in other_rows]
            job_rows.append(_build_row(history, open_actions, parts))
    return sorted([*other_rows.values(), *job_rows], key=lambda row: row.at, reverse=True)


def _find_foreign_or_approved(entries: Sequence[HistoryEntry]) -> set[str]:
    """Returns the UIDs of the deleted objects, except those that were an agent's own work."""
    # The webhook may have looked for the entry of a creation just before it was written.
    created = {(entry.author, entry.uid) for entry in entries if entry.operation == CREATE}
    uids = set()
    for entry in entries:
        is_foreign = entry.destroys and (entry.author, entry.uid) not in created
        # Only its record shows whether a namespace outlived the request to delete it.
        is_deletion = entry.operation == DELETE and not entry.place.is_namespace
        if is_deletion and (is_foreign or entry.is_approved):
            uids.add(entry.uid)
    return uids


def _find_unrestored(
    reader: HistoryReader, history: History, actions: Iterable[_Action], rows: Sequence[DeletionRow]
) -> set[str]:
    """Returns the UIDs of the deleted objects that need a restore, and that no row has yet."""
    in_rows = {entry.uid for row in rows for entry in row.deletions}
    deletions = [entry for entry in _list_entries(actions) if entry.operation == DELETE]
    unlisted = {entry: [entry] for entry in deletions if entry.uid not in in_rows}
    return {entry.uid for entry in select_unrestored(reader, history, unlisted)}


def _includes_any(actions: Iterable[_Action], uids: set[str]) -> bool:
    return any(entry.uid in uids for entry in _list_entries(actions))


def _list_subject_uids(row: DeletionRow) -> list[str]:
    """Returns the UIDs of the objects in the row's title. A row of one disk has no deletions."""
    uids = [entry.uid for entry in row.deletions if entry.place.key == row.place.key]
    if not uids and len(row.volumes) == 1:
        return [row.volumes[0].uid]
    return uids


def _list_entries(actions: Iterable[_Action]) -> list[HistoryEntry]:
    entries = chain.from_iterable(action.entries for action in actions)
    return sorted(entries, key=lambda entry: entry.at)


def _list_actions(
    reader: HistoryReader, history: History, entries: Sequence[HistoryEntry]
) -> tuple[History, list[_Action]]:
    """Returns the actions among the entries, and a history that covers them."""
    history, uninstallations = find_uninstallations(reader, history, entries)
    actions = []
    deletions = Cascades(entries).deletions
    # A release that has been installed again keeps its new revisions.
    outdated = {entry.uid for entry in find_outdated_revisions(reader.cluster, deletions.values())}
    for release, all_entries in uninstallations:
        current = [entry for entry in all_entries if entry.uid not in outdated]
        if open_entries := [entry for entry in current if is_open(history, entry)]:
            actions.append(_Action(release.partition("/")[0], open_entries, release))
    uninstalled = {entry.uid for entry in _list_entries(actions)}
    for uid, entry in deletions.items():
        if uid not in uninstalled and uid not in outdated:
            actions.append(_Action(entry.place.effective_namespace, [entry]))
    return history, actions


def _group_into_jobs(actions: Iterable[_Action]) -> list[list[_Action]]:
    """Returns the actions of each job, the oldest first.

    One command restores only one object of each name. So if the agent deletes what it has just
    recreated, that begins another job, and the first one still restores the original.
    """
    jobs: list[_Job] = []
    recent: defaultdict[tuple[str, str], list[_Job]] = defaultdict(list)
    for action in sorted(actions, key=lambda action: action.entries[0].at):
        first = action.entries[0]
        keys = {entry.place.key for entry in action.entries}
        running = recent[first.author, action.namespace]
        running[:] = [job for job in running if first.at - job.end <= LONGEST_PRUNE]
        job = next((job for job in running if job.keys.isdisjoint(keys)), None)
        if job is None:
            job = _Job(first.at)
            jobs.append(job)
            running.append(job)
        job.actions.append(action)
        job.keys |= keys
        job.end = max(job.end, action.entries[-1].at)
    return [job.actions for job in jobs]


def _build_row(
    history: History, actions: Sequence[_Action], parts: Sequence[DeletionRow]
) -> DeletionRow:
    """Returns the job's row. `parts` are the rows that some of its deletions have had so far."""
    entries = _list_entries(actions)
    deletions = [entry for entry in entries if entry.operation == DELETE]
    for part in parts:
        deletions += part.deletions
    uids = {entry.uid for entry in (*entries, *deletions)}
    releases = [action.release for action in actions if action.release]
    for part in parts:
        if uids <= {entry.uid for entry in part.deletions}:
            return part  # It has the whole job, and a simpler command.
    namespace = actions[0].namespace
    inside = [entry for entry in deletions if entry.place.effective_namespace == namespace]
    main = max(inside or deletions, key=_rank_as_subject).place
    subject = describe_object(main)
    if releases and not main.is_namespace:
        subject = describe_uninstalled(releases)
    # What an operator has deleted in reaction needs its own name. Dependents return without one.
    roots = [root for root in Cascades(deletions).roots if not is_housekeeping(root)]
    named = list(dict.fromkeys([*entries, *roots]))
    users = [entry.username for entry in entries]
    users += chain.from_iterable(part.users for part in parts)
    volumes = {volume.name: volume for part in parts for volume in part.volumes}
    return DeletionRow(
        at=entries[-1].at,
        is_time_exact=True,
        users=list(dict.fromkeys(users)),
        subject=subject,
        other_objects=len({entry.place.key for entry in deletions}) - 1,
        volumes=list(volumes.values()),
        until=min([*(part.until for part in parts), *(entry.until for entry in deletions)]),
        arguments=_format_arguments(history, namespace, named),
        deletions=deletions,
        place=main,
        approvers=sorted({name for part in parts for name in part.approvers}),
        unknown=next((part.unknown for part in parts if part.unknown), None),
    )


def _rank_as_subject(deletion: HistoryEntry) -> tuple[bool, bool, bool]:
    """A namespace ranks highest, then an approved deletion, and then a Secret."""
    return deletion.place.is_namespace, deletion.is_approved, deletion.place.is_secret


def _format_arguments(history: History, namespace: str, entries: Sequence[HistoryEntry]) -> str:
    """Returns `--by` and `--since` if these select exactly the entries, or else the entries' names."""
    agent = entries[0].author
    since = entries[0].at.replace(microsecond=0)
    in_namespace = history.list_entries(build_scope([namespace]))
    selected = set(filter(HistoryFilter(by=agent, since=since).matches_entry, in_namespace))
    if len(entries) > 1 and selected == set(entries):
        return shlex.join(["-n", namespace, "--by", agent, "--since", render_time(since)])
    return shlex.join(entry.name.removeprefix("change-") for entry in entries)
