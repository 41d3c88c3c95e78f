"""`kubectl countersign changes`: lists what agents deleted, updated and created.

To say whether each change can be undone, the command plans an undo, but does not apply it. In
this file, a *verdict* is the answer as people read it, such as "yes, with --replace".
"""

import shlex
from collections.abc import Sequence
from datetime import datetime
from difflib import unified_diff
from typing import Final, NamedTuple

from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.cli.console.layout import print_table
from countersign.cli.console.manifest_yaml import to_yaml
from countersign.cli.console.output import add_output_flag, print_document
from countersign.cli.console.printed_commands import format_command
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.dialog import explain_permission_errors
from countersign.features.undo.cli.filter_flags import add_history_filter_flags
from countersign.features.undo.cli.history_health import (
    describe_invalid_entries,
    read_history_write_error,
)
from countersign.features.undo.cli.plan.assess import UndoState, assess_changes
from countersign.features.undo.cli.plan.controllers import check_add_ons
from countersign.features.undo.cli.plan.losses import add_questions
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.step import UndoStep, name_objects
from countersign.features.undo.cli.read.cache import CachingClient
from countersign.features.undo.cli.read.cascades import name_requester
from countersign.features.undo.cli.read.history import History
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.history_reader import ADMINISTRATOR_HINT, HistoryReader
from countersign.features.undo.cli.read.history_store import HISTORY_OFF
from countersign.features.undo.cli.read.object_names import ObjectNames, join_printed_names
from countersign.features.undo.cli.select.advice import suggest_matching_filters
from countersign.features.undo.cli.select.changes import match_entries
from countersign.features.undo.cli.select.scope import read_history_for_changes
from countersign.features.undo.cli.select.words import RecordedNames
from countersign.features.undo.history.entry import (
    CONNECT,
    CREATE,
    DELETE,
    UNKNOWN_USER,
    UPDATE,
    HistoryEntry,
)
from countersign.features.undo.history.eviction import DELETIONS, UPDATES
from countersign.features.undo.history.evidence import RecordedChange, group_changes_by_object
from countersign.features.undo.history.fields import (
    LAST_APPLIED_ANNOTATION,
    build_old_or_new_side_of_diff,
    format_field_path,
)
from countersign.features.undo.history.manifests import build_restore_manifest
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.clock import SystemClock
from countersign.kube.document import Json, JsonObject, get_list, get_string_map
from countersign.kube.times import format_stored_time, format_time, render_time
from countersign.kube.words import format_truncated_list
from countersign.presentation.change_requests import format_short_duration
from countersign.presentation.text import Alert, Caution, Strong, Success

_OPERATION_VERBS: Final = {
    CREATE: "created",
    UPDATE: "changed",
    DELETE: "deleted",
    CONNECT: "connected to",
}
UNDO_VALUES: Final = {
    UndoState.POSSIBLE: "yes",
    UndoState.PARTIAL: "in part",
    UndoState.NEEDS_CREATED: "with --created",
    UndoState.NEEDS_REPLACE: "with --replace",
    UndoState.UNDONE: "is back",
    UndoState.UNDONE_OR_NEVER_APPLIED: "is back",
    UndoState.GONE: "gone",
    UndoState.CHANGED_SINCE: "no: changed since",
    UndoState.MAY_HOLD_DATA: "with kubectl",
    UndoState.MAY_DELETE_DATA: "by hand",
    UndoState.WOULD_RUN_AGAIN: "no: it would run again",
    UndoState.IMMUTABLE: "no: it is immutable",
    UndoState.CANNOT_SHRINK: "no: a volume cannot shrink",
    UndoState.NOT_RECORDED: "no: {lost}",
    UndoState.UNREADABLE: "no: you may not read it",
    UndoState.IRREVERSIBLE: "no: what it did there is not recorded",
    UndoState.UNKNOWN: "no: it cannot be checked",
}
"""The field `undo` of `-o json`. Scripts compare these values, so they never change."""
_SHOWN_VERDICTS: Final = UNDO_VALUES | {
    UndoState.PARTIAL: "partly: some fields have other values now",
    UndoState.NEEDS_CREATED: "yes, with --created",
    UndoState.NEEDS_REPLACE: "yes, with --replace",
    UndoState.UNDONE: "already undone",
    UndoState.UNDONE_OR_NEVER_APPLIED: "already undone, or never applied",
    UndoState.GONE: "no: the object was not found",
    UndoState.CHANGED_SINCE: "no: the fields have other values now",
    UndoState.MAY_HOLD_DATA: "no: it may hold data",
    UndoState.MAY_DELETE_DATA: "no: Kubernetes could delete data if this were reverted",
    UndoState.UNREADABLE: f"no: you may not read it{ADMINISTRATOR_HINT}",
    UndoState.UNKNOWN: "no: it cannot be checked. `undo` says why",
}
"""The column CAN UNDO, which people read. This wording may change."""
_EXAMPLES: Final = """\
  {program} changes --by kiro --since 2h    list the changes, one row per object
  {program} changes change-3f9a1c0b77d2     show the diff of one change
  {program} changes shop/settings           show all diffs of one object"""


