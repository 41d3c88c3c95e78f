"""`kubectl countersign undo`: reverts agents' changes, and restores objects that were deleted with
approval.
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
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.kubectl import KubectlClient, run_concurrently
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import Part, Terminal, style_bold, style_red, style_yellow
from countersign.features.undo.cli.approved_changes import (
    describe_who_approved_changes,
    list_executed_requests,
)
from countersign.features.undo.cli.history_reader import (
    HistoryFilter,
    HistoryStore,
    add_history_filter_flags,
    is_name_of_object,
)
from countersign.features.undo.cli.report import list_kinds_not_saved_for_undo, report_undo_result
from countersign.features.undo.cli.restore_claims import find_deleted_pvcs_needed_by_steps
from countersign.features.undo.cli.restore_released import restore_disks, select_disks_to_restore
from countersign.features.undo.cli.retained_records import (
    DeletionRecord,
    annotate_deletion_record,
    describe_time_since_deletion,
    explain_permission_errors,
    find_approved_but_unexecuted_deletions,
    find_newest_deletion_record,
    format_volume_count_and_size,
    format_volume_lines,
    get_volumes_of_deletion_records,
    has_released_volume,
    list_deletion_records,
    list_retained_volumes,
    read_history_since_deletions,
)
from countersign.features.undo.cli.run import (
    UndoOptions,
    UndoRun,
    require_confirmation,
    wait_until_deleted,
)
from countersign.features.undo.cli.selection import (
    expand_to_whole_helm_upgrades,
    find_deleted_objects_not_in_history,
    load_deletion_changes,
    select_changes_to_undo,
)
from countersign.features.undo.history.entry import DELETE, ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS
from countersign.features.undo.history.manifests import describe_role_binding
from countersign.features.undo.history.plan import WRITE_ACTIONS, UndoAction, UndoStep
from countersign.kube.clock import SystemClock
from countersign.kube.document import get_list, get_string
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time, render_time
from countersign.presentation.change_requests import format_short_duration

_STEP_NAMES: Final = {
    UndoAction.FINISH: "resume restore",
    UndoAction.STAYS: "skip",
    UndoAction.DIFFERS: "name conflict",
    UndoAction.CANNOT: "cannot undo",
}
_EXAMPLES: Final = """\
  {program} undo --by kiro --since 2h    undo everything that this agent deleted or changed
  {program} undo change-3f9a1c0b77d2     undo one change that `changes` lists
  {program} undo                         list the deletions and disks that can still be restored
  {program} undo payments                restore a deleted namespace with its volumes and objects
  {program} undo payments/data           restore one PVC or other object

