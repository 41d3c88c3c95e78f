"""Asks the user to confirm a plan, and skips the steps that they decline.

Each question has its own flag that answers it. In order, the questions are about:

1. the plan as a whole (`--yes`);
2. *privileged* objects, which could give somebody more permissions (`--privileged`);
3. steps that may start an operator, which would finish a deletion (`--finish-deletions`);
4. restoring objects into another namespace of the same name (`--into-existing`);
5. each single object whose step may do harm, such as losing data (`--allow`).

A dry run asks nothing. It accepts question 1, and declines each other one that no flag answers.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Final

from countersign.api.names import ANNOTATION_CREATED_BY, PERSON_PREFIX
from countersign.cli.console.confirmation import require_confirmation
from countersign.cli.console.printed_commands import format_command, format_kubectl
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.consent_facts import describe_privileged_steps
from countersign.features.undo.cli.plan.grants import GrantChecker
from countersign.features.undo.cli.plan.helm import skip_with_whole_upgrades
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.privileges import find_privileged_steps
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.access import LiveAccess
from countersign.features.undo.cli.read.history import build_scope
from countersign.features.undo.cli.read.live import read_live_objects
from countersign.features.undo.cli.read.presence import Present
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.entry import CREATE, ObjectLocation
from countersign.kube.document import JsonObject, get_mapping, get_name, get_string, get_uid
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_optional_time, parse_time
from countersign.kube.words import format_truncated_list
from countersign.presentation.change_requests import format_short_duration
from countersign.presentation.text import Caution

_MAX_LISTED: Final = 5


def confirm_plan(context: Context, selection: Selection, plan: Plan) -> Plan:
    """Returns the plan with declined steps skipped. Raises CountersignError if undo must stop."""
    privileged = _show_privileged_steps(context, plan)
    if not (context.options.yes or context.options.dry_run):
        is_for_changes = selection.kind is SelectionKind.CHANGES
        question = "Undo these changes?" if is_for_changes else "Restore it?"
        require_confirmation(context.terminal, question, "--yes")
    plan = _confirm_privileged_steps(context, plan, privileged)
    plan = _confirm_possible_operators(context, plan)
    plan = _confirm_namespaces(context, plan)
    return _confirm_single_objects(context, plan).drop_unneeded_namespaces()


def _confirm_single_objects(context: Context, plan: Plan) -> Plan:
    """Asks each step's own question, unless `--allow` names its object."""
    declined = {}
    for step in plan.steps:
        if not (step.writes and step.question) or context.options.is_allowed(step.place):
            continue
        name = plan.names.describe(step.place)
        if not _ask_about_object(context, step, name, step.question.describe(plan.names)):
            declined[step.place] = step.question
    why = NoteReason.UPGRADE_DECLINED.of([plan.names.describe(place) for place in declined])
    return plan._replace(steps=skip_with_whole_upgrades(plan.steps, declined, why))


def _ask_about_object(context: Context, step: UndoStep, name: str, harm: str) -> bool:
    """Prints the harm that the step may do, and returns whether the user accepts it."""
    terminal = context.terminal
    place = step.place
    terminal.print_line(Caution(f"{name} needs your consent, because {harm}."))
    for line in step.question_values:
        terminal.print_line(f"  {line}")
    changes = [change.entry.name for change in step.changes]
    if len(changes) > _MAX_LISTED:
        changes = [name]  # The printed command names the object instead of each of its changes.
    terminal.print_line(f"  Old values:  {format_command('changes', *changes)}")
    if step.live:
        scope = ["-n", place.namespace] if place.namespace else []
        target = f"{place.qualified_resource}/{place.name}"
        terminal.print_line(f"  Live values: {format_kubectl('get', target, *scope, '-o', 'yaml')}")
    if context.options.dry_run:
        return False
    try:
        require_confirmation(terminal, f"{step.action.value.capitalize()} it anyway?", "--allow")
    except CountersignError:
        return False
    return True


