"""Reads the target of a change from the API server, and what its deletion would destroy.

A deletion's losses are found in up to three steps:

1. For a namespace, count the PVCs and load balancers in it. For another target, count the PVCs that
   it owns, and a Service's own load balancer. Nothing is counted for a kind with *fixed losses*,
   which are the same for every object: deleting a PVC, for example, always loses one volume.
2. If `may_have_dependents`, find the other protected objects that it owns.
3. If the deletion may be own work, find out who created what would be lost.

An approval also retains the disks that a custom resource's workloads use (used_pvcs.py). These are
not among the losses, whose numbers reviewers sign.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, NoReturn, TypeAlias, TypeVar
from urllib.parse import quote

from countersign.api.data_owners import DATA_OWNERS, GITOPS_KINDS
from countersign.api.dependents import Dependent, Dependents
from countersign.api.deployers import (
    CONSUMERS,
    FluxSourceConsumer,
    find_flux_objects_deploying_source,
    parse_flux_consumer,
)
from countersign.api.names import GROUP, LABEL_KEPT
from countersign.api.protected_kinds import (
    CREATOR_TRACKED_KINDS,
    DATA_KINDS,
    FOLLOWED_KINDS,
    NAMESPACES,
    PVCS,
    SERVICES,
    get_affected_namespace,
    get_fixed_losses,
    may_have_dependents,
    may_have_operator,
    must_count_losses,
)
from countersign.api.retained_volumes import RETAIN
from countersign.api.types import GroupResource, Losses, Mode, OwnedWorkload, Target
from countersign.cache.creators import CreatorFinder, trim_stateful_set
from countersign.cache.custom_contents import CustomContents, ListSlots
from countersign.cache.discovery import (
    BUILT_IN_API_PATHS,
    discover_api_paths,
    discover_namespaced_kinds,
)
from countersign.cache.owners import (
    OwnerResolver,
    find_owned_pvcs,
    is_ephemeral_pvc,
    trim_to_ownership_fields,
)
from countersign.cache.used_pvcs import find_used_pvcs
from countersign.cache.views import PvcsAtRisk
from countersign.cache.workload_owners import create_workload_owner_resolver, find_owned_workloads
from countersign.decision.own_work import NEVER_OWN
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import (
    METADATA_ONLY,
    Api,
    ApiError,
    NotFoundError,
    parse_list_page,
)
from countersign.kube.document import (
    JsonObject,
    get_name,
    get_namespace,
    get_namespaced_name,
    get_string,
    get_uid,
    is_metadata_only,
    require_contents,
)
from countersign.kube.errors import CannotDecideError, ForbiddenKindError, MalformedObjectError

_MAX_PARALLEL_READS: Final = 50  # The number of PersistentVolumes to read concurrently
_APPLICATIONS: Final = GroupResource("argoproj.io", "applications")
_MAX_LABEL_LENGTH: Final = 63
_FORBIDDEN: Final = 403
_TOO_MANY_REQUESTS: Final = 429
_UNKNOWN_CREATOR: Final = frozenset({""})

T = TypeVar("T")
_ObjectsByKind: TypeAlias = Mapping[GroupResource, Sequence[JsonObject]]


class _UnlistableKindError(Exception):
    """Some third-party kinds cannot be listed.

    Their aggregated API server or their conversion webhook may be down for days.
    """

    def __init__(self, kinds: Collection[GroupResource]) -> None:
        self.kinds = tuple(sorted(map(str, kinds)))
        super().__init__(self.kinds)


def _says_nothing_about_kind(error: ApiError) -> bool:
    """Whether it is a timeout or a throttled request, after which the requester can retry."""
    return error.status in (0, _TOO_MANY_REQUESTS)


def _raise_for_third_party_kind(kind: GroupResource, error: ApiError) -> NoReturn:
    """Raise _UnlistableKindError, or the error itself if it says nothing about the kind."""
    if _says_nothing_about_kind(error):
        raise error
    raise _UnlistableKindError([kind]) from error


class ApiTargetReader:
    """The part of the live read that needs no cache. `ApiLiveReader` (live_read.py) extends it."""

    def __init__(self, api: Api, *, with_dependents: bool = True) -> None:
        """Without `with_dependents`, step 2 is left out. Only decisions need it."""
        self._api = api
        self._with_dependents = with_dependents
        self._list_slots = ListSlots()

    async def read_target(self, target: Target, *, timeout: float) -> JsonObject | None:
        """Like `read_partial`, but raises UnreadableObjectError if that has only the metadata."""
        document = await self.read_partial(target, timeout=timeout)
        return document and require_contents(target.resource, document)

    async def read_partial(self, target: Target, *, timeout: float) -> JsonObject | None:
        """The live object, or None if there is none. Raises CannotDecideError.

        A request for access, such as `pods/exec`, names no stored object, and so gives None. If
        Countersign has no permission to read the kind, the error says how to grant it.
        """
        if target.is_access:
            return None
        if not (_is_valid_path_segment(target.name) and _is_valid_path_segment(target.namespace)):
            return None
        try:
            return await self._api.get(build_target_path(target), timeout=timeout)
        except NotFoundError:
            return None
        except ApiError as error:
            if error.status == _FORBIDDEN:
                raise ForbiddenKindError(
                    f"Countersign may not read {target.kind}. An administrator must grant it `get` on them, by a ClusterRole "
                    f'with the label {GROUP}/aggregate-to-webhook: "true" (it is aggregated into countersign-webhook-listed).'
                ) from error
            raise CannotDecideError(f"the target could not be read ({error}).") from error

    async def count_losses(self, target: Target, *, timeout: float) -> Losses:
        """The losses to show to reviewers, which may be stale. Raises CannotDecideError."""
        return await self.compute_losses(target, timeout, allow_stale=True)

    async def list_application_labels(self, *, timeout: float) -> frozenset[str]:
        """The label values by which Argo CD may track objects. Raises CannotDecideError.

        An Application outside Argo CD's own namespace is tracked as NAMESPACE_NAME.
        """
        try:
            served = await discover_api_paths(self._api, [_APPLICATIONS], timeout=timeout)
            if _APPLICATIONS not in served:
                return frozenset()
            path = f"{served[_APPLICATIONS]}/{_APPLICATIONS.resource}"
            found = await self._list_objects(path, dict, timeout, accept=METADATA_ONLY)
        except (ApiError, MalformedObjectError) as error:
            raise CannotDecideError(
                f"Argo CD's Applications could not be listed ({error})."
            ) from error
        labels = set()
        for application in found:
            name = get_name(application)
            qualified = f"{get_namespace(application)}_{name}"
            labels |= {each[:_MAX_LABEL_LENGTH].rstrip("-._") for each in (name, qualified)}
        return frozenset(labels)

    async def list_pvc_names(self, namespace: str, *, timeout: float) -> tuple[str, ...]:
        """Raises CannotDecideError."""
        try:
            found = await self._list_objects(
                f"{build_namespace_path(namespace)}/persistentvolumeclaims",
                dict,
                timeout,
                accept=METADATA_ONLY,
            )
        except (ApiError, MalformedObjectError) as error:
            raise CannotDecideError(f"the PVCs could not be read ({error}).") from error
        return tuple(get_name(pvc) for pvc in found)

    async def list_flux_consumers(
        self, source: FluxSourceConsumer, *, timeout: float
    ) -> list[FluxSourceConsumer]:
        """Raises CannotDecideError."""

        async def list_kind(kind: GroupResource, root: str) -> list[FluxSourceConsumer]:
            def parse(document: JsonObject) -> FluxSourceConsumer:
                return parse_flux_consumer(kind, require_contents(kind.resource, document))

            return await self._list_objects(f"{root}/{kind.resource}", parse, timeout)

        try:
            served = await discover_api_paths(self._api, CONSUMERS, timeout=timeout)
            by_kind = await asyncio.gather(*(list_kind(*each) for each in served.items()))
        except (ApiError, MalformedObjectError) as error:
            raise CannotDecideError(f"Flux's objects could not be listed ({error}).") from error
        consumers = [each for of_kind in by_kind for each in of_kind]
        return find_flux_objects_deploying_source(source, consumers)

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
                    losses = await self._count_owned(target, timeout, allow_stale)
                owned: _ObjectsByKind = {}
                if self._with_dependents and may_have_dependents(target):
                    losses, owned = await self._add_dependents(target, losses, timeout)
                if with_creators:
                    losses = await self._add_creators_if_readable(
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
        """Counts a namespace's PVCs, even temporary ones, and its load balancers.

        Raises ApiError, MalformedObjectError.
        """
        path = build_namespace_path(namespace)
        pvcs, balancers = await asyncio.gather(
            self._list_objects(
                f"{path}/persistentvolumeclaims",
                bool,  # Only their number matters.
                timeout,
                accept=METADATA_ONLY,
                allow_stale=allow_stale,
            ),
            self._list_objects(
                f"{path}/services", _is_load_balancer, timeout, allow_stale=allow_stale
            ),
        )
        return Losses(volumes=sum(pvcs), load_balancers=sum(balancers))

    async def _count_owned(self, target: Target, timeout: float, allow_stale: bool) -> Losses:
        """Counts the PVCs that the target owns, and a Service's load balancer.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """

        async def list_metadata(path: str) -> list[JsonObject]:
            return await self._list_objects(
                path,
                trim_to_ownership_fields,
                timeout,
                accept=METADATA_ONLY,
                allow_stale=allow_stale,
            )

        pvcs = await list_metadata(_build_pvcs_path(target.namespace))
        namespaces = []
        if not target.namespace:
            namespaces = await list_metadata("/api/v1/namespaces")
        losses = await find_owned_pvcs(
            target, namespaces, pvcs, self._create_owner_resolver(timeout)
        )
        if target.kind == SERVICES:
            service = await self.read_partial(target, timeout=timeout)
            if _is_load_balancer(service):
                return replace(losses, load_balancers=1)
        return losses

    async def _add_dependents(
        self, target: Target, losses: Losses, timeout: float
    ) -> tuple[Losses, _ObjectsByKind]:
        """The losses with what the target owns besides PVCs, and the metadata of those objects.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """
        within = f"/namespaces/{quote(target.namespace, safe='')}" if target.namespace else ""
        served = await discover_namespaced_kinds(
            self._api, CREATOR_TRACKED_KINDS - {PVCS}, timeout=timeout
        )
        for error in served.errors.values():
            if _says_nothing_about_kind(error):
                raise error

        async def list_candidates(kind: GroupResource) -> list[JsonObject]:
            path = f"{served.paths[kind]}{within}/{kind.resource}"
            try:
                return await self._list_objects(
                    path, trim_to_ownership_fields, timeout, accept=METADATA_ONLY
                )
            except ApiError as error:
                if kind in FOLLOWED_KINDS or _says_nothing_about_kind(error):
                    raise
                return []  # One broken operator must not block all deletions for days.

        kinds = sorted(served.paths, key=str)
        listed = await asyncio.gather(*map(list_candidates, kinds))
        candidates = dict(zip(kinds, listed, strict=True))
        read = partial(self.read_partial, timeout=timeout)
        resolver = create_workload_owner_resolver(self._api, read, stop_at=[target.kind])
        pvcs = losses.dependents or Dependents()
        pvc_uids = [each.uid for each in pvcs.listed]
        workloads = await find_owned_workloads(target, candidates, resolver, pvc_uids)

        found = [_build_dependent(each, served.paths[each.kind]) for each in workloads]
        dependents = Dependents((*found, *pvcs.listed))
        uids = {each.uid for each in workloads}
        owned = {
            kind: [each for each in candidates[kind] if get_uid(each) in uids] for kind in kinds
        }
        return replace(losses, workloads=workloads, dependents=dependents), owned

    async def _add_creators_if_readable(
        self,
        target: Target,
        losses: Losses,
        owned: _ObjectsByKind,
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
            if error.status != _FORBIDDEN:
                raise
            return unknown

    async def _add_creators(
        self,
        target: Target,
        losses: Losses,
        owned: _ObjectsByKind,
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
        pvcs = await self._list_objects(
            f"/api/v1{within}/persistentvolumeclaims", trim_to_ownership_fields, timeout
        )
        stateful_sets = await self._list_objects(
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
        read_volume = partial(self.read_partial, timeout=timeout)
        finder = CreatorFinder(self._create_owner_resolver(timeout), read_volume, stateful_sets)
        creators = await finder.find_creators(objects, lost_pvcs)
        data_creators = await finder.find_creators(data_objects, [])
        return replace(
            losses,
            creators=frozenset(creators),
            data_creators=frozenset(data_creators),
            examples=tuple(creators.items()),
            creator_sources=frozenset(finder.sources),
        )

    async def _list_namespace_contents(
        self, within: str, kinds: Collection[GroupResource], timeout: float
    ) -> _ObjectsByKind:
        """The objects of these kinds `within` a namespace, which is given as `/namespaces/NAME`.

        Raises ApiError, MalformedObjectError, _UnlistableKindError.
        """

        async def list_objects_of_kind(kind: GroupResource, api_root: str) -> list[JsonObject]:
            try:
                return await self._list_objects(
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
        contents: _ObjectsByKind,
        pvcs: Sequence[JsonObject],
        extra_kinds: Collection[GroupResource],
        exempt: Collection[str],
        timeout: float,
    ) -> str:
        """The name of an object that can never be own work (decision/own_work.py), or "".

        Such an object keeps its namespace and owners from being own work. Raises ApiError,
        MalformedObjectError, CannotDecideError, _UnlistableKindError.
        """
        resolver = self._create_owner_resolver(timeout)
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

    def _create_owner_resolver(self, timeout: float) -> OwnerResolver:
        return OwnerResolver(self._api, partial(self.read_partial, timeout=timeout))

    async def _read_volume(self, name: str, timeout: float) -> JsonObject | None:
        return await self.read_target(Target("", "v1", "persistentvolumes", name), timeout=timeout)

    async def find_pvcs_at_risk(self, target: Target, *, timeout: float) -> PvcsAtRisk:
        """Raises CannotDecideError."""
        try:
            async with asyncio.timeout(timeout):
                parts = await self._list_pvcs_at_risk(target, timeout, with_used=True)
        except TimeoutError as error:
            raise CannotDecideError("finding its PVCs took too long.") from error
        except (ApiError, MalformedObjectError) as error:
            raise CannotDecideError(f"finding its PVCs failed ({error}).") from error
        return PvcsAtRisk(*(frozenset(map(get_namespaced_name, pvcs)) for pvcs in parts))

    async def find_unretained_volumes(
        self, target: Target, timeout: float, *, with_used: bool
    ) -> tuple[str, ...]:
        """Some of the volumes that this deletion must wait for; empty once all are retained.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """
        deleted, used, _ = await self._list_pvcs_at_risk(target, timeout, with_used=with_used)
        pvcs = [*deleted, *used]
        # Several PVCs may name one volume, although only one is bound to it, so pair the name with
        # the PVC's UID.
        bindings = {
            (name, get_uid(pvc)) for pvc in pvcs if (name := get_string(pvc, "spec", "volumeName"))
        }
        if unread := {get_uid(pvc) for pvc in pvcs if is_metadata_only(pvc)}:
            listed = await self._list_objects("/api/v1/persistentvolumes", _get_binding, timeout)
            bindings |= {(name, pvc_uid) for name, pvc_uid in listed if pvc_uid in unread}
        if len(bindings) > _MAX_PARALLEL_READS:
            bindings -= await self._list_retained_volumes(timeout)
        unchecked = sorted(bindings)
        for start in range(0, len(unchecked), _MAX_PARALLEL_READS):
            batch = unchecked[start : start + _MAX_PARALLEL_READS]
            volumes = await asyncio.gather(*(self._read_volume(name, timeout) for name, _ in batch))
            unretained = tuple(
                name
                for (name, pvc_uid), volume in zip(batch, volumes, strict=True)
                if volume and _is_deleted_with_pvc(volume, pvc_uid)
            )
            if unretained:
                # Stop reading: one volume that is not yet retained is enough to deny the deletion
                return unretained
        return ()

    async def _list_retained_volumes(self, timeout: float) -> frozenset[tuple[str, str]]:
        """The volumes that the operator retains, each with the UID of its PVC.

        Listing takes fewer requests than reading each volume. Raises ApiError,
        MalformedObjectError.
        """
        retained: set[tuple[str, str]] = set()
        query = {"labelSelector": LABEL_KEPT, "limit": "500"}
        while True:
            page = await self._api.get("/api/v1/persistentvolumes", query=query, timeout=timeout)
            volumes, next_page = parse_list_page(page)
            for volume in volumes:
                pvc_uid = get_string(volume, "spec", "claimRef", "uid")
                if not _is_deleted_with_pvc(volume, pvc_uid):
                    retained.add((get_name(volume), pvc_uid))
            if not next_page:
                return frozenset(retained)
            query["continue"] = next_page

    async def _list_pvcs_at_risk(
        self, target: Target, timeout: float, *, with_used: bool
    ) -> tuple[list[JsonObject], list[JsonObject], list[JsonObject]]:
        """The three parts of `PvcsAtRisk`, without a namespace's temporary PVCs.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """
        if target.kind == PVCS:
            pvc = await self.read_partial(target, timeout=timeout)
            return [trim_to_ownership_fields(pvc)] if pvc else [], [], []
        if not must_count_losses(target):
            return [], [], []  # Countersign retains no volumes for this kind, such as a CRD.
        if target.kind == NAMESPACES:
            pvcs = await self._list_pvcs(target.name, timeout)
            return [pvc for pvc in pvcs if not is_ephemeral_pvc(pvc)], [], []
        owned = set((await self._count_owned(target, timeout, allow_stale=False)).pvcs)
        needs_used = with_used and may_have_operator(target.kind)
        if not (owned or needs_used):
            return [], [], []
        pvcs = await self._list_pvcs(target.namespace, timeout)
        deleted = [pvc for pvc in pvcs if _format_pvc_name(pvc, target) in owned]
        if not needs_used:
            return deleted, [], []
        others = [pvc for pvc in pvcs if _format_pvc_name(pvc, target) not in owned]
        read = partial(self.read_partial, timeout=timeout)
        is_certain = await find_used_pvcs(self._api, read, target, others, timeout)
        used = [pvc for pvc in others if get_uid(pvc) in is_certain]
        return deleted, used, [pvc for pvc in used if not is_certain[get_uid(pvc)]]

    async def _list_pvcs(self, namespace: str, timeout: float) -> list[JsonObject]:
        return await self._list_objects(
            _build_pvcs_path(namespace), trim_to_ownership_fields, timeout
        )

    async def _list_objects(
        self,
        path: str,
        parse: Callable[[JsonObject], T],
        timeout: float,
        *,
        accept: str = "application/json",
        allow_stale: bool = False,
    ) -> list[T]:
        """All objects of a collection, each converted by `parse`."""
        pages = self._api.list_pages(path, accept=accept, timeout=timeout, cached=allow_stale)
        return [parse(each) async for page in pages for each in page.objects]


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


def build_target_path(target: Target) -> str:
    """The API path of a target, at the version that the request named."""
    version = quote(target.version, safe="")
    root = f"/apis/{quote(target.group, safe='')}/{version}" if target.group else f"/api/{version}"
    within = f"/namespaces/{quote(target.namespace, safe='')}" if target.namespace else ""
    return f"{root}{within}/{quote(target.resource, safe='')}/{quote(target.name, safe='')}"


def _is_valid_path_segment(name: str) -> bool:
    """Whether an object can have this name (apimachinery's IsValidPathSegmentName).

    A forged AdmissionReview may contain any text.
    """
    return name not in (".", "..") and "/" not in name and "%" not in name


def build_namespace_path(name: str) -> str:
    return f"/api/v1/namespaces/{quote(name, safe='')}"


def _build_pvcs_path(namespace: str) -> str:
    """The API path of a namespace's PVCs. For the namespace "", that of all PVCs."""
    root = build_namespace_path(namespace) if namespace else "/api/v1"
    return f"{root}/persistentvolumeclaims"


def _build_dependent(owned: OwnedWorkload, api_root: str) -> Dependent:
    version = api_root.rpartition("/")[2]
    kind = owned.kind
    return Dependent(kind.group, version, kind.resource, owned.name, owned.namespace, owned.uid)


def _get_binding(volume: JsonObject) -> tuple[str, str]:
    return get_name(volume), get_string(volume, "spec", "claimRef", "uid")


def _is_load_balancer(service: JsonObject | None) -> bool:
    return get_string(service, "spec", "type") == "LoadBalancer" or is_metadata_only(service)


def _is_deleted_with_pvc(volume: JsonObject, pvc_uid: str) -> bool:
    """Whether the volume's disk is deleted together with the PVC that has this UID."""
    is_bound = get_string(volume, "spec", "claimRef", "uid") == pvc_uid
    policy = get_string(volume, "spec", "persistentVolumeReclaimPolicy")
    return is_bound and policy not in ("", RETAIN)


def _format_pvc_name(pvc: JsonObject, target: Target) -> str:
    """The name as `find_owned_pvcs` reports it: with the namespace if the target has none."""
    name = get_name(pvc)
    return name if target.namespace else f"{get_namespace(pvc)}/{name}"
