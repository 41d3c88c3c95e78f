"""Finds out who created the objects that a deletion would destroy (step 3 of losses.py).

An agent may delete its own work without approval, but only if nothing of anybody else's goes with
it. This module lists what would be lost, and creators.py finds the creator of each object.
"""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from itertools import chain
from typing import Final, NoReturn
from urllib.parse import quote

from countersign.api.data_owners import DATA_OWNERS, GITOPS_KINDS
from countersign.api.names import LABEL_AGENT
from countersign.api.protected_kinds import (
    CREATOR_TRACKED_KINDS,
    DATA_KINDS,
    NAMESPACES,
    PVCS,
    get_affected_namespace,
)
from countersign.api.types import GroupResource, Losses, Target
from countersign.cache.creators import (
    CreatorFinder,
    has_built_in_owner,
    trim_pvc,
    trim_stateful_set,
)
from countersign.cache.custom_contents import CustomContents, ListSlots
from countersign.cache.discovery import BUILT_IN_API_PATHS, discover_namespaced_kinds
from countersign.cache.owners import find_owned_pvcs, is_ephemeral_pvc, trim_to_ownership_fields
from countersign.cache.targets import ApiTargetReader
from countersign.cache.used_pvcs import WORKLOAD_KINDS, NamespacePvcs
from countersign.decision.own_work import NEVER_OWN
from countersign.kube.api import METADATA_ONLY, Api, ApiError, NotFoundError
from countersign.kube.document import JsonObject, get_name, get_namespace, get_string, get_uid

_UNKNOWN_CREATOR: Final = frozenset({""})

type ObjectsByKind = Mapping[GroupResource, Sequence[JsonObject]]


class _UnlistableKindError(Exception):
    """Some third-party kinds cannot be listed.

    Their aggregated API server or their conversion webhook may be down for days.
    """

    def __init__(self, kinds: Collection[GroupResource]) -> None:
        self.kinds = tuple(sorted(map(str, kinds)))
        super().__init__(self.kinds)


def says_nothing_about_kind(error: ApiError) -> bool:
    """Whether it is a timeout or a throttled request, after which the requester can retry."""
    return error.status in (0, HTTPStatus.TOO_MANY_REQUESTS)


def _raise_for_third_party_kind(kind: GroupResource, error: ApiError) -> NoReturn:
    """Raise _UnlistableKindError, or the error itself if it says nothing about the kind."""
    if says_nothing_about_kind(error):
        raise error
    raise _UnlistableKindError([kind]) from error


def _may_be_of_others(kind: GroupResource, workload: JsonObject) -> bool:
    """Pods, Jobs and ReplicaSets record no creator, so those of a workload or an agent are left out.

    An agent gains nothing by labelling somebody else's, since it may delete these kinds anyway.
    """
    is_from_agent = get_string(workload, "metadata", "labels", LABEL_AGENT)
    return kind in CREATOR_TRACKED_KINDS or not (is_from_agent or has_built_in_owner(workload))


