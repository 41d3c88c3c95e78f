"""Reads the target of a change from the API server, and what its deletion would destroy."""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, NoReturn, TypeVar
from urllib.parse import quote

from countersign.api.data_owners import DATA_OWNERS, GITOPS_KINDS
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
    KINDS,
    NAMESPACES,
    PVCS,
    SERVICES,
    get_losses_known_without_counting,
)
from countersign.api.retained_volumes import RETAIN
from countersign.api.types import GroupResource, Losses, Mode, OwnedWorkload, Target
from countersign.cache.creators import CreatorFinder, trim_stateful_set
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
from countersign.kube.document import JsonObject, get_name, get_namespace, get_string, get_uid
from countersign.kube.errors import CannotDecideError, MalformedObjectError

_MAX_PARALLEL_READS: Final = 50  # The number of PersistentVolumes to read concurrently
_APPLICATIONS: Final = GroupResource("argoproj.io", "applications")
_MAX_LABEL_LENGTH: Final = 63
_FORBIDDEN: Final = 403
_TOO_MANY_REQUESTS: Final = 429

T = TypeVar("T")


class _UnlistableKindError(ApiError):
    """A third-party kind cannot be listed: its aggregated API server or its conversion webhook may
    be down for days.
    """


def _raise_for_third_party_kind(error: ApiError) -> NoReturn:
    """A timeout or a throttled request says nothing about the kind, so the requester retries."""
    if error.status in (0, _TOO_MANY_REQUESTS):
        raise error
    raise _UnlistableKindError(error.status, str(error)) from error


