"""Lists the deletions that can be undone, each with the `undo` command that selects it.

The list has one row for each accident, the newest first. It shows all approved deletions and
retained disks, and up to `_MAX_ACCIDENTS` other accidents. `--list-all` shows all, and gives each
namespace its own row.

The simplest command has an object's name, as in `undo shop/db`. But if `shop/db` was deleted twice,
that selects only the later deletion. So this module asks `decide_name` (../select/names.py) for the
`Meaning` of each name. If it is not the row's deletion, the command has the name of an entry or a
record instead, or flags with `--since`. Those flags also select later deletions.

A row's *subject* is the object in its title. A record's *target* is the object that was deleted.
"""

import shlex
import sys
from collections.abc import Mapping, Sequence
from datetime import datetime
from functools import partial
from itertools import chain
from typing import Final

from countersign.cli.cluster.kubectl import KubectlClient, run_concurrently
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.context import Context, UndoOptions
from countersign.features.undo.cli.listing.accidents import choose_accidents
from countersign.features.undo.cli.listing.folding import Accident, fold_accidents
from countersign.features.undo.cli.listing.jobs import fold_jobs
from countersign.features.undo.cli.listing.open_deletions import is_open
from countersign.features.undo.cli.listing.open_records import (
    OpenRecord,
    list_open_records,
    try_listing_volumes,
)
from countersign.features.undo.cli.listing.reactions import fold_reactions
from countersign.features.undo.cli.listing.releases import (
    describe_uninstalled,
    list_uninstalled_releases,
)
from countersign.features.undo.cli.listing.search import find_accidents
from countersign.features.undo.cli.listing.states import add_states
from countersign.features.undo.cli.listing.wide_accidents import (
    describe_namespaces,
    merge_wide_accidents,
)
from countersign.features.undo.cli.read.cascades import format_all_deletions_flags, is_housekeeping
from countersign.features.undo.cli.read.coverage import mention_gaps
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import HistoryReader, TolerantHistoryReader
from countersign.features.undo.cli.read.history_store import HISTORY_OFF
from countersign.features.undo.cli.read.presence import is_server_error
from countersign.features.undo.cli.read.records import (
    DeletionRecord,
    RecordedVolume,
    RecordKind,
    list_deletion_records,
)
from countersign.features.undo.cli.report.deletions import (
    DeletionRow,
    describe_object,
    find_deletion_time,
    print_deletion_list,
)
from countersign.features.undo.cli.select.deletions import try_selecting_executed
from countersign.features.undo.cli.select.name_facts import NameFacts, read_name_facts
from countersign.features.undo.cli.select.names import (
    DeletionInHistory,
    DeletionWithRecord,
    Meaning,
    RetainedDisks,
    decide_name,
    decide_one_of_several_names,
)
from countersign.features.undo.history.cascades import LONGEST_PRUNE
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.kinds import DEFINITIONS
from countersign.kube.document import JsonObject
from countersign.kube.times import render_time
from countersign.kube.words import format_count
from countersign.presentation.text import Caution

_MAX_ACCIDENTS: Final = 30


def print_restorable_deletions(
    cluster: KubectlClient, terminal: Terminal, now: datetime, *, list_all: bool = False
) -> None:
    """Prints the list, and warns of gaps in the history. Raises CountersignError."""
    records, volumes, reader = run_concurrently(
        lambda: list_deletion_records(cluster, terminal),
        lambda: try_listing_volumes(cluster),
        lambda: TolerantHistoryReader(cluster),
    )
    # Find what is left to restore, and group it.
    search = find_accidents(reader, records, sys.maxsize if list_all else _MAX_ACCIDENTS)
    history = search.history
    executed_records, failed_reads = try_selecting_executed(cluster, reader, history, records)
    open_records = list_open_records(reader, search, executed_records, volumes, failed_reads)
    search, open_records = fold_reactions(reader, search, open_records, volumes.by_name)
    context = Context(cluster, terminal, UndoOptions(), now=now, reader=reader, records=records)
    accidents = fold_accidents(context, search)
    # Collect the names that the commands may use, and read the facts that decide their meanings.
    names: set[str] = set()
    for accident in accidents:
        names.update(_group_by_name(accident.roots))
    for listed in open_records:
        names.update((listed.record.display_name, *listed.record.namespaces))
    facts = read_name_facts(
        cluster,
        history,
        HistoryFilter(names=sorted(names)),
        cascades=search.cascades,
        records=records,
        executed_records=executed_records,
        deletions_by_request={},
        volumes=volumes.by_name,
    )
    # Choose the rows, and print them.
    has_more = search.has_more
    if not list_all:
        accidents = merge_wide_accidents(reader, search, accidents, partial(_find_name, facts))
        has_more = has_more or len(accidents) > _MAX_ACCIDENTS
        shown = choose_accidents(([accident.roots] for accident in accidents), _MAX_ACCIDENTS)
        accidents = [accident for accident in accidents if accident.roots in shown]
    rows = [_build_accident_row(reader, facts, history, accident) for accident in accidents]
    rows = _add_records(facts, history, rows, open_records, volumes.by_name)
    rows = fold_jobs(reader, history, records, rows)
    print_deletion_list(terminal, add_states(reader, history, rows), now, has_more=has_more)
    if reader.store.is_turned_off:
        terminal.print_line(Caution(HISTORY_OFF))
    for warning in mention_gaps(context, HistoryFilter()):
        terminal.print_line(Caution(warning))