class LossCreatorReader:
    def __init__(self, api: Api, reader: ApiTargetReader, *, with_mounts: bool) -> None:
        """With `with_mounts`, whoever created a workload that mounts a lost PVC counts too."""
        self._with_mounts = with_mounts
        self._api = api
        self._reader = reader
        self._list_slots = ListSlots()

    async def add_creators_if_readable(
        self,
        target: Target,
        losses: Losses,
        owned: ObjectsByKind,
        timeout: float,
        extra_kinds: Collection[GroupResource],
        exempt: Collection[str],
    ) -> Losses:
        """The losses, together with the creators of the lost objects.

        If our ClusterRole does not allow listing a kind, as when it is still that of the previous
        release, or a third-party kind cannot be listed, the creators count as unknown, and
        reviewers can still approve.

        Raises the other errors of `_add_creators`.
        """
        unknown = replace(losses, creators=_UNKNOWN_CREATOR, data_creators=_UNKNOWN_CREATOR)
        try:
            return await self._add_creators(target, losses, owned, timeout, extra_kinds, exempt)
        except _UnlistableKindError as error:
            return replace(unknown, unlistable_kinds=error.kinds)
        except ApiError as error:
            if error.status != HTTPStatus.FORBIDDEN:
                raise
            return unknown

    async def _add_creators(
        self,
        target: Target,
        losses: Losses,
        owned: ObjectsByKind,
        timeout: float,
        extra_kinds: Collection[GroupResource],
        exempt: Collection[str],
    ) -> Losses:
        """The losses, together with who created the objects that are lost.

        Those are the lost PVCs and the `owned` objects, or the contents of a namespace. If one of
        the objects can never be own work, all creators count as unknown.

        Raises ApiError, MalformedObjectError, CannotDecideError, _UnlistableKindError.
        """
        namespace = get_affected_namespace(target)
        if not namespace:
            return losses  # Countersign does not record who creates a cluster-scoped object.
        lost_pvc_names = {target.name} if target.kind == PVCS else set(losses.pvcs)
        if not lost_pvc_names and not losses.workloads and target.kind != NAMESPACES:
            return replace(losses, creators=frozenset(), data_creators=frozenset())

        # 1. List the PVCs, and the StatefulSets on whose behalf a controller may have created them.
        within = f"/namespaces/{quote(namespace, safe='')}"
        pvcs = await self._reader.list_objects(
            f"/api/v1{within}/persistentvolumeclaims", trim_pvc, timeout
        )
        stateful_sets = await self._reader.list_objects(
            f"/apis/apps/v1{within}/statefulsets", trim_stateful_set, timeout
        )

        # 2. With a namespace, everything in it is lost. Temporary PVCs, as of Jobs, do not matter.
        contents = owned
        if target.kind == NAMESPACES:
            lost_pvc_names = {get_name(pvc) for pvc in pvcs if not is_ephemeral_pvc(pvc)}
            kinds = {*CREATOR_TRACKED_KINDS, *extra_kinds} - {PVCS}
            contents = await self._list_namespace_contents(within, kinds, timeout)
        name = await self._find_object_never_own_work(
            target, contents, pvcs, extra_kinds, exempt, timeout
        )
        if name:
            return replace(
                losses,
                creators=_UNKNOWN_CREATOR,
                data_creators=_UNKNOWN_CREATOR,
                examples=((NEVER_OWN, name),),
            )

        # 3. Find the creators of all that is lost, and separately of the objects that own data.
        objects = []
        data_objects = []
        for kind, documents in contents.items():
            for document in documents:
                objects.append((kind, document))
                if kind in DATA_KINDS:
                    data_objects.append((kind, document))
        lost_pvcs = [pvc for pvc in pvcs if get_name(pvc) in lost_pvc_names]
        read_volume = partial(self._reader.read_partial, timeout=timeout)
        resolver = self._reader.create_owner_resolver(timeout)
        finder = CreatorFinder(resolver, read_volume, stateful_sets)
        creators = await finder.find_creators(objects, lost_pvcs)
        data_creators = await finder.find_creators(data_objects, [])
        mounting = await self._list_mounting_workloads(within, lost_pvcs, timeout)
        users = await finder.find_creators(mounting, [])
        return replace(
            losses,
            creators=frozenset({*creators, *users}),
            data_creators=frozenset(data_creators),
            examples=tuple(creators.items()),
            creator_sources=frozenset(finder.sources),
        )

    async def _list_mounting_workloads(
        self, within: str, pvcs: Sequence[JsonObject], timeout: float
    ) -> list[tuple[GroupResource, JsonObject]]:
        """The workloads that would lose their data with these PVCs.

        Raises ApiError, MalformedObjectError.
        """
        if not (self._with_mounts and pvcs):
            return []
        lost = NamespacePvcs()
        for pvc in pvcs:
            lost.add(pvc)

        def trim(workload: JsonObject) -> JsonObject:
            return trim_to_ownership_fields(workload) if any(lost.find_used_by(workload)) else {}

        async def list_kind(kind: GroupResource) -> list[tuple[GroupResource, JsonObject]]:
            path = f"{BUILT_IN_API_PATHS[kind.group]}{within}/{kind.resource}"
            found = filter(None, await self._reader.list_objects(path, trim, timeout))
            return [(kind, workload) for workload in found if _may_be_of_others(kind, workload)]

        return list(chain.from_iterable(await asyncio.gather(*map(list_kind, WORKLOAD_KINDS))))

    async def _list_namespace_contents(
        self, within: str, kinds: Collection[GroupResource], timeout: float
    ) -> ObjectsByKind:
        """The objects of these kinds `within` a namespace, which is given as `/namespaces/NAME`.

        Raises ApiError, MalformedObjectError, _UnlistableKindError.
        """

        async def list_objects_of_kind(kind: GroupResource, api_root: str) -> list[JsonObject]:
            try:
                return await self._reader.list_objects(
                    f"{api_root}{within}/{kind.resource}",
                    trim_to_ownership_fields,
                    timeout,
                    accept=METADATA_ONLY,
                )
            except ApiError as error:
                if kind.group not in BUILT_IN_API_PATHS:
                    _raise_for_third_party_kind(kind, error)
                # An environment may list cluster-scoped kinds, which no namespace contains.
                if isinstance(error, NotFoundError) and kind not in CREATOR_TRACKED_KINDS:
                    return []
                raise

        served = await discover_namespaced_kinds(self._api, kinds, timeout=timeout)
        for failed_kind, failure in served.errors.items():
            _raise_for_third_party_kind(failed_kind, failure)
        found = await asyncio.gather(
            *(list_objects_of_kind(kind, root) for kind, root in served.paths.items())
        )
        return dict(zip(served.paths, found, strict=True))

    async def _find_object_never_own_work(
        self,
        target: Target,
        contents: ObjectsByKind,
        pvcs: Sequence[JsonObject],
        extra_kinds: Collection[GroupResource],
        exempt: Collection[str],
        timeout: float,
    ) -> str:
        """The name of an object that can never be own work (decision/own_work.py), or "".

        Such an object keeps its namespace and owners from being own work. Raises ApiError,
        MalformedObjectError, CannotDecideError, _UnlistableKindError.
        """
        resolver = self._reader.create_owner_resolver(timeout)
        for kind, objects in contents.items():
            for each in objects:
                if kind in GITOPS_KINDS or kind in extra_kinds:
                    return get_name(each)
                if kind in DATA_OWNERS:
                    owner = Target(
                        kind.group,
                        "",
                        kind.resource,
                        get_name(each),
                        get_namespace(each),
                        get_uid(each),
                    )
                    losses = await find_owned_pvcs(owner, (), pvcs, resolver)
                    if losses.volumes is None:  # Its data may be somewhere other than in PVCs.
                        return get_name(each)
        if target.kind != NAMESPACES:
            return ""
        # A kind that hangs must leave time to open a change request, or nobody could approve.
        custom = CustomContents(self._api, target.name, exempt, slots=self._list_slots)
        await custom.search(timeout / 2)
        if custom.unread and not custom.names:
            raise _UnlistableKindError(custom.unread)
        return min(map(min, custom.names.values()), default="")
