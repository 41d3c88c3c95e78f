"""Restores webhooks when they can do no harm, and waits for them.

A webhook without a backend blocks what it matches, often its own pods. But some operators start
only once their webhook configuration exists. So the order is:

1. the webhook's own namespace, until its pods exist;
2. its configuration;
3. the other steps. They wait until the webhook answers, if it intercepts any of them.

A *callback* says which Service the API server calls, and for which kinds (plan/callbacks.py).
"""

from collections.abc import Container, Iterable, Sequence
from contextlib import suppress
from typing import Final

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.apply.documents import build_creation
from countersign.features.undo.cli.apply.order import Stage, find_stage
from countersign.features.undo.cli.apply.requests import write_object
from countersign.features.undo.cli.apply.writer import Writer
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.dialog import WaitTimeoutError, wait_until
from countersign.features.undo.cli.plan.callbacks import Callback, list_callbacks
from countersign.features.undo.cli.plan.needs import get_resulting_object
from countersign.features.undo.cli.plan.notes import NoteReason, StepNote
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.backends import lacks_ready_endpoint
from countersign.features.undo.cli.read.live import try_reading_live_objects
from countersign.features.undo.cli.read.presence import (
    LiveObjects,
    Present,
    Unreadable,
    is_deleted,
    is_server_error,
    select_present,
)
from countersign.features.undo.cli.verify.rollouts import WORKLOADS, lacks_pods
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.validation import MALFORMED_DATA_ERRORS
from countersign.kube.document import JsonObject, get_string_map
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 3
# Only its message shows that the API server could not call a webhook or an APIService.
_CALL_FAILURES: Final = ("failed calling webhook", "conversion webhook for", "unable to handle")


def list_restored_callbacks(steps: Iterable[UndoStep]) -> list[Callback]:
    """Returns the callbacks of the deleted objects that this run or an earlier one restores."""
    callbacks = []
    for step in steps:
        if step.deletions:
            callbacks += list_callbacks(step.place, get_resulting_object(step))
    return callbacks


def select_late_steps(steps: Sequence[UndoStep], callbacks: Sequence[Callback]) -> list[UndoStep]:
    """Returns the steps that must wait until the webhooks answer.

    The objects that a webhook's pods may need never wait. If a webhook intercepts even one of the
    remaining steps, all of them wait, so that they keep their order among each other.
    """
    backend_namespaces = {callback.service.namespace for callback in callbacks}
    others = [step for step in steps if not _may_webhook_need(step, backend_namespaces)]
    for callback in callbacks:
        if any(_intercepts(callback, step) for step in others):
            return others
    return []


def _may_webhook_need(step: UndoStep, backend_namespaces: set[str]) -> bool:
    """Whether a webhook's pods may need the step's object, which then must not wait for them."""
    stage = find_stage(step)
    if stage in (Stage.CUSTOM_RESOURCES, Stage.HELM_REVISIONS):
        return False
    namespace = step.place.namespace
    return stage is Stage.CLAIMS or not namespace or namespace in backend_namespaces


def _intercepts(callback: Callback, step: UndoStep) -> bool:
    """Whether the webhook may intercept the step's object, or the pods of its workload."""
    if find_stage(step) is Stage.WORKLOADS and callback.intercepts("", "pods"):
        return True
    return callback.intercepts(step.place.group, step.place.resource)


def find_missing_backend(
    cluster: KubectlClient,
    webhook: UndoStep,
    plan: Sequence[UndoStep],
    failed: Container[ObjectLocation],
) -> StepNote | None:
    """Returns an obstacle if the webhook would lack its Service or pods after the other steps."""
    planned = {step.place: step.wanted for step in plan if step.writes and step.place not in failed}
    for place, service in _read_services(cluster, [webhook]).items():
        if is_deleted(service) and not planned.get(place):
            return NoteReason.NO_SERVICE.of(place)
        if is_server_error(service):
            return NoteReason.DEPENDS_ON_UNREAD.of(place)
        document = service.document if isinstance(service, Present) else planned.get(place, {})
        workloads = _list_selected_workloads(plan, place, document)
        if absent := [workload for workload in workloads if workload in failed]:
            return NoteReason.NO_PODS.of(_name_all(absent))
    return None


