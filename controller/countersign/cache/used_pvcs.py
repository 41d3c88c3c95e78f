"""Finds the PVCs that the workloads of a custom resource use.

Its operator may delete them in a finalizer, whoever owns them. We do not predict which operators
do, so an approval retains all these disks (docs/reference/retained-volumes.md).

The webhook waits until the operator has retained them. So the operator must find every PVC that the
webhook finds, although their permissions differ.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final
from urllib.parse import quote

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.pod_kinds import BUILT_IN_POD_KINDS
from countersign.api.protected_kinds import KINDS
from countersign.api.types import GroupResource, Target
from countersign.cache.discovery import BUILT_IN_API_PATHS
from countersign.cache.owners import OwnerResolver, trim_to_followed_owners
from countersign.cache.workload_owners import ReadTarget
from countersign.kube.api import Api
from countersign.kube.document import (
    JsonObject,
    get_alteration,
    get_list,
    get_mapping,
    get_name,
    get_namespace,
    get_owner_uids,
    get_string,
    get_uid,
)
from countersign.kube.errors import ForbiddenKindError

WORKLOAD_KINDS: Final = tuple(
    GroupResource(group, resource)
    for group, resources in BUILT_IN_POD_KINDS.items()
    for resource in resources
    if resource != "podtemplates"
)
"""A third-party kind that runs pods is found through these pods."""


class NamespacePvcs:
    """The UIDs of one namespace's PVCs, by the names that a workload can give."""

    def __init__(self) -> None:
        self._by_name: dict[str, str] = {}
        self._by_template: defaultdict[str, list[str]] = defaultdict(list)

    def add(self, pvc: JsonObject) -> None:
        self._by_name[get_name(pvc)] = get_uid(pvc)
        stem, _, ordinal = get_name(pvc).rpartition("-")
        if ordinal.isdecimal():
            self._by_template[stem].append(get_uid(pvc))

    def find_used_by(self, workload: JsonObject) -> Iterator[str]:
        """A claim template counts with any ordinal, since a scale-down leaves its PVCs behind."""
        if get_alteration(workload):  # Its volumes may be among the parts that could not be read.
            yield from self._by_name.values()
            return
        spec = get_mapping(workload, "spec")
        for template in get_list(spec, "volumeClaimTemplates"):
            yield from self._by_template.get(f"{get_name(template)}-{get_name(workload)}", ())
        spec = get_mapping(spec, "jobTemplate", "spec") or spec
        pod = get_mapping(spec, "template", "spec") or spec
        for volume in get_list(pod, "volumes"):
            if uid := self._by_name.get(get_string(volume, "persistentVolumeClaim", "claimName")):
                yield uid


async def find_used_pvcs(
    api: Api, read: ReadTarget, target: Target, pvcs: Iterable[JsonObject], timeout: float
) -> dict[str, bool]:
    """The UIDs of those `pvcs` that a workload uses which the target owns, directly or not.

    An owner that cannot be read may count as the target, so each UID maps to whether it is
    certain. Raises ApiError, MalformedObjectError.
    """
    by_namespace: defaultdict[str, NamespacePvcs] = defaultdict(NamespacePvcs)
    for pvc in pvcs:
        by_namespace[get_namespace(pvc)].add(pvc)
    if not by_namespace:
        return {}
    resolver = _create_resolver(api, read)
    within = f"/namespaces/{quote(target.namespace, safe='')}" if target.namespace else ""
    used: dict[str, bool] = {}
    for kind in WORKLOAD_KINDS:
        path = f"{BUILT_IN_API_PATHS[kind.group]}{within}/{kind.resource}"
        async for page in api.list_pages(path, timeout=timeout):
            for workload in page.objects:
                mounted = by_namespace[get_namespace(workload)].find_used_by(workload)
                if not (uids := [uid for uid in mounted if not used.get(uid)]):
                    continue
                belongs = await _belongs_to(target, workload, resolver)
                if belongs is not False:
                    used |= dict.fromkeys(uids, bool(belongs))
    return used


async def _belongs_to(target: Target, workload: JsonObject, resolver: OwnerResolver) -> bool | None:
    """None if that is only assumed, because an owner cannot be read."""
    if target.uid in get_owner_uids(workload):
        return True
    chain = await resolver.find_owners(trim_to_followed_owners(workload))
    if any(owner.uid == target.uid for owner in chain.owners):
        return True
    return None if chain.is_assumed_to_reach(target) else False


def _create_resolver(api: Api, read: ReadTarget) -> OwnerResolver:
    """It reads no built-in kind, such as a FlowSchema, that only the operator may read."""

    async def read_owner(owner: Target) -> JsonObject | None:
        is_shared = owner.kind in KINDS or owner.kind in WORKLOAD_KINDS
        if owner.group in BUILT_IN_GROUPS and not is_shared:
            raise ForbiddenKindError(f"the webhook may not read {owner.kind}.")
        return await read(owner)

    return OwnerResolver(api, read_owner)
