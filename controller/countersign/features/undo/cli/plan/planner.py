"""Builds the plan for a Selection. The functions raise CountersignError."""

from collections.abc import Sequence
from datetime import timedelta
from functools import cache, partial
from typing import Final, NamedTuple

from countersign.cli.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.absent import find_unmet_needs
from countersign.features.undo.cli.plan.helm import (
    adjust_steps_for_release,
    find_helm_upgrades,
    identify_release,
    rewind_uninstalled_revisions,
    select_new_revisions,
    skip_reinstalled_releases,
)
from countersign.features.undo.cli.plan.helm_storage import parse_revision_name
from countersign.features.undo.cli.plan.needed_copies import NeededCopies
from countersign.features.undo.cli.plan.needs import Need
from countersign.features.undo.cli.plan.notes import StepCause
from countersign.features.undo.cli.plan.objects import plan_undo
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.plan.volumes import (
    explain_danger_to_claims,
    find_claims_deleted_with,
    find_claims_mounted_by,
    needs_old_volume,
    plan_binding,
)
from countersign.features.undo.cli.read.cascades import load_cascades
from countersign.features.undo.cli.read.claims import get_volume_name
from countersign.features.undo.cli.read.dependents import find_owners_of_claims
from countersign.features.undo.cli.read.history import LABEL_RUN, HistoryFilter, is_name_of_object
from countersign.features.undo.cli.read.live import (
    list_all_pages,
    read_volumes,
    try_reading_live_objects,
)
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.inventory import (
    find_objects_missing_from_history,
    parse_inventory,
)
from countersign.kube.document import JsonObject
from countersign.kube.errors import CountersignError

_LONGEST_UPGRADE: Final = timedelta(days=1)


class Plan(NamedTuple):
    steps: Sequence[UndoStep]
    records: Sequence[DeletionRecord]
    """The deletions whose approvals end, and whose volumes the operator frees."""

    @property
    def has_work(self) -> bool:
        return bool(self.records) or any(each.writes for each in self.steps)

    @property
    def namespaces(self) -> list[ObjectLocation]:
        """The namespaces into which something is restored."""
        names = {each.place.effective_namespace for each in self.steps if each.writes}
        names.update(*(each.namespaces for each in self.records))
        return [ObjectLocation("", "v1", "namespaces", "", name) for name in sorted(names) if name]


def build_plan(context: Context, selection: Selection) -> Plan:
    steps = _plan_steps(context, rewind_uninstalled_revisions(selection.changes))
    if selection.subject is SelectionKind.CHANGES:
        steps = _widen_to_helm_upgrades(context, steps)
    steps += _plan_unrecorded_objects(context.cluster, selection)
    steps, needed = _add_needs(context, steps)
    steps = _add_namespaces(context, steps)
    steps = _leave_out(steps, context.options.without, needed)
    for index, step in enumerate(steps):
        if step.place in selection.unfinished:
            steps[index] = step.skip(StepCause.ERROR.of(selection.unfinished[step.place]))
    if selection.subject is SelectionKind.DELETION:
        return Plan(steps, selection.records)
    undone = [change.entry for step in steps if step.writes for change in step.changes]
    return Plan(steps, [each for each in selection.records if any(map(each.includes, undone))])


def _plan_steps(context: Context, changes: Sequence[RecordedChange]) -> list[UndoStep]:
    cluster = context.cluster
    options = context.options
    live = try_reading_live_objects(cluster, (each.entry.place for each in changes))
    steps = plan_undo(changes, *live, created=options.created, replace=options.replace)
    steps = list(map(identify_release, steps))
    for record in {each.release: each for each in select_new_revisions(steps)}.values():
        steps = adjust_steps_for_release(
            steps, record.release, _list_release_records(cluster, record)
        )
    steps = skip_reinstalled_releases(steps)
    find_owners = cache(partial(find_owners_of_claims, cluster))
    for index, step in enumerate(steps):
        if step.action is not UndoAction.DELETE:
            continue
        if danger := explain_danger_to_claims(step.live, find_owners(step.place.namespace)):
            steps[index] = step.skip(danger, action=UndoAction.STAYS)
    return steps


def _list_release_records(cluster: KubectlClient, record: UndoStep) -> list[JsonObject] | None:
    """None if they cannot be read."""
    if record.causes & {StepCause.UNREADABLE, StepCause.READ_FAILED, StepCause.MALFORMED}:
        return None
    selector = f"owner=helm,name={record.release.partition('/')[2]}"
    try:
        return list(list_all_pages(cluster, record.place.collection_path, selector))
    except KubectlError:
        return None