def _read_services(cluster: KubectlClient, webhooks: Sequence[UndoStep]) -> LiveObjects:
    """Reads the Services of the deleted webhooks that the plan creates again."""
    callbacks = list_restored_callbacks(step for step in webhooks if step.recreates)
    return try_reading_live_objects(cluster, (callback.service for callback in callbacks))


def wait_for_backends(
    context: Context, writer: Writer, webhooks: Sequence[UndoStep], plan: Sequence[UndoStep]
) -> None:
    """Waits until the pods of the webhooks exist. Fails those that would have no Service or pod."""
    without_pods: set[ObjectLocation] = set()
    for place, service in select_present(_read_services(context.cluster, webhooks)).items():
        without_pods |= _list_selected_workloads(plan, place, service)
    without_pods -= writer.failed.keys()

    def have_pods() -> bool:
        for place, live in try_reading_live_objects(context.cluster, without_pods).items():
            may_not_check = isinstance(live, Unreadable) and live.is_denied
            if may_not_check or (isinstance(live, Present) and not lacks_pods(live.document)):
                without_pods.remove(place)
        return not without_pods

    with suppress(WaitTimeoutError):
        wait_until(context.terminal, have_pods, f"{_name_all(without_pods)} has pods", "")
    failed = without_pods | writer.failed.keys()
    for step in webhooks:
        if obstacle := find_missing_backend(context.cluster, step, plan, failed):
            writer.fail(step, obstacle)


def _list_selected_workloads(
    steps: Sequence[UndoStep], place: ObjectLocation, service: JsonObject
) -> set[ObjectLocation]:
    """Returns the workloads of the plan whose pods the Service selects, or may select."""
    selector = get_string_map(service, "spec", "selector")
    selected = set()
    for step in steps:
        is_workload = step.place.qualified_resource in WORKLOADS
        if not is_workload or step.place.namespace != place.namespace:
            continue
        labels = get_string_map(step.wanted or step.live, "spec", "template", "metadata", "labels")
        # A workload that could not be read may have any labels.
        if selector and (step.has_read_failed or selector.items() <= labels.items()):
            selected.add(step.place)
    return selected


def wait_for_answers(
    context: Context, callbacks: Sequence[Callback], steps: Sequence[UndoStep]
) -> None:
    """Waits until the webhooks that must see one of the steps answer, but at most two minutes.

    The steps are tried in either case, and the verdict names a webhook that has stayed silent.
    """
    probes: dict[ObjectLocation, UndoStep] = {}  # For each Service, a step to test it with.
    for callback in callbacks:
        for step in steps:
            if _intercepts(callback, step):
                probes[callback.service] = step
                break

    def do_all_answer() -> bool:
        for service, step in list(probes.items()):
            is_ready = not lacks_ready_endpoint(context.cluster, service)
            if is_ready and _is_answered(context.cluster, step):
                del probes[service]
        return not probes

    with suppress(WaitTimeoutError):
        wait_until(context.terminal, do_all_answer, f"{_name_all(probes)} answers", "")


def _is_answered(cluster: KubectlClient, step: UndoStep) -> bool:
    """Whether a dry run of the step's creation gets past calling the webhooks, even to a denial.

    A ready pod does not prove that: the API server may not reach it yet, or trust its certificate.
    A step that creates nothing is not tried, and counts as answered.
    """
    if step.action is not UndoAction.RESTORE:
        return True
    try:
        with suppress(*MALFORMED_DATA_ERRORS):  # The real write reports a malformed copy.
            write_object(cluster, "create", step.place, build_creation(step, ()), dry_run=True)
    except KubectlError as error:
        return not is_call_failure(error)
    return True


def is_call_failure(error: KubectlError) -> bool:
    return any(failure in error.status.message for failure in _CALL_FAILURES)


def _name_all(places: Iterable[ObjectLocation]) -> str:
    return format_truncated_list(sorted(place.display_name for place in places), _MAX_LISTED)
