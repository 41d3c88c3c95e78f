"""Finds out what a deletion would destroy: how many objects, the names and sizes of its data, and
whether it is in use.

Reviewers read this in the status of a change request, so they need no rights in the namespace.
"""

import asyncio
import logging
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Final, TypeVar

from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_AGENT, PERSON
from countersign.api.outcomes import Use
from countersign.api.protected_kinds import (
    NAMESPACES,
    NOTED,
    RUNNING,
    SERVICES,
    SETTINGS,
    fixed_losses,
)
from countersign.api.quantity import bytes_in
from countersign.api.status_types import Loss, LossKind, LossList
from countersign.api.types import ChangeRequest, Losses, ProtectFrom, Target
from countersign.cache.views import LiveLook
from countersign.decision.own_work import maker
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import METADATA_ONLY, Api
from countersign.kube.document import (
    Json,
    JsonObject,
    full_name_of,
    items,
    mapping,
    name_of,
    strings,
    text,
    uid_of,
)
from countersign.kube.errors import CountersignError, UnableError
from countersign.kube.times import render_time
from countersign.operator.change_request.labels import (
    LabelHistory,
    describe_label_changes,
    select_labels,
)
from countersign.operator.change_request.usage import (
    Surroundings,
    Usage,
    door_of,
    of_a_cron_job,
    of_a_route,
    runner_of,
)

T = TypeVar("T")

_log = logging.getLogger(__name__)

