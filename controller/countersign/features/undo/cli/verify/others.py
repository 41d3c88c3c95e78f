"""Finds the deletions that the user may also have meant. Only a disk's Secrets fail the undo.

For example, the user restores one Deployment of a prune that also deleted a Service. The verdict
then names the Service, with the command that restores it. "In the same minutes" means within
`LONGEST_PRUNE` (history/cascades.py) of a deletion that has a step in the plan.

The functions raise KubectlError.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from countersign.api.helm_storage import parse_revision_name
from countersign.cli.console.printed_commands import format_command
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoAction
from countersign.features.undo.cli.read.cascades import (
    format_all_deletions_flags,
    is_housekeeping,
    is_near_any,
    list_cluster_deletions_near,
    list_deletions_not_by_undo,
)
from countersign.features.undo.cli.read.history import CLUSTER_SCOPE, build_scope
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.hooks import find_cleanups
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import is_deleted
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.select.advice import advise_on_namespace
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import DELETE, UNKNOWN_USER, HistoryEntry
from countersign.features.undo.history.kinds import would_creation_start_backup_or_job
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5


class ExcusedPlan(NamedTuple):
    plan: Plan
    warnings: list[UndoFinding]


def find_other_deletions(
    context: Context, selection: Selection, plan: Plan
) -> Iterator[UndoFinding]:
    """Yields the selection's own advice, and then findings about objects that are still absent:

    1. if an approved deletion's disk returns, the Secrets that its requester deleted there;
    2. if the user named an approved deletion, what else its requester deleted in that namespace;
    3. for each namespace of the plan, what else was deleted there in the same minutes;
    4. the cluster-scoped objects that were deleted in the same minutes;
    5. the application's cluster-scoped objects that another person has deleted.
    """
    if plan.blockers.held:
        return  # Other commands would meet the same stuck deletion, so the next run offers them.
    if selection.advice:
        yield UndoFinding(FindingReason.ALSO_MEANT, more_lines=tuple(selection.advice.splitlines()))
    others = _select_absent(context, plan, _list_deleted_nearby(context, plan))
    if secrets := _select_absent(context, plan, _list_secrets_of_disks(plan)):
        yield _demand_secrets(secrets)
        others = [entry for entry in others if entry not in secrets]
    if selection.kind is SelectionKind.DELETION:
        record = selection.records[0]  # the one deletion that the user has named
        if objects := _list_other_losses(context, plan, record):
            names = format_truncated_list(objects, _MAX_LISTED)
            description = (
                f"The history has more deletions by {record.requester} in this namespace, "
                f"which are not undone: {names}."
            )
            advice = tuple(advise_on_namespace(record.target.namespace).splitlines())
            yield UndoFinding(FindingReason.ALSO_MEANT, names, description, more_lines=advice)
            others = [entry for entry in others if entry.username != record.requester]
    by_namespace: defaultdict[str, list[HistoryEntry]] = defaultdict(list)
    for entry in others:
        by_namespace[entry.place.namespace].append(entry)
    for namespace in sorted(by_namespace):
        yield _offer_deletions(by_namespace[namespace])
    if cluster_scoped := _select_absent(context, plan, _list_cluster_deletions(context, plan)):
        yield _offer_cluster_deletions(cluster_scoped)
    yield from _offer_deletions_by_others(context, plan)


def excuse_objects_gone_again(history_filter: HistoryFilter, plan: Plan) -> ExcusedPlan:
    """Drops the steps of objects that were deleted again after an earlier undo, and warns of them.

    This applies only without names or `--since`. `undo --by AGENT` also selects old accidents, and
    must not fail because an object that was restored then has since been deleted on purpose.
    """
    reason = NoteReason.GONE_AGAIN
    gone = {}
    for step in plan.steps:
        for note in step.obstacles:
            if note.reason is reason:
                gone[step.place] = note
    if not (gone and history_filter.is_for_all_time):
        return ExcusedPlan(plan, [])
    names = format_truncated_list(sorted(map(plan.names.describe, gone)), _MAX_LISTED)
    entry_names: list[str] = []
    for note in gone.values():
        entry_names += note.details[0]  # names the object's latest copy
    remedy = f"{reason.remedy} {format_command('undo', *entry_names)}"
    description = f"Warning: what was deleted again after an earlier undo stays deleted: {names}."
    steps = [step for step in plan.steps if step.place not in gone]
    return ExcusedPlan(plan._replace(steps=steps), [_build_hint(names, description, remedy)])


def _build_hint(subject: str, description: str, remedy: str) -> UndoFinding:
    reason = FindingReason.ALSO_MEANT
    return UndoFinding(subject=subject, reason=reason, description=description, remedy=remedy)


def _list_secrets_of_disks(plan: Plan) -> list[HistoryEntry]:
    """Returns the Secrets without a step that were deleted beside an approved deletion's disk.

    Time does not count: the Secret needs no approval, so it may go hours before the disk.
    """
    claims = {step.place.namespaced_name for step in plan.steps if step.is_claim and step.writes}
    planned = {step.place for step in plan.steps}
    latest = {}
    for record in plan.records:
        if not (record.scope and any(volume.claim in claims for volume in record.volumes)):
            continue
        cascades = Cascades(plan.history.list_entries(build_scope(record.namespaces)))
        for entry in cascades.deletions.values():
            is_secret = entry.place.is_secret and not parse_revision_name(entry.place).release
            if is_secret and entry.username == record.requester and entry.place not in planned:
                latest[entry.place] = entry
    return [entry for entry in latest.values() if entry.name not in plan.history.undone]


def _demand_secrets(secrets: Sequence[HistoryEntry]) -> UndoFinding:
    names = format_truncated_list([entry.place.display_name for entry in secrets], _MAX_LISTED)
    command = format_command("undo", *(entry.name for entry in secrets))
    description = (
        f"Still absent: {names}, which {secrets[0].username} also deleted. "
        "A restored disk may be useless without its password or key."
    )
    finding = _build_hint(names, description, f"To restore what is absent, run: {command}")
    return finding._replace(is_failure=True)


def _offer_deletions_by_others(context: Context, plan: Plan) -> Iterator[UndoFinding]:
    """Yields a hint for each absent cluster-scoped object that another person has deleted."""
    absent = _select_absent(context, plan, list(plan.left_deleted.values()))
    for place, deletion in sorted(plan.left_deleted.items()):
        if deletion in absent:
            yield _build_hint(
                subject=place.display_name,
                description=f"Left deleted: {place.display_name}, "
                f"because {deletion.username} deleted it, who made none of the selected changes.",
                remedy="If they confirm that it was an accident, "
                f"run: {format_command('undo', deletion.name)}",
            )


def _list_cluster_deletions(context: Context, plan: Plan) -> list[HistoryEntry]:
    """Returns the deletions of cluster-scoped objects in the same minutes that have no step.

    Only two deleters count: a user who also deleted one of the plan's objects, and the unknown
    user, who is recorded for the kinds that admission never sees.
    """
    if not plan.history.covers_namespace(CLUSTER_SCOPE):
        return []  # The cluster-scoped entries were not read, as the plan restores no deletion.
    deletions = [step.deletions[-1].entry for step in plan.steps if step.deletions]
    users = {UNKNOWN_USER, *(entry.username for entry in deletions if not entry.is_by_kubernetes)}
    planned = {step.place for step in plan.steps}.union(plan.left_deleted)
    last_by_place = {}
    for entry in list_cluster_deletions_near(plan.history, deletions):
        is_left_out = entry.place not in planned and entry.name not in plan.history.undone
        if is_left_out and entry.username in users and _may_be_meant(context, entry):
            last_by_place[entry.place] = entry
    return list(last_by_place.values())


def _offer_cluster_deletions(entries: Sequence[HistoryEntry]) -> UndoFinding:
    objects = sorted(entry.place.display_name for entry in entries)
    names = format_truncated_list(objects, _MAX_LISTED)
    description = (
        "In the same minutes, these cluster-scoped objects were deleted too, "
        f"and are absent or terminating: {names}."
    )
    # Many such deletions are an accident of their own, which `undo` without arguments lists.
    remedy = f"To see the commands that restore them, run: {format_command('undo')}"
    if len(entries) <= _MAX_LISTED:
        command = format_command("undo", *(entry.name for entry in entries))
        remedy = f"If they belong to the same accident, run: {command}"
    return _build_hint(names, description, remedy)


def _offer_deletions(entries: Sequence[HistoryEntry]) -> UndoFinding:
    objects = sorted({entry.place.display_name for entry in entries})
    names = format_truncated_list(objects, _MAX_LISTED)
    users = format_truncated_list(sorted({entry.username for entry in entries}), _MAX_LISTED)
    command = format_command("undo", *format_all_deletions_flags(entries).split())
    description = (
        f"In the same minutes, {users} also deleted these objects, which are still absent: {names}."
    )
    return _build_hint(names, description, f"If they belong to the same accident, run: {command}")


def _list_deleted_nearby(context: Context, plan: Plan) -> list[HistoryEntry]:
    """Returns what else was deleted in each of the plan's namespaces in the same minutes."""
    times: defaultdict[str, list[datetime]] = defaultdict(list)
    for step in plan.steps:
        if step.wanted or step.live:  # Leave out objects that are absent, and meant to stay so.
            times[step.place.effective_namespace] += [change.entry.at for change in step.deletions]
    for namespace_times in times.values():
        namespace_times.sort()
    planned = {step.place for step in plan.steps}
    cascades = Cascades(plan.history.list_entries(build_scope(times)))
    nearby = []
    for entry in list_deletions_not_by_undo(cascades):
        if entry.place in planned or not entry.place.namespace or entry.name in plan.history.undone:
            continue
        if is_near_any(entry.at, times[entry.place.namespace]) and _may_be_meant(context, entry):
            nearby.append(entry)
    return nearby


