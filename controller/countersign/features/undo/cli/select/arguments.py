"""Turns the arguments of `undo` into a Selection. The functions raise CountersignError.

- `undo -n shop --all-deletions --since 1h` selects everybody's deletions (causes.py).
- `undo shop/db` has a single name, which may mean a deletion, disks or a change (names.py).
- Anything else, such as `undo --by ci --since 1h` or several names, is a filter (changes.py).
"""

from collections.abc import Mapping, Sequence
from itertools import product
from typing import assert_never

from countersign.api.names import MANUAL
from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.read.cascades import read_cascades
from countersign.features.undo.cli.read.coverage import mention_gaps
from countersign.features.undo.cli.read.environments import list_recording_environments
from countersign.features.undo.cli.read.history import History
from countersign.features.undo.cli.read.history_filter import (
    HistoryFilter,
    UnknownNameError,
    is_name_of_entry,
)
from countersign.features.undo.cli.select.advice import describe_contents_of_namespace
from countersign.features.undo.cli.select.causes import describe_choice, select_all_deletions
from countersign.features.undo.cli.select.changes import select_changes
from countersign.features.undo.cli.select.deletions import (
    describe_older_deletions,
    find_approved_deletions,
    list_records_named,
    try_selecting_executed,
)
from countersign.features.undo.cli.select.disks import ChooseDisk, describe_other_disks
from countersign.features.undo.cli.select.evictions import explain_unknown_name
from countersign.features.undo.cli.select.name_facts import (
    NameFacts,
    check_reads,
    find_deletions_of_requests,
    read_name_facts,
)
from countersign.features.undo.cli.select.names import (
    DeletionInHistory,
    DeletionWithRecord,
    LatestChange,
    RetainedDisks,
    UnusableName,
    decide_name,
    decide_one_of_several_names,
)
from countersign.features.undo.cli.select.scope import read_history_for_undo
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.always_scope import list_unrecorded_namespaces
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import HistoryEntry
from countersign.kube.errors import CountersignError


def select(context: Context, history_filter: HistoryFilter, choose: ChooseDisk) -> Selection:
    """Returns what the arguments select. `choose` decides between disks that had one PVC name.

    A deletion may still be running, so its effects are not selected yet. gather.py waits for them.
    """
    history = read_history_for_undo(context.reader, history_filter, context.records)
    if context.options.all_deletions:
        return select_all_deletions(context, history, history_filter)
    history, deletions_by_request = find_deletions_of_requests(
        context.cluster, context.reader, history, context.records, history_filter.names
    )
    try:
        if len(history_filter.names) == 1 and not (history_filter.by or history_filter.since):
            facts = _read_facts(context, history, history_filter, deletions_by_request)
            return _select_by_name(context, history, history_filter, facts, choose)
        # The name of a change request stands for the entry of the deletion that it allowed.
        entry_names = {request: entry.name for request, entry in deletions_by_request.items()}
        names = [entry_names.get(name, name) for name in history_filter.names]
        return _select_by_filter(context, history, history_filter._replace(names=names))
    except UnknownNameError as error:
        raise add_possible_reasons(context, history_filter, error) from None


def add_possible_reasons(
    context: Context, history_filter: HistoryFilter, error: UnknownNameError
) -> UnknownNameError:
    """Returns the error, extended by why the history may lack a correctly spelt name."""
    named = {history_filter.namespace or name.partition("/")[0] for name in history_filter.names}
    if unrecorded := named & list_unrecorded_namespaces(context.reader.store.own_namespace):
        return UnknownNameError(
            f"{error}\n"
            f"Most of what people delete in namespace {min(unrecorded)} is never recorded. "
            "Restore it from your own manifests or backups."
        )
    lines = [str(error), _explain_unrecorded(context, named)]
    lines.append(explain_unknown_name(context, history_filter))
    lines += mention_gaps(context, history_filter)
    return UnknownNameError("\n".join(line for line in lines if line))


def _explain_unrecorded(context: Context, namespaces: set[str]) -> str:
    """Returns a message if people's deletions may not be recorded in the namespaces, or else "".

    A deleted namespace has no labels left, so only its name can show that an environment covers it.
    """
    if not context.reader.store.is_on:
        return ""  # The setting would not help.
    try:
        environments = list_recording_environments(context.cluster)
    except KubectlError:
        which = "undo cannot read which have it"
    else:
        uncovered = set(namespaces)
        for name, environment in product(namespaces, environments):
            if environment.covers_namespace(name, {"kubernetes.io/metadata.name": name}):
                uncovered.discard(name)
        if not uncovered:
            return ""
        names = ", ".join(sorted(environment.meta.name for environment in environments))
        which = f"These have it: {names}" if names else "None has it in this cluster"
    return (
        "What a person or pipeline deletes without approval is recorded only in environments "
        f"with recordDeletions: Always. {which}. "
        f"See {MANUAL}operations/undo.md#record-every-deletion"
    )


