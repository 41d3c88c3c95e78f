"""Selects what `recordDeletions: Always` has recorded. The functions raise CountersignError.

Most of these deletions were deliberate. So one is selected only by its name, by its user, namespace
and time together, or because a selected deletion caused it.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from countersign.api.advance_retention import read_advance_retention
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import style_yellow
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.dialog import wait_until
from countersign.features.undo.cli.plan.helm import rewind_uninstalled_records
from countersign.features.undo.cli.read.blockers import explain_blocked_deletions
from countersign.features.undo.cli.read.history import LABEL_RUN, HistoryFilter
from countersign.features.undo.cli.read.live import list_retained_volumes, try_reading_live_objects
from countersign.features.undo.cli.read.recorded import (
    LONGEST_PRUNE,
    list_deleted_just_before,
    load_cascades,
    read_cascades,
    select_executed_entries,
)
from countersign.features.undo.cli.read.records import (
    DeletionRecord,
    RecordKind,
    list_deletion_records,
)
from countersign.features.undo.cli.select.selection import Selection, Subject
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import (
    CREATE,
    DELETE,
    UPDATE,
    HistoryEntry,
    ObjectLocation,
)
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import JsonObject, get_uid, is_terminating
from countersign.kube.errors import CountersignError
from countersign.kube.times import format_time

_NOTHING: Final = Selection(Subject.CHANGES, (), ())


def select_recorded_by_name(context: Context, wanted: HistoryFilter) -> Selection | None:
    """The latest deletion of the one name in `wanted`, or None if another source knows it better."""
    namespace = _find_namespace_to_read(context, wanted)
    if namespace is None:
        return None
    cascades = read_cascades(context.cluster, context.history, namespace)
    named = list(filter(wanted.matches_entry, cascades.deletions.values()))
    named = sorted(select_executed_entries(context.cluster, named), key=lambda each: each.at)
    if not named:
        return None
    last = named[-1]
    causes = list_deleted_just_before(last, named)
    if last.place.qualified_resource == "namespaces":
        causes = list_deleted_just_before(last, cascades.roots)
    is_gone = not try_reading_live_objects(context.cluster, [last.place]).found[last.place]
    if not any(each.always for each in cascades.expand(causes)):
        return None
    if wanted.names[0] != last.name and _has_better_source(
        context, wanted, causes, is_gone=is_gone
    ):
        return None
    if len({each.place.namespace for each in named}) > 1:
        raise CountersignError(
            f"{wanted.names[0]!a} was deleted in several namespaces. Choose one with -n NAMESPACE."
        )
    context.terminal.print_line(
        f"{last.username} deleted {last.place.display_name} at {format_time(last.at)}."
    )
    for older in [each for each in named[:-1] if each.place == last.place][-3:]:
        context.terminal.print_line(
            f"To restore it as it was deleted at {format_time(older.at)} instead, run: {get_program_name()} undo {older.name}"
        )
    selection = _add_cascades(context, _NOTHING, cascades, causes, namespace)
    if is_gone:  # What an earlier undo restored has gone with it.
        changes = [each._replace(undone=False) for each in selection.changes]
        selection = selection._replace(changes=changes)
    return selection


def _find_namespace_to_read(context: Context, wanted: HistoryFilter) -> str | None:
    """Returns "" for all namespaces, and None if the name can mean no such deletion."""
    first, slash, _ = wanted.names[0].partition("/")
    if context.history.has_always_recorded(wanted.namespace or first):
        return wanted.namespace or first
    may_be_anywhere = not wanted.namespace and (slash or first.startswith("change-"))
    return "" if may_be_anywhere and context.history.has_always_recorded() else None


def _has_better_source(
    context: Context, wanted: HistoryFilter, causes: Sequence[HistoryEntry], *, is_gone: bool
) -> bool:
    last = causes[0]
    history = context.history
    if is_gone and last.name in history.read_undone():
        return True  # It was deleted again, and that was not recorded.
    is_only_claims = all(each.place.qualified_resource == CLAIMS for each in causes)
    for record in (each for each in context.records if each.target_uid == last.uid):
        # Of several disks of one PVC name, the user has to choose (disks.py).
        if record.includes(last) or (is_only_claims and record.kind is RecordKind.RELEASED):
            return True
    # An object's name means its latest change, which may be an agent's update.
    later = (each for each in history.listed_entries if each.at > last.at and each.place.namespace)
    updates = (each for each in later if each.operation == UPDATE and wanted.matches_entry(each))
    return any(not history.get_entry_label(each, LABEL_RUN) for each in updates)


def add_recorded(context: Context, wanted: HistoryFilter, selection: Selection) -> Selection:
    """Adds what the selected deletions caused, and what `-n`, `--by` and `--since` select together."""
    selected = [each.entry for each in selection.changes if each.selected and each.entry.uid]
    # What the selected changes have both created and deleted does not return.
    created = {each.uid for each in selected if each.operation == CREATE}
    deleted = {each for each in selected if each.operation == DELETE and each.uid not in created}
    namespaces = {each.place.effective_namespace for each in deleted}
    namespace = wanted.namespace or (min(namespaces) if len(namespaces) == 1 else "")
    if not (deleted or wanted.by) or not context.history.has_always_recorded(namespace):
        return selection
    cascades = read_cascades(context.cluster, context.history, namespace)
    by_whom = {(each.uid, each.username) for each in deleted}
    deletions = cascades.deletions.values()
    causes = [each for each in deletions if (each.uid, each.username) in by_whom]
    matching = [each for each in deletions if each.always and wanted.matches_entry(each)]
    if wanted.by and wanted.namespace and wanted.since:
        causes += matching
    elif wanted.by and matching:
        hint = f"The history has deletions by {wanted.by} that are selected only if you give both -n NAMESPACE and --since TIME. `{get_program_name()} undo` lists them."
        context.terminal.print_line(style_yellow(hint))
    if any(each.always for each in cascades.expand(causes)):
        selection = _add_cascades(context, selection, cascades, causes, namespace)
    return selection


def _add_cascades(
    context: Context,
    selection: Selection,
    cascades: Cascades,
    causes: Sequence[HistoryEntry],
    namespace: str,
) -> Selection:
    # Only a deletion that is complete has been recorded completely.
    unfinished = _wait_until_deleted(context, cascades.expand(causes))
    cascades = read_cascades(context.cluster, context.history, namespace)
    entries = cascades.expand(causes)
    changes = _load_beside(context, selection.changes, cascades, causes)
    holders = [each for each in entries if each.place.qualified_resource in (CLAIMS, "namespaces")]
    gone = select_executed_entries(
        context.cluster, [each for each in holders if each.place not in unfinished]
    )
    records = _wait_for_volume_records(context, gone)
    partial = []
    for deleted in (each for each in gone if not each.place.namespace):
        claims = _find_unrecorded_claims(deleted, cascades, records)
        known = {each.entry.place for each in changes if each.selected}
        changes += [each for each in claims if each.entry.place not in known]
        if claims or not _has_default_account(cascades.expand([deleted])):
            partial.append(deleted.place.name)
    if any(each.always for each in causes):
        warning = "If a GitOps tool has pruned these objects, revert the commit first. Until the tool has fetched the revert, it prunes them again."
        context.terminal.print_line(style_yellow(warning))
    return selection._replace(
        changes=rewind_uninstalled_records(changes),
        partial_namespaces=partial,
        unfinished={**selection.unfinished, **unfinished},
    )


def _load_beside(
    context: Context,
    loaded: Sequence[RecordedChange],
    cascades: Cascades,
    causes: Sequence[HistoryEntry],
) -> list[RecordedChange]:
    """`loaded`, and the deletions of these cascades. Each change counts once."""
    changes = {(each.entry.name, each.entry.place): each for each in loaded}
    for change in load_cascades(context.history, cascades, causes):
        key = (change.entry.name, change.entry.place)
        if not (key in changes and changes[key].selected):
            changes[key] = change
    return list(changes.values())


def _wait_until_deleted(
    context: Context, entries: Sequence[HistoryEntry]
) -> Mapping[ObjectLocation, str]:
    """Returns the objects that stay terminating, or whose namespace does, each with the error."""
    remains: dict[str, JsonObject] = {each.uid: {} for each in entries}

    def is_complete() -> bool:
        places = [each.place for each in entries if each.uid in remains]
        live = filter(None, try_reading_live_objects(context.cluster, places).found.values())
        ending = [each for each in live if is_terminating(each) and get_uid(each) in remains]
        remains.clear()
        remains.update({get_uid(each): each for each in ending})
        return not remains

    try:
        wait_until(
            context.terminal,
            is_complete,
            "the deletion is complete",
            "Remove what blocks it, such as a finalizer. Then run the same command again.",
            lambda: explain_blocked_deletions(context.cluster, remains.values()),
        )
    except CountersignError as error:
        entries = [*entries, *context.history.listed_entries]
        stuck = (each for each in entries if remains.keys() & {each.uid, each.namespace_uid})
        return {each.place: str(error) for each in stuck}
    return {}


def _wait_for_volume_records(
    context: Context, gone: Sequence[HistoryEntry]
) -> Sequence[DeletionRecord]:
    """The operator writes a volume's record some seconds after its PVC is gone. Returns all records."""
    uids = {each.uid for each in gone}
    records = list(context.records)

    def have_records() -> bool:
        volumes = list_retained_volumes(context.cluster).values()
        retentions = filter(None, map(read_advance_retention, volumes))
        claims = {each.uid for each in retentions if uids & {each.uid, each.namespace_uid}}
        records[:] = list_deletion_records(context.cluster)
        return claims <= {each.uid for record in records for each in record.volumes}

    if gone:
        what = "the operator has seen the released volumes"
        remedy = "Check that Countersign's operator is running. Then run the same command again."
        wait_until(context.terminal, have_records, what, remedy)
    return records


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