_COUNTED: Final[Mapping[str, str]] = {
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
_RUNNERS: Final = {
    "pods": "pod",
    "deployments": "Deployment",
    "statefulsets": "StatefulSet",
    "daemonsets": "DaemonSet",
    "cronjobs": "CronJob",
}
# The API server checks neither a volume's claim nor the Secrets of a pod.
_NAME: Final = re.compile(r"[a-z0-9][-.a-z0-9]{0,252}")
_MOST_SECRETS: Final = 8
_MAX_OBJECT_NAMES: Final = 5
_MOST_NAMED: Final = 10  # claims, and the same number of load balancers
_SECONDS: Final = 10.0

_Loss = tuple[float, Loss, str]
"""The size to sort by, the loss, and the name of the claim's volume."""


class ApiImpact:
    """Each method that reads the cluster raises CountersignError, except `review`."""

    def __init__(self, api: Api, live: LiveLook, label_history: LabelHistory | None = None) -> None:
        self._api = api
        self._live = live
        self._label_history = label_history

    async def count(self, target: Target) -> Mapping[str, int]:
        """The number of objects that go with a target and can be rebuilt, by kind.

        One small page is enough, since the API server counts the rest (`remainingItemCount`).
        """
        if target.kind != NAMESPACES:
            return {}
        counts = await asyncio.gather(
            *(
                self._count(f"{root}/namespaces/{target.name}/{kind}")
                for kind, root in _COUNTED.items()
            )
        )
        return {kind: count for kind, count in zip(_COUNTED, counts, strict=True) if count}

    async def losses(self, target: Target) -> LossList:
        """The data that would be lost for good, by name and size.

        The largest comes first, so that an agent cannot hide a volume behind many new claims.
        """
        fixed = fixed_losses(target)
        if fixed is not None:
            live = await self._live.target(target, timeout=_SECONDS) if fixed != Losses() else None
            if live is None:
                return LossList()
            return LossList(
                (await self._with_policy((_claim if target.namespace else _volume)(live)),)
            )
        if target.kind == NAMESPACES:
            path = f"/api/v1/namespaces/{target.name}"
            claims, more_claims = await self._largest(f"{path}/persistentvolumeclaims", _claim)
            balancers, more_balancers = await self._largest(f"{path}/services", _load_balancer)
            return LossList((*claims, *balancers), more_claims, more_balancers)
        if target.kind == SERVICES:
            balancer = _load_balancer(await self._live.target(target, timeout=_SECONDS) or {})
            return LossList((balancer[1],) if balancer else ())
        going = (await self._live.losses(target, timeout=_SECONDS)).claims
        if not going:
            return LossList()
        path = f"/api/v1/namespaces/{target.namespace}" if target.namespace else "/api/v1"
        named = frozenset(
            going if not target.namespace else (f"{target.namespace}/{claim}" for claim in going)
        )
        claims, more_claims = await self._largest(
            f"{path}/persistentvolumeclaims",
            lambda claim: _claim(claim) if full_name_of(claim) in named else None,
        )
        return LossList(claims, more_claims)

    async def review(self, request: ChangeRequest, snapshot: Snapshot, now: datetime) -> JsonObject:
        """The field `review` of the status.

        What cannot be read is left out, and reviewers read "not known".
        """
        target = request.target
        holding = [
            snapshot.environments[name]
            for name in request.environments
            if name in snapshot.environments
        ]
        found: Json = {"at": render_time(now)}
        if target.kind in SETTINGS:
            return found
        found["protectedFromPeople"] = any(
            each.protect_from is not ProtectFrom.AGENTS for each in holding
        )
        live = await self._read_object(target)
        if live is not None and target.uid and uid_of(live) != target.uid:
            live = None
        found |= await self._read_labels(target, live)
        if live is None or not (request.operation == "DELETE" or request.is_stop):
            return found
        found |= _made(target, live)
        try:
            around = await self._surroundings(_place(target, live))
            usage = await self._usage(target, live, around)
            if target.kind == NAMESPACES:
                used = {name for each in around.runners for name in each.secrets}
                found["secrets"] = sorted(filter(_NAME.fullmatch, used))[:_MOST_SECRETS]
                found["objectNames"] = await self._read_object_names(target.name, around)
        except CountersignError as error:
            _log.warning("reading whether %s is in use failed: %s", target.name, error)
            return found
        return {**found, "use": usage.use.value, "inUse": usage.words}

    async def _read_object(self, target: Target) -> JsonObject | None:
        """For access to an object, such as `pods/exec`, the object. None if it cannot be read."""
        whole = replace(target, resource=target.resource.partition("/")[0])
        if target.is_access and whole.resource not in _RUNNERS:  # the operator has no permission
            return None
        try:
            return await self._live.target(whole, timeout=_SECONDS)
        except CountersignError as error:
            _log.warning("reading %s failed: %s", target.name, error)
            return None

    async def _read_labels(self, target: Target, live: JsonObject | None) -> Json:
        """The labels of the target and its namespace, and what agents have changed in them."""
        name = _place(target, live or {})
        namespace = (
            await self._read_object(Target("", "v1", "namespaces", name))
            if target.kind != NAMESPACES and _NAME.fullmatch(name)
            else None
        )
        found: Json = {}
        if live is not None:
            found["labels"] = select_labels(live)
            if agent := text(live, "metadata", "labels", LABEL_AGENT):
                found["modifiedBy"] = agent
        if namespace is not None:
            found["namespaceLabels"] = select_labels(namespace)
        if self._label_history is None:
            return found
        # The history files a PersistentVolume under no namespace.
        homes: dict[str, list[str]] = {}
        for home, each in ((_place(target, {}), live), (name, namespace)):
            if each is not None:
                homes.setdefault(home, []).append(uid_of(each))
        try:
            writes = [
                write
                for home, uids in homes.items()
                for write in await self._label_history(home, uids)
            ]
        except CountersignError as error:
            _log.warning("reading the label history of %s failed: %s", target.name, error)
            return found
        return {**found, "labelChanges": describe_label_changes(writes, live, namespace)}

    async def _read_object_names(self, namespace: str, around: Surroundings) -> Json:
        names = {
            resource: [each.name for each in around.runners if each.kind == kind]
            for resource, kind in _RUNNERS.items()
        }
        names["services"] = [each.name for each in around.services]
        names["ingresses"] = [each.name for each in around.ingresses]
        for resource in ("configmaps", "jobs"):
            page = await self._api.get(
                f"{_COUNTED[resource]}/namespaces/{namespace}/{resource}",
                query={"limit": str(_MAX_OBJECT_NAMES)},
                accept=METADATA_ONLY,
            )
            names[resource] = [name_of(each) for each in items(page, "items")]
        return {resource: found[:_MAX_OBJECT_NAMES] for resource, found in names.items() if found}

    async def _usage(self, target: Target, live: JsonObject, around: Surroundings) -> Usage:
        match target.group, target.resource:
            case "", "namespaces":
                usage = around.namespace()
            case "", "persistentvolumeclaims":
                usage = around.claims([target.name])
            case "", "persistentvolumes":
                is_bound = text(live, "status", "phase") == "Bound"
                usage = (
                    around.claims([text(live, "spec", "claimRef", "name")])
                    if is_bound
                    else Usage(Use.UNUSED, "not bound to a PersistentVolumeClaim")
                )
            case "", "services":
                usage = around.service(door_of(live))
            case "", "secrets":
                usage = around.secret(target.name)
            case "apps", "deployments" | "statefulsets" | "daemonsets":
                usage = around.workload(_RUNNERS[target.resource], target.name)
            case "batch", "cronjobs":
                usage = of_a_cron_job(live)
            case _ if target.kind in RUNNING:
                usage = of_a_route(live)
            case _:  # of other projects' kinds we only see the claims
                going = (
                    (await self._live.losses(target, timeout=_SECONDS)).claims
                    if target.namespace
                    else ()
                )
                usage = (
                    mounted
                    if (mounted := around.claims(going)).use is Use.MOUNTED
                    else Usage(Use.UNKNOWN)
                )
        return usage

    async def _surroundings(self, namespace: str) -> Surroundings:
        """Only the few fields that count stay in memory."""

        async def read(plural: str, short: Callable[[JsonObject], T]) -> list[T]:
            path = f"{_COUNTED[plural]}/namespaces/{namespace}/{plural}"
            return [short(each) async for part in self._api.parts(path) for each in part.objects]

        if not _NAME.fullmatch(namespace):
            return Surroundings((), (), ())
        runners = [
            each
            for plural, kind in _RUNNERS.items()
            for each in await read(plural, partial(runner_of, kind))
        ]
        return Surroundings(
            runners, await read("services", door_of), await read("ingresses", door_of)
        )

    async def _count(self, path: str) -> int:
        page = await self._api.get(path, query={"limit": "1"}, accept=METADATA_ONLY)
        remaining = mapping(page, "metadata").get("remainingItemCount")
        return len(items(page, "items")) + (remaining if isinstance(remaining, int) else 0)

    async def _largest(
        self, path: str, loss: Callable[[JsonObject], _Loss | None]
    ) -> tuple[tuple[Loss, ...], int]:
        """The largest losses of one kind, and how many more there are.

        Only a part of the list is in memory at a time.
        """
        largest: list[_Loss] = []
        count = 0
        async for part in self._api.parts(path):
            found = [each for each in map(loss, part.objects) if each is not None]
            count += len(found)
            largest = sorted([*largest, *found], key=lambda each: (-each[0], each[1]))[:_MOST_NAMED]
        return tuple(await asyncio.gather(*map(self._with_policy, largest))), count - len(largest)

    async def _with_policy(self, entry: _Loss) -> Loss:
        """The loss says that the disk stays only if the volume can be read."""
        _, loss, volume = entry
        if not volume:
            return loss
        try:
            found = await self._live.target(
                Target("", "v1", "persistentvolumes", volume), timeout=_SECONDS
            )
        except UnableError:
            return loss
        return loss._replace(is_disk_retained=_is_retained(found or {}))


def _place(target: Target, live: JsonObject) -> str:
    """The namespace whose pods could use the target; "" if there is none."""
    return (
        target.name
        if target.kind == NAMESPACES
        else target.namespace or text(live, "spec", "claimRef", "namespace")
    )


def _made(target: Target, live: JsonObject) -> Json:
    """The note about the creator counts only where the API server checks it
    (policies/makers.py).
    """
    labels, notes = strings(live, "metadata", "labels"), strings(live, "metadata", "annotations")
    by = (
        notes.get(ANNOTATION_CREATED_BY, "")
        if target.kind == NAMESPACES
        else maker(labels, notes)
        if target.kind in NOTED
        else ""
    )
    made = {
        "madeAt": text(live, "metadata", "creationTimestamp"),
        "madeBy": by.removeprefix(PERSON),
    }
    return {field: value for field, value in made.items() if value}


def _claim(claim: JsonObject) -> _Loss:
    """A claim without a volume has no size, and no data."""
    size = text(claim, "status", "capacity", "storage")
    return (
        bytes_in(size),
        Loss(LossKind.CLAIM, full_name_of(claim), size),
        text(claim, "spec", "volumeName") if size else "",
    )


def _volume(volume: JsonObject) -> _Loss:
    size, claim = text(volume, "spec", "capacity", "storage"), mapping(volume, "spec", "claimRef")
    user = f"{text(claim, 'namespace')}/{text(claim, 'name')}"
    # The API server does not check these names.
    known = re.fullmatch(r"[-a-z0-9]{1,63}/[-.a-z0-9]{1,253}", user)
    return (
        bytes_in(size),
        Loss(LossKind.VOLUME, name_of(volume), size, user if known else "", _is_retained(volume)),
        "",
    )


def _is_retained(volume: JsonObject) -> bool:
    return text(volume, "spec", "persistentVolumeReclaimPolicy") == "Retain"


def _load_balancer(service: JsonObject) -> _Loss | None:
    if text(service, "spec", "type") != "LoadBalancer":
        return None
    addresses = [
        text(each, "ip") or text(each, "hostname")
        for each in items(service, "status", "loadBalancer", "ingress")[:2]
    ]
    return (
        len(addresses),
        Loss(LossKind.LOAD_BALANCER, full_name_of(service), addresses=tuple(addresses)),
        "",
    )