def _select_by_filter(
    context: Context, history: History, history_filter: HistoryFilter
) -> Selection:
    """Selects the changes that the filter matches, and the deletions that its names mean.

    `select_changes` does not see the deletions that only `recordDeletions: Always` has recorded. So
    the names of such deletions are resolved here: first names of entries (`change-...`), and then
    names of objects. `select_changes` gets the remaining names.
    """
    causes = []
    other_names = []
    always_recorded = [entry for entry in history.list_entries(history.scope) if entry.always]
    for name in history_filter.names:
        named = [entry for entry in always_recorded if is_name_of_entry(name, entry)]
        if named and history_filter.matches_entry(named[0]):
            causes.append(named[0])
        else:
            other_names.append(name)
    if other_names and always_recorded and not (history_filter.by or history_filter.since):
        other_filter = history_filter._replace(names=other_names)
        deletions = _find_deletions_of_objects(context, history, other_filter)
        for entries in deletions.values():
            causes += entries
        other_names = [name for name in other_names if name not in deletions]
    if not causes:
        return select_changes(context, history, history_filter)
    selection = Selection(SelectionKind.CHANGES, history)
    if other_names:
        selection = select_changes(context, history, history_filter._replace(names=other_names))
    cascades = read_cascades(context.reader, history, history.scope)
    ordinary_entries = [change.entry for change in selection.changes if change.selected]
    ordinary_entries += [cause for cause in causes if not cause.always]
    records = find_approved_deletions(context.records, ordinary_entries)
    return selection._replace(records=records, causes=causes, cascades=cascades)


def _find_deletions_of_objects(
    context: Context, history: History, history_filter: HistoryFilter
) -> dict[str, Sequence[HistoryEntry]]:
    """Maps each name that means a deleted object to its deletions, and omits the other names."""
    facts = _read_facts(context, history, history_filter, deletions_by_request={})
    deletions = {}
    for name in history_filter.names:
        meaning = decide_one_of_several_names(facts, name, created=context.options.created)
        if isinstance(meaning, UnusableName):
            raise CountersignError(meaning.explanation)
        if isinstance(meaning, DeletionInHistory):
            deletions[name] = meaning.causes
    return deletions


def _read_facts(
    context: Context,
    history: History,
    history_filter: HistoryFilter,
    deletions_by_request: Mapping[str, HistoryEntry],
) -> NameFacts:
    """Reads what names.py needs in order to decide what the filter's names mean."""
    cluster = context.cluster
    named = list_records_named(context.records, history_filter.qualify(history_filter.names[0]))
    cascades = Cascades(())
    # Only rules 1 and 2 of `decide_name` need the cascades, which cost requests to read.
    has_namespaced_target = any(record.target.namespace for record in named)
    if history.has_always_recorded(history.scope) or has_namespaced_target:
        cascades = read_cascades(context.reader, history, history.scope)
    executed_records, failed_reads = try_selecting_executed(cluster, context.reader, history, named)
    facts = read_name_facts(
        cluster,
        history,
        history_filter,
        cascades=cascades,
        records=context.records,
        executed_records=executed_records,
        deletions_by_request=deletions_by_request,
        failed_reads=failed_reads,
    )
    for name in history_filter.names:
        check_reads(facts, name)
    return facts


def _select_by_name(
    context: Context,
    history: History,
    history_filter: HistoryFilter,
    facts: NameFacts,
    choose: ChooseDisk,
) -> Selection:
    """Asks `decide_name` what the filter's only name means, and selects that."""
    name = history_filter.qualify(history_filter.names[0])
    retained = facts.disks.get(name, ())
    # If a deleted object was created again, `--created` makes its name mean the creation. But with
    # `--replace`, the user wants the deleted object in place of the newer one.
    created = context.options.created and not context.options.replace
    meaning = decide_name(facts, history_filter.names[0], history_filter.namespace, created=created)
    match meaning:
        case DeletionInHistory(causes, records, namesakes, is_gone):
            return Selection(
                SelectionKind.CHANGES,
                history,
                records=records,
                causes=causes,
                cascades=facts.cascades,
                is_gone_again=is_gone,
                notes=describe_choice(namesakes, causes),
            )
        case RetainedDisks(choices):
            disks = [choose(candidates) for candidates in choices]
            claims = []
            for disk in disks:
                claims += disk.record.unpack_claims()
            notes = describe_other_disks(facts.records, retained, name, disks)
            records = [disk.record for disk in disks]
            return Selection(
                SelectionKind.DISKS, history, changes=claims, records=records, notes=notes
            )
        case DeletionWithRecord(record, older):
            if record.name in facts.failed_reads:
                facts.failed_reads[record.name].check(record)  # May raise the read's error.
            notes = describe_other_disks(facts.records, retained, name, ())
            notes += describe_older_deletions(name, older)
            return Selection(SelectionKind.DELETION, history, records=[record], notes=notes)
        case LatestChange(change):
            change_filter = history_filter._replace(names=[change])
            selection = _select_latest_change(context, history, change_filter)
            notes = describe_other_disks(facts.records, retained, name, ())
            return selection._replace(notes=notes)
        case UnusableName(explanation):
            raise CountersignError(explanation)
        case _:
            assert_never(meaning)


def _select_latest_change(
    context: Context, history: History, history_filter: HistoryFilter
) -> Selection:
    """Selects the name's latest change. If the name is a namespace's, advises on its contents."""
    name = history_filter.qualify(history_filter.names[0])
    # The user may have meant the objects in a namespace of this name.
    contents = describe_contents_of_namespace(history, context.records, name)
    try:
        selection = select_changes(context, history, history_filter)
    except UnknownNameError:
        if not contents:
            raise
        raise UnknownNameError(
            f"There is no deletion of a namespace {name} to undo. {contents}"
        ) from None
    if not contents:
        return selection
    advice = f"This command concerned only the object {name} itself. {contents}"
    return selection._replace(advice=advice)