def _may_be_meant(context: Context, entry: HistoryEntry) -> bool:
    """Whether the user may want the deleted object back.

    They do not if Kubernetes removed it as a routine, if creating it would start a backup or
    another run, or if `--except` names it.
    """
    if is_housekeeping(entry) or would_creation_start_backup_or_job(entry.place):
        return False
    return not context.options.is_excepted(entry.place)


def _select_absent(
    context: Context, plan: Plan, entries: Sequence[HistoryEntry]
) -> list[HistoryEntry]:
    """Returns the deletions whose objects are gone or terminating."""
    live = try_reading_live_objects(context.cluster, (entry.place for entry in entries))
    absent = [entry for entry in entries if is_deleted(live[entry.place])]
    # Tools delete their finished hooks and temporary objects on purpose.
    cleanups = find_cleanups(context.reader, plan.history, absent)
    return [entry for entry in absent if entry not in cleanups]


def _list_other_losses(context: Context, plan: Plan, record: DeletionRecord) -> list[str]:
    """Names the other absent objects that the record's requester has deleted in its namespace."""
    namespace = record.target.namespace
    if not (namespace and record.scope):  # Only an approved deletion has a `scope`.
        return []
    evidence = plan.history.list_ordinary_entries(build_scope([namespace]))
    by_requester = list(filter(HistoryFilter(by=record.requester).matches_entry, evidence))
    deleted = {entry.place for entry in by_requester if entry.operation == DELETE}
    deleted -= {step.place for step in plan.steps}
    entries = [entry for entry in by_requester if entry.place in deleted]
    # Plan an undo of the requester's changes to these objects, to see which it would restore.
    changes = context.reader.load_changes(plan.history, entries, evidence)
    live = try_reading_live_objects(context.cluster, (change.entry.place for change in changes))
    steps = plan_undo(changes, live)
    return sorted(step.place.display_name for step in steps if step.action is UndoAction.RESTORE)
