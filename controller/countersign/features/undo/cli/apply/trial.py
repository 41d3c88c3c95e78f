"""`--dry-run`: sends a plan's writes as server-side dry runs, in the order of the real run.

A dry run stores nothing, so each write meets the cluster as it is now, without the effects of the
earlier steps. For example, a custom resource is rejected if the plan has yet to restore its CRD.
Such an error says nothing about the real run, so its step counts as not tried.
"""

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from countersign.api.names import RBAC
from countersign.cli.cluster.kubectl import KubectlError, run_concurrently
from countersign.features.undo.cli.apply.binding import check_other_claims
from countersign.features.undo.cli.apply.documents import build_creation, build_update
from countersign.features.undo.cli.apply.journal import UndoJournal
from countersign.features.undo.cli.apply.order import (
    Stage,
    find_missing_prerequisite,
    find_stage,
    split_into_batches,
)
from countersign.features.undo.cli.apply.owners import Owners
from countersign.features.undo.cli.apply.pod_security import explain_denied_pods
from countersign.features.undo.cli.apply.quotas import is_quota_denial
from countersign.features.undo.cli.apply.replacement import Replacements, UnsafeReplacementError
from countersign.features.undo.cli.apply.requests import delete_object, write_object
from countersign.features.undo.cli.apply.webhooks import find_missing_backend, is_call_failure
from countersign.features.undo.cli.apply.writer import (
    explain_error,
    is_lost_unless_saved,
    list_overwrites,
    needs_recreation,
)
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.objects import changes_pod_security
from countersign.features.undo.cli.plan.planner import Plan
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.plan.volumes import list_replaced_with_claims
from countersign.features.undo.cli.read.live import read_live_objects
from countersign.features.undo.cli.read.presence import is_deleted
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import get_string


class TriedPlan(NamedTuple):
    plan: Plan
    """The plan, in which each step that would fail has the reason as an obstacle."""
    untried: Sequence[ObjectLocation]
    """The objects whose writes only a real run can judge."""


def try_plan(context: Context, plan: Plan) -> TriedPlan:
    """Returns what dry runs show about the plan's steps. Raises KubectlError."""
    trial = _Trial(context, plan)
    trial.run()
    steps = [trial.failed.get(step.place, step) for step in plan.steps]
    return TriedPlan(plan._replace(steps=steps), sorted(trial.untried))