def _confirm_possible_operators(context: Context, plan: Plan) -> Plan:
    """Asks about steps that may start an operator, whose pending finalizers would delete data.

    finalizers.py has already skipped the steps that are known to do so. Its `doubts` are the steps
    for which it could not tell, because the user lacks the permission to read the deleted objects.
    """
    writes = {step.place for step in plan.steps if step.writes}
    doubts = {place: note for place, note in plan.blockers.doubts.items() if place in writes}
    if not doubts:
        return plan
    plan_if_declined = plan._replace(steps=skip_with_whole_upgrades(plan.steps, doubts))
    if context.options.dry_run:
        return plan_if_declined
    held_names: set[str] = set()
    for obstacle in doubts.values():
        held_names.update(obstacle.details[0])  # The objects that may be waiting for finalizers
    objects = format_truncated_list(sorted(held_names), _MAX_LISTED)
    names = format_truncated_list(sorted(map(plan.names.describe, doubts)), _MAX_LISTED)
    warning = (
        f"A deletion may be waiting for the finalizers of {objects}, "
        "and you lack the permission to check that. "
        f"Their operator would delete their data, and it may be among these: {names}."
    )
    context.terminal.print_line(Caution(warning))
    try:
        require_confirmation(context.terminal, "Start them anyway?", "--finish-deletions")
    except CountersignError:
        return plan_if_declined
    return plan


def _confirm_privileged_steps(
    context: Context, plan: Plan, privileged: Collection[ObjectLocation]
) -> Plan:
    """Asks before `undo` writes objects that could give somebody more permissions.

    If the user declines, only those steps and the ones that depend on them are skipped. So a forged
    history entry cannot stop the rest of the undo.
    """
    if context.options.privileged or not privileged:
        return plan
    obstacles = dict.fromkeys(privileged, NoteReason.PRIVILEGED.of())
    steps = skip_with_whole_upgrades(plan.steps, obstacles)
    if any(step.is_from_outside and step.place in privileged for step in steps):
        steps = [_skip_if_from_outside(step) for step in steps]
    if context.options.dry_run:
        return plan._replace(steps=steps)
    review = format_command("changes", plan.names.describe(next(iter(privileged))))
    context.terminal.print_line(
        "Somebody could have forged the copies of the privileged objects, so undo asks first. "
        f"To see the first copy, run: {review}"
    )
    question = "Do you recognise these objects, and want them as they were?"
    try:
        require_confirmation(context.terminal, question, "--privileged")
    except CountersignError:
        if not any(step.writes for step in steps):
            raise
        return plan._replace(steps=steps)
    return plan


def _show_privileged_steps(context: Context, plan: Plan) -> dict[ObjectLocation, str]:
    """Prints the privileged objects, even with `--privileged`. Returns each with its reason."""
    writes = [step for step in plan.steps if step.writes]
    own_namespaces = context.reader.store.own_namespaces
    access = LiveAccess(context.cluster)
    grants = GrantChecker(context, plan.history, access, writes)
    privileged: dict[ObjectLocation, str] = {}
    warnings = []
    try:
        privileged |= find_privileged_steps(access, writes, plan.records, own_namespaces)
        privileged |= grants.find_bindings_of_removed_agents()
    except CountersignError as error:
        if not context.options.privileged:  # Without the flag, `undo` must know what to ask about.
            raise
        warnings.append(f"Warning: undo cannot tell which objects are privileged: {error}")
    if privileged:
        heading = "This undo uses your permissions to write privileged objects:"
        context.terminal.print_line(Caution(heading))
        for line in describe_privileged_steps(plan, privileged):
            context.terminal.print_line(f"  {line}")
    for warning in (*warnings, *grants.describe_privileged_workloads()):
        context.terminal.print_line(Caution(warning))
    return privileged


def _skip_if_from_outside(step: UndoStep) -> UndoStep:
    """Skips a cluster-scoped object that `undo` added to the selection, or what came with it.

    Otherwise `undo` would still restore other teams' objects of a CRD that the user has declined.
    """
    if step.is_from_outside and step.writes:
        return step.skip(NoteReason.WITH_PRIVILEGED.of())
    return step