def _add_records(
    facts: NameFacts,
    history: History,
    accidents: Sequence[DeletionRow],
    records: Sequence[OpenRecord],
    volumes: Mapping[str, JsonObject],
) -> list[DeletionRow]:
    """Returns a row for each accident and each record.

    A disk that was released in an accident gets no row of its own, since the accident's command
    restores it too.
    """
    unapproved_records = [listed.record for listed in records if not listed.record.scope]
    disks_by_uid = {record.target_uid: record for record in unapproved_records}
    rows = []
    covered: set[str] = set()
    for row in accidents:
        disks = [disks_by_uid[entry.uid] for entry in row.deletions if entry.uid in disks_by_uid]
        released: list[RecordedVolume] = []
        until = row.until
        for record in disks:
            covered.add(record.name)
            released += record.volumes
            until = min(until, record.until)
        rows.append(row._replace(volumes=released, until=until))
    uncovered = [listed for listed in records if listed.record.name not in covered]
    record_rows = _build_record_rows(facts, history, uncovered, volumes)
    return [*rows, *record_rows]


def _build_accident_row(
    reader: HistoryReader, facts: NameFacts, history: History, accident: Accident
) -> DeletionRow:
    roots = [*accident.roots, *accident.joined]
    deletions = facts.cascades.expand(roots)
    main = max(accident.roots, key=lambda root: _rank_as_subject(facts, root))
    subject = describe_object(main.place)
    others = _count_other_objects(history, deletions, main.place)
    if accident.arguments:  # Only an accident across several namespaces has these already.
        subject = f"{others + 1} objects in {describe_namespaces(accident.roots)}"
        others = 0
    elif main.place.namespace and (releases := list_uninstalled_releases(reader, history, roots)):
        subject = describe_uninstalled(releases)
    return DeletionRow(
        at=max(root.at for root in roots),
        is_time_exact=True,
        users=list(dict.fromkeys(root.username for root in reversed(accident.roots))),
        subject=subject,
        other_objects=others,
        volumes=(),
        until=min(root.until for root in roots),
        arguments=shlex.join(accident.arguments) or _format_arguments(facts, accident.roots),
        deletions=deletions,
        place=main.place,
    )


def _rank_as_subject(facts: NameFacts, root: HistoryEntry) -> tuple[bool, int]:
    """Ranks the root as a row's title: namespaces and CRDs highest, then by size of cascade."""
    has_contents = root.place.qualified_resource in ("namespaces", DEFINITIONS)
    return has_contents, len(facts.cascades.expand([root]))


def _count_other_objects(
    history: History, deletions: Sequence[HistoryEntry], subject: ObjectLocation
) -> int:
    """Counts the objects besides `subject` that are left to restore, each name only once.

    Of several attempts to delete one object, `undo` marks only the last as undone. So one marked
    entry excludes all entries with its UID.
    """
    closed = {entry.uid for entry in deletions if not is_open(history, entry)}
    names = {entry.place.key for entry in deletions if entry.uid not in closed}
    return len(names - {subject.key})


