"""Determines whether the target of a deletion is in use, from the other objects in its namespace.

This module is pure: operator/change_request/impact.py reads the objects.

A pod counts until it has terminated, even if it is not ready: a broken service is exactly what an
agent wants to delete and recreate.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from countersign.api.outcomes import UsageState
from countersign.decision.statefulset_retention import is_replica_pvc, list_pvc_stems
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_string,
    get_string_map,
)
from countersign.kube.times import format_day, parse_optional_time
from countersign.kube.words import format_truncated_list

_MAX_LISTED_NAMES: Final = 2


@dataclass(frozen=True, slots=True)
class TargetUsage:
    use: UsageState
    description: str = ""


@dataclass(frozen=True, slots=True)
class WorkloadSummary:
    """A pod, or a workload that creates pods."""

    kind: str
    name: str
    active: bool
    """It has not terminated, and is neither scaled to zero nor suspended."""
    ready: bool
    owner: tuple[str, str]
    """The kind and name of a pod's workload."""
    labels: Mapping[str, str]
    claims: frozenset[str]
    secrets: frozenset[str]
    pvc_stems: frozenset[str]
    """The names of a StatefulSet's PVCs, without their ordinals."""
    ordinals: range
    """The ordinals of a StatefulSet's replicas."""

    def names_pvc(self, name: str) -> bool:
        """Whether its pod spec names the PVC, or it is a StatefulSet's PVC for any ordinal."""
        return name in self.claims or is_replica_pvc(name, self.pvc_stems)

    def mounts_pvc(self, name: str) -> bool:
        if is_replica_pvc(name, self.pvc_stems):
            return int(name.rpartition("-")[2]) in self.ordinals
        return self.active and name in self.claims


@dataclass(frozen=True, slots=True)
class ServiceOrIngress:
    """A Service with its selector, or an Ingress with its hosts and the Services behind it."""

    name: str
    selector: Mapping[str, str]
    hosts: Sequence[str]
    backends: frozenset[str]
    external_name: str = ""
    """The DNS name to which a Service of type ExternalName points. It ignores its selector."""

    def selects_workload(self, workload: WorkloadSummary) -> bool:
        return bool(self.selector) and self.selector.items() <= workload.labels.items()


def summarize_workload(kind: str, document: JsonObject) -> WorkloadSummary:
    name, spec = get_name(document), get_mapping(document, "spec")
    pod = (
        document
        if kind == "pod"
        else get_mapping(spec, "template") or get_mapping(spec, "jobTemplate", "spec", "template")
    )
    labels, volumes = get_string_map(pod, "metadata", "labels"), get_list(pod, "spec", "volumes")
    controller = next(
        (
            each
            for each in get_list(document, "metadata", "ownerReferences")
            if each.get("controller")
        ),
        None,
    )
    owner = get_string(controller, "kind"), get_string(controller, "name")
    if owner[0] == "ReplicaSet":
        owner = "Deployment", owner[1].removesuffix(f"-{labels.get('pod-template-hash')}")
    # Kubernetes names the PVC of a generic ephemeral volume POD-VOLUME.
    claims = {
        f"{name}-{get_string(each, 'name')}"
        if "ephemeral" in each
        else get_string(each, "persistentVolumeClaim", "claimName")
        for each in volumes
    }
    first_ordinal = get_mapping(spec, "ordinals").get("start", 0)
    return WorkloadSummary(
        kind=kind,
        name=name,
        active=get_string(document, "status", "phase") not in ("Succeeded", "Failed")
        and spec.get("replicas") != 0
        and not spec.get("suspend"),
        ready=any(
            (get_string(each, "type"), get_string(each, "status")) == ("Ready", "True")
            for each in get_list(document, "status", "conditions")
        ),
        owner=owner,
        labels=labels,
        claims=frozenset(claims - {""}),
        secrets=frozenset(
            _find_referenced_names(pod.get("spec"), ("secret", "secretRef", "secretKeyRef"))
        ),
        pvc_stems=list_pvc_stems(document),
        ordinals=range(first_ordinal, first_ordinal + spec.get("replicas", 1)),
    )


