"""`undo --wait`: waits until the restored and reverted workloads are ready.

It also waits for those that an earlier run has restored, so that repeating the command waits again.
It polls only the workloads. Their pods and Events are read less often, to explain a delay.
"""

import time
from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta
from functools import partial
from typing import Final, NamedTuple

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.console.printed_commands import format_kubectl
from countersign.features.undo.cli.context import Context
from countersign.features.undo.cli.plan.needs import list_needs
from countersign.features.undo.cli.plan.notes import Rerun
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.claims import identify_workload
from countersign.features.undo.cli.read.kinds import ServedKinds
from countersign.features.undo.cli.read.live import list_all_pages, try_reading_live_objects
from countersign.features.undo.cli.read.object_names import ObjectNames
from countersign.features.undo.cli.read.presence import (
    Present,
    Unreadable,
    is_alive,
    is_server_error,
)
from countersign.features.undo.cli.verify.rollouts import (
    WORKLOADS,
    Unready,
    check_rollout,
    find_delay_reason,
    index_warnings,
)
from countersign.features.undo.cli.verify.steps import StepResult
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import is_custom_resource_group
from countersign.kube.document import JsonObject, get_mapping
from countersign.kube.words import format_truncated_list

_POLL_SECONDS: Final = 1
_SECONDS_BETWEEN_EXPLANATIONS: Final = 10
_MAX_LISTED: Final = 3


class WaitResult(NamedTuple):
    workload_count: int
    findings: list[UndoFinding]


def list_unawaited(
    results: Sequence[StepResult], names: ObjectNames, *, will_wait: bool
) -> Iterator[UndoFinding]:
    """Yields a finding for the restored objects whose readiness this run does not check."""
    steps = _list_restored(results)
    yield from _find_suspended_jobs(steps)
    if will_wait:
        yield from _find_custom_resources(steps, names)
    elif any(step.place.qualified_resource in WORKLOADS for step in steps):
        yield UndoFinding(
            reason=FindingReason.NOT_AWAITED,
            remedy="To check that the workloads get ready (nothing is restored twice), run:",
            rerun=Rerun.WAIT,
        )


def wait_for_readiness(
    context: Context, results: Sequence[StepResult], timeout: timedelta
) -> WaitResult:
    """Returns the number of workloads, and a finding for each that is not ready in time."""
    steps = _list_restored(results)
    workloads = {step.place for step in steps if step.place.qualified_resource in WORKLOADS}
    workloads.update(_find_needed_workloads(context.cluster, steps))
    unready = _wait_for_workloads(context, sorted(workloads), timeout)
    reasons = _read_reasons(context.cluster, unready)
    findings = []
    for place in sorted(unready):
        description = f"Not ready: {place.display_name}: {unready[place].state}."
        finding = UndoFinding(
            subject=place.display_name,
            reason=FindingReason.NOT_READY,
            description=f"{description} {reasons.get(place, '')}".strip(),
            remedy="To wait again, run:",
            is_failure=True,
            rerun=Rerun.SAME,
        )
        findings.append(finding)
    return WaitResult(len(workloads), findings)


def _list_restored(results: Sequence[StepResult]) -> list[UndoStep]:
    """Returns the steps whose objects this run or an earlier one has restored or reverted."""
    steps = []
    for result in results:
        step = result.planned
        if not result.is_done or step.action is UndoAction.DELETE:
            continue
        if step.writes or (step.action is UndoAction.NOTHING and step.live):
            steps.append(step)
    return steps


def _find_needed_workloads(
    cluster: KubectlClient, steps: Sequence[UndoStep]
) -> list[ObjectLocation]:
    """Returns the existing workloads that own the steps' objects, or are in their Helm releases.

    Such a workload joins the plan only while it is absent. Once a first run has restored it, a
    second run has no step for it, and must still wait for it.
    """
    kinds = ServedKinds(cluster)
    needed = set()
    for step in steps:
        for need in list_needs(step, kinds):
            if need.place.qualified_resource in WORKLOADS:
                needed.add(need.place)
    needed -= {step.place for step in steps}
    live = try_reading_live_objects(cluster, needed)
    return [
        place
        for place, state in live.items()
        if isinstance(state, Present) or is_server_error(state)
    ]


def _find_suspended_jobs(steps: Sequence[UndoStep]) -> Iterator[UndoFinding]:
    names = []
    for step in steps:
        if step.place.qualified_resource != "jobs.batch" or not step.deletions:
            continue
        is_recreated = step.action in (UndoAction.RESTORE, UndoAction.REPLACE)
        if is_recreated or get_mapping(step.live, "spec").get("suspend"):
            names.append(step.place.namespaced_name)
    if not names:
        return
    patch = '{"spec":{"suspend":false}}'
    namespace, _, name = min(names).partition("/")
    listed = format_truncated_list(sorted(names), _MAX_LISTED)
    command = format_kubectl("-n", namespace, "patch", "job", name, "-p", patch)
    yield UndoFinding(
        subject=listed,
        reason=FindingReason.NOT_AWAITED,
        description="These Jobs are suspended, so that they do not run again, "
        f"and are not awaited: {listed}. "
        "A Helm upgrade that waits can time out on a suspended Job of its release.",
        remedy=f"To run one again: {command}",
    )


