"""Finds out what a deletion would destroy.

It counts the objects, reads the names and sizes of the data, and checks whether the target is in
use. Reviewers read this in the status of a change request, so they need no permissions in the
namespace.
"""

import asyncio
import logging
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Final

from countersign.api.data_owners import DATA_OWNERS
from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_AGENT, PERSON_PREFIX
from countersign.api.outcomes import UsageState
from countersign.api.protected_kinds import (
    CONFIG_KINDS,
    CREATOR_TRACKED_KINDS,
    NAMESPACES,
    RUNNING_KINDS,
    SERVICES,
    get_affected_namespace,
    get_fixed_losses,
)
from countersign.api.quantity import parse_quantity_bytes
from countersign.api.retained_volumes import RETAIN, parse_volume
from countersign.api.status_types import Loss, LossKind, LossList
from countersign.api.types import UNCOUNTABLE_LOSSES, ChangeRequest, ProtectFrom, Target
from countersign.cache.discovery import discover_namespaced_kinds
from countersign.cache.views import LiveReader
from countersign.decision.own_work import get_creator
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import METADATA_ONLY, Api, ApiError
from countersign.kube.document import (
    Json,
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_namespaced_name,
    get_string,
    get_string_map,
    get_uid,
    is_metadata_only,
    require_contents,
)
from countersign.kube.errors import CannotDecideError, CountersignError
from countersign.kube.times import render_time
from countersign.operator.change_request.labels import (
    LabelHistory,
    LabelWrite,
    describe_label_changes,
    describe_last_writer,
    select_labels_to_show_reviewers,
)
from countersign.operator.change_request.recent_changes import describe_recent_changes
from countersign.operator.change_request.usage import (
    NamespaceUsage,
    TargetUsage,
    get_cron_job_usage,
    get_route_usage,
    summarize_service_or_ingress,
    summarize_workload,
)

_log = logging.getLogger(__name__)

_COUNTED_KINDS: Final[Mapping[str, str]] = {
    "pods": "/api/v1",
    "services": "/api/v1",
    "configmaps": "/api/v1",
    "persistentvolumeclaims": "/api/v1",
    "deployments": "/apis/apps/v1",
    "statefulsets": "/apis/apps/v1",
    "daemonsets": "/apis/apps/v1",
    "jobs": "/apis/batch/v1",
    "cronjobs": "/apis/batch/v1",
    "ingresses": "/apis/networking.k8s.io/v1",
}
_WORKLOAD_KINDS: Final = {
    "pods": "pod",
    "deployments": "Deployment",
    "statefulsets": "StatefulSet",
    "daemonsets": "DaemonSet",
    "cronjobs": "CronJob",
}
# The API server validates neither the name in a volume's claimRef nor the Secret names in a pod, so
# we check them before showing them.
_VALID_NAME: Final = re.compile(r"[a-z0-9][-.a-z0-9]{0,252}")
_MAX_LISTED_SECRETS: Final = 8
_MAX_OBJECT_NAMES: Final = 5
# the status lists at most this many PVCs, and as many load balancers
_MAX_LISTED_LOSSES: Final = 10
_TIMEOUT_SECONDS: Final = 10.0

type _Loss = tuple[float, Loss, str]
"""The size to sort by, the loss, and the name of the claim's volume."""


