"""Selects deletions with all that they caused, which `recordDeletions: Always` has recorded.

Most of these deletions were deliberate. So one is selected only by its name, by its namespace and
time together with `--by` or `--all-deletions`, or because a selected deletion caused it.

The functions raise CountersignError.
"""

from collections.abc import Sequence
from typing import Final

from countersign.cli.program_name import get_program_name
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.read.cascades import (
    LONGEST_PRUNE,
    is_housekeeping,
    list_deleted_just_before,
    list_namesakes,
    load_cascades,
    read_cascades,
    select_executed_entries,
)
from countersign.features.undo.cli.read.history import LABEL_RUN, HistoryFilter
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.records import DeletionRecord, RecordKind
from countersign.features.undo.cli.select.deletions import find_approved_deletions
from countersign.features.undo.cli.select.selection import Recorded, Selection, SelectionKind
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import CREATE, DELETE, UPDATE, HistoryEntry
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_time

_MAX_OLDER: Final = 3


def select_all_deletions(context: Context, wanted: HistoryFilter) -> Selection:
    """What anybody has deleted in the namespace since the time."""
    cascades = read_cascades(context.cluster, context.history, wanted.namespace)
    matching = filter(wanted.matches_entry, cascades.deletions.values())
    causes = [entry for entry in matching if not is_housekeeping(entry)]
    records = find_approved_deletions(context.records, causes)
    return Selection(
        SelectionKind.CHANGES, (), records, recorded=Recorded(wanted.namespace, cascades, causes)
    )


def select_recorded_by_name(context: Context, wanted: HistoryFilter) -> Selection | None:
    """The latest deletion of the one name in `wanted`, with the namesakes that went with it.

    None if another source knows it better.
    """
    namespace = _find_namespace_to_read(context, wanted)
    if namespace is None:
        return None
    cascades = read_cascades(context.cluster, context.history, namespace)
    named = list(filter(wanted.matches_entry, cascades.deletions.values()))
    named = sorted(select_executed_entries(context.cluster, named), key=lambda each: each.at)
    if not named:
        return None
    last = named[-1]
    causes = list_namesakes(last, named)
    has_several_kinds = any(cause.place != last.place for cause in causes)
    records = []
    if has_several_kinds:  # No single record covers them.
        records = find_approved_deletions(context.records, causes)
    elif last.place.qualified_resource == "namespaces":
        causes = list_deleted_just_before(last, cascades.roots)
    if not (records or any(entry.always for entry in cascades.expand(causes))):
        return None
    is_gone = not try_reading_live_objects(context.cluster, [last.place]).found[last.place]
    if wanted.names[0] != last.name:
        if is_gone and last.name in context.history.read_undone():
            return None  # It was deleted again, and that was not recorded.
        if _has_later_update(context, wanted, last):
            return None
        if not has_several_kinds and _has_own_record(context.records, causes):
            return None
    if len({entry.place.namespace for entry in named}) > 1:
        raise CountersignError(
            f"{wanted.names[0]!a} was deleted in several namespaces. Choose one with -n NAMESPACE."
        )
    recorded = Recorded(namespace, cascades, causes, is_gone_again=is_gone)
    notes = _describe_choice(named, causes)
    return Selection(SelectionKind.CHANGES, (), records, recorded=recorded, notes=notes)


def _find_namespace_to_read(context: Context, wanted: HistoryFilter) -> str | None:
    """Returns "" for all namespaces, and None if the name can mean no such deletion."""
    first, slash, _ = wanted.names[0].partition("/")
    name = f"{wanted.namespace}/{wanted.names[0]}".lstrip("/")
    is_approved = "/" in name and any(record.display_name == name for record in context.records)
    if is_approved or context.history.has_always_recorded(wanted.namespace or first):
        return wanted.namespace or first
    may_be_anywhere = not wanted.namespace and (slash or first.startswith("change-"))
    return "" if may_be_anywhere and context.history.has_always_recorded() else None


def _has_later_update(context: Context, wanted: HistoryFilter, last: HistoryEntry) -> bool:
    """An object's name means its latest change, which may be an agent's update."""
    history = context.history
    later = (each for each in history.listed_entries if each.at > last.at and each.place.namespace)
    updates = (each for each in later if each.operation == UPDATE and wanted.matches_entry(each))
    return any(not history.get_entry_label(each, LABEL_RUN) for each in updates)


def _has_own_record(records: Sequence[DeletionRecord], causes: Sequence[HistoryEntry]) -> bool:
    last = causes[0]
    is_only_claims = all(cause.place.qualified_resource == CLAIMS for cause in causes)
    for record in records:
        # Of several disks of one PVC name, the user has to choose (disks.py).
        is_disk = is_only_claims and record.kind is RecordKind.RELEASED
        if record.target_uid == last.uid and (is_disk or record.includes(last)):
            return True
    return False


