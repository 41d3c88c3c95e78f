"""Finds out what a deletion would destroy.

A deletion's losses are found in up to three steps:

1. For a namespace, count the PVCs and load balancers in it. For another target, count the PVCs that
   it owns, and a Service's own load balancer. Nothing is counted for a kind with *fixed losses*,
   which are the same for every object: deleting a PVC, for example, always loses one volume.
2. If `may_have_dependents`, find the other protected objects that it owns.
3. If the deletion may be own work, find out who created what would be lost (loss_creators.py).

An approval also retains the disks that a custom resource's workloads use (used_pvcs.py). These are
not among the losses, whose numbers reviewers sign.
"""

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import replace
from functools import partial
from urllib.parse import quote

from countersign.api.dependents import Dependent, Dependents
from countersign.api.protected_kinds import (
    CREATOR_TRACKED_KINDS,
    FOLLOWED_KINDS,
    NAMESPACES,
    PVCS,
    SERVICES,
    get_fixed_losses,
    may_have_dependents,
)
from countersign.api.types import GroupResource, Losses, Mode, OwnedWorkload, Target
from countersign.cache.discovery import discover_namespaced_kinds
from countersign.cache.loss_creators import (
    LossCreatorReader,
    ObjectsByKind,
    says_nothing_about_kind,
)
from countersign.cache.owners import (
    build_pvc_dependent,
    find_owned_pvcs,
    is_ephemeral_pvc,
    trim_to_ownership_fields,
)
from countersign.cache.shared_reads import SharedReads
from countersign.cache.targets import ApiTargetReader, build_namespace_path, build_pvcs_path
from countersign.cache.workload_owners import find_owned_workloads
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import METADATA_ONLY, Api, ApiError
from countersign.kube.document import JsonObject, get_string, get_uid, is_metadata_only
from countersign.kube.errors import CannotDecideError, MalformedObjectError

type _Candidates = tuple[Mapping[GroupResource, str], ObjectsByKind]
"""By kind, the path of its API, and the metadata of its objects."""