class _Trial:
    def __init__(self, context: Context, plan: Plan) -> None:
        self._context = context
        self._cluster = context.cluster
        self._plan = plan
        self._journal = UndoJournal(context.cluster, context.reader.store, plan, dry_run=True)
        self._replacements = Replacements(context, self._journal, Owners(context, plan.steps))
        self.failed = {step.place: step for step in plan.steps if step.action is UndoAction.CANNOT}
        self.untried: set[ObjectLocation] = set()

    def run(self) -> None:
        """Tries each write, and collects the steps that would fail or cannot be tried."""
        namespaces = read_live_objects(self._cluster, self._plan.namespaces)
        absent = {place.name for place, live in namespaces.items() if is_deleted(live)}
        replaced = list_replaced_with_claims(self._plan.steps)
        self._try_replacement(replaced)
        tried = {step.place for step in replaced}
        for _, planned in split_into_batches(self._list_writes()):
            batch = []
            for step in planned:
                if step.place in tried:
                    continue
                if obstacle := self._find_obstacle(step):
                    self._fail(step, obstacle)
                elif step.place.namespace in absent:
                    self.untried.add(step.place)
                else:
                    batch.append(step)
            self._try_saving(batch)
            batch = [step for step in batch if step.place not in self.failed]
            run_concurrently(*(partial(self._try_step, step) for step in batch))

    def _list_writes(self) -> list[UndoStep]:
        return [step for step in self._plan.steps if step.writes and step.place not in self.failed]

    def _fail(self, step: UndoStep, *reasons: StepNote) -> None:
        self.failed[step.place] = step.skip(*reasons)

    def _find_obstacle(self, step: UndoStep) -> StepNote | None:
        if find_stage(step) is Stage.WEBHOOKS:
            return find_missing_backend(self._cluster, step, self._plan.steps, self.failed.keys())
        return find_missing_prerequisite(step, list(self.failed.values()))

    def _try_saving(self, steps: Sequence[UndoStep]) -> None:
        """Fails each step that must save its live object in the history, and could not."""
        if self._context.options.accept_loss:
            return
        to_save = [step for step in steps if is_lost_unless_saved(step)]
        unsaved = self._journal.record_writes(list_overwrites(to_save))
        for step in to_save:
            if step.place in unsaved:
                self._fail(step, NoteReason.NOT_SAVED.of(self._journal.fault))

    def _try_replacement(self, group: Sequence[UndoStep]) -> None:
        """Tries to delete and recreate the objects. If one fails, the whole group does."""
        if not group:
            return
        try:
            check_other_claims(group, list(self.failed.values()))
            for deletion in self._replacements.prepare(group):
                delete_object(self._cluster, deletion, dry_run=True)
        except UnsafeReplacementError as error:
            reasons: Sequence[StepNote] = error.reasons
        except KubectlError as error:
            reasons = [explain_error(error)]
        else:
            return
        for step in group:
            self._fail(step, *reasons)

    def _try_step(self, step: UndoStep) -> None:
        try:
            match step.action:
                case UndoAction.DELETE:
                    delete_object(self._cluster, step, dry_run=True)
                case UndoAction.RESTORE:
                    document = build_creation(step, ())
                    write_object(self._cluster, "create", step.place, document, dry_run=True)
                case UndoAction.REVERT | UndoAction.REPLACE:
                    self._try_update(step)
                case _:  # The object exists, and gets only its volume or its owner.
                    pass
        except MALFORMED_DATA_ERRORS:
            self._fail(step, NoteReason.MALFORMED.of())
        except KubectlError as error:
            if self._may_succeed_in_real_run(step, error):
                self.untried.add(step.place)
            else:
                self._fail(step, explain_error(error))

    def _try_update(self, step: UndoStep) -> None:
        if denial := explain_denied_pods(self._cluster, step):
            if any(changes_pod_security(other, step) for other in self._list_writes()):
                self.untried.add(step.place)  # The plan also changes the namespace's level.
            else:
                self._fail(step, denial)
            return
        try:
            write_object(self._cluster, "replace", step.place, build_update(step), dry_run=True)
        except KubectlError as error:
            if not needs_recreation(step, error):
                raise
            if self._context.options.replace:
                self._try_replacement([step])
            else:
                self._fail(step, NoteReason.IMMUTABLE_FIELDS.of())

    def _may_succeed_in_real_run(self, step: UndoStep, error: KubectlError) -> bool:
        """Whether the plan's other writes may prevent the error that the dry run has met."""
        # The real run waits for a terminating object to go, and plans a changed one again.
        if error.is_conflict:
            return True
        others = [other for other in self._list_writes() if other.place != step.place]
        if error.is_not_found:  # Another step may restore what is missing, such as the CRD.
            return any(other.action is UndoAction.RESTORE for other in others)
        if is_quota_denial(error.status):
            return any(_may_free_quota(other, step) for other in others)
        if is_call_failure(error):  # A workload of the plan may be the backend of the webhook.
            return any(find_stage(other) is Stage.WORKLOADS for other in others)
        if any(_binds_role(step, other) for other in others):
            # The API server has checked the binding against the live role, and not the plan's.
            return "not currently held" in error.status.message
        if error.is_rbac_denial:
            return False
        # An admission policy may take its parameters from an object that another step writes.
        if others and "no params found" in error.status.message:
            return True
        # A policy may also select by the namespace's labels.
        return any(_may_relabel_namespace(other, step) for other in others)


def _may_free_quota(other: UndoStep, step: UndoStep) -> bool:
    """Whether `other` may make room in a ResourceQuota that has denied `step`.

    It may if it changes or deletes a quota in that namespace, or an object of the same kind there.
    """
    if other.place.effective_namespace != step.place.namespace:
        return False
    is_relevant = other.place.resource in (step.place.resource, "resourcequotas")
    return is_relevant and other.action is not UndoAction.RESTORE


def _binds_role(binding: UndoStep, role: UndoStep) -> bool:
    """Whether both are RBAC objects, and the `roleRef` of the first has the name of the second."""
    if binding.place.group != RBAC or role.place.group != RBAC:
        return False
    name = get_string(binding.wanted, "roleRef", "name")
    return bool(name) and role.place.name == name


def _may_relabel_namespace(other: UndoStep, step: UndoStep) -> bool:
    """Whether `other` writes the Namespace that `step` is in.

    If `step` is cluster-scoped, any cluster-scoped object but a Namespace counts.
    """
    return not other.place.namespace and other.place.effective_namespace == step.place.namespace
