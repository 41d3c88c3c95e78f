"""Asks the user, and skips the steps that they decline. `--yes` answers only the first question."""

import shlex
from datetime import datetime

from countersign.api.names import ANNOTATION_CREATED_BY, PERSON_PREFIX
from countersign.cli.confirmation import require_confirmation
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import style_yellow
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.helm import skip_with_whole_upgrades
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.privileges import find_privileged_steps
from countersign.features.undo.cli.plan.reasons import Cause
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.history import LABEL_RUN
from countersign.features.undo.cli.read.live import read_live_objects
from countersign.features.undo.cli.select.selection import Selection, Subject
from countersign.features.undo.history.entry import CREATE, ObjectLocation
from countersign.kube.document import JsonObject, get_name, get_string, get_uid
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time
from countersign.presentation.change_requests import format_short_duration
from countersign.presentation.printable import sanitize_line


def confirm_plan(context: Context, selection: Selection, plan: Plan) -> Plan:
    """Raises CountersignError if the undo cannot go on."""
    if not context.options.yes:
        question = "Undo these changes?" if selection.subject is Subject.CHANGES else "Restore it?"
        require_confirmation(context.terminal, question, "--yes")
    return _confirm_recreated_namespaces(context, _confirm_privileged_steps(context, plan))


def _confirm_privileged_steps(context: Context, plan: Plan) -> Plan:
    """A forged entry does not stop the other steps."""
    if context.options.privileged:
        return plan
    writes = [each for each in plan.steps if each.writes]
    own_namespaces = context.history.own_namespaces
    found = find_privileged_steps(context.cluster, writes, plan.records, own_namespaces)
    if not found:
        return plan
    listed = ", ".join(f"{place.display_name} ({why})" for place, why in found.items())
    context.terminal.print_line(
        style_yellow(
            f"This undo would use your permissions to write privileged objects: {listed}."
        ),
        f"\nAn agent could have forged their history entries. Review each one first, beginning with: {_format_review_command(next(iter(found)))}",
    )
    question = "Have you checked that their previous versions are legitimate, and do you want to write them?"
    try:
        require_confirmation(context.terminal, question, "--privileged")
    except CountersignError:
        steps = skip_with_whole_upgrades(plan.steps, found, Cause.PRIVILEGED.of())
        if not any(each.writes for each in steps):
            raise
        return plan._replace(steps=steps)
    return plan


def _format_review_command(place: ObjectLocation) -> str:
    words = [f"{place.qualified_resource}/{place.name}"]
    if place.namespace:
        words += ["-n", place.namespace]
    return sanitize_line(f"{get_program_name()} changes {shlex.join(words)}")


def _confirm_recreated_namespaces(context: Context, plan: Plan) -> Plan:
    """A record's deletion is restored as a whole, or not at all."""
    if context.options.into_existing or context.options.replace:
        return plan
    begun = {uid for each in context.records for uid in each.restoring_into}
    created = (each for each in context.history.listed_entries if each.operation == CREATE)
    begun |= {each.uid for each in created if context.history.get_entry_label(each, LABEL_RUN)}
    declined = set()
    for place, namespace in read_live_objects(context.cluster, plan.namespaces).items():
        if not namespace or get_uid(namespace) in begun:
            continue
        older = {each.place for each in plan.steps if _is_from_earlier_namespace(each, namespace)}
        if not older:
            continue
        context.terminal.print_line(style_yellow(_describe_new_namespace(namespace, context.now)))
        question = "Everyone with access to the new namespace will be able to read the restored data. Restore into it?"
        try:
            require_confirmation(context.terminal, question, "--into-existing")
        except CountersignError:
            if any(place.name in each.namespaces for each in plan.records):
                raise
            # Finishing the namespace would record it as one that `undo` has created.
            finished = {each.place for each in plan.steps if each.action is UndoAction.FINISH}
            declined |= older | (finished & {place})
    why = Cause.NAMESPACE_RECREATED.of()
    steps = [each.skip(why) if each.place in declined else each for each in plan.steps]
    return plan._replace(steps=steps)


def _is_from_earlier_namespace(step: UndoStep, namespace: JsonObject) -> bool:
    """A PVC counts even if it is not written, since the operator frees its volume for its name."""
    is_coming = step.writes or step.action is UndoAction.DIFFERS or Cause.CLAIM_TAKEN in step.causes
    if not (is_coming and step.changes and step.place.namespace == get_name(namespace)):
        return False
    entry = step.changes[-1].entry
    if entry.namespace_uid:
        return entry.namespace_uid != get_uid(namespace)
    return parse_time(get_string(namespace, "metadata", "creationTimestamp")) > entry.at


def _describe_new_namespace(namespace: JsonObject, now: datetime) -> str:
    annotation = get_string(namespace, "metadata", "annotations", ANNOTATION_CREATED_BY)
    creator = annotation.removeprefix(PERSON_PREFIX) or "Somebody"
    age = now - parse_time(get_string(namespace, "metadata", "creationTimestamp"))
    return f"{creator} created a new namespace named {get_name(namespace)} {format_short_duration(age)} ago. It is not the namespace that was deleted."