class LossCounter:
    def __init__(self, api: Api, reader: ApiTargetReader, *, with_dependents: bool) -> None:
        """Without `with_dependents`, step 2 and the PVCs' mounts are left out.

        Only decisions need them.
        """
        self._api = api
        self._reader = reader
        self._with_dependents = with_dependents
        self._shared_candidates = SharedReads[_Candidates]()
        self._creators = LossCreatorReader(api, reader, with_mounts=with_dependents)

    async def compute_losses(
        self,
        target: Target,
        timeout: float,
        *,
        with_creators: bool = False,
        allow_stale: bool = False,
        extra_kinds: Collection[GroupResource] = (),
        exempt: Collection[str] = (),
    ) -> Losses:
        """Take the three steps that this module describes. Raises CannotDecideError.

        With `allow_stale`, the API server may count from its own cache. `extra_kinds` is the result
        of `get_extra_protected_kinds`, and `exempt` is the Helm value `exemptFinalizers`.
        """
        fixed = get_fixed_losses(target)
        try:
            async with asyncio.timeout(timeout):
                if fixed is not None:
                    losses = fixed
                elif target.kind == NAMESPACES:
                    losses = await self._count_in_namespace(target.name, timeout, allow_stale)
                else:
                    losses = await self.count_owned(target, timeout, allow_stale)
                owned: ObjectsByKind = {}
                if self._with_dependents and may_have_dependents(target):
                    losses, owned = await self._add_dependents(target, losses, timeout)
                if with_creators:
                    losses = await self._creators.add_creators_if_readable(
                        target, losses, owned, timeout, extra_kinds, exempt
                    )
                return losses
        except TimeoutError as error:
            raise CannotDecideError("counting the losses took too long.") from error
        except (ApiError, MalformedObjectError) as error:
            raise CannotDecideError(f"counting the losses failed ({error}).") from error

    async def _count_in_namespace(
        self, namespace: str, timeout: float, allow_stale: bool
    ) -> Losses:
        """Counts a namespace's PVCs and load balancers, and lists the PVCs as its dependents.

        Temporary PVCs are only counted, or each run of a Job would need a new approval.
        Raises ApiError, MalformedObjectError.
        """
        path = build_namespace_path(namespace)
        pvcs, balancers = await asyncio.gather(
            self._reader.list_objects(
                f"{path}/persistentvolumeclaims",
                trim_to_ownership_fields,
                timeout,
                accept=METADATA_ONLY,
                allow_stale=allow_stale,
            ),
            self._reader.list_objects(
                f"{path}/services", _is_load_balancer, timeout, allow_stale=allow_stale
            ),
        )
        lasting = tuple(build_pvc_dependent(pvc) for pvc in pvcs if not is_ephemeral_pvc(pvc))
        return Losses(len(pvcs), sum(balancers), dependents=Dependents(lasting))

    async def count_owned(self, target: Target, timeout: float, allow_stale: bool) -> Losses:
        """Counts the PVCs that the target owns, and a Service's load balancer.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """

        async def list_metadata(path: str) -> list[JsonObject]:
            return await self._reader.list_objects(
                path,
                trim_to_ownership_fields,
                timeout,
                accept=METADATA_ONLY,
                allow_stale=allow_stale,
            )

        pvcs = await list_metadata(build_pvcs_path(target.namespace))
        namespaces = []
        if not target.namespace:
            namespaces = await list_metadata("/api/v1/namespaces")
        losses = await find_owned_pvcs(
            target, namespaces, pvcs, self._reader.create_owner_resolver(timeout)
        )
        if target.kind == SERVICES:
            service = await self._reader.read_partial(target, timeout=timeout)
            if _is_load_balancer(service):
                return replace(losses, load_balancers=1)
        return losses

    async def _add_dependents(
        self, target: Target, losses: Losses, timeout: float
    ) -> tuple[Losses, ObjectsByKind]:
        """The losses with what the target owns besides PVCs, and the metadata of those objects.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """
        # Helm deletes all objects of a kind at once, and each needs the same lists.
        list_all = partial(self._list_candidates, target.namespace, timeout)
        paths, candidates = await self._shared_candidates.join(target.namespace, list_all)
        read = partial(self._reader.read_partial, timeout=timeout)
        pvcs = losses.dependents or Dependents()
        pvc_uids = [each.uid for each in pvcs.listed]
        workloads = await find_owned_workloads(self._api, read, target, candidates, pvc_uids)

        found = [_build_dependent(each, paths[each.kind]) for each in workloads]
        dependents = Dependents((*found, *pvcs.listed))
        uids = {each.uid for each in workloads}
        owned = {
            kind: [each for each in listed if get_uid(each) in uids]
            for kind, listed in candidates.items()
        }
        return replace(losses, workloads=workloads, dependents=dependents), owned

    async def _list_candidates(self, namespace: str, timeout: float) -> _Candidates:
        """Lists what an object in this namespace could own. Raises ApiError, MalformedObjectError."""
        within = f"/namespaces/{quote(namespace, safe='')}" if namespace else ""
        served = await discover_namespaced_kinds(
            self._api, CREATOR_TRACKED_KINDS - {PVCS}, timeout=timeout
        )
        for error in served.errors.values():
            if says_nothing_about_kind(error):
                raise error

        async def list_kind(kind: GroupResource) -> list[JsonObject]:
            path = f"{served.paths[kind]}{within}/{kind.resource}"
            try:
                return await self._reader.list_objects(
                    path, trim_to_ownership_fields, timeout, accept=METADATA_ONLY
                )
            except ApiError as error:
                if kind in FOLLOWED_KINDS or says_nothing_about_kind(error):
                    raise
                return []  # One broken operator must not block all deletions for days.

        kinds = sorted(served.paths, key=str)
        listed = await asyncio.gather(*map(list_kind, kinds))
        return served.paths, dict(zip(kinds, listed, strict=True))


def get_extra_protected_kinds(snapshot: Snapshot, target: Target) -> frozenset[GroupResource]:
    """For a namespace, the kinds that its enforcing environments list under `resources`."""
    if target.kind != NAMESPACES:
        return frozenset()
    namespace = snapshot.namespaces.get(target.name)
    kinds: set[GroupResource] = set()
    for environment in snapshot.environments.values():
        if environment.mode is not Mode.ENFORCE:
            continue
        # Any environment may cover a namespace that is not in the cache yet.
        if namespace is None or environment.covers_namespace(target.name, namespace.labels):
            kinds.update(environment.resources)
    return frozenset(kinds)


def _build_dependent(owned: OwnedWorkload, api_root: str) -> Dependent:
    version = api_root.rpartition("/")[2]
    kind = owned.kind
    return Dependent(kind.group, version, kind.resource, owned.name, owned.namespace, owned.uid)


def _is_load_balancer(service: JsonObject | None) -> bool:
    return get_string(service, "spec", "type") == "LoadBalancer" or is_metadata_only(service)
