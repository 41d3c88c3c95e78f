"""`kubectl countersign changes`: what agents deleted, changed and made."""

import shlex
from collections.abc import Sequence
from datetime import datetime
from difflib import unified_diff
from typing import Final

from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.kubectl import Cluster
from countersign.cli.manifest_yaml import to_yaml
from countersign.cli.output import add_output_flag, print_document
from countersign.cli.program_name import program
from countersign.cli.terminal import Terminal, bold, green, red, yellow
from countersign.features.undo.cli.history_health import store_fault
from countersign.features.undo.cli.history_reader import Choice, Store, add_choice, look
from countersign.features.undo.cli.retained_records import own_login
from countersign.features.undo.history.entry import CREATE, DELETE, UPDATE
from countersign.features.undo.history.eviction import DELETIONS, UPDATES
from countersign.features.undo.history.evidence import Change
from countersign.features.undo.history.fields import APPLIED, in_words, side
from countersign.features.undo.history.manifests import manifest
from countersign.features.undo.history.plan import by_object, plan, verdicts
from countersign.kube.clock import SystemClock
from countersign.kube.document import Json, JsonObject, items, mapping
from countersign.kube.times import render_time
from countersign.kube.words import listed
from countersign.presentation.change_requests import in_one_unit

_DID: Final = {CREATE: "created", UPDATE: "changed", DELETE: "deleted"}
_SHOWN_VERDICTS: Final = {
    "is back": "already undone",
    "is back, or was never stored": "already undone, or never applied",
    "gone": "no: the object no longer exists",
    "in part": "partly: somebody else changed some fields since",
    "no: changed since": "no: somebody else changed the same fields since",
    "with --created": "yes, with --created",
    "with --replace": "yes, with --replace",
}
"""`-o json` prints the keys, which scripts may compare. People read the values."""
_EXAMPLES: Final = """\
  {program} changes --by kiro --since 2h    list the changes, one row per object
  {program} changes change-3f9a1c0b77d2     show the diff of one change
  {program} changes shop/settings           show all diffs of one object"""


def changes_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "changes",
        "List the objects that agents created, changed or deleted, and whether each change can be undone.",
        _EXAMPLES,
    )
    parser.add_argument(
        "names",
        nargs="*",
        metavar="NAME",
        help="show the diff of this change, or all diffs of an object given as NAMESPACE/NAME or KIND/NAME",
    )
    add_choice(parser)
    add_output_flag(parser, "the changes")
    options = parser.parse_intermixed_args(arguments)
    cluster, choice = (
        kubectl_of(options),
        Choice(options.by, options.since, options.namespace, options.names),
    )
    with own_login(cluster, shlex.join(["changes", *arguments])):
        show_changes(cluster, Terminal(), choice, SystemClock().now(), output=options.output or "")
    return 0