class _AssessedChange(NamedTuple):
    change: RecordedChange
    state: UndoState


def changes_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "changes",
        "List the objects that agents created, changed or deleted, "
        "and whether each change can be undone.",
        _EXAMPLES,
    )
    parser.add_argument(
        "names",
        nargs="*",
        metavar="NAME",
        help="show the diff of this change, or all diffs of an object "
        "given as it is printed, as NAMESPACE/NAME or as KIND/NAME",
    )
    add_history_filter_flags(parser)
    add_output_flag(parser, "the changes")
    options = parser.parse_intermixed_args(arguments)
    cluster = build_kubectl(options)
    command = shlex.join(["changes", *arguments])
    with cluster.share_login(), explain_permission_errors(cluster, command):
        namespace = options.namespace or ""
        recorded = RecordedNames(cluster, namespace)
        names = join_printed_names(options.names, recorded.are_two_names)
        history_filter = HistoryFilter(options.by or "", options.since, namespace, names)
        now = SystemClock().now()
        show_changes(cluster, Terminal(), history_filter, now, output_format=options.output or "")
    return 0


def show_changes(
    cluster: KubectlClient,
    terminal: Terminal,
    history_filter: HistoryFilter,
    now: datetime,
    *,
    output_format: str = "",
) -> None:
    """Prints the recorded changes that the filter matches, and whether each can be undone.

    It prints a document if there is an `output_format`, diffs if the filter has names, and
    otherwise a table with one row for each object. Raises CountersignError.
    """
    reader = HistoryReader(cluster)
    history = read_history_for_changes(reader, history_filter)
    # An entry proves only an attempt. Other entries, matching or not, show whether it succeeded.
    evidence = history.list_entries(history.scope._replace(since=history_filter.since))
    entries = match_entries(reader.store, history, history_filter, evidence)
    if not (history_filter.names or history_filter.namespace):
        # Leave out what the built-in controllers did, such as the garbage collector.
        entries = [entry for entry in entries if not entry.is_by_kubernetes]
    changes = reader.load_changes(history, entries, evidence)
    live = CachingClient(cluster).read_objects([change.entry.place for change in changes])
    steps = plan_undo(changes, live, exempt=reader.store.exempt_finalizers)
    names = name_objects(steps)
    assessed = _assess_steps(steps, changes, entries)
    selected = [change for change in changes if change.selected]
    reach = _summarize_history_time_range(reader.read_eviction_times(), selected, history_filter)

    if output_format:
        listed_changes = [_render_change(change, state) for change, state in assessed]
        print_document({"changes": listed_changes, "reach": reach}, output_format)
        return

    # Find the steps for which `undo` would ask for consent. With None for the cluster, the owners
    # of PVCs are not looked up: that would take hundreds of reads, only to word one column.
    steps = add_questions(None, steps, reader.store.exempt_finalizers)
    steps_by_object = {step.place.key: step for step in check_add_ons(cluster, steps)}
    rows = []
    for change, state in assessed:
        verdict = _SHOWN_VERDICTS[state].format(lost=change.why_lost)
        if state is UndoState.POSSIBLE:
            verdict = _describe_possible_undo(steps_by_object[change.entry.place.key], names)
        rows.append((change, verdict))
    _warn_of_history_problems(terminal, reader, history)
    if rows and history_filter.names:
        for change, verdict in rows:
            _print_diff(terminal, change, verdict, names)
        return
    if rows:
        _print_table(terminal, rows, now, names)
    elif selected:  # The filter matches entries, but the API server never stored them, for example.
        terminal.print_line(
            "No recorded change matches. "
            "Widen the search: use a longer --since, or leave out --by and -n. "
            "A recorded change is a write by an agent that Countersign saved for undo."
        )
    else:
        terminal.print_line(suggest_matching_filters(reader, history, history_filter.namespace))
    _warn_of_evictions(terminal, reach)