def _name_object(place: ObjectLocation) -> str:
    """Returns the NAME by which `undo` knows the object.

    For a cluster-scoped object that is KIND/NAME, since a name alone looks like a namespace's.
    """
    if place.effective_namespace:
        return place.namespaced_name
    kind = "crd" if place.qualified_resource == DEFINITIONS else place.resource
    return f"{kind}/{place.name}"


def _means_deletions(facts: NameFacts, meaning: Meaning, roots: Sequence[HistoryEntry]) -> bool:
    """Whether a name with this meaning selects all the `roots`, and not a later deletion."""
    match meaning:
        case DeletionInHistory(causes=causes):
            in_row = set(facts.cascades.expand(roots))
            # The name may also select another row's object. If that is unreadable, `undo` fails.
            for cause in causes:
                if cause not in in_row and is_server_error(facts.live.get(cause.place)):
                    return False
            latest = causes[0]
            return latest in in_row and set(facts.cascades.expand(causes)).issuperset(roots)
        case _:
            targets = {record.target_uid for record in _list_meant_records(meaning)}
            return targets.issuperset(root.uid for root in roots)


def _list_meant_records(meaning: Meaning) -> list[DeletionRecord]:
    match meaning:
        case RetainedDisks(choices):
            return [disk.record for disk in chain.from_iterable(choices)]
        case DeletionWithRecord(record=record):
            return [record]
        case _:
            return []


def _group_by_name(roots: Sequence[HistoryEntry]) -> dict[str, list[HistoryEntry]]:
    """Maps each name that an accident's command may use to the roots that it must select.

    In a namespace, the latest root's name must select all. Cluster-scoped roots each need a name.
    """
    if roots[0].place.effective_namespace:
        return {_name_object(roots[0].place): list(roots)}
    groups: dict[str, list[HistoryEntry]] = {}
    for root in roots:
        groups.setdefault(_name_object(root.place), []).append(root)
    return groups


def _find_name(facts: NameFacts, roots: Sequence[HistoryEntry]) -> str:
    """Returns the name that selects these deletions in a command with several names, or ""."""
    name = _name_object(roots[0].place)
    selects_roots = _means_deletions(facts, decide_one_of_several_names(facts, name), roots)
    return name if selects_roots and name.isprintable() else ""


def _format_arguments(facts: NameFacts, roots: Sequence[HistoryEntry]) -> str:
    """Returns the arguments with which `undo` selects an accident. `roots` are latest first.

    - Cluster-scoped objects, a namespace or a single root: object names, or else entry names.
    - One user's prune in a namespace: `-n`, `--by` and `--since`.
    - Several users' deletions: the latest object's name if it selects all, else `--all-deletions`.
    """
    groups = _group_by_name(roots)
    if len(groups) > 1:
        names = [_find_name(facts, group) or group[0].name for _, group in sorted(groups.items())]
        return shlex.join(names)
    last = roots[0]
    selects_roots = _means_deletions(facts, decide_name(facts, _name_object(last.place)), roots)
    name = shlex.quote(_name_object(last.place))
    if len(roots) == 1 or not last.place.namespace:
        return name if selects_roots and name.isprintable() else last.name
    if all(root.username == last.username for root in roots):
        since = render_time(roots[-1].at)
        return shlex.join(["-n", last.place.namespace, "--by", last.username, "--since", since])
    return name if selects_roots else format_all_deletions_flags(roots)


def _build_record_rows(
    facts: NameFacts,
    history: History,
    records: Sequence[OpenRecord],
    volumes: Mapping[str, JsonObject],
) -> list[DeletionRow]:
    """Returns the records' rows. If two would get one command, the older uses its record name."""
    rows = []
    used_arguments = set()
    for listed in records:
        record = listed.record
        arguments = _format_record_arguments(facts, history, listed)
        if arguments in used_arguments:
            arguments = record.name
        used_arguments.add(arguments)
        deleted_at = find_deletion_time(record, listed.deletions, volumes)
        users = [listed.deleter, *(root.username for root in listed.reactions)]
        subject = describe_object(record.target)
        others = _count_other_objects(history, listed.deletions, record.target)
        if record.is_unused:  # The namespace itself has outlived this approval.
            subject = f"{format_count(others, 'object')} in {subject}"
            others = 0
        rows.append(
            DeletionRow(
                at=deleted_at or record.approved,
                is_time_exact=deleted_at is not None,
                users=list(dict.fromkeys(users)),
                subject=subject,
                other_objects=others,
                volumes=listed.volumes,
                until=record.until,
                arguments=arguments,
                deletions=listed.deletions,
                place=record.target,
                approvers=record.signers,
                is_partly_restored=listed.is_partly_restored,
                unknown=listed.unknown,
            )
        )
    return _merge_disks_of_namespaces(facts, [listed.record for listed in records], rows)


