"""Finds the workloads whose pods may still have the values that `undo` has just replaced.

A container reads its environment only when it starts, so reverting a ConfigMap or Secret may not
reach it. The finding has the `kubectl rollout restart` commands, for the user to run.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import product
from typing import Final

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.console.printed_commands import format_kubectl
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.claims import get_pod_spec
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.cli.verify.steps import StepResult
from countersign.features.undo.cli.verify.verdict import FindingReason, UndoFinding
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.fields import VALUE_MAPS
from countersign.kube.document import get_mapping, get_name, get_string

_WORKLOADS: Final = ("daemonsets", "deployments", "statefulsets")
_RESOURCE_BY_FIELD: Final = {
    **dict.fromkeys(("configMap", "configMapKeyRef", "configMapRef"), "configmaps"),
    **dict.fromkeys(("secret", "secretKeyRef", "secretRef"), "secrets"),
}


def find_stale_pods(cluster: KubectlClient, results: Sequence[StepResult]) -> list[UndoFinding]:
    workloads = _find_workloads_to_restart(cluster, results)
    if not workloads:
        return []
    lines = []
    for place in workloads:
        kind = place.resource.removesuffix("s")
        words = ("-n", place.namespace, "rollout", "restart", f"{kind}/{place.name}")
        lines.append(f"  {format_kubectl(*words)}")
    finding = UndoFinding(
        subject=", ".join(place.display_name for place in workloads),
        reason=FindingReason.STALE_PODS,
        description="Running pods may not have the values of the restored ConfigMaps and Secrets.",
        remedy="To restart them, run:",
        more_lines=tuple(lines),
    )
    return [finding]


def _find_workloads_to_restart(
    cluster: KubectlClient, results: Sequence[StepResult]
) -> list[ObjectLocation]:
    """Returns the running workloads that use restored values, and get no new pods from `undo`."""
    applied = [result.planned for result in results if not result.has_failed]
    written = [step for step in applied if step.writes]
    changed_configs = {step.place for step in written if _changes_values(step)}
    with_new_pods = {step.place for step in written if _starts_new_pods(step)}
    namespaces = {place.namespace for place in changed_configs}
    # A namespace that this run has created again has no old pods, so it need not be searched.
    namespaces -= {place.name for place in with_new_pods if place.resource == "namespaces"}
    consumers = []

    def search(collection: ObjectLocation) -> None:
        with suppress(KubectlError):  # Workloads that the user may not list are left out.
            for workload in list_all_pages(cluster, collection.collection_path):
                is_running = get_mapping(workload, "spec").get("replicas") != 0
                used = _list_references(get_pod_spec(workload), collection.namespace)
                if is_running and not changed_configs.isdisjoint(used):
                    consumers.append(collection._replace(name=get_name(workload)))

    searches = []
    for resource, namespace in product(_WORKLOADS, namespaces):
        searches.append(partial(search, ObjectLocation("apps", "v1", resource, namespace, "")))
    run_concurrently(*searches)
    return sorted(set(consumers) - with_new_pods)


def _changes_values(step: UndoStep) -> bool:
    """Whether the step writes a ConfigMap's or Secret's data, or resumes a restore that did."""
    if step.place.qualified_resource not in _RESOURCE_BY_FIELD.values() or not step.wanted:
        return False
    differs = any(step.wanted.get(field) != step.live.get(field) for field in VALUE_MAPS)
    return differs or step.action is UndoAction.FINISH


def _starts_new_pods(step: UndoStep) -> bool:
    """Whether the step creates its object again (of any kind), or changes its pod template."""
    old_template = get_mapping(step.wanted, "spec", "template")
    live_template = get_mapping(step.live, "spec", "template")
    return step.action is UndoAction.RESTORE or old_template != live_template


def _list_references(tree: object, namespace: str) -> Iterator[ObjectLocation]:
    """Yields the ConfigMaps and Secrets that a pod spec, or any part of one, refers to."""
    if isinstance(tree, list):
        for item in tree:
            yield from _list_references(item, namespace)
    for key, value in get_mapping(tree).items():
        if key in _RESOURCE_BY_FIELD:
            name = get_string(value, "name") or get_string(value, "secretName")
            yield ObjectLocation("", "v1", _RESOURCE_BY_FIELD[key], namespace, name)
        yield from _list_references(value, namespace)