def _describe_choice(named: Sequence[HistoryEntry], causes: Sequence[HistoryEntry]) -> list[str]:
    """`named` has the oldest first."""
    chosen = set(causes)
    latest = {entry.place: entry for entry in named if entry in chosen}
    notes = [
        f"{entry.username} deleted {entry.place.display_name} at {format_time(entry.at)}."
        for entry in latest.values()
    ]
    older = [entry for entry in named[:-1] if entry.place == named[-1].place]
    notes += [
        f"To restore it as it was deleted at {format_time(entry.at)} instead, run: {get_program_name()} undo {entry.name}"
        for entry in older[-_MAX_OLDER:]
    ]
    return notes


def find_recorded(context: Context, wanted: HistoryFilter, selection: Selection) -> Recorded | None:
    """Adds to the causes the selected deletions, and what `-n`, `--by` and `--since` select."""
    selected = [each.entry for each in selection.changes if each.selected and each.entry.uid]
    # What the selected changes have both created and deleted does not return.
    created = {each.uid for each in selected if each.operation == CREATE}
    deleted = {each for each in selected if each.operation == DELETE and each.uid not in created}
    recorded = selection.recorded
    if recorded is None:
        namespaces = {each.place.effective_namespace for each in deleted}
        namespace = wanted.namespace or (min(namespaces) if len(namespaces) == 1 else "")
        if not (deleted or wanted.by) or not context.history.has_always_recorded(namespace):
            return None
        recorded = Recorded(namespace, read_cascades(context.cluster, context.history, namespace))
    by_whom = {(each.uid, each.username) for each in deleted}
    deletions = recorded.cascades.deletions.values()
    causes = [each for each in deletions if (each.uid, each.username) in by_whom]
    if wanted.by and wanted.namespace and wanted.since:
        causes += [each for each in deletions if each.always and wanted.matches_entry(each)]
    if not any(each.always for each in recorded.cascades.expand(causes)):
        return recorded
    return recorded._replace(causes=list(dict.fromkeys([*recorded.causes, *causes])))


def explain_unselected_deletions(wanted: HistoryFilter, recorded: Recorded) -> str:
    """A sentence if `--by` matches deletions that it does not select alone, or else ""."""
    if not wanted.by or (wanted.namespace and wanted.since):
        return ""
    deletions = recorded.cascades.deletions.values()
    if not any(entry.always and wanted.matches_entry(entry) for entry in deletions):
        return ""
    return f"The history has deletions by {wanted.by} that are selected only if you give both -n NAMESPACE and --since TIME. `{get_program_name()} undo` lists them."


def add_cascades(context: Context, selection: Selection, recorded: Recorded) -> Selection:
    """Adds the causes and their effects, once they are complete. Each change counts once."""
    changes = {(each.entry.name, each.entry.place): each for each in selection.changes}
    for change in load_cascades(context.history, recorded.cascades, recorded.causes):
        key = (change.entry.name, change.entry.place)
        if not (key in changes and changes[key].selected):
            changes[key] = change._replace(undone=change.undone and not recorded.is_gone_again)
    return selection._replace(changes=list(changes.values()), recorded=recorded)


def add_unrecorded_claims(
    selection: Selection,
    cascades: Cascades,
    namespaces: Sequence[HistoryEntry],
    records: Sequence[DeletionRecord],
) -> Selection:
    """Adds the PVCs that the history lacks of these deleted namespaces, and notes such gaps."""
    changes = list(selection.changes)
    known = {change.entry.place for change in changes if change.selected}
    partial = []
    for namespace in namespaces:
        claims = _find_unrecorded_claims(namespace, cascades, records)
        changes += [claim for claim in claims if claim.entry.place not in known]
        known.update(claim.entry.place for claim in claims)
        if claims or not _has_default_account(cascades.expand([namespace])):
            partial.append(namespace.place.name)
    return selection._replace(changes=changes, partial_namespaces=partial)


def _find_unrecorded_claims(
    namespace: HistoryEntry, cascades: Cascades, records: Sequence[DeletionRecord]
) -> list[RecordedChange]:
    """The PVCs of a namespace that the history has missed or evicted, as saved with their disks."""
    return [
        claim
        for record in records
        if record.kind is RecordKind.RELEASED and not record.is_discarded
        if record.target_uid not in cascades.deletions
        if record.approved >= namespace.at - LONGEST_PRUNE
        for claim in record.unpack_claims()
        if claim.entry.namespace_uid == namespace.uid
    ]


def _has_default_account(entries: Sequence[HistoryEntry]) -> bool:
    """Every namespace has one, so its absence shows that the webhook has missed deletions."""
    return ("serviceaccounts", "default") in {
        (each.place.resource, each.place.name) for each in entries
    }