class ImpactAnalyzer:
    """Reads the impact of a deletion from the API server.

    Every public method except `build_review_status` raises CountersignError if a read fails.
    """

    def __init__(
        self, api: Api, live: LiveReader, label_history: LabelHistory | None = None
    ) -> None:
        self._api = api
        self._live = live
        self._label_history = label_history

    async def count_contained_objects(self, target: Target) -> Mapping[str, int]:
        """Count, by kind, the objects that are deleted with the target and can be recreated.

        One small page is enough, since the API server counts the rest (`remainingItemCount`).
        """
        if target.kind != NAMESPACES:
            return {}
        counts = await asyncio.gather(
            *(
                self._count_objects(f"{root}/namespaces/{target.name}/{kind}")
                for kind, root in _COUNTED_KINDS.items()
            )
        )
        by_kind = dict(zip(_COUNTED_KINDS, counts, strict=True))
        for kind, page in (await self._list_data_owners(target.name)).items():
            by_kind[kind] = _count_items(page)
        return {kind: count for kind, count in by_kind.items() if count}

    async def _list_data_owners(self, namespace: str) -> Mapping[str, JsonObject]:
        """The first page of each installed kind that owns data, by `RESOURCE.GROUP`.

        A kind that cannot be listed is left out, so that a broken operator blocks no review.
        """
        served = await discover_namespaced_kinds(self._api, DATA_OWNERS, timeout=_TIMEOUT_SECONDS)
        pages = {}
        for kind, root in served.paths.items():
            try:
                pages[str(kind)] = await self._api.get(
                    f"{root}/namespaces/{namespace}/{kind.resource}",
                    query={"limit": str(_MAX_OBJECT_NAMES)},
                    accept=METADATA_ONLY,
                    timeout=_TIMEOUT_SECONDS,
                )
            except ApiError as error:
                _log.warning("listing the %s of %s failed: %s", kind, namespace, error)
        return pages

    async def describe_permanent_data_losses(self, target: Target) -> LossList:
        """Describe the data that would be permanently lost, by name and size.

        The largest comes first, so that an agent cannot hide a volume behind many new PVCs.
        """
        fixed = get_fixed_losses(target)
        # Of the kinds with fixed losses, only PVCs and PersistentVolumes have data to describe.
        if fixed is not None:
            if fixed == UNCOUNTABLE_LOSSES:
                return LossList()
            live = await self._live.read_partial(target, timeout=_TIMEOUT_SECONDS)
            if live is None:
                return LossList()
            if target.namespace:
                sized_loss = _describe_pvc_as_data_loss(live)
            else:
                sized_loss = _describe_volume_as_data_loss(live)
            loss = await self._describe_loss_with_reclaim_policy(sized_loss)
            return LossList((loss,))
        if target.kind == NAMESPACES:
            path = f"/api/v1/namespaces/{target.name}"
            claims, more_claims = await self._describe_largest_data_losses(
                f"{path}/persistentvolumeclaims", _describe_pvc_as_data_loss
            )
            balancers, more_balancers = await self._describe_largest_data_losses(
                f"{path}/services", _describe_load_balancer_as_loss
            )
            return LossList((*claims, *balancers), more_claims, more_balancers)
        if target.kind == SERVICES:
            balancer = _describe_load_balancer_as_loss(
                await self._live.read_partial(target, timeout=_TIMEOUT_SECONDS) or {}
            )
            owned = await self._describe_pvcs_at_risk(target)
            if balancer is None:
                return owned
            return LossList((*owned.items, balancer[1]), owned.more_claims)
        return await self._describe_pvcs_at_risk(target)

    async def _describe_pvcs_at_risk(self, target: Target) -> LossList:
        at_risk = await self._live.find_pvcs_at_risk(target, timeout=_TIMEOUT_SECONDS)
        deleted, more_deleted = await self._describe_pvcs(target.namespace, at_risk.deleted)
        used, more_used = await self._describe_pvcs(target.namespace, at_risk.used)
        uncertain = (loss._replace(may_survive=True) for loss in used)
        return LossList((*deleted, *uncertain), more_deleted + more_used)

    async def _describe_pvcs(
        self, namespace: str, names: frozenset[str]
    ) -> tuple[tuple[Loss, ...], int]:
        if not names:
            return (), 0
        path = f"/api/v1/namespaces/{namespace}" if namespace else "/api/v1"
        return await self._describe_largest_data_losses(
            f"{path}/persistentvolumeclaims",
            lambda claim: (
                _describe_pvc_as_data_loss(claim) if get_namespaced_name(claim) in names else None
            ),
        )

    async def build_review_status(
        self, request: ChangeRequest, snapshot: Snapshot, now: datetime
    ) -> JsonObject:
        """Build `status.review` of a change request.

        Facts that cannot be read are left out, and reviewers see "not known" for them.
        """
        target = request.target
        environments = [
            snapshot.environments[name]
            for name in request.environments
            if name in snapshot.environments
        ]
        found: Json = {"at": render_time(now)}
        if target.kind in CONFIG_KINDS:
            return found
        found["protectedFromPeople"] = any(
            each.protect_from is not ProtectFrom.AGENTS for each in environments
        )
        live = await self._read_target_object(target)
        if live is not None and target.uid and get_uid(live) != target.uid:
            live = None
        found |= await self._read_target_and_namespace_labels(request, live, snapshot)
        if live is None or not (request.operation == "DELETE" or request.is_scale_to_zero):
            return found
        found |= _read_creation_details(target, live)
        try:
            require_contents(target.resource, live)
            namespace_usage = await self._read_workloads_and_routes(
                _get_namespace_of_pods_using_target(target, live)
            )
            usage = await self._determine_if_target_is_in_use(target, live, namespace_usage)
            if target.kind == NAMESPACES:
                used = {name for each in namespace_usage.workloads for name in each.secrets}
                found["secrets"] = sorted(filter(_VALID_NAME.fullmatch, used))[:_MAX_LISTED_SECRETS]
                found["objectNames"] = await self._list_object_names_in_namespace(
                    target.name, namespace_usage
                )
        except CountersignError as error:
            _log.warning("reading whether %s is in use failed: %s", target.name, error)
            return found
        return {**found, "use": usage.use.value, "inUse": usage.description}

    async def _read_target_object(self, target: Target) -> JsonObject | None:
        """For access to an object, such as `pods/exec`, the object. None if it cannot be read."""
        whole = replace(target, resource=target.resource.partition("/")[0])
        if (
            target.is_access and whole.resource not in _WORKLOAD_KINDS
        ):  # the operator lacks permission to read this kind
            return None
        try:
            return await self._live.read_partial(whole, timeout=_TIMEOUT_SECONDS)
        except CountersignError as error:
            _log.warning("reading %s failed: %s", target.name, error)
            return None

    async def _read_target_and_namespace_labels(
        self, request: ChangeRequest, live_object: JsonObject | None, snapshot: Snapshot
    ) -> Json:
        """The labels of the target and its namespace, and what agents have changed in them.

        For a PersistentVolume, the namespace is that of its PVC.
        """
        target = request.target
        namespace_name = _get_namespace_of_pods_using_target(target, live_object or {})
        namespace = None
        if target.kind != NAMESPACES and _VALID_NAME.fullmatch(namespace_name):
            namespace_target = Target("", "v1", "namespaces", namespace_name)
            namespace = await self._read_target_object(namespace_target)
        found: Json = {}
        if live_object is not None:
            found["labels"] = select_labels_to_show_reviewers(live_object)
            if agent := get_string(live_object, "metadata", "labels", LABEL_AGENT):
                found["modifiedBy"] = agent
        if namespace is not None:
            found["namespaceLabels"] = select_labels_to_show_reviewers(namespace)
        found |= await self._read_updates_by_agents(
            request, live_object, namespace_name, namespace, snapshot
        )
        return found

    async def _read_updates_by_agents(
        self,
        request: ChangeRequest,
        live_object: JsonObject | None,
        namespace_name: str,
        namespace: JsonObject | None,
        snapshot: Snapshot,
    ) -> Json:
        """The fields of the review that come from the history, such as `labelChanges`.

        The result is empty if there is no history, or if it cannot be read.
        """
        if self._label_history is None:
            return {}
        target = request.target
        # The history is read one namespace at a time. It stores a Namespace under its own name, and
        # a PersistentVolume under the empty namespace.
        uids_by_namespace: dict[str, list[str]] = {}
        if live_object is not None:
            stored_under = target.name if target.kind == NAMESPACES else target.namespace
            uids_by_namespace[stored_under] = [get_uid(live_object)]
        if namespace is not None:
            uids_by_namespace.setdefault(namespace_name, []).append(get_uid(namespace))

        found: Json = {}
        label_writes: list[LabelWrite] = []
        for name, uids in uids_by_namespace.items():
            try:
                updates = await self._label_history(name, uids)
            except CountersignError as error:
                _log.warning("reading the label history of %s failed: %s", target.name, error)
                return {}
            found |= describe_last_writer(target, live_object or {}, updates.last_agents)
            label_writes.extend(updates.labels)
            if name and name == get_affected_namespace(target):
                found |= describe_recent_changes(request, updates.changes, snapshot)
        found["labelChanges"] = describe_label_changes(label_writes, live_object, namespace)
        return found

    async def _list_object_names_in_namespace(
        self, namespace: str, namespace_usage: NamespaceUsage
    ) -> Json:
        names = {
            resource: [each.name for each in namespace_usage.workloads if each.kind == kind]
            for resource, kind in _WORKLOAD_KINDS.items()
        }
        names["services"] = [each.name for each in namespace_usage.services]
        names["ingresses"] = [each.name for each in namespace_usage.ingresses]
        for resource in ("configmaps", "jobs"):
            page = await self._api.get(
                f"{_COUNTED_KINDS[resource]}/namespaces/{namespace}/{resource}",
                query={"limit": str(_MAX_OBJECT_NAMES)},
                accept=METADATA_ONLY,
            )
            names[resource] = [get_name(each) for each in get_list(page, "items")]
        for resource, page in (await self._list_data_owners(namespace)).items():
            names[resource] = [get_name(owner) for owner in get_list(page, "items")]
        return {resource: found[:_MAX_OBJECT_NAMES] for resource, found in names.items() if found}

    async def _determine_if_target_is_in_use(
        self, target: Target, live_object: JsonObject, namespace_usage: NamespaceUsage
    ) -> TargetUsage:
        match target.group, target.resource:
            case "", "namespaces":
                usage = namespace_usage.get_namespace_usage()
            case "", "persistentvolumeclaims":
                usage = namespace_usage.get_pvc_usage([target.name])
            case "", "persistentvolumes":
                is_bound = get_string(live_object, "status", "phase") == "Bound"
                usage = (
                    namespace_usage.get_pvc_usage(
                        [get_string(live_object, "spec", "claimRef", "name")]
                    )
                    if is_bound
                    else TargetUsage(UsageState.UNUSED, "not bound to a PersistentVolumeClaim")
                )
            case "", "services":
                usage = namespace_usage.get_service_usage(summarize_service_or_ingress(live_object))
            case "", "secrets":
                usage = namespace_usage.get_secret_usage(target.name)
            case "apps", "deployments" | "statefulsets" | "daemonsets":
                usage = namespace_usage.get_workload_usage(
                    _WORKLOAD_KINDS[target.resource], target.name
                )
            case "batch", "cronjobs":
                usage = get_cron_job_usage(live_object)
            case _ if target.kind in RUNNING_KINDS:
                usage = get_route_usage(live_object)
            case _:  # for third-party kinds, we can only check whether their PVCs are mounted
                claims = []
                if target.namespace:
                    at_risk = await self._live.find_pvcs_at_risk(target, timeout=_TIMEOUT_SECONDS)
                    claims = [name.partition("/")[2] for name in at_risk.names - at_risk.assumed]
                usage = namespace_usage.get_pvc_usage(claims)
                if usage.use is not UsageState.MOUNTED:
                    usage = TargetUsage(UsageState.UNKNOWN)
        return usage

    async def _read_workloads_and_routes(self, namespace: str) -> NamespaceUsage:
        """Reads a namespace's workloads, Services and Ingresses.

        Only the few fields that show usage are kept in memory.
        """

        async def list_summaries[T](plural: str, summarize: Callable[[JsonObject], T]) -> list[T]:
            path = f"{_COUNTED_KINDS[plural]}/namespaces/{namespace}/{plural}"
            return [
                summarize(require_contents(plural, each))
                async for part in self._api.list_pages(path)
                for each in part.objects
            ]

        if not _VALID_NAME.fullmatch(namespace):
            return NamespaceUsage((), (), ())
        runners = [
            each
            for plural, kind in _WORKLOAD_KINDS.items()
            for each in await list_summaries(plural, partial(summarize_workload, kind))
        ]
        return NamespaceUsage(
            runners,
            await list_summaries("services", summarize_service_or_ingress),
            await list_summaries("ingresses", summarize_service_or_ingress),
        )

    async def _count_objects(self, path: str) -> int:
        return _count_items(await self._api.get(path, query={"limit": "1"}, accept=METADATA_ONLY))

    async def _describe_largest_data_losses(
        self, collection_path: str, build_loss: Callable[[JsonObject], _Loss | None]
    ) -> tuple[tuple[Loss, ...], int]:
        """The largest losses of one kind, and how many more there are.

        Only a part of the list is in memory at a time.
        """
        largest: list[_Loss] = []
        count = 0
        async for part in self._api.list_pages(collection_path):
            found = [each for each in map(build_loss, part.objects) if each is not None]
            count += len(found)
            largest = sorted([*largest, *found], key=lambda each: (-each[0], each[1]))[
                :_MAX_LISTED_LOSSES
            ]
        return tuple(
            await asyncio.gather(*map(self._describe_loss_with_reclaim_policy, largest))
        ), count - len(largest)

    async def _describe_loss_with_reclaim_policy(self, sized_loss: _Loss) -> Loss:
        """Adds to a PVC's loss whether its volume has the reclaim policy Retain.

        If the volume cannot be read, the loss does not say that the disk is retained.
        """
        _, loss, volume = sized_loss
        if not volume:
            return loss
        try:
            found = await self._live.read_target(
                Target("", "v1", "persistentvolumes", volume), timeout=_TIMEOUT_SECONDS
            )
        except CannotDecideError:
            return loss
        return loss._replace(is_disk_retained=_has_retain_reclaim_policy(found or {}))