def summarize_service_or_ingress(document: JsonObject) -> ServiceOrIngress:
    """Summarize a Service or an Ingress. It also reads the hosts of a Gateway or a route."""
    spec = get_mapping(document, "spec")
    hosts = [
        *get_list(spec, "hostnames"),
        *(get_string(each, "host") for each in get_list(spec, "rules")),
    ]
    hosts += [get_string(each, "hostname") for each in get_list(spec, "listeners")]
    backends = frozenset(_find_referenced_names(spec, ("service",)))
    external_name = (
        get_string(spec, "externalName") if get_string(spec, "type") == "ExternalName" else ""
    )
    return ServiceOrIngress(
        get_name(document),
        {} if external_name else get_string_map(spec, "selector"),
        list(dict.fromkeys(filter(None, hosts))),
        backends,
        external_name,
    )


def _find_referenced_names(tree: Any, keys: Collection[str]) -> Iterator[str]:
    """Yield the names that fields with these keys refer to, at any depth of the tree."""
    todo = [tree]
    while todo:
        each = todo.pop()
        if isinstance(each, list):
            todo += each
        elif isinstance(each, dict):
            for member, value in each.items():
                if member in keys and (
                    name := get_string(value, "name") or get_string(value, "secretName")
                ):
                    yield name
                elif not isinstance(value, str):
                    todo.append(value)


@dataclass(frozen=True, slots=True)
class NamespaceUsage:
    """The pods, workloads, Services and Ingresses of one namespace, which show what is in use."""

    workloads: Sequence[WorkloadSummary]
    services: Sequence[ServiceOrIngress]
    ingresses: Sequence[ServiceOrIngress]

    def get_namespace_usage(self) -> TargetUsage:
        if running := self._get_usage_if_running(self.workloads):
            return running
        if selectorless := [each.name for each in self.services if not each.selector]:
            return TargetUsage(
                UsageState.UNKNOWN,
                f"no pod runs, but Service {format_truncated_list(selectorless, _MAX_LISTED_NAMES)} may route outside the namespace",
            )
        return TargetUsage(UsageState.UNUSED, "nothing runs")

    def get_workload_usage(self, kind: str, name: str) -> TargetUsage:
        own = [
            each for each in self.workloads if (kind, name) in (each.owner, (each.kind, each.name))
        ]
        return self._get_usage_if_running(own) or TargetUsage(UsageState.UNUSED, "scaled to zero")

    def get_service_usage(self, service: ServiceOrIngress) -> TargetUsage:
        if service.external_name:
            return TargetUsage(
                UsageState.UNKNOWN, f"it points to the external name {service.external_name}"
            )
        if not service.selector:
            return TargetUsage(
                UsageState.UNKNOWN,
                "it selects no pods, but may have endpoints that are managed by hand",
            )
        behind = [each for each in self.workloads if each.active and service.selects_workload(each)]
        if not behind:
            return TargetUsage(UsageState.UNUSED, "nothing runs behind it")
        return TargetUsage(
            UsageState.SERVING,
            "; ".join(
                [_describe_pod_readiness(behind), *self._describe_ingress_hosts([service.name])]
            ),
        )

    def get_pvc_usage(self, names: Collection[str]) -> TargetUsage:
        """Whether any of these PVCs is mounted.

        The result is UNKNOWN, not UNUSED, if a workload would mount one again: it may be paused.
        """
        users = [each for each in self.workloads if any(map(each.names_pvc, names))]
        if active := [each for each in users if any(map(each.mounts_pvc, names))]:
            return TargetUsage(
                UsageState.MOUNTED,
                f"mounted by {_format_workload_names(_select_pods(active) or active)}",
            )
        workloads = [each for each in users if each.kind != "pod"]
        if not workloads:
            return TargetUsage(UsageState.UNUSED, "not mounted")
        when = "it is scaled up" if workloads[0].active else "it runs again"
        return TargetUsage(
            UsageState.UNKNOWN,
            f"not mounted, but {_format_workload_names(workloads)} needs it when {when}",
        )

    def get_secret_usage(self, name: str) -> TargetUsage:
        """Reports which pods use a Secret.

        Programs also read Secrets through the API, so a Secret is never reported as unused.
        """
        users = [each for each in self.workloads if each.active and name in each.secrets]
        return (
            TargetUsage(
                UsageState.MOUNTED,
                f"used by {_format_workload_names(_select_pods(users) or users)}",
            )
            if users
            else TargetUsage(UsageState.UNKNOWN, "no pod mounts it")
        )

    def _get_usage_if_running(self, workloads: Sequence[WorkloadSummary]) -> TargetUsage | None:
        active = [each for each in workloads if each.active]
        if not active:
            return None
        # Replicas have the same labels, so test each set of labels only once.
        differing = {frozenset(each.labels.items()): each for each in active}.values()
        service_names = [
            service.name
            for service in self.services
            if any(map(service.selects_workload, differing))
        ]
        mounting = [each for each in active if each.claims]
        words = [_describe_pod_readiness(active)]
        if service_names:
            services = format_truncated_list(service_names, _MAX_LISTED_NAMES)
            words.append(f"behind Service {services}")
        words.extend(self._describe_ingress_hosts(service_names))
        if mounting:
            users = _format_workload_names(_select_pods(mounting) or mounting)
            words.append(f"data mounted by {users}")
        description = "; ".join(words)

        if mounting:
            return TargetUsage(UsageState.MOUNTED, description)
        if service_names:
            return TargetUsage(UsageState.SERVING, description)
        return TargetUsage(UsageState.RUNNING, description)

    def _describe_ingress_hosts(self, services: Collection[str]) -> list[str]:
        hosts = sorted(
            {
                host
                for each in self.ingresses
                if not each.backends.isdisjoint(services)
                for host in each.hosts
            }
        )
        return [f"serves {format_truncated_list(hosts, 1)}"] if hosts else []