def _format_record_arguments(facts: NameFacts, history: History, listed: OpenRecord) -> str:
    """Returns the arguments that select a record's deletion, and an operator's reactions to it.

    The first choice is the target's name, and the second the record's. If both would miss a
    reaction, it is `--all-deletions`, or the names of the entries if that flag selects too much.
    """
    record = listed.record
    meaning = decide_name(facts, record.display_name)
    if listed.target and listed.reactions:
        roots = [listed.target, *listed.reactions]
        if _means_deletions(facts, meaning, roots):
            return shlex.quote(record.display_name)
        if not listed.restores_reactions:
            if _has_later_deletions(history, listed.target, listed.deletions):
                return shlex.join(root.name for root in roots)
            return format_all_deletions_flags(roots)
    name = record.display_name if _means_record(facts, meaning, record) else record.name
    return shlex.quote(name)


def _has_later_deletions(
    history: History, first: HistoryEntry, in_row: Sequence[HistoryEntry]
) -> bool:
    """Whether `--all-deletions`, with `--since` at `first`, would select more than the row."""
    uids = {entry.uid for entry in in_row}
    scope = build_scope([first.place.namespace])._replace(since=first.at.replace(microsecond=0))
    return any(
        entry.operation == DELETE and entry.uid not in uids and not is_housekeeping(entry)
        for entry in history.list_entries(scope)
    )


def _merge_disks_of_namespaces(
    facts: NameFacts, records: Sequence[DeletionRecord], rows: Sequence[DeletionRow]
) -> list[DeletionRow]:
    """Replaces the rows of a namespace's released disks with one row, whose command names it.

    It does so if `undo NAMESPACE` would restore those disks without asking which are meant, and if
    they were all released within `LONGEST_PRUNE`. `rows` has one row for each of the `records`.
    """
    by_record = {record.name: row for record, row in zip(records, rows, strict=True)}
    released = [record for record in records if record.kind is RecordKind.RELEASED]
    merged = []
    for namespace in sorted({record.target.namespace for record in released}):
        meaning = decide_name(facts, namespace)
        if not _means_one_disk_per_claim(meaning):
            continue
        names = [record.name for record in _list_meant_records(meaning) if record.name in by_record]
        disk_rows = [by_record[name] for name in names]
        disk_rows.sort(key=lambda row: row.at, reverse=True)
        if len(disk_rows) > 1 and disk_rows[0].at - disk_rows[-1].at <= LONGEST_PRUNE:
            merged.append(_build_namespace_row(namespace, disk_rows))
            for name in names:
                del by_record[name]
    return [*by_record.values(), *merged]


def _means_one_disk_per_claim(meaning: Meaning) -> bool:
    """Whether a name means retained disks, and no PVC has several to choose from."""
    if not isinstance(meaning, RetainedDisks):
        return False
    return not any(len(disks) > 1 for disks in meaning.choices)


def _build_namespace_row(namespace: str, disk_rows: Sequence[DeletionRow]) -> DeletionRow:
    """Merges rows that each have one user and one volume. `disk_rows` has the latest first."""
    return disk_rows[0]._replace(
        users=list(dict.fromkeys(row.users[0] for row in disk_rows)),
        subject=f"{len(disk_rows)} PVCs in namespace {namespace}",
        volumes=[row.volumes[0] for row in disk_rows],
        until=min(row.until for row in disk_rows),
        arguments=namespace,
    )


def _means_record(facts: NameFacts, meaning: Meaning, record: DeletionRecord) -> bool:
    """Whether a name with this meaning selects the record's deletion."""
    deletion = facts.cascades.deletions.get(record.target_uid)
    if isinstance(meaning, DeletionInHistory) and deletion:
        is_own = not record.scope or record.includes(deletion)
        return is_own and _means_deletions(facts, meaning, [deletion])
    return any(meant.name == record.name for meant in _list_meant_records(meaning))