def _count_items(page: JsonObject) -> int:
    remaining = get_mapping(page, "metadata").get("remainingItemCount")
    return len(get_list(page, "items")) + (remaining if isinstance(remaining, int) else 0)


def _get_namespace_of_pods_using_target(target: Target, live_object: JsonObject) -> str:
    """The namespace whose pods could use the target; "" if there is none."""
    return (
        target.name
        if target.kind == NAMESPACES
        else target.namespace or get_string(live_object, "spec", "claimRef", "namespace")
    )


def _read_creation_details(target: Target, live_object: JsonObject) -> Json:
    """Read when and by whom the target was created.

    The creator annotation is only trusted for kinds on which the API server enforces it
    (policies/metadata.py).
    """
    labels = get_string_map(live_object, "metadata", "labels")
    annotations = get_string_map(live_object, "metadata", "annotations")
    if target.kind == NAMESPACES:
        creator = annotations.get(ANNOTATION_CREATED_BY, "")
    elif target.kind in CREATOR_TRACKED_KINDS:
        creator = get_creator(target, labels, annotations)
    else:
        creator = ""
    made = {
        "madeAt": get_string(live_object, "metadata", "creationTimestamp"),
        "madeBy": creator.removeprefix(PERSON_PREFIX),
    }
    return {field: value for field, value in made.items() if value}