def get_route_usage(document: JsonObject) -> TargetUsage:
    hosts = summarize_service_or_ingress(document).hosts
    return TargetUsage(
        UsageState.SERVING,
        f"it routes {format_truncated_list(hosts, _MAX_LISTED_NAMES) or 'traffic'}",
    )


def get_cron_job_usage(document: JsonObject) -> TargetUsage:
    last = parse_optional_time(get_string(document, "status", "lastScheduleTime"))
    ran = f"last run on {format_day(last)}" if last else "it has never run"
    if get_mapping(document, "spec").get("suspend") and not get_list(document, "status", "active"):
        return TargetUsage(UsageState.UNUSED, f"suspended; {ran}")
    return TargetUsage(
        UsageState.RUNNING, f"schedule {get_string(document, 'spec', 'schedule')}; {ran}"
    )


def _select_pods(workloads: Sequence[WorkloadSummary]) -> list[WorkloadSummary]:
    return [each for each in workloads if each.kind == "pod"]


def _describe_pod_readiness(active_workloads: Sequence[WorkloadSummary]) -> str:
    pods = _select_pods(active_workloads)
    if not pods:
        return f"no pod runs now, but {_format_workload_names(active_workloads)} can start some"
    ready = sum(each.ready for each in pods)
    if not ready:
        return f"meant to run, although no pod is ready now (0 of {len(pods)})"
    return f"{ready} of {len(pods)} pods ready"


def _format_workload_names(workloads: Sequence[WorkloadSummary]) -> str:
    return format_truncated_list([f"{each.kind} {each.name}" for each in workloads], 1)