def _widen_to_helm_upgrades(context: Context, steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Widens a selection that covers only part of a Helm upgrade to the whole upgrade.

    It also adds changes that `--since` and `-n` exclude. Otherwise Helm's release records and the
    objects would disagree.
    """
    store = context.history
    selected: dict[str, set[str]] = {}
    times = []
    for step in (each for each in steps if each.release):
        for change in step.changes:
            selected.setdefault(step.release, set()).add(change.entry.name)
            times.append(change.entry.at)
    if not selected:
        return list(steps)
    listed = store.list_entries(HistoryFilter(since=min(times) - _LONGEST_UPGRADE))
    entries = [each for each in listed if not store.get_entry_label(each, LABEL_RUN)]
    record_changes = store.load_entry_bodies(
        [each for each in entries if parse_revision_name(each.place)[0] in selected]
    )
    names = set[str]().union(*selected.values())
    records = set()
    more = set()
    for upgrade in find_helm_upgrades(record_changes):
        record = upgrade.creation.place
        during = {entry.name for entry in entries if upgrade.includes(entry)}
        if not during.isdisjoint(selected[parse_revision_name(record)[0]]):
            records.add(record)
            more |= during - names
    if not more:
        return list(steps)
    names |= more
    entries = [each for each in listed if each.name in names]
    wider = _plan_steps(context, store.load_all_changes_of_same_objects(entries))
    releases = {each.release for each in wider if each.revision and each.place in records}
    of_releases = [each for each in wider if each.release in releases]
    places = {each.place for each in of_releases}
    return [*of_releases, *(each for each in steps if each.place not in places)]


def _plan_unrecorded_objects(cluster: KubectlClient, selection: Selection) -> list[UndoStep]:
    """Steps for the missing objects that approved deletions covered, but that the history lacks."""
    seen = [each for record in selection.records for each in parse_inventory(record.inventory)]
    missing = find_objects_missing_from_history(seen, (each.entry for each in selection.changes))
    known = {each.entry.place for each in selection.changes if each.selected}
    live = try_reading_live_objects(cluster, {each.place for each in missing} - known)
    return [
        UndoStep(UndoAction.CANNOT, place, (), {}, {}, obstacles=[StepCause.NO_COPY.of()])
        for place, found in live.found.items()
        if not found
    ]


def _add_needs(
    context: Context, steps: Sequence[UndoStep]
) -> tuple[list[UndoStep], set[ObjectLocation]]:
    """Adds what the steps' objects need, then what those need, and so on.

    Also returns all absent objects that are needed, since `--except` may name them.
    """
    steps = _add_claims(context, steps)
    needed: set[ObjectLocation] = set()
    checked = 0
    while checked < len(steps):
        absent = find_unmet_needs(context.cluster, steps, checked).absent
        checked = len(steps)
        needed.update(need.place for need in absent)
        absent = [need for need in absent if not _is_excepted(context, need.needed_by)]
        absent = [need for need in absent if not _is_excepted(context, need.place)]
        if joined := _plan_needed_copies(context, steps, absent):
            steps = _add_claims(context, [*steps, *joined])
    return steps, needed


def _plan_needed_copies(
    context: Context, steps: Sequence[UndoStep], absent: Sequence[Need]
) -> list[UndoStep]:
    """Restores what was deleted at about the same time as what needs it, with all that went with it."""
    if not absent:
        return []
    planned = {step.place: step for step in steps}
    places = [*planned, *(need.place for need in absent)]
    copies = NeededCopies(context, {place.effective_namespace for place in places})
    causes: dict[HistoryEntry, Need] = {}
    for need in absent:
        user = planned[need.needed_by]
        times = [change.entry.at for change in user.deletions or user.changes]
        for entry in copies.find_deleted_near(need, times):
            causes.setdefault(entry, need)
    notes = {}
    for cause in causes:
        for entry in copies.cascades.expand([cause]):
            notes[entry.place] = StepCause.WENT_WITH.of(cause.place.display_name)
    for cause, need in causes.items():
        notes[cause.place] = StepCause.NEEDED.of(need.needed_by.display_name, cause.username)
    changes = load_cascades(context.history, copies.cascades, list(causes))
    changes = [change for change in changes if change.entry.place not in planned]
    joined = _plan_if_missing(context, rewind_uninstalled_revisions(changes))
    return [step._replace(notes=[notes[step.place], *step.notes]) for step in joined]


def _is_excepted(context: Context, place: ObjectLocation) -> bool:
    return any(is_name_of_object(name, place) for name in context.options.without)


def _add_claims(context: Context, steps: Sequence[UndoStep]) -> list[UndoStep]:
    records = context.records
    names = [get_volume_name(each.wanted) for each in steps if needs_old_volume(each)]
    names += [name for each in records for name in each.volume_names]
    volumes = read_volumes(context.cluster, names)
    steps = [*steps, *_plan_steps(context, find_claims_deleted_with(steps, records, volumes))]
    steps += _plan_if_missing(context, find_claims_mounted_by(steps, records, volumes))
    return [plan_binding(each, records, volumes) for each in steps]


def _add_namespaces(context: Context, steps: Sequence[UndoStep]) -> list[UndoStep]:
    """Adds the missing namespaces that were saved with the PVCs, each as it was last."""
    volumes = {get_volume_name(each.wanted) for each in steps if needs_old_volume(each)}
    planned = {each.place for each in steps}
    saved = {}
    for record in reversed(context.records):
        change = record.unpack_namespace()
        if change and change.entry.place not in planned and volumes & set(record.volume_names):
            saved[change.entry.place] = change
    return [*_plan_if_missing(context, list(saved.values())), *steps]


def _plan_if_missing(context: Context, changes: Sequence[RecordedChange]) -> list[UndoStep]:
    return [each for each in _plan_steps(context, changes) if each.action is UndoAction.RESTORE]


def _leave_out(
    steps: Sequence[UndoStep], names: Sequence[str], needed: set[ObjectLocation]
) -> list[UndoStep]:
    known = needed.union(step.place for step in steps)
    excepted = set()
    for name in names:
        matching = {place for place in known if is_name_of_object(name, place)}
        if not matching:
            raise CountersignError(
                f"--except {name!a} matches none of the selected objects, so nothing was changed. Correct the name: the plan without --except lists the objects."
            )
        excepted |= matching
    return [each for each in steps if each.place not in excepted]
