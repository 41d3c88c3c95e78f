"""`kubectl countersign undo`: reverts agents' changes, and undoes approved deletions."""

import shlex
from collections.abc import Mapping, Sequence
from datetime import datetime
from functools import cached_property
from typing import Final

from countersign.api.names import ANNOTATION_DISCARD, ANNOTATION_REVOKED, ANNOTATION_UNDONE
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.kubectl import KubectlClient, run_concurrently
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import Terminal, style_yellow
from countersign.features.undo.cli.history_reader import (
    HistoryFilter,
    HistoryStore,
    UnknownNameError,
    add_history_filter_flags,
    is_name_of_object,
)
from countersign.features.undo.cli.namespace_advice import (
    advise_on_namespace,
    describe_contents_of_namespace,
    describe_other_deletions,
)
from countersign.features.undo.cli.plan_output import (
    describe_who_approved_undone_changes,
    print_restore_plan,
    print_steps,
)
from countersign.features.undo.cli.report import report_undo_result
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
    find_approved_deletions_among,
    find_deleted_objects_not_in_history,
    keep_created_targets,
    load_deletion_changes,
    select_changes_to_undo,
)
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.helm import skip_with_whole_upgrades
from countersign.features.undo.history.plan import WRITE_ACTIONS, UndoStep
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, get_list, get_string
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time, render_time
from countersign.presentation.change_requests import format_short_duration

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
            "do not ask before writing roles, bindings and other objects that could give somebody more permissions",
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
    cluster, terminal, now = build_kubectl(options, retry=True), Terminal(), SystemClock().now()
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
    options: UndoOptions,
) -> int:
    """Undoes the retained disks, the deletion, or the changes that the filter names.

    Returns exit status 1 if something could not be restored. Raises CountersignError.
    """
    records, store = run_concurrently(
        lambda: list_deletion_records(cluster), lambda: HistoryStore(cluster)
    )
    undo = _Undo(cluster, terminal, store, records, options, now)
    if len(history_filter.names) != 1 or history_filter.by or history_filter.since:
        return undo.revert_changes(history_filter)
    name = f"{history_filter.namespace}/{history_filter.names[0]}".lstrip("/")
    disks = select_disks_to_restore(cluster, terminal, records, name, now, may_ask=not options.yes)
    if disks:
        return restore_disks(cluster, terminal, store, records, disks, options, now)
    if record := find_newest_deletion_record(cluster, terminal, records, name):
        return undo.restore_deletion(record)
    for unused in records:
        if unused.is_namespace and name in (unused.name, unused.display_name):
            raise CountersignError(
                f"Nothing was deleted with the approval for {unused.target_description}, or it is restored. {advise_on_namespace(unused.display_name)}"
            )
    try:
        status = undo.revert_changes(history_filter)
    except UnknownNameError:
        if advice := describe_contents_of_namespace(store, records, name):
            raise CountersignError(
                f"There is no deletion of a namespace {name} to undo. {advice}"
            ) from None
        raise
    if advice := describe_contents_of_namespace(store, records, name):
        terminal.print_line(f"This command concerned only the object {name} itself. {advice}")
    return status