If undo is interrupted, run the same command again to continue."""


def undo_command(arguments: Sequence[str]) -> int:
    parser = build_command_parser(
        "undo",
        "Revert an agent's changes, or restore what was deleted with approval. The command shows its plan and asks before it changes anything.",
        _EXAMPLES,
    )
    parser.add_argument(
        "name",
        nargs="*",
        metavar="NAME",
        help="what to undo: a namespace, an object as NAMESPACE/NAME or KIND/NAME, a change request, a retained volume, or names from `changes`",
    )
    add_history_filter_flags(parser)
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
    cluster, terminal, now = build_kubectl(options), Terminal(), SystemClock().now()
    choice, wishes = (
        HistoryFilter(options.by, options.since, options.namespace, options.name),
        UndoOptions(*(getattr(options, each) for each in UndoOptions._fields)),
    )
    with explain_permission_errors(
        cluster, shlex.join(["undo", *(each for each in arguments if each not in ("-y", "--yes"))])
    ):
        if not any(choice):
            print_restorable_deletions(cluster, terminal, now)
            return 0
        from countersign.cli.suspended_agents import build_unsuspended_agent_warnings  # noqa: PLC0415  # Imported lazily for a fast start

        for hint in build_unsuspended_agent_warnings(cluster, choice.by) if choice.by else ():
            terminal.print_line(hint)
        return undo_changes(cluster, terminal, choice, now, wishes)


def print_restorable_deletions(cluster: KubectlClient, terminal: Terminal, now: datetime) -> None:
    """List the deletions that can be undone. Raises KubectlError."""
    deletion_records, volumes = run_concurrently(
        lambda: list_deletion_records(cluster), lambda: list_retained_volumes(cluster)
    )
    unmade = find_approved_but_unexecuted_deletions(cluster, deletion_records)
    deletion_records = [each for each in deletion_records if each.name not in unmade]
    entries = read_history_since_deletions(cluster, deletion_records)
    newest_of = {each.display_name: each for each in reversed(deletion_records)}
    rows = [
        (
            each.display_name if newest_of[each.display_name] is each else each.name,
            format_volume_count_and_size(get_list(each.details, "volumes")),
            describe_time_since_deletion(each, entries, volumes, now),
            get_string(each.details, "requester"),
            _describe_approvers(each),
            format_short_duration(parse_time(get_string(each.details, "until")) - now),
        )
        for each in deletion_records
        if ANNOTATION_DISCARD not in each.annotations
        and (ANNOTATION_UNDONE not in each.annotations or has_released_volume(each, volumes))
    ]
    if not rows:
        terminal.print_line(
            f"There is no approved deletion to restore. To list the changes that agents made without approval, run: {get_program_name()} changes"
        )
        return
    terminal.print_table(("NAME", "RETAINED", "DELETED", "BY", "APPROVED BY", "TIME LEFT"), rows)
    terminal.print_line(f"\nTo restore one, run: {get_program_name()} undo NAME")
    if any(each.is_for_released_volume for each in deletion_records):
        terminal.print_line(
            f"To restore all retained disks of a namespace, run: {get_program_name()} undo NAMESPACE"
        )


def _describe_approvers(record: DeletionRecord) -> str:
    if record.is_for_released_volume:
        return "nobody (always retained)"
    return ", ".join(get_list(record.details, "signers")) or "nobody (own work)"


def undo_changes(
    cluster: KubectlClient,
    terminal: Terminal,
    history_filter: HistoryFilter,
    now: datetime,
    undo_options: UndoOptions,
) -> int:
    """Finds the changes, checks that the user may undo them, shows the steps and asks for
    confirmation, then executes the steps.

    Returns exit status 1 if something could not be restored. Raises CountersignError.
    """
    from countersign.features.undo.cli.history_health import read_history_write_error  # noqa: PLC0415  # Imported lazily for a fast start

    # Step 1: find the changes
    deletion_records, store = run_concurrently(
        lambda: list_deletion_records(cluster), lambda: HistoryStore(cluster)
    )
    is_one = len(history_filter.names) == 1 and not (history_filter.by or history_filter.since)
    record = None
    if is_one:
        wanted = f"{history_filter.namespace}/{history_filter.names[0]}".lstrip("/")
        disks = select_disks_to_restore(
            cluster, terminal, deletion_records, wanted, now, may_ask=not undo_options.yes
        )
        if disks:
            return restore_disks(
                cluster, terminal, store, deletion_records, disks, undo_options, now
            )
        record = find_newest_deletion_record(cluster, terminal, deletion_records, wanted)
    if record and record.approved_deletion and not store.namespace:
        store.use_history_left_by_helm_rollback(record.own_namespace)
    if record and ANNOTATION_DISCARD in record.annotations:
        raise CountersignError(
            f"Cannot restore {record.target_description}: somebody has discarded its retained data, which is being deleted now. Restore it from your own backups."
        )
    called = {each.name: each.display_name for each in deletion_records}
    chosen = (
        []
        if record
        else select_changes_to_undo(
            cluster,
            store,
            history_filter._replace(
                names=[called.get(name, name) for name in history_filter.names]
            ),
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
            for each in deletion_records
            if each.approved_deletion
            and not each.approved_deletion.unused
            and get_string(each.target, "uid") in gone
        ]
    )
    for each in signed:
        # Step 2: a dry run checks the user's permission
        annotate_deletion_record(
            cluster, each, {ANNOTATION_REVOKED: render_time(now)}, dry_run=True
        )
        wait_until_deleted(cluster, terminal, each)
    volumes = get_volumes_of_deletion_records(cluster, deletion_records)
    of_records = [
        change for each in signed for change in load_deletion_changes(cluster, store, each, volumes)
    ]
    changes = list(
        {
            (each.entry.name, each.entry.place): each
            for each in sorted([*chosen, *of_records], key=lambda each: each.selected)
        }.values()
    )
    if fault := read_history_write_error(cluster):
        terminal.print_line(style_yellow(fault))
    if not (record or changes):
        terminal.print_line(store.suggest_matching_filters())
        return 0
    run = UndoRun(cluster, terminal, deletion_records, undo_options, now, store)
    steps = run.plan_steps(changes)
    steps = (
        expand_to_whole_helm_upgrades(store, steps, changes, run.plan_steps)
        if not record
        else steps
    )
    steps += find_deleted_objects_not_in_history(cluster, signed, changes)
    steps += run.plan_steps(find_deleted_pvcs_needed_by_steps(deletion_records, volumes, steps))
    for name in undo_options.without:
        if not any(is_name_of_object(name, each.place) for each in steps):
            raise CountersignError(
                f"--except {name!a} matches none of the selected objects, so nothing was changed. Correct the name: `{get_program_name()} changes` lists the objects."
            )
    steps = [
        each
        for each in steps
        if not any(is_name_of_object(name, each.place) for name in undo_options.without)
    ]
    lost_data = _list_lost_data(steps, signed)
    if record:  # Step 3: show the steps and ask for confirmation
        terminal.print_line(style_bold(f"Restore {record.target_description}"))
        when = describe_time_since_deletion(
            record, (each.entry for each in of_records), volumes, now
        )
        terminal.print_titled_rows(_build_restore_summary(record, steps, when, lost_data))
    _print_steps(
        terminal,
        [
            each
            for each in steps
            if not record or each.action is not UndoAction.RESTORE or _format_step_note(each)
        ],
        {} if record else _describe_who_approved_undone_changes(cluster, steps, deletion_records),
    )
    if not record and not any(each.action in WRITE_ACTIONS for each in steps):
        terminal.print_line(
            "Nothing was changed: none of the selected objects needs a step that undo can take."
        )
        return report_undo_result(terminal, run, steps, steps, set(), None)
    if not undo_options.yes:
        require_confirmation(terminal, "Restore it?" if record else "Undo these changes?", "--yes")
    if not undo_options.privileged:
        _confirm_restoring_privileged_objects(cluster, terminal, steps, signed)
    failed = run.execute_steps(steps, signed)  # Step 4: execute the steps
    rechecked = run.verify_steps(steps)
    return report_undo_result(terminal, run, steps, rechecked, failed, record, lost_data=lost_data)


def _list_lost_data(steps: Sequence[UndoStep], deletions: Sequence[DeletionRecord]) -> list[str]:
    if not deletions:
        return []
    from countersign.features.undo.cli.lost_data import list_lost_data  # noqa: PLC0415  # Imported lazily: it is slow to load

    return list_lost_data(steps)


def _build_restore_summary(
    deletion_record: DeletionRecord,
    steps: Sequence[UndoStep],
    deletion_age: str,
    lost_data: Sequence[str],
) -> Iterator[tuple[str, Sequence[Part]]]:
    volumes = get_list(deletion_record.details, "volumes")
    coming = (
        each
        for each in steps
        if each.action is UndoAction.RESTORE
        and each.place.qualified_resource not in ("namespaces", CLAIMS)
    )
    counted = ", ".join(
        f"{kind}: {count}"
        for kind, count in sorted(
            Counter(get_string(each.wanted, "kind") for each in coming).items()
        )
    )
    own = {get_string(each, "claim") for each in volumes}
    others = [
        f"PVC {each.place.namespaced_name}"
        for each in steps
        if each.place.qualified_resource == CLAIMS and each.place.namespaced_name not in own
    ]
    yield "Deleted", [f"{deletion_age} by {get_string(deletion_record.details, 'requester')}"]
    yield (
        "Approved by",
        [
            ", ".join(get_list(deletion_record.details, "signers"))
            or "nobody (own work needs no approval)"
        ],
    )
    yield (
        "Restores",
        [
            *([format_volume_count_and_size(volumes)] if volumes or not counted else []),
            *format_volume_lines(volumes),
            *others,
            *([counted] if counted else []),
        ],
    )
    yield (
        "Not restorable",
        [style_red(each) for each in (*lost_data, *list_kinds_not_saved_for_undo(deletion_record))],
    )
    yield "Retained until", [get_string(deletion_record.details, "until")]


def _describe_who_approved_undone_changes(
    cluster: KubectlClient, steps: Sequence[UndoStep], deletion_records: Sequence[DeletionRecord]
) -> dict[ObjectLocation, str]:
    """For each step that writes, who approved what it reverses. Raises KubectlError."""
    writing = [step for step in steps if step.action in WRITE_ACTIONS]
    reverts = any(step.action is UndoAction.REVERT for step in writing)
    requests = list_executed_requests(cluster) if reverts else []
    return {
        step.place: describe_who_approved_changes(
            [each.entry for each in step.load_changes], deletion_records, requests
        )
        for step in writing
    }


def _format_step_action(step: UndoStep) -> Part:
    name = _STEP_NAMES.get(step.action, step.action.value)
    return name if step.action in WRITE_ACTIONS else style_yellow(name)


def _format_step_note(step: UndoStep) -> str:
    is_old_value = step.place.qualified_resource == "secrets" and step.action in (
        UndoAction.REVERT,
        UndoAction.REPLACE,
    )
    return "; ".join(
        filter(
            None,
            (
                "restores the Secret's previous value" if is_old_value else "",
                step.note,
                describe_role_binding(step.wanted) if step.action in WRITE_ACTIONS else "",
            ),
        )
    )


def _print_steps(
    terminal: Terminal, steps: Sequence[UndoStep], approvals: Mapping[ObjectLocation, str]
) -> None:
    rows = [
        (
            _format_step_action(each),
            each.place.display_name,
            "; ".join(filter(None, (_format_step_note(each), approvals.get(each.place)))),
        )
        for each in steps
        if each.action is not UndoAction.NOTHING
    ]
    if rows:
        terminal.print_table(("STEP", "OBJECT", "NOTE"), rows)
        terminal.print_line(f"Objects: {len(rows)}.")


def _confirm_restoring_privileged_objects(
    cluster: KubectlClient,
    terminal: Terminal,
    steps: Sequence[UndoStep],
    approved_deletions: Sequence[DeletionRecord],
) -> None:
    """Asks before writing objects that agents may not write themselves. Raises CountersignError
    unless the user agrees.
    """
    from countersign.features.undo.history.inventory import (  # noqa: PLC0415  # Imported lazily for a fast start
        is_object_listed_in_inventory,
        parse_inventory,
    )

    # Objects saved in a deletion record need no privilege check, because the operator wrote them.
    # They are the ones without a username.
    seen = [each for record in approved_deletions for each in parse_inventory(record.inventory)]
    user_changes = [
        each
        for each in steps
        if each.action in WRITE_ACTIONS
        and any(change.entry.username for change in each.load_changes)
        and not (
            each.action is UndoAction.RESTORE
            and is_object_listed_in_inventory(seen, each.place, each.wanted)
        )
    ]
    if not user_changes:
        return
    from countersign.features.undo.cli.privilege_check import find_undo_steps_forbidden_to_agents  # noqa: PLC0415  # Imported lazily: it is slow to load

    away = [
        each.display_name if each.is_namespace else f"{each.resource} {each.display_name}"
        for each in approved_deletions
    ]
    if found := list(find_undo_steps_forbidden_to_agents(cluster, user_changes, away)):
        terminal.print_line(
            style_yellow(
                f"This undo would use your permissions to write privileged objects that agents may not write themselves: {', '.join(found)}."
            ),
            f"\nAn agent could have forged their history entries. Review each one first: {get_program_name()} changes KIND/NAME -n NAMESPACE",
        )
        require_confirmation(
            terminal,
            "Have you checked that their previous versions are legitimate, and do you want to write them?",
            "--privileged",
        )