def _confirm_namespaces(context: Context, plan: Plan) -> Plan:
    """Asks before objects go into a namespace with their old namespace's name, but another UID."""
    if context.options.into_existing or context.options.replace:
        return plan
    restored_uids = _find_restored_namespaces(context, plan)
    by_namespace: defaultdict[str, list[UndoStep]] = defaultdict(list)
    for step in plan.steps:
        by_namespace[step.place.effective_namespace].append(step)
    declined: dict[ObjectLocation, UndoStep] = {}
    for place, live in read_live_objects(context.cluster, plan.namespaces).items():
        steps = by_namespace[place.name]
        if isinstance(live, Present) and get_uid(live.document) not in restored_uids:
            skipped = _confirm_recreated_namespace(context, plan, steps, live.document)
        else:
            skipped = _confirm_mixed_namespaces(context, plan, steps, restored_uids)
        declined |= {step.place: step for step in skipped}
    return plan._replace(steps=[declined.get(step.place, step) for step in plan.steps])


def _find_restored_namespaces(context: Context, plan: Plan) -> set[str]:
    """Returns the UIDs of the namespaces that an earlier run has created, or has restored into."""
    uids: set[str] = set()
    for record in context.records:
        uids.update(record.restoring_into)
    for entry in plan.history.list_entries(build_scope(place.name for place in plan.namespaces)):
        if entry.operation == CREATE and entry.undo_run:
            uids.add(entry.uid)
    return uids


def _confirm_recreated_namespace(
    context: Context, plan: Plan, steps: Sequence[UndoStep], namespace: JsonObject
) -> list[UndoStep]:
    """Asks before objects go into a `namespace` that somebody has created since their deletion.

    Returns the declined steps, as skipped. If the plan has a deletion record for this namespace,
    declining stops the undo instead, because such a deletion is restored as a whole or not at all.
    """
    older = [step for step in steps if _is_from_other_namespace(step, namespace)]
    if not older:
        return []
    context.terminal.print_line(Caution(_describe_new_namespace(namespace, context.now)))
    # The Namespace's own step is skipped too, or it would be recorded as created by `undo`.
    namespace_steps = [step for step in steps if not step.place.namespace]
    finishing = [step for step in namespace_steps if step.action is UndoAction.FINISH]
    skipped = [step.skip(NoteReason.NAMESPACE_RECREATED.of()) for step in older + finishing]
    question = (
        "Everyone with access to the new namespace will be able to read the restored data. "
        "Restore into it?"
    )
    stops = any(get_name(namespace) in record.namespaces for record in plan.records)
    return _ask_about_namespace(context, plan, question, skipped, stops=stops)


def _confirm_mixed_namespaces(
    context: Context, plan: Plan, steps: Sequence[UndoStep], restored_uids: set[str]
) -> list[UndoStep]:
    """Asks before objects from several namespaces that had the same name go into one.

    For example, `shop` was deleted, created by another team, and deleted again. `steps` are those
    for one name. Returns the declined steps, as skipped. If one of them belongs to a deletion
    record of the plan, declining stops the undo instead.
    """
    namespace = _identify_restored_namespace(steps)
    if not get_uid(namespace):
        return []
    others = _list_steps_from_other_namespaces(context, steps, namespace, restored_uids)
    if not others:
        return []
    names = format_truncated_list([plan.names.describe(step.place) for step in others], _MAX_LISTED)
    warning = (
        f"Several namespaces have had the name {get_name(namespace)}. "
        "These objects are from another one than the rest, "
        f"which may have been another team's: {names}."
    )
    context.terminal.print_line(Caution(warning))
    skipped = [step.skip(NoteReason.OTHER_NAMESPACE.of()) for step in others]
    question = (
        "Everyone with access to the restored namespace will be able to read their data. "
        "Restore them into it?"
    )
    entries = [step.changes[-1].entry for step in others]
    stops = False
    for record in plan.records:
        stops = stops or any(record.includes(entry) for entry in entries)
    return _ask_about_namespace(context, plan, question, skipped, stops=stops)