class _Undo:
    """Finds the changes, plans their steps, asks the user, and then executes the steps.

    `records` are all deletion records, newest first. The methods raise CountersignError.
    """

    def __init__(
        self,
        cluster: KubectlClient,
        terminal: Terminal,
        store: HistoryStore,
        records: Sequence[DeletionRecord],
        options: UndoOptions,
        now: datetime,
    ) -> None:
        self._cluster = cluster
        self._terminal = terminal
        self._store = store
        self._records = records
        self._options = options
        self._now = now
        self._run = UndoRun(cluster, terminal, records, options, now, store)

    def restore_deletion(self, record: DeletionRecord) -> int:
        if ANNOTATION_DISCARD in record.annotations:
            raise CountersignError(
                f"Cannot restore {record.target_description}: somebody has discarded its retained data, which is being deleted now. Restore it from your own backups."
            )
        if record.approved_deletion and not self._store.namespace:
            self._store.use_history_left_by_helm_rollback(record.own_namespace)
        self._check_permission(record)
        wait_until_deleted(self._cluster, self._terminal, record)
        changes = self._add_changes_of_deletions([], [record])
        self._print_warnings()
        steps = self._complete_steps(self._run.plan_steps(changes), changes, [record])
        entries = (each.entry for each in changes)
        age = describe_time_since_deletion(record, entries, self._volumes, self._now)
        print_restore_plan(self._terminal, record, steps, age, _list_lost_data(steps, [record]))
        status = self._confirm_and_execute(steps, [record], record)
        if rest := describe_other_deletions(self._cluster, self._store, record):
            self._terminal.print_line(style_yellow(rest))
        return status

    def revert_changes(self, history_filter: HistoryFilter) -> int:
        called = {each.name: each.display_name for each in self._records}
        names = [called.get(name, name) for name in history_filter.names]
        chosen = select_changes_to_undo(
            self._cluster, self._store, history_filter._replace(names=names)
        )
        deletions = []
        unfinished: dict[ObjectLocation, str] = {}
        for record in find_approved_deletions_among(self._records, chosen):
            self._check_permission(record)
            try:
                wait_until_deleted(self._cluster, self._terminal, record)
            except CountersignError as error:
                uid = get_string(record.target, "uid")
                for entry in (each.entry for each in chosen):
                    if uid in (entry.uid, entry.namespace_uid):
                        unfinished[entry.place] = str(error).removesuffix(".")
            else:
                deletions.append(record)
        changes = self._add_changes_of_deletions(chosen, deletions)
        if not self._options.created:
            changes = keep_created_targets(changes, deletions)
        self._print_warnings()
        if not changes:
            self._terminal.print_line(self._store.suggest_matching_filters())
            return 0
        steps = self._run.plan_steps(changes)
        steps = expand_to_whole_helm_upgrades(self._store, steps, self._run.plan_steps)
        steps = [
            each.skip_with_reason(unfinished[each.place]) if each.place in unfinished else each
            for each in steps
        ]
        steps = self._complete_steps(steps, changes, deletions)
        approvals = describe_who_approved_undone_changes(self._cluster, steps, self._records)
        print_steps(self._terminal, steps, approvals)
        if any(each.action in WRITE_ACTIONS for each in steps):
            return self._confirm_and_execute(steps, deletions, None)
        self._terminal.print_line(
            "Nothing was changed: none of the selected objects needs a step that undo can take."
        )
        return report_undo_result(self._terminal, self._run, steps, steps, set(), None)

    @cached_property
    def _volumes(self) -> Mapping[str, JsonObject]:
        return get_volumes_of_deletion_records(self._cluster, self._records)

    def _check_permission(self, record: DeletionRecord) -> None:
        revoked = {ANNOTATION_REVOKED: render_time(self._now)}
        annotate_deletion_record(self._cluster, record, revoked, dry_run=True)

    def _add_changes_of_deletions(
        self, chosen: Sequence[RecordedChange], deletions: Sequence[DeletionRecord]
    ) -> list[RecordedChange]:
        """A change that is loaded twice counts once, as selected if either copy is."""
        changes = list(chosen)
        for record in deletions:
            changes += load_deletion_changes(self._cluster, self._store, record, self._volumes)
        changes.sort(key=lambda each: each.selected)
        return list({(each.entry.name, each.entry.place): each for each in changes}.values())

    def _print_warnings(self) -> None:
        from countersign.features.undo.cli.history_health import read_history_write_error  # noqa: PLC0415  # Imported lazily for a fast start

        warnings = [read_history_write_error(self._cluster), self._store.describe_invalid_entries()]
        for warning in filter(None, warnings):
            self._terminal.print_line(style_yellow(warning))

    def _complete_steps(
        self,
        planned: Sequence[UndoStep],
        changes: Sequence[RecordedChange],
        deletions: Sequence[DeletionRecord],
    ) -> list[UndoStep]:
        """Adds the objects that the history lacks, and the PVCs that the steps need.

        It then leaves out the objects that `--except` names.
        """
        steps = [*planned, *find_deleted_objects_not_in_history(self._cluster, deletions, changes)]
        claims = find_deleted_pvcs_needed_by_steps(self._records, self._volumes, steps)
        steps += self._run.plan_steps(claims)
        excepted = set()
        for name in self._options.without:
            matching = {each.place for each in steps if is_name_of_object(name, each.place)}
            if not matching:
                raise CountersignError(
                    f"--except {name!a} matches none of the selected objects, so nothing was changed. Correct the name: `{get_program_name()} changes` lists the objects."
                )
            excepted |= matching
        return [each for each in steps if each.place not in excepted]

    def _confirm_and_execute(
        self,
        steps: Sequence[UndoStep],
        deletions: Sequence[DeletionRecord],
        named: DeletionRecord | None,
    ) -> int:
        """`named` is the deletion that the user asked for, if any."""
        if not self._options.yes:
            question = "Restore it?" if named else "Undo these changes?"
            require_confirmation(self._terminal, question, "--yes")
        if not self._options.privileged:
            steps = self._confirm_privileged_steps(steps, deletions)
        failed = self._run.execute_steps(steps, deletions)
        rechecked = self._run.verify_steps(steps)
        lost_data = _list_lost_data(steps, deletions)
        return report_undo_result(
            self._terminal, self._run, steps, rechecked, failed, named, lost_data=lost_data
        )

    def _confirm_privileged_steps(
        self, steps: Sequence[UndoStep], deletions: Sequence[DeletionRecord]
    ) -> Sequence[UndoStep]:
        """Asks before the steps that could give somebody more permissions.

        Unless the user agrees, these steps are skipped, so that a forged entry does not stop the
        other steps. Raises CountersignError if nothing is then left to write.
        """
        from countersign.features.undo.cli.privilege_check import find_privileged_steps  # noqa: PLC0415  # Imported lazily: it is slow to load

        writes = [each for each in steps if each.action in WRITE_ACTIONS]
        found = find_privileged_steps(self._cluster, writes, deletions, self._store.own_namespaces)
        if not found:
            return steps
        listed = ", ".join(f"{place.display_name} ({why})" for place, why in found.items())
        self._terminal.print_line(
            style_yellow(
                f"This undo would use your permissions to write privileged objects: {listed}."
            ),
            f"\nAn agent could have forged their history entries. Review each one first: {get_program_name()} changes KIND/NAME -n NAMESPACE",
        )
        question = "Have you checked that their previous versions are legitimate, and do you want to write them?"
        try:
            require_confirmation(self._terminal, question, "--privileged")
        except CountersignError:
            why = "it is privileged. If its previous version is legitimate, add --privileged"
            steps = skip_with_whole_upgrades(steps, found, why)
            if not any(each.action in WRITE_ACTIONS for each in steps):
                raise
        return steps


def _list_lost_data(steps: Sequence[UndoStep], deletions: Sequence[DeletionRecord]) -> list[str]:
    if not deletions:
        return []
    from countersign.features.undo.cli.lost_data import list_lost_data  # noqa: PLC0415  # Imported lazily: it is slow to load

    return list_lost_data(steps)
