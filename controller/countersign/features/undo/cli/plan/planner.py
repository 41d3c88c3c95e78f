"""Works out what `undo` must write, so that the user can see it before anything changes.

For example, the user selects a Deployment's deletion. The plan gets a step that restores it, and
another for the deleted ConfigMap that it mounts. The functions raise CountersignError.
"""

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

from countersign.features.undo.cli.context import Context, UndoOptions
from countersign.features.undo.cli.plan.autoscalers import excuse_autoscaled_replicas
from countersign.features.undo.cli.plan.controllers import check_add_ons, mark_parts
from countersign.features.undo.cli.plan.default_classes import leave_default_to_successor
from countersign.features.undo.cli.plan.draft import Draft
from countersign.features.undo.cli.plan.finalizers import Blockers, hold_back_operators
from countersign.features.undo.cli.plan.joins import join_objects
from countersign.features.undo.cli.plan.losses import add_questions
from countersign.features.undo.cli.plan.namespaces import (
    add_absent_namespaces,
    plan_network_policies,
)
from countersign.features.undo.cli.plan.notes import NoteReason
from countersign.features.undo.cli.plan.relink import plan_links_to_owners
from countersign.features.undo.cli.plan.step import JoinReason, UndoAction, UndoStep, name_objects
from countersign.features.undo.cli.plan.unreadable import skip_dependents_of_failed_reads
from countersign.features.undo.cli.plan.volumes import refuse_replacements_that_lose_claims
from countersign.features.undo.cli.read.dependents import LiveOwnership
from countersign.features.undo.cli.read.history import History, build_scope
from countersign.features.undo.cli.read.object_names import ObjectNames
from countersign.features.undo.cli.read.records import DeletionRecord
from countersign.features.undo.cli.select.selection import Selection, SelectionKind
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.evidence import RecordedChange
from countersign.features.undo.history.kinds import is_custom_resource_group
from countersign.kube.errors import CountersignError


class Plan(NamedTuple):
    """One step for each object, and the facts from which the steps were planned."""

    steps: Sequence[UndoStep]
    records: Sequence[DeletionRecord]
    """The records of the undone deletions. The operator ends their approvals, and frees volumes."""
    changes: Sequence[RecordedChange]
    """The changes to undo, and others of the same objects that show which were really stored."""
    history: History
    """The history of every namespace that the plan concerns, from before the plan is applied."""
    searched: frozenset[ObjectLocation] = frozenset()
    """The objects whose copies were looked for: those with a step, and absent ones they need."""
    fully_recorded: frozenset[str] = frozenset()
    """The selected namespaces for which the operator has confirmed that no copy is missing."""
    blockers: Blockers = Blockers()
    left_deleted: Mapping[ObjectLocation, HistoryEntry] = MappingProxyType({})
    """The application's cluster-scoped objects that another person has deleted (belonging.py)."""
    names: ObjectNames = ObjectNames()

    @property
    def has_work(self) -> bool:
        return bool(self.records) or any(step.writes for step in self.steps)

    @property
    def namespaces(self) -> list[ObjectLocation]:
        """The namespaces into which something is restored."""
        return _list_namespaces(self.steps, self.records)

    def drop_unneeded_namespaces(self) -> Plan:
        """Returns the plan without the namespaces and policies added only for steps now skipped."""
        added = (JoinReason.NAMESPACE_OF_OBJECT, JoinReason.POLICY_OF_NAMESPACE)
        others = [step for step in self.steps if step.reason not in added]
        needed = {place.name for place in _list_namespaces(others, self.records)}
        steps = [
            step
            for step in self.steps
            if step.reason not in added
            or step.place.effective_namespace in needed
            or not step.writes
        ]
        return self._replace(steps=steps)


def _list_namespaces(
    steps: Sequence[UndoStep], records: Sequence[DeletionRecord]
) -> list[ObjectLocation]:
    names = {step.place.effective_namespace for step in steps if step.writes}
    for record in records:
        names.update(record.namespaces)
    return [ObjectLocation("", "v1", "namespaces", "", name) for name in sorted(names) if name]