def _ask_about_namespace(
    context: Context, plan: Plan, question: str, skipped: list[UndoStep], *, stops: bool
) -> list[UndoStep]:
    """Returns `skipped` if the user declines, or raises CountersignError if that `stops` the undo.

    A dry run still has to show its plan, so it skips every other write instead of raising.
    """
    if context.options.dry_run:
        if not stops:
            return skipped
        why = NoteReason.WITH_NAMESPACE.of(skipped[0].place.namespace)
        # `skipped` comes last, since `_confirm_namespaces` keeps the last step for each object.
        return [step.skip(why) for step in plan.steps if step.writes] + skipped
    try:
        require_confirmation(context.terminal, question, "--into-existing")
    except CountersignError:
        if stops:
            raise
        return skipped
    return []


def _list_steps_from_other_namespaces(
    context: Context, steps: Sequence[UndoStep], namespace: JsonObject, restored_uids: set[str]
) -> list[UndoStep]:
    """Returns the steps whose objects come from another namespace with the name of `namespace`.

    It leaves out the copies from deletion records that an earlier run began to restore there. The
    entry of such a copy has its record's name.
    """
    uid = get_uid(namespace)
    accepted_records = {record.name for record in context.records if uid in record.restoring_into}
    others = []
    for step in steps:
        if not _is_from_other_namespace(step, namespace):
            continue
        # A namespace that `undo` has restored has a new UID, but counts as the deleted namespace.
        # This does not hold for a record's copy (`is_from_operator`): a retained PVC joins the plan
        # by its name alone, so it may come from any earlier namespace of this name.
        change = step.changes[-1]
        counts_as_same = uid in restored_uids and not change.is_from_operator
        if not (counts_as_same or change.entry.name in accepted_records):
            others.append(step)
    return others


def _identify_restored_namespace(steps: Sequence[UndoStep]) -> JsonObject:
    """Returns the deleted Namespace that one of the steps restores.

    If no step restores one, it returns a stub with the name and UID of the namespace in which the
    steps' latest change was made. It returns {} if no change has recorded a namespace's UID.
    """
    for step in steps:
        is_namespace_itself = not step.place.namespace
        if step.deletions and is_namespace_itself:
            deleted = get_mapping(step.deletions[-1].body, "object")
            if get_uid(deleted):
                return deleted
    entries = []
    for step in steps:
        entries += [change.entry for change in (*step.deletions, *step.changes)]
    with_uid = [entry for entry in entries if entry.namespace_uid]
    if not with_uid:
        return {}
    latest = max(with_uid, key=lambda entry: entry.at)
    return {"metadata": {"name": latest.place.effective_namespace, "uid": latest.namespace_uid}}


def _is_from_other_namespace(step: UndoStep, namespace: JsonObject) -> bool:
    """Whether the step restores an object from another namespace with the name of `namespace`.

    A step also counts if it does not write because a newer object has taken the name. This matters
    for PVCs: Countersign's operator would free the old volume for the newer PVC of that name.
    """
    is_name_taken = step.action is UndoAction.DIFFERS or NoteReason.CLAIM_TAKEN in step.note_reasons
    may_return = step.writes or is_name_taken
    if not (may_return and step.changes and step.place.namespace == get_name(namespace)):
        return False
    entry = step.changes[-1].entry
    if entry.namespace_uid:
        return entry.namespace_uid != get_uid(namespace)
    created = parse_optional_time(get_string(namespace, "metadata", "creationTimestamp"))
    return created is not None and created > entry.at


def _describe_new_namespace(namespace: JsonObject, now: datetime) -> str:
    annotation = get_string(namespace, "metadata", "annotations", ANNOTATION_CREATED_BY)
    creator = annotation.removeprefix(PERSON_PREFIX) or "Somebody"
    age = now - parse_time(get_string(namespace, "metadata", "creationTimestamp"))
    return (
        f"{creator} created a new namespace named {get_name(namespace)} "
        f"{format_short_duration(age)} ago. "
        "It is not the namespace that was deleted."
    )