def _describe_pvc_as_data_loss(pvc: JsonObject) -> _Loss:
    """Describe a PVC as a loss. An unbound PVC has no size and no data."""
    size = "unknown" if is_metadata_only(pvc) else get_string(pvc, "status", "capacity", "storage")
    return (
        parse_quantity_bytes(size),
        Loss(LossKind.CLAIM, get_namespaced_name(pvc), size),
        get_string(pvc, "spec", "volumeName") if size else "",
    )


def _describe_volume_as_data_loss(volume: JsonObject) -> _Loss:
    size, claim = (
        get_string(volume, "spec", "capacity", "storage"),
        get_mapping(volume, "spec", "claimRef"),
    )
    user = f"{get_string(claim, 'namespace')}/{get_string(claim, 'name')}"
    # The API server does not validate the names in a claimRef.
    known = re.fullmatch(r"[-a-z0-9]{1,63}/[-.a-z0-9]{1,253}", user)
    return (
        parse_quantity_bytes(size),
        Loss(
            LossKind.VOLUME,
            get_name(volume),
            size,
            user if known else "",
            _has_retain_reclaim_policy(volume),
        ),
        "",
    )


def _has_retain_reclaim_policy(volume: JsonObject) -> bool:
    """Returns whether the volume's own reclaim policy is Retain.

    A Retain that Countersign has set does not count, because it is temporary.
    """
    if get_string(volume, "spec", "persistentVolumeReclaimPolicy") != RETAIN:
        return False
    return parse_volume(volume).original_policy == RETAIN


def _describe_load_balancer_as_loss(service: JsonObject) -> _Loss | None:
    if get_string(service, "spec", "type") != "LoadBalancer" and not is_metadata_only(service):
        return None
    addresses = [
        get_string(each, "ip") or get_string(each, "hostname")
        for each in get_list(service, "status", "loadBalancer", "ingress")[:2]
    ]
    return (
        len(addresses),
        Loss(LossKind.LOAD_BALANCER, get_namespaced_name(service), addresses=tuple(addresses)),
        "",
    )
