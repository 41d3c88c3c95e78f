"""Adds to a draft of the plan what its objects cannot work without.

For example, a restored StatefulSet needs its PVCs and the Secret that it mounts, even if the user
has not selected them. joins.py calls the `add_` functions, which raise CountersignError.
"""

from collections.abc import Mapping, Sequence

from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.absent import find_unmet_needs
from countersign.features.undo.cli.plan.draft import Draft, plan_if_missing, plan_steps
from countersign.features.undo.cli.plan.helm import rewind_uninstalled_revisions
from countersign.features.undo.cli.plan.needed_copies import NeededCopies
from countersign.features.undo.cli.plan.needs import Need
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.plan.volumes import (
    find_claims_deleted_with,
    find_claims_mounted_by,
    needs_old_volume,
    plan_binding,
)
from countersign.features.undo.cli.read.cascades import load_cascades, read_cascades
from countersign.features.undo.cli.read.claims import get_volume_name
from countersign.features.undo.cli.read.history import build_scope, build_scope_of_effects
from countersign.features.undo.cli.read.live import read_volumes
from countersign.features.undo.cli.read.recorded_kinds import RecordedKinds
from countersign.features.undo.history.cascades import Cascades
from countersign.features.undo.history.entry import CREATE, HistoryEntry, ObjectLocation


def add_retained_claims(context: Context, draft: Draft) -> Draft:
    """Adds the PVCs of restored objects, and decides whether each PVC gets its old volume."""
    records = context.records
    steps = list(draft.steps)
    volume_names = [get_volume_name(step.wanted) for step in steps if needs_old_volume(step)]
    for record in records:
        volume_names += record.volume_names
    volumes = read_volumes(context.cluster, volume_names)
    steps += plan_steps(context, find_claims_deleted_with(steps, records, volumes))
    steps += plan_if_missing(context, find_claims_mounted_by(steps, records, volumes))
    return draft._replace(steps=[plan_binding(step, records, volumes) for step in steps])


def add_needed_copies(context: Context, draft: Draft) -> Draft:
    """Adds each absent object that was deleted within minutes of an object that needs it.

    The first `draft.checked` steps are left out, because an earlier call has checked their needs.
    A needed object that an earlier run of `undo` has restored gets a step too, so that repeating
    the command gives the same verdict.
    """
    kinds = RecordedKinds(context.reader, draft.history)
    unmet = find_unmet_needs(kinds, draft.steps, draft.checked)
    lacking = [*unmet.absent, *unmet.failed]
    places = {need.place for need in lacking}
    # Read the history of each lacking object's namespace. Even if the object was deleted too long
    # ago to be added, the verdict can then tell the user about its copy.
    scope = build_scope(place.effective_namespace for place in places)
    draft = draft._replace(
        history=context.reader.widen(draft.history, scope),
        checked=len(draft.steps),
        needed=draft.needed | places,
    )
    is_excepted = context.options.is_excepted
    needs = []
    for need in lacking + _select_restored(draft, unmet.present):
        if not need.place.effective_namespace:
            continue  # outside.py adds the cluster-scoped objects.
        if not (is_excepted(need.place) or is_excepted(need.needed_by)):
            needs.append(need)
    if not needs:
        return draft
    return _add_deleted_nearby(context, draft, needs)


def _select_restored(draft: Draft, needs: Sequence[Need]) -> list[Need]:
    """Returns the needs whose objects an earlier run of `undo` has created."""
    namespaces = {need.place.effective_namespace for need in needs}
    scope = build_scope(name for name in namespaces if draft.history.covers_namespace(name))
    restored = {
        entry.place.key
        for entry in draft.history.list_entries(scope)
        if entry.operation == CREATE and entry.undo_run
    }
    return [need for need in needs if need.place.key in restored]


def _add_deleted_nearby(context: Context, draft: Draft, needs: Sequence[Need]) -> Draft:
    """Adds a step for each needed object that was deleted at about the same time as what needs it.

    For example, a restored Deployment gets back the Secret that was deleted a minute before it.
    What was deleted together with a needed object, such as its dependents, joins too. Each new step
    has a note that says why it is in the plan.
    """
    draft.history.check_readable()
    planned = {step.place: step for step in draft.steps}
    copies = NeededCopies(context, draft.history, needs)
    causes = _find_deletions_of_needs(needs, planned, copies)
    history = draft.history
    cascades = copies.cascades
    scope = build_scope_of_effects(cause.place.effective_namespace for cause in causes)
    if not copies.scope.covers(scope):
        history = context.reader.widen(history, scope)
        cascades = read_cascades(context.reader, history, scope)
    notes = _build_notes(causes, cascades)
    changes = load_cascades(context.reader, history, cascades, list(causes))
    changes = [change for change in changes if change.entry.place not in planned]
    steps = list(draft.steps)
    # `helm uninstall` marks a revision as `uninstalling` first. It must not return in that state.
    for step in plan_steps(context, rewind_uninstalled_revisions(changes)):
        if step.has_read_failed or _is_missing_or_back(step):
            note = notes[step.place]
            steps.append(step._replace(notes=[note, *step.notes]))
    return draft._replace(history=history, steps=steps)


def _find_deletions_of_needs(
    needs: Sequence[Need], planned: Mapping[ObjectLocation, UndoStep], copies: NeededCopies
) -> dict[HistoryEntry, Need]:
    """Returns the deletions to undo, each with the first need that its object meets."""
    deletions: dict[HistoryEntry, Need] = {}
    for need in needs:
        step = planned[need.needed_by]
        times = [change.entry.at for change in step.deletions or step.changes]
        is_in_same_namespace = need.place.effective_namespace == need.needed_by.effective_namespace
        for entry in copies.find_deleted_near(need, times):
            # A tenant could have anybody's object restored, by naming it as an owner or in a Helm
            # manifest. So an object in another namespace must itself name the Helm release.
            if is_in_same_namespace or copies.is_part_of(entry, need.release):
                deletions.setdefault(entry, need)
    return deletions


def _build_notes(
    causes: Mapping[HistoryEntry, Need], cascades: Cascades
) -> dict[ObjectLocation, StepNote]:
    """Says for each object why it joins: it is needed, or it was deleted with one that is."""
    notes = {}
    for cause in causes:
        for entry in cascades.expand([cause]):
            notes[entry.place] = NoteReason.WENT_WITH.of(cause.place)
    for cause, need in causes.items():  # If both notes apply, NEEDED wins.
        notes[cause.place] = NoteReason.NEEDED.of(need.needed_by, cause.username)
    return notes


def _is_missing_or_back(step: UndoStep) -> bool:
    return step.is_back or step.action in (UndoAction.RESTORE, UndoAction.FINISH)


def add_namespaces_of_claims(context: Context, draft: Draft) -> Draft:
    """Adds the absent namespaces of the draft's retained PVCs, from the copies in the records."""
    volumes = {get_volume_name(step.wanted) for step in draft.steps if needs_old_volume(step)}
    planned = {step.place for step in draft.steps}
    copies = {}
    for record in reversed(context.records):  # Oldest first, so the newest copy wins.
        change = record.unpack_namespace()
        if change and change.entry.place not in planned and volumes & set(record.volume_names):
            copies[change.entry.place] = change
    namespaces = plan_if_missing(context, list(copies.values()))
    return draft._replace(steps=[*namespaces, *draft.steps])