def show_changes(
    cluster: Cluster, terminal: Terminal, choice: Choice, now: datetime, *, output: str = ""
) -> None:
    """Raises CountersignError."""
    store = Store(cluster)
    changes = store.timeline(
        [each for each in store.chosen(choice) if each.by or choice.names or choice.namespace]
    )
    steps = plan(changes, look(cluster, (each.entry.place for each in changes)))
    of = {each[-1].entry.place: each for each in by_object(changes)}
    rows = sorted(
        (row for step in steps for row in verdicts(step, of[step.place])),
        key=lambda row: row[0].entry.at,
    )
    changes = [each for each in changes if each.selected]
    reach = _reach(store.reach(), changes, choice)
    if output:
        listed_changes = [
            {"name": each.entry.name, **each.entry.head(), "fields": _fields(each), "undo": verdict}
            for each, verdict in rows
        ]
        print_document({"changes": listed_changes, "reach": reach}, output)
        return
    rows = [(change, _SHOWN_VERDICTS.get(verdict, verdict)) for change, verdict in rows]
    if not store.is_on:
        terminal.say(
            yellow(
                "The history is turned off, so new changes are not recorded and cannot be undone. To turn it on, set the Helm value history.enabled=true."
            )
        )
    if fault := store_fault(cluster):
        terminal.say(yellow(fault))
    if not rows:
        terminal.say(
            "No recorded change matches. Widen the search: use a longer --since, or leave out --by and -n."
            if changes
            else store.what_would_match()
        )
    elif choice.names:
        for change, verdict in rows:
            _show_difference(terminal, change, verdict)
        return
    else:
        grouped: dict[str, list[tuple[Change, str]]] = {}
        for row in rows:
            grouped.setdefault(row[0].entry.place.words, []).append(row)
        terminal.table(
            ("NAME", "AGE", "BY", "ACTION", "OBJECT", "CHANGES", "CAN UNDO", "FIELDS"),
            [_row(each, now) for each in grouped.values()],
        )
        terminal.say(
            f"Changes: {len(rows)}. Objects: {len(grouped)}. NAME is each object's latest change."
        )
        terminal.say(
            f"\nTo undo one change: {program()} undo NAME\nTo undo all changes of an agent: {program()} undo --by AGENT --since TIME"
        )
    for agent, times in reach.items():
        for pool in (DELETIONS, UPDATES):
            if pool in times:
                terminal.say(
                    yellow(
                        f"Warning: the history reached its size limit and evicted some {pool} by {agent} up to {times[pool]}. "
                        "They are not listed and cannot be undone: restore them from your own manifests or backups."
                    )
                )


def _reach(pushed: JsonObject, changes: Sequence[Change], choice: Choice) -> Json:
    """For each agent: the oldest of these changes, and the newest of each pool that had to make
    room.
    """
    found: Json = {}
    for change in sorted(changes, key=lambda each: each.entry.at):
        found.setdefault(change.entry.by, {"oldest": render_time(change.entry.at)})
    since = render_time(choice.since) if choice.since else ""
    for pool in (DELETIONS, UPDATES):
        for agent, time in mapping(pushed, pool).items():
            if time >= since and (agent in found or choice.by.casefold() in ("", agent.casefold())):
                found.setdefault(agent, {})[pool] = time
    return {agent: found[agent] for agent in sorted(found) if agent}


def _fields(change: Change) -> list[str]:
    return [in_words(each) for each in items(change.body, "fields") if each["path"][-1] != APPLIED]


def _row(rows: Sequence[tuple[Change, str]], now: datetime) -> Sequence[str]:
    entry = rows[-1][0].entry
    fields = sorted({name for each, _ in rows for name in _fields(each)})
    age = in_one_unit(now - entry.at)
    return (
        entry.name,
        age,
        ", ".join(dict.fromkeys(each.entry.by or "Kubernetes" for each, _ in rows)),
        ", ".join(dict.fromkeys(_DID[each.entry.operation] for each, _ in rows)),
        entry.place.words,
        str(len(rows)),
        "; ".join(dict.fromkeys(verdict for _, verdict in rows)),
        listed(fields, 2) if fields else "",
    )


def _show_difference(terminal: Terminal, change: Change, verdict: str) -> None:
    entry = change.entry
    terminal.say(
        bold(
            f"{entry.name}: {entry.username} {_DID[entry.operation]} {entry.place.words} at {render_time(entry.at)}."
        ),
        f" Can undo: {verdict}",
    )
    sides = [side(items(change.body, "fields"), member) for member in ("old", "new")]
    if "object" in change.body:
        sides[0] = manifest(entry.place, change.body["object"])
    for document, when in zip(sides, ("before", "after"), strict=True):
        document.get("metadata", {}).get("annotations", {}).pop(APPLIED, None)
        # As `kubectl diff` hides them; tools copy values into annotations.
        if entry.place.kind == "secrets":
            for hidden in (
                document.get("data", {}),
                document.get("metadata", {}).get("annotations", {}),
            ):
                hidden.update(dict.fromkeys(hidden, f"*** ({when})"))
    before, after = (to_yaml([each]).splitlines() if each else [] for each in sides)
    for line in unified_diff(before, after, "before", "after", n=20, lineterm=""):
        terminal.say(
            red(line) if line.startswith("-") else green(line) if line.startswith("+") else line
        )