def _assess_steps(
    steps: Sequence[UndoStep], changes: Sequence[RecordedChange], entries: Sequence[HistoryEntry]
) -> list[_AssessedChange]:
    """Returns the selected changes, the oldest first, each with whether it can be undone.

    A connection such as `exec` changes no object, so it is only among the selected `entries`, and
    not among the `changes`.
    """
    by_object = {group[-1].entry.place.key: group for group in group_changes_by_object(changes)}
    assessed = []
    for step in steps:
        for change, state in assess_changes(step, by_object[step.place.key]):
            assessed.append(_AssessedChange(change, state))
    connections = [RecordedChange(entry, {}) for entry in entries if entry.operation == CONNECT]
    assessed += [_AssessedChange(change, UndoState.IRREVERSIBLE) for change in connections]
    return sorted(assessed, key=lambda item: item.change.entry.at)


def _describe_possible_undo(step: UndoStep, names: ObjectNames) -> str:
    """Returns the column CAN UNDO for a change that can be undone, perhaps after a question."""
    if step.question:
        return f"with consent: {step.question.summarize(names)}"
    # This plan may lack a password's Secret only because `changes` leaves out what was deleted with
    # an owner. A real `undo` may restore that Secret, and then have a question to ask.
    lacks_secret = step.warning is not None and step.warning.reason is NoteReason.PASSWORD_LOST
    if step.may_get_question or lacks_secret:
        return "yes, but undo may ask for consent"
    return _SHOWN_VERDICTS[UndoState.POSSIBLE]


def _warn_of_history_problems(terminal: Terminal, reader: HistoryReader, history: History) -> None:
    if not reader.store.is_on:
        terminal.print_line(Caution(HISTORY_OFF))
    if write_error := read_history_write_error(reader.cluster):
        terminal.print_line(Caution(write_error))
    if invalid_entries := describe_invalid_entries(reader.store, history):
        terminal.print_line(Caution(invalid_entries))


def _print_table(
    terminal: Terminal,
    rows: Sequence[tuple[RecordedChange, str]],
    now: datetime,
    names: ObjectNames,
) -> None:
    """Prints one line for each object. `rows` has each change, and whether it can be undone."""
    by_object: dict[str, list[tuple[RecordedChange, str]]] = {}
    for change, verdict in rows:
        by_object.setdefault(change.entry.place.key, []).append((change, verdict))
    print_table(
        terminal,
        ("NAME", "AGE", "BY", "ACTION", "OBJECT", "CHANGES", "CAN UNDO", "FIELDS"),
        [_format_table_row(group, now, names) for group in by_object.values()],
    )
    terminal.print_line(
        f"Changes: {len(rows)}. Objects: {len(by_object)}. NAME is each object's latest change."
    )
    terminal.print_lines(
        f"\nTo undo one change: {format_command('undo', 'NAME')}\n"
        "To undo all changes of an agent: "
        f"{format_command('undo', '--by', 'AGENT', '--since', 'TIME')}"
    )


def _warn_of_evictions(terminal: Terminal, reach: JsonObject) -> None:
    """Warns of each agent's evicted entries. `reach` is from `_summarize_history_time_range`."""
    for agent, times in reach.items():
        for pool in (DELETIONS, UPDATES):
            if pool in times:
                terminal.print_line(
                    Caution(
                        f"Warning: the history reached its size limit and evicted some {pool} "
                        f"by {agent} up to {format_stored_time(times[pool])}. "
                        "They are not listed and cannot be undone: "
                        "restore them from your own manifests or backups."
                    )
                )


def _render_change(change: RecordedChange, state: UndoState) -> Json:
    """Returns the change as an item of the document that `-o` prints."""
    lost = change.entry.lost.removesuffix(ADMINISTRATOR_HINT)
    return {
        "name": change.entry.name,
        **change.entry.render_header_annotation(),
        "lost": lost,
        "fields": _list_changed_fields(change),
        "undo": UNDO_VALUES[state].format(lost=lost),
        "undoState": state.value,
    }


