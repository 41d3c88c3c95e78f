"""`kubectl countersign undo`: takes back what agents did, and brings back what people signed
away.
"""

import shlex
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Final

from countersign.api.names import (
    ANNOTATION_DISCARD,
    ANNOTATION_REVOKED,
    ANNOTATION_UNDONE,
)
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.kubectl import Cluster, at_once
from countersign.cli.program_name import program
from countersign.cli.terminal import Part, Terminal, bold, red, yellow
from countersign.features.undo.cli.approved_changes import describe_approval, list_executed_requests
from countersign.features.undo.cli.history_reader import (
    Choice,
    Store,
    add_choice,
    is_called,
)
from countersign.features.undo.cli.report import not_copied, report
from countersign.features.undo.cli.restore_claims import needed_first
from countersign.features.undo.cli.retained_records import (
    Record,
    describe_deletion_time,
    has_released,
    mark,
    marked_volumes,
    newest,
    own_login,
    read_deletion_entries,
    records,
    still_there,
    volume_lines,
    volumes_in_words,
    volumes_of,
)
from countersign.features.undo.cli.run import Run, Wishes, agree, wait_for_the_end
from countersign.features.undo.cli.selection import (
    changes_of,
    selected_changes,
    unrecorded,
    with_helm_upgrades,
)
from countersign.features.undo.history.entry import DELETE, Place
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.manifests import grants
from countersign.features.undo.history.plan import WRITING, Action, Step
from countersign.kube.clock import SystemClock
from countersign.kube.document import items, text
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time, render_time
from countersign.presentation.change_requests import in_one_unit

_STEP_NAMES: Final = {
    Action.FINISH: "resume restore",
    Action.STAYS: "skip",
    Action.DIFFERS: "name conflict",
    Action.CANNOT: "cannot undo",
}
_EXAMPLES: Final = """\
  {program} undo --by kiro --since 2h    undo everything that this agent deleted or changed
  {program} undo change-3f9a1c0b77d2     undo one change that `changes` lists
  {program} undo                         list the approved deletions that can still be restored
  {program} undo payments                restore a deleted namespace with its volumes and objects
  {program} undo payments/data           restore one PVC or other object

If undo is interrupted, run the same command again to continue."""


def undo_command(arguments: Sequence[str]) -> int:
    parser = command_parser(
        "undo",
        "Revert an agent's changes, or restore what was deleted with approval. The command shows its plan and asks before it changes anything.",
        _EXAMPLES,
    )
    parser.add_argument(
        "name",
        nargs="*",
        metavar="NAME",
        help="what to undo: a namespace, an object as NAMESPACE/NAME or KIND/NAME, a change request, or names from `changes`",
    )
    add_choice(parser)
    for flags, does in (
        (["-y", "--yes"], "apply the plan without asking for confirmation"),
        (["--created"], "also delete the objects that the agent created"),
        (
            ["--into-existing"],
            "restore into a namespace even if somebody has created it again since the deletion",
        ),
        (
            ["--replace"],
            "like --into-existing, and also replace newer objects that have the same names; they are saved first",
        ),
        (
            ["--privileged"],
            "do not ask before writing privileged objects that agents may not write themselves",
        ),
        (
            ["--accept-loss"],
            "overwrite Secrets and delete objects even if they cannot be saved first; their contents are then permanently lost",
        ),
    ):
        parser.add_argument(*flags, action="store_true", help=does)
    parser.add_argument(
        "--except",
        dest="without",
        action="append",
        default=[],
        metavar="KIND/NAME",
        help="skip this object (repeatable)",
    )
    options = parser.parse_intermixed_args(arguments)
    cluster, terminal, now = kubectl_of(options), Terminal(), SystemClock().now()
    choice, wishes = (
        Choice(options.by, options.since, options.namespace, options.name),
        Wishes(*(getattr(options, each) for each in Wishes._fields)),
    )
    with own_login(
        cluster, shlex.join(["undo", *(each for each in arguments if each not in ("-y", "--yes"))])
    ):
        if not any(choice):
            show_kept(cluster, terminal, now)
            return 0
        from countersign.cli.suspended_agents import active_agent_hints  # noqa: PLC0415  # the plugin starts faster without it

        for hint in active_agent_hints(cluster, choice.by) if choice.by else ():
            terminal.say(hint)
        return undo(cluster, terminal, choice, now, wishes)