class ApiTargetReader:
    """The part of the live read that needs no cache: it reads targets, and what their deletion
    would destroy.
    """

    def __init__(self, api: Api) -> None:
        self._api = api

    async def read_target(self, target: Target, *, timeout: float) -> JsonObject | None:
        """Raises CannotDecideError.

        If Countersign has no permission to read the kind, the error names the missing role.
        """
        if target.is_service_account_access or not (
            _is_valid_path_segment(target.name)
            and _is_valid_path_segment(target.namespace or "any")
        ):
            return None
        try:
            return await self._api.get(build_target_path(target), timeout=timeout)
        except NotFoundError:
            return None
        except ApiError as error:
            if error.status == _FORBIDDEN:
                raise CannotDecideError(
                    f"Countersign may not read {target.kind}. An administrator must grant it `get` on them, by a ClusterRole "
                    f'with the label {GROUP}/aggregate-to-webhook: "true" (it is aggregated into countersign-webhook-listed).'
                ) from error
            raise CannotDecideError(f"the target could not be read ({error}).") from error

    async def count_losses(self, target: Target, *, timeout: float) -> Losses:
        """Raises CannotDecideError."""
        return await self._compute_deletion_losses(target, timeout, allow_cached_reads=True)

    async def list_application_labels(self, *, timeout: float) -> frozenset[str]:
        """Raises CannotDecideError.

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
            qualified = f"{get_string(application, 'metadata', 'namespace')}_{name}"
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
        return tuple(get_name(claim) for claim in found)

    async def list_flux_consumers(
        self, source: FluxSourceConsumer, *, timeout: float
    ) -> list[FluxSourceConsumer]:
        """Raises CannotDecideError."""
        try:
            served = await discover_api_paths(self._api, CONSUMERS, timeout=timeout)
            found = await asyncio.gather(
                *(
                    self._list_objects(
                        f"{root}/{kind.resource}", partial(parse_flux_consumer, kind), timeout
                    )
                    for kind, root in served.items()
                )
            )
        except (ApiError, MalformedObjectError) as error:
            raise CannotDecideError(f"Flux's objects could not be listed ({error}).") from error
        return find_flux_objects_deploying_source(
            source, [each for of_kind in found for each in of_kind]
        )

    async def _compute_deletion_losses(
        self,
        target: Target,
        timeout: float,
        *,
        with_creators: bool = False,
        allow_cached_reads: bool = False,
        extra_protected_kinds: Collection[GroupResource] = (),
    ) -> Losses:
        """`extra_protected_kinds` is the result of `get_extra_protected_kinds`. Raises CannotDecideError."""
        fixed = get_losses_known_without_counting(target)
        if fixed is not None and not with_creators:
            return fixed
        try:
            async with asyncio.timeout(timeout):
                lost = fixed or await (
                    self._count_namespace_deletion_losses(
                        target.name, timeout, allow_cached_reads=allow_cached_reads
                    )
                    if target.kind == NAMESPACES
                    else self._count_owned_pvcs_and_load_balancers(
                        target, timeout, allow_cached_reads=allow_cached_reads
                    )
                )
                if target.kind not in KINDS:
                    lost = replace(
                        lost, workloads=await self._list_owned_workloads(target, timeout)
                    )
                return (
                    await self._add_creators_to_losses_if_permitted(
                        target, lost, timeout, extra_protected_kinds
                    )
                    if with_creators
                    else lost
                )
        except (ApiError, MalformedObjectError, TimeoutError) as error:
            raise CannotDecideError(f"counting the losses failed ({error}).") from error

    async def _count_namespace_deletion_losses(
        self, namespace: str, timeout: float, *, allow_cached_reads: bool
    ) -> Losses:
        """Raises ApiError, MalformedObjectError."""
        path = build_namespace_path(namespace)
        claims, balancers = await asyncio.gather(
            self._list_objects(
                f"{path}/persistentvolumeclaims",
                bool,
                timeout,
                accept=METADATA_ONLY,
                allow_cached_reads=allow_cached_reads,
            ),
            self._list_objects(
                f"{path}/services",
                lambda service: get_string(service, "spec", "type") == "LoadBalancer",
                timeout,
                allow_cached_reads=allow_cached_reads,
            ),
        )
        return Losses(volumes=sum(claims), load_balancers=sum(balancers))

    async def _count_owned_pvcs_and_load_balancers(
        self, target: Target, timeout: float, *, allow_cached_reads: bool
    ) -> Losses:
        """Counts the PVCs that the target owns, and a Service's load balancer. Raises ApiError,
        MalformedObjectError, CannotDecideError.
        """
        path = build_namespace_path(target.namespace) if target.namespace else "/api/v1"
        claims = await self._list_objects(
            f"{path}/persistentvolumeclaims",
            trim_to_ownership_fields,
            timeout,
            accept=METADATA_ONLY,
            allow_cached_reads=allow_cached_reads,
        )
        namespaces = (
            []
            if target.namespace
            else await self._list_objects(
                "/api/v1/namespaces",
                trim_to_ownership_fields,
                timeout,
                accept=METADATA_ONLY,
                allow_cached_reads=allow_cached_reads,
            )
        )
        lost = await find_owned_pvcs(
            target, namespaces, claims, self._create_owner_resolver(timeout)
        )
        service = (
            await self.read_target(target, timeout=timeout) if target.kind == SERVICES else None
        )
        return (
            replace(lost, load_balancers=1)
            if get_string(service, "spec", "type") == "LoadBalancer"
            else lost
        )

    async def _list_owned_workloads(
        self, target: Target, timeout: float
    ) -> tuple[OwnedWorkload, ...]:
        """Raises ApiError, MalformedObjectError."""
        within = f"/namespaces/{quote(target.namespace, safe='')}" if target.namespace else ""
        kinds = sorted(FOLLOWED_KINDS, key=str)
        listed = await asyncio.gather(
            *(
                self._list_objects(
                    f"{BUILT_IN_API_PATHS[kind.group]}{within}/{kind.resource}",
                    trim_to_ownership_fields,
                    timeout,
                    accept=METADATA_ONLY,
                )
                for kind in kinds
            )
        )
        read = partial(self.read_target, timeout=timeout)
        resolver = create_workload_owner_resolver(self._api, read, stop_at=[target.kind])
        return await find_owned_workloads(target, dict(zip(kinds, listed, strict=True)), resolver)

    async def _add_creators_to_losses_if_permitted(
        self,
        target: Target,
        losses: Losses,
        timeout: float,
        extra_protected_kinds: Collection[GroupResource],
    ) -> Losses:
        """The losses, together with the creators of the lost objects.

        If our ClusterRole lacks permissions, as before an upgrade, or a third-party kind cannot be
        listed, the creators count as unknown, and reviewers can still approve.

        Raises the other errors of `_add_creators_to_losses`.
        """
        try:
            return await self._add_creators_to_losses(
                target, losses, timeout, extra_protected_kinds
            )
        except ApiError as error:
            if error.status != _FORBIDDEN and not isinstance(error, _UnlistableKindError):
                raise
            return replace(losses, creators=frozenset({""}), data_creators=frozenset({""}))

    async def _add_creators_to_losses(
        self,
        target: Target,
        losses: Losses,
        timeout: float,
        extra_protected_kinds: Collection[GroupResource],
    ) -> Losses:
        """The losses, together with the creators of the PVCs that would be deleted and, for a
        namespace, of all its other protected objects.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """
        path = build_namespace_path(target.name if target.kind == NAMESPACES else target.namespace)
        going = {target.name} if target.kind == PVCS else {*losses.claims}
        if not going and target.kind != NAMESPACES:
            return replace(losses, creators=frozenset(), data_creators=frozenset())
        claims = await self._list_objects(
            f"{path}/persistentvolumeclaims", trim_to_ownership_fields, timeout
        )
        sets = await self._list_objects(
            f"{path.replace('/api/v1', '/apis/apps/v1', 1)}/statefulsets",
            trim_stateful_set,
            timeout,
        )
        contents: Mapping[GroupResource, Sequence[JsonObject]] = {}
        if target.kind == NAMESPACES:
            going = {get_name(claim) for claim in claims if not is_ephemeral_pvc(claim)}
            contents = await self._list_namespace_contents(
                path, {*CREATOR_TRACKED_KINDS, *extra_protected_kinds} - {PVCS}, timeout
            )
            if name := await self._find_object_never_own_work(
                contents, claims, extra_protected_kinds, timeout
            ):
                nobody = frozenset({""})
                return replace(
                    losses, creators=nobody, data_creators=nobody, examples=((NEVER_OWN, name),)
                )
        inside = [(kind, each) for kind in contents for each in contents[kind]]
        owning = [(kind, each) for kind, each in inside if kind in DATA_KINDS]

        async def read_volume(name: str) -> JsonObject | None:
            return await self.read_target(
                Target("", "v1", "persistentvolumes", name), timeout=timeout
            )

        found = CreatorFinder(self._create_owner_resolver(timeout), read_volume, sets)
        creators = await found.find_creators(
            inside, [claim for claim in claims if get_name(claim) in going]
        )
        return replace(
            losses,
            creators=frozenset(creators),
            data_creators=frozenset(await found.find_creators(owning, [])),
            examples=tuple(creators.items()),
        )

    async def _list_namespace_contents(
        self, namespace_path: str, kinds: Collection[GroupResource], timeout: float
    ) -> Mapping[GroupResource, Sequence[JsonObject]]:
        """The objects of these kinds in a namespace, which is given by its API path. Raises
        ApiError, MalformedObjectError.
        """
        within = namespace_path.removeprefix("/api/v1")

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
                    _raise_for_third_party_kind(error)
                if kind in CREATOR_TRACKED_KINDS or not isinstance(error, NotFoundError):
                    raise
                # A ProtectedEnvironment may list cluster-scoped kinds, which a namespace cannot
                # contain
                return []

        served = await discover_namespaced_kinds(self._api, kinds, timeout=timeout)
        for failure in served.errors.values():
            _raise_for_third_party_kind(failure)
        found = await asyncio.gather(
            *(list_objects_of_kind(kind, root) for kind, root in served.paths.items())
        )
        return dict(zip(served.paths, found, strict=True))

    async def _find_object_never_own_work(
        self,
        contents: Mapping[GroupResource, Sequence[JsonObject]],
        pvcs: Sequence[JsonObject],
        listed_kinds: Collection[GroupResource],
        timeout: float,
    ) -> str:
        """The name of an object that can never be own work (decision/own_work.py), and so prevents
        its namespace from being own work; "" if there is none. Raises CannotDecideError.
        """
        ancestry = self._create_owner_resolver(timeout)
        for kind, objects in contents.items():
            for each in objects:
                if kind in GITOPS_KINDS or kind in listed_kinds:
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
                    if (await find_owned_pvcs(owner, (), pvcs, ancestry)).volumes is None:
                        return get_name(each)
        return ""

    def _create_owner_resolver(self, timeout: float) -> OwnerResolver:
        return OwnerResolver(self._api, partial(self.read_target, timeout=timeout))

    async def _find_volumes_not_yet_retained(
        self, target: Target, timeout: float
    ) -> tuple[str, ...]:
        """Raises ApiError, MalformedObjectError, CannotDecideError."""
        if target.kind != PVCS and get_losses_known_without_counting(target) is not None:
            return ()  # Deleting this target deletes no PVCs
        # Several PVCs may name one volume, although only one is bound to it, so pair the name with
        # the PVC's UID.
        claims = {
            (get_string(claim, "spec", "volumeName"), get_uid(claim))
            for claim in await self._list_bound_pvcs(target, timeout)
        }
        waiting = sorted(
            claims
            - (
                await self._list_retained_volumes(timeout)
                if len(claims) > _MAX_PARALLEL_READS
                else frozenset()
            )
        )
        for start in range(0, len(waiting), _MAX_PARALLEL_READS):
            some = waiting[start : start + _MAX_PARALLEL_READS]
            found = await asyncio.gather(
                *(
                    self.read_target(Target("", "v1", "persistentvolumes", name), timeout=timeout)
                    for name, _ in some
                )
            )
            if lost := tuple(
                name
                for (name, claim), disk in zip(some, found, strict=True)
                if disk and _is_deleted_with_pvc(disk, claim)
            ):
                # Stop reading: one volume that is not yet retained is enough to deny the deletion
                return lost
        return ()

    async def _list_retained_volumes(self, timeout: float) -> frozenset[tuple[str, str]]:
        """The volumes that the operator retains, each with the UID of its PVC.

        Listing takes fewer requests than reading each volume. Raises ApiError, MalformedObjectError.
        """
        found, query = set[tuple[str, str]](), {"labelSelector": LABEL_KEPT, "limit": "500"}
        while True:
            page = await self._api.get("/api/v1/persistentvolumes", query=query, timeout=timeout)
            disks, following = parse_list_page(page)
            for disk in disks:
                claim = get_string(disk, "spec", "claimRef", "uid")
                if not _is_deleted_with_pvc(disk, claim):
                    found.add((get_name(disk), claim))
            if not following:
                return frozenset(found)
            query["continue"] = following

    async def _list_bound_pvcs(self, target: Target, timeout: float) -> list[JsonObject]:
        """The bound PVCs that would be deleted with the target.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """
        if target.kind == PVCS:
            claims = [
                trim_to_ownership_fields(await self.read_target(target, timeout=timeout) or {})
            ]
        else:
            within = target.name if target.kind == NAMESPACES else target.namespace
            path = build_namespace_path(within) if within else "/api/v1"
            going = (
                None
                if target.kind == NAMESPACES
                else {
                    *(
                        await self._count_owned_pvcs_and_load_balancers(
                            target, timeout, allow_cached_reads=False
                        )
                    ).claims
                }
            )
            found = (
                await self._list_objects(
                    f"{path}/persistentvolumeclaims", trim_to_ownership_fields, timeout
                )
                if going is None or going
                else []
            )
            claims = [
                each
                for each in found
                if (
                    not is_ephemeral_pvc(each)
                    if going is None
                    else _format_pvc_name(each, target) in going
                )
            ]
        return [claim for claim in claims if get_string(claim, "spec", "volumeName")]

    async def _list_objects(
        self,
        path: str,
        parse: Callable[[JsonObject], T],
        timeout: float,
        *,
        accept: str = "application/json",
        allow_cached_reads: bool = False,
    ) -> list[T]:
        """All objects of a collection, each converted by `parse`."""
        parts = self._api.list_pages(
            path, accept=accept, timeout=timeout, cached=allow_cached_reads
        )
        return [parse(each) async for part in parts for each in part.objects]


def get_extra_protected_kinds(cluster_state: Snapshot, target: Target) -> frozenset[GroupResource]:
    """If the target is a namespace: the kinds that its enforcing environments list under
    `resources`.
    """
    namespace = cluster_state.namespaces.get(target.name)
    return frozenset(
        kind
        for each in cluster_state.environments.values()
        if target.kind == NAMESPACES
        and each.mode is Mode.ENFORCE
        and (namespace is None or each.covers_namespace(target.name, namespace.labels))
        for kind in each.resources
    )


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


def _is_deleted_with_pvc(volume: JsonObject, pvc_uid: str) -> bool:
    """Whether the volume's disk is deleted together with the PVC that has this UID."""
    return get_string(volume, "spec", "claimRef", "uid") == pvc_uid and get_string(
        volume, "spec", "persistentVolumeReclaimPolicy"
    ) not in ("", RETAIN)


def _format_pvc_name(pvc: JsonObject, target: Target) -> str:
    """The PVC's name as `find_owned_pvcs` reports it: with its namespace if the target is
    cluster-scoped.
    """
    name = get_name(pvc)
    return name if target.namespace else f"{get_namespace(pvc)}/{name}"