def _summarize_history_time_range(
    eviction_times: JsonObject, changes: Sequence[RecordedChange], history_filter: HistoryFilter
) -> Json:
    """Returns, for each agent, how far back the history reaches.

    An agent's key "oldest" has the time of its oldest listed change. The keys "deletions" and
    "updates" have the time of its newest entry that was evicted from that *pool*: a part of the
    history with its own size limit. The built-in controllers, whose name is "", are left out.
    """
    reach: Json = {}
    for change in sorted(changes, key=lambda change: change.entry.at):
        reach.setdefault(change.entry.author, {"oldest": render_time(change.entry.at)})
    since = render_time(history_filter.since) if history_filter.since else ""
    for pool in (DELETIONS, UPDATES):
        for agent, time in get_string_map(eviction_times, pool).items():
            is_selected = agent in reach or history_filter.by.casefold() in ("", agent.casefold())
            if time >= since and is_selected:
                reach.setdefault(agent, {})[pool] = time
    return {agent: reach[agent] for agent in sorted(reach) if agent}


def _list_changed_fields(change: RecordedChange) -> list[str]:
    return [
        format_field_path(field)
        for field in get_list(change.body, "fields")
        if field["path"][-1] != LAST_APPLIED_ANNOTATION
    ]


def _format_table_row(
    rows: Sequence[tuple[RecordedChange, str]], now: datetime, names: ObjectNames
) -> Sequence[str]:
    """Returns the cells for one object, from its changes and their verdicts, the oldest first."""
    entries = [change.entry for change, _ in rows]
    latest = entries[-1]
    authors = dict.fromkeys(_name_author(entry) for entry in entries)
    actions = dict.fromkeys(_describe_action(entry) for entry in entries)
    fields: set[str] = set()
    for change, _ in rows:
        fields.update(_list_changed_fields(change))
    return (
        latest.name,
        format_short_duration(now - latest.at),
        ", ".join(authors),
        ", ".join(actions),
        names.describe(latest.place),
        str(len(rows)),
        _join_verdicts([verdict for _, verdict in rows]),
        format_truncated_list(sorted(fields), 2) if fields else "",
    )


def _name_author(entry: HistoryEntry) -> str:
    if entry.username == UNKNOWN_USER:
        return "unknown"
    return "Kubernetes" if entry.is_by_kubernetes else entry.author


def _describe_action(entry: HistoryEntry) -> str:
    if entry.operation == CONNECT and entry.subresource:
        return f"ran {entry.subresource} in"
    return _OPERATION_VERBS[entry.operation]


def _join_verdicts(verdicts: Sequence[str]) -> str:
    """Returns a row's CAN UNDO. The latest change comes first, because the row has its name."""
    latest = verdicts[-1]
    if earlier := [verdict for verdict in dict.fromkeys(verdicts) if verdict != latest]:
        return f"{latest} (earlier changes: {'; '.join(earlier)})"
    return latest


def _print_diff(
    terminal: Terminal, change: RecordedChange, verdict: str, names: ObjectNames
) -> None:
    entry = change.entry
    terminal.print_line(
        Strong(
            f"{entry.name}: {name_requester(entry)} {_describe_action(entry)} "
            f"{names.describe(entry.place)} at {format_time(entry.at)}."
        ),
        f" Can undo: {verdict}",
    )
    try:
        lines = _build_diff(change)
    except MALFORMED_DATA_ERRORS:
        lines = ["Its contents cannot be shown, because they are malformed."]
    for line in lines:
        if line.startswith("-"):
            terminal.print_line(Alert(line))
        elif line.startswith("+"):
            terminal.print_line(Success(line))
        else:
            terminal.print_line(line)


def _build_diff(change: RecordedChange) -> list[str]:
    place = change.entry.place
    fields = get_list(change.body, "fields")
    old = build_old_or_new_side_of_diff(fields, "old")
    new = build_old_or_new_side_of_diff(fields, "new")
    if "object" in change.body:  # The body has a whole copy, as for a deletion.
        old = build_restore_manifest(place, change.body["object"])
    for document, when in ((old, "before"), (new, "after")):
        annotations = document.get("metadata", {}).get("annotations", {})
        annotations.pop(LAST_APPLIED_ANNOTATION, None)
        # Mask a Secret's values, as `kubectl diff` does. Mask its annotations too, because tools
        # copy values into them.
        if place.is_secret:
            for hidden in (document.get("data", {}), annotations):
                hidden.update(dict.fromkeys(hidden, f"*** ({when})"))
    before = to_yaml([old]).splitlines() if old else []
    after = to_yaml([new]).splitlines() if new else []
    return list(unified_diff(before, after, "before", "after", n=20, lineterm=""))