def build_plan(context: Context, selection: Selection) -> Plan:
    """Returns the plan for a selection, which it builds in six passes.

    1. Give a step to each selected object, and to each object that must return with it.
    2. Leave out what `--except` names, and skip what is still being deleted. This comes early,
       because the later passes must know which objects will really return.
    3. Adapt single steps to the other steps and to today's cluster.
    4. Skip the steps that could do harm. This follows pass 3, which can add writes.
    5. Add the absent namespaces into which the remaining steps write, and their network policies.
    6. Add questions and warnings. This comes last, so that nobody is asked about a skipped step.
    """
    if not (selection.changes or selection.records or selection.causes):
        return Plan(steps=(), records=(), changes=(), history=selection.history)

    # Pass 1: gather the objects
    draft = join_objects(context, selection)
    draft = draft._replace(steps=mark_parts(draft.steps))  # Sets `UndoStep.part_of`.

    # Pass 2: leave out
    steps = [step for step in draft.steps if not context.options.is_excepted(step.place)]
    for index, step in enumerate(steps):
        if step.place in selection.unfinished:
            steps[index] = step.skip(NoteReason.STILL_DELETING.of(selection.unfinished[step.place]))

    # Pass 3: adapt
    history = _read_history_of_draft(context, draft)
    steps = plan_links_to_owners(steps, history)
    steps = [excuse_autoscaled_replicas(context.cluster, step, steps) for step in steps]
    steps = [leave_default_to_successor(context.cluster, step, steps) for step in steps]

    # Pass 4: skip what could do harm
    steps = skip_dependents_of_failed_reads(steps)
    steps, blockers = hold_back_operators(context, draft, steps)
    steps = refuse_replacements_that_lose_claims(context.cluster, steps)

    # Pass 5: add namespaces
    needed = _list_namespaces(steps, _select_undone_records(selection, steps))
    steps = add_absent_namespaces(context, history, steps, needed)
    policies = plan_network_policies(context, history, steps)
    searched = _list_searched_objects(draft).union(step.place for step in (*steps, *policies))
    steps += [step for step in policies if not context.options.is_excepted(step.place)]
    _check_excepted_names(searched, context.options)

    # Pass 6: ask. A step has only one question, and one about data goes before an add-on's.
    exempt_finalizers = context.reader.store.exempt_finalizers
    later_deletions = context.reader.load_bodies(history, _list_later_deletions(steps, history))
    steps = add_questions(LiveOwnership(context.cluster), steps, exempt_finalizers, later_deletions)
    steps = check_add_ons(context.cluster, steps)

    return Plan(
        steps=steps,
        records=_select_undone_records(selection, steps),
        changes=draft.changes,
        history=history,
        searched=searched,
        fully_recorded=frozenset(
            record.target.name for record in selection.records if _is_fully_recorded(record)
        ),
        blockers=blockers,
        left_deleted=draft.left_deleted,
        names=name_objects(draft.steps),
    )


def _list_later_deletions(steps: Sequence[UndoStep], history: History) -> list[HistoryEntry]:
    """Returns the last deletions of newer objects that had a restored custom resource's name.

    If a database was deleted, created again and deleted again, its data may be the second one's.
    """
    selected = {
        step.place.key: step.deletions[-1].entry
        for step in steps
        if step.action is UndoAction.RESTORE and is_custom_resource_group(step.place.group)
    }
    latest = dict(selected)
    scope = build_scope(entry.place.effective_namespace for entry in selected.values())
    for entry in history.list_entries(scope):
        key = entry.place.key
        if entry.operation == DELETE and key in latest and entry.at > latest[key].at:
            latest[key] = entry
    return [entry for key, entry in latest.items() if entry.uid != selected[key].uid]


def _is_fully_recorded(record: DeletionRecord) -> bool:
    """Whether the operator has found a copy of every object of the record's namespace."""
    is_checked = bool(record.scope and record.inventory) and not record.awaits_check
    return record.is_namespace and is_checked and not (record.lost or record.kinds_not_copied)


def _list_searched_objects(draft: Draft) -> frozenset[ObjectLocation]:
    return draft.needed.union(draft.left_deleted, (step.place for step in draft.steps))


def _check_excepted_names(searched: frozenset[ObjectLocation], options: UndoOptions) -> None:
    """Raises CountersignError if a value of `--except` matches none of the objects."""
    for name in options.without:
        if not any(options.is_named_by(name, place) for place in searched):
            raise CountersignError(
                f"--except {name!a} matches none of the selected objects, so nothing was changed. "
                "Correct the name: the plan without --except lists the objects."
            )


def _select_undone_records(
    selection: Selection, steps: Sequence[UndoStep]
) -> Sequence[DeletionRecord]:
    """Returns the record that the user has named, or else each record with a restored object."""
    if selection.kind is SelectionKind.DELETION:
        return selection.records
    undone = []
    for step in steps:
        if step.writes:
            undone += [change.entry for change in step.changes]
    return [
        record for record in selection.records if any(record.includes(entry) for entry in undone)
    ]


def _read_history_of_draft(context: Context, draft: Draft) -> History:
    """Returns the draft's history, widened to every namespace that the plan concerns."""
    namespaces = {place.effective_namespace for place in _list_searched_objects(draft)}
    namespaces.update(change.entry.place.effective_namespace for change in draft.changes)
    for record in draft.selection.records:
        namespaces.update(record.namespaces)
    return context.reader.widen(draft.history, build_scope(namespaces))