def _find_custom_resources(steps: Sequence[UndoStep], names: ObjectNames) -> Iterator[UndoFinding]:
    """Yields a finding that names the custom resources, whose readiness `--wait` cannot check.

    They are restored with their old status, which says nothing about the present.
    """
    custom = []
    for step in steps:
        has_status = "status" in step.wanted or "status" in step.live
        if has_status and is_custom_resource_group(step.place.group):
            custom.append(names.describe(step.place))
    if custom:
        listed = format_truncated_list(sorted(custom), _MAX_LISTED)
        description = f"The readiness of custom resources is not checked: {listed}."
        yield UndoFinding(subject=listed, reason=FindingReason.NOT_AWAITED, description=description)


def _wait_for_workloads(
    context: Context, workloads: Sequence[ObjectLocation], timeout: timedelta
) -> Mapping[ObjectLocation, Unready]:
    """Polls the workloads, prints the progress, and returns those that are not ready in time."""
    deadline = time.monotonic() + timeout.total_seconds()
    next_explanation = time.monotonic() + _SECONDS_BETWEEN_EXPLANATIONS
    printed = set()
    while True:
        unready = _read_unready(context.cluster, workloads)
        if not unready or time.monotonic() >= deadline:
            return unready
        names = format_truncated_list(sorted(place.display_name for place in unready), _MAX_LISTED)
        ready = len(workloads) - len(unready)
        lines = [f"Workloads ready: {ready} of {len(workloads)}. Waiting for {names} ..."]
        if time.monotonic() >= next_explanation:
            for place, reason in _read_reasons(context.cluster, unready).items():
                lines.append(f"  {place.display_name}: {reason}")
            next_explanation = time.monotonic() + _SECONDS_BETWEEN_EXPLANATIONS
        for line in lines:
            if line not in printed:
                printed.add(line)
                context.terminal.print_line(line)
        time.sleep(_POLL_SECONDS)


def _read_unready(
    cluster: KubectlClient, workloads: Sequence[ObjectLocation]
) -> dict[ObjectLocation, Unready]:
    live = try_reading_live_objects(cluster, workloads)
    unready = {}
    for place, workload in live.items():
        if isinstance(workload, Unreadable):
            error = "you lack the permission" if workload.is_denied else workload.error
            unready[place] = Unready(f"it cannot be read: {error}", {})
        elif not is_alive(workload):
            unready[place] = Unready("something has deleted it again", {})
        elif unfinished := check_rollout(workload.document):
            unready[place] = unfinished
    return unready


def _read_reasons(
    cluster: KubectlClient, unready: Mapping[ObjectLocation, Unready]
) -> dict[ObjectLocation, str]:
    """Returns why each workload is not ready, for those for which Kubernetes gives a reason."""
    by_namespace: dict[str, dict[ObjectLocation, JsonObject]] = {}
    for place in sorted(unready):
        if workload := unready[place].workload:
            by_namespace.setdefault(place.namespace, {})[place] = workload
    calls = [partial(_read_reasons_in, cluster, *group) for group in by_namespace.items()]
    reasons: dict[ObjectLocation, str] = {}
    for namespace_reasons in run_concurrently(*calls):
        reasons |= namespace_reasons
    return reasons


def _read_reasons_in(
    cluster: KubectlClient, namespace: str, workloads: Mapping[ObjectLocation, JsonObject]
) -> dict[ObjectLocation, str]:
    pods: dict[tuple[str, str], list[JsonObject]] = {}
    for pod in _list_if_possible(cluster, "pods", namespace):
        pods.setdefault(identify_workload(pod), []).append(pod)
    warnings = index_warnings(_list_if_possible(cluster, "events", namespace))
    reasons = {}
    for place, workload in workloads.items():
        workload_pods = pods.get((workload["kind"], place.name), [])
        if reason := find_delay_reason(workload, workload_pods, warnings):
            reasons[place] = reason
    return reasons


def _list_if_possible(cluster: KubectlClient, resource: str, namespace: str) -> list[JsonObject]:
    """Returns the objects, or none after an error: a missing explanation must not end the wait."""
    path = ObjectLocation("", "v1", resource, namespace, "").collection_path
    try:
        return list(list_all_pages(cluster, path))
    except KubectlError:
        return []