def show_kept(cluster: Cluster, terminal: Terminal, now: datetime) -> None:
    """List the deletions that can be undone. Raises KubectlError."""
    kept, volumes = at_once(lambda: records(cluster), lambda: marked_volumes(cluster))
    unmade = still_there(cluster, kept)
    kept = [each for each in kept if each.name not in unmade]
    entries = read_deletion_entries(cluster, kept)
    newest_of = {each.called: each for each in reversed(kept)}
    rows = [
        (
            each.called if newest_of[each.called] is each else each.name,
            volumes_in_words(items(each.told, "volumes")),
            describe_deletion_time(each, entries, volumes, now),
            text(each.told, "requester"),
            ", ".join(items(each.told, "signers")) or "nobody (own work)",
            in_one_unit(parse_time(text(each.told, "until")) - now),
        )
        for each in kept
        if ANNOTATION_DISCARD not in each.annotations
        and (ANNOTATION_UNDONE not in each.annotations or has_released(each, volumes))
    ]
    if not rows:
        terminal.say(
            f"There is no approved deletion to restore. To list the changes that agents made without approval, run: {program()} changes"
        )
        return
    terminal.table(("NAME", "RETAINED", "DELETED", "BY", "APPROVED BY", "TIME LEFT"), rows)
    terminal.say(f"\nTo restore one, run: {program()} undo NAME")


def undo(
    cluster: Cluster, terminal: Terminal, choice: Choice, now: datetime, wishes: Wishes
) -> int:
    """1. Find the changes.  2. This person may undo them.  3. They have read the steps, and agree.
    4. Carry them out.

    Exit status 1 if something could not come back. Raises CountersignError.
    """
    from countersign.features.undo.cli.history_health import store_fault  # noqa: PLC0415  # the plugin starts faster without it

    kept, store = at_once(lambda: records(cluster), lambda: Store(cluster))  # 1
    is_one = len(choice.names) == 1 and not (choice.by or choice.since)
    record = (
        newest(cluster, terminal, kept, f"{choice.namespace}/{choice.names[0]}".lstrip("/"))
        if is_one
        else None
    )
    if record and record.signed and not store.namespace:
        store.open_after_rollback(record.own_namespace)
    if record and ANNOTATION_DISCARD in record.annotations:
        raise CountersignError(
            f"Cannot restore {record.words}: somebody has discarded its retained data, which is being deleted now. Restore it from your own backups."
        )
    called = {each.name: each.called for each in kept}
    chosen = (
        []
        if record
        else selected_changes(
            cluster, store, choice._replace(names=[called.get(name, name) for name in choice.names])
        )
    )
    gone = {
        each.entry.uid
        for each in chosen
        if each.entry.operation == DELETE and each.selected and not each.undone
    }
    signed = (
        [record]
        if record
        else [
            each
            for each in kept
            if each.signed and not each.signed.unused and text(each.target, "uid") in gone
        ]
    )
    for each in signed:
        mark(cluster, each, {ANNOTATION_REVOKED: render_time(now)}, dry_run=True)  # 2
        wait_for_the_end(cluster, terminal, each)
    volumes = volumes_of(cluster, kept)
    of_records = [change for each in signed for change in changes_of(cluster, store, each, volumes)]
    changes = list(
        {
            (each.entry.name, each.entry.place): each
            for each in sorted([*chosen, *of_records], key=lambda each: each.selected)
        }.values()
    )
    if fault := store_fault(cluster):
        terminal.say(yellow(fault))
    if not (record or changes):
        terminal.say(store.what_would_match())
        return 0
    run = Run(cluster, terminal, kept, wishes, now, store)
    steps = run.plan(changes)
    steps = with_helm_upgrades(store, steps, changes, run.plan) if not record else steps
    steps += unrecorded(cluster, signed, changes)
    steps += run.plan(needed_first(kept, volumes, steps))
    for name in wishes.without:
        if not any(is_called(name, each.place) for each in steps):
            raise CountersignError(
                f"--except {name!a} matches none of the selected objects, so nothing was changed. Correct the name: `{program()} changes` lists the objects."
            )
    steps = [
        each for each in steps if not any(is_called(name, each.place) for name in wishes.without)
    ]
    if record:  # 3
        terminal.say(bold(f"Restore {record.words}"))
        when = describe_deletion_time(record, (each.entry for each in of_records), volumes, now)
        terminal.facts(_facts(record, steps, when))
    _show(
        terminal,
        [
            each
            for each in steps
            if not record or each.action is not Action.BRING_BACK or _note(each)
        ],
        {} if record else _describe_approvals(cluster, steps, kept),
    )
    if not record and not any(each.action in WRITING for each in steps):
        terminal.say(
            "Nothing was changed: none of the selected objects needs a step that undo can take."
        )
        return report(terminal, run, steps, steps, set(), None)
    if not wishes.yes:
        agree(terminal, "Restore it?" if record else "Undo these changes?", "--yes")
    if not wishes.privileged:
        _ask_about_power(cluster, terminal, steps, signed)
    failed = run.carry_out(steps, signed)  # 4
    return report(terminal, run, steps, run.read_back(steps), failed, record)


def _facts(
    record: Record, steps: Sequence[Step], when: str
) -> Iterator[tuple[str, Sequence[Part]]]:
    volumes = items(record.told, "volumes")
    coming = (
        each
        for each in steps
        if each.action is Action.BRING_BACK and each.place.kind not in ("namespaces", CLAIMS)
    )
    counted = ", ".join(
        f"{kind}: {count}"
        for kind, count in sorted(Counter(text(each.wanted, "kind") for each in coming).items())
    )
    own = {text(each, "claim") for each in volumes}
    others = [
        f"PVC {each.place.called}"
        for each in steps
        if each.place.kind == CLAIMS and each.place.called not in own
    ]
    yield "Deleted", [f"{when} by {text(record.told, 'requester')}"]
    yield (
        "Approved by",
        [", ".join(items(record.told, "signers")) or "nobody (own work needs no approval)"],
    )
    yield (
        "Restores",
        [
            *([volumes_in_words(volumes)] if volumes or not counted else []),
            *volume_lines(volumes),
            *others,
            *([counted] if counted else []),
        ],
    )
    yield "Not restorable", [red(each) for each in not_copied(record)]
    yield "Retained until", [text(record.told, "until")]


def _describe_approvals(
    cluster: Cluster, steps: Sequence[Step], kept: Sequence[Record]
) -> dict[Place, str]:
    """For each step that writes, who approved what it reverses. Raises KubectlError."""
    writing = [step for step in steps if step.action in WRITING]
    reverts = any(step.action is Action.CHANGE_BACK for step in writing)
    requests = list_executed_requests(cluster) if reverts else []
    return {
        step.place: describe_approval([each.entry for each in step.changes], kept, requests)
        for step in writing
    }


def _name_step(step: Step) -> Part:
    name = _STEP_NAMES.get(step.action, step.action.value)
    return name if step.action in WRITING else yellow(name)


def _note(step: Step) -> str:
    is_old_value = step.place.kind == "secrets" and step.action in (
        Action.CHANGE_BACK,
        Action.REPLACE,
    )
    return "; ".join(
        filter(
            None,
            (
                "restores the Secret's previous value" if is_old_value else "",
                step.note,
                grants(step.wanted) if step.action in WRITING else "",
            ),
        )
    )


def _show(terminal: Terminal, steps: Sequence[Step], approvals: Mapping[Place, str]) -> None:
    rows = [
        (
            _name_step(each),
            each.place.words,
            "; ".join(filter(None, (_note(each), approvals.get(each.place)))),
        )
        for each in steps
        if each.action is not Action.NOTHING
    ]
    if rows:
        terminal.table(("STEP", "OBJECT", "NOTE"), rows)
        terminal.say(f"Objects: {len(rows)}.")


def _ask_about_power(
    cluster: Cluster, terminal: Terminal, steps: Sequence[Step], signed: Sequence[Record]
) -> None:
    """Raises CountersignError unless the person agrees."""
    from countersign.features.undo.history.inventory import is_vouched, parse_inventory  # noqa: PLC0415  # the plugin starts faster without it

    # A record's own copies have no username: the operator wrote them.
    seen = [each for record in signed for each in parse_inventory(record.inventory)]
    shown = [
        each
        for each in steps
        if each.action in WRITING
        and any(change.entry.username for change in each.changes)
        and not (each.action is Action.BRING_BACK and is_vouched(seen, each.place, each.wanted))
    ]
    if not shown:
        return
    from countersign.features.undo.cli.privilege_check import powerful  # noqa: PLC0415  # it takes long to load

    away = [
        each.called if each.is_namespace else f"{each.resource} {each.called}" for each in signed
    ]
    if found := list(powerful(cluster, shown, away)):
        terminal.say(
            yellow(
                f"This undo would use your permissions to write privileged objects that agents may not write themselves: {', '.join(found)}."
            ),
            f"\nAn agent could have forged their history entries. Review each one first: {program()} changes KIND/NAME -n NAMESPACE",
        )
        agree(
            terminal,
            "Have you checked that their previous versions are legitimate, and do you want to write them?",
            "--privileged",
        )
