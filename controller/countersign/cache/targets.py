"""Reads the target of a change from the API server, and what its deletion would destroy."""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, TypeVar
from urllib.parse import quote

from countersign.api.data_owners import DATA_OWNERS, DEPLOYERS
from countersign.api.deployers import (
    CONSUMERS,
    Consumer,
    Reference,
    deploying_from,
    parse_consumer,
)
from countersign.api.names import GROUP, LABEL_KEPT
from countersign.api.protected_kinds import (
    BUILT_IN,
    CLAIMS,
    NAMESPACES,
    NOTED,
    SERVICES,
    fixed_losses,
)
from countersign.api.retained_volumes import RETAIN
from countersign.api.types import GroupResource, Losses, Mode, Target
from countersign.cache.creators import Makers, as_set, roots
from countersign.cache.owners import Ancestry, claims_under, is_scratch, what_owns
from countersign.decision.own_work import NEVER_OWN
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import (
    METADATA_ONLY,
    Api,
    ApiError,
    NotFoundError,
    part_of_list,
)
from countersign.kube.document import JsonObject, name_of, namespace_of, text, uid_of
from countersign.kube.errors import UnableError, WireError

_AT_ONCE: Final = 50  # volumes that are read at the same time
_FORBIDDEN: Final = 403

T = TypeVar("T")


class ApiTargets:
    """The part of the live look that needs no memory."""

    def __init__(self, api: Api) -> None:
        self._api = api

    async def target(self, target: Target, *, timeout: float) -> JsonObject | None:
        """Raises UnableError.

        If Countersign has no right to read the kind, the error names the missing role.
        """
        if target.is_access or not (_is_name(target.name) and _is_name(target.namespace or "any")):
            return None
        try:
            return await self._api.get(target_path(target), timeout=timeout)
        except NotFoundError:
            return None
        except ApiError as error:
            if error.status == _FORBIDDEN:
                raise UnableError(
                    f"Countersign may not read {target.kind}. An administrator must grant it `get` on them, by a ClusterRole "
                    f'with the label {GROUP}/aggregate-to-webhook: "true" (it is aggregated into countersign-webhook-listed).'
                ) from error
            raise UnableError(f"the target could not be read ({error}).") from error

    async def losses(self, target: Target, *, timeout: float) -> Losses:
        """Raises UnableError."""
        return await self._losses(target, timeout, cached=True)

    async def claims(self, namespace: str, *, timeout: float) -> tuple[str, ...]:
        """Raises UnableError."""
        try:
            found = await self._all(
                f"{namespace_path(namespace)}/persistentvolumeclaims",
                dict,
                timeout,
                accept=METADATA_ONLY,
            )
        except (ApiError, WireError) as error:
            raise UnableError(f"the PVCs could not be read ({error}).") from error
        return tuple(name_of(claim) for claim in found)

    async def consumers(self, source: Reference, *, timeout: float) -> list[Consumer]:
        """Raises UnableError."""
        try:
            served = await roots(self._api, CONSUMERS, timeout=timeout)
            found = await asyncio.gather(
                *(
                    self._all(f"{root}/{kind.resource}", partial(parse_consumer, kind), timeout)
                    for kind, root in served.items()
                )
            )
        except (ApiError, WireError) as error:
            raise UnableError(f"Flux's objects could not be listed ({error}).") from error
        return deploying_from(source, [each for of_kind in found for each in of_kind])

    async def _losses(
        self,
        target: Target,
        timeout: float,
        *,
        makers: bool = False,
        cached: bool = False,
        listed: Collection[GroupResource] = (),
    ) -> Losses:
        """`listed`: the result of `listed_in`. Raises UnableError."""
        fixed = fixed_losses(target)
        if fixed is not None and not makers:
            return fixed
        try:
            async with asyncio.timeout(timeout):
                lost = fixed or await (
                    self._inside(target.name, timeout, cached=cached)
                    if target.kind == NAMESPACES
                    else self._claims_under(target, timeout, cached=cached)
                )
                return await self._with_makers(target, lost, timeout, listed) if makers else lost
        except (ApiError, WireError, TimeoutError) as error:
            raise UnableError(f"counting the losses failed ({error}).") from error

    async def _inside(self, namespace: str, timeout: float, *, cached: bool) -> Losses:
        """Raises ApiError, WireError."""
        path = namespace_path(namespace)
        claims, balancers = await asyncio.gather(
            self._all(
                f"{path}/persistentvolumeclaims", bool, timeout, accept=METADATA_ONLY, cached=cached
            ),
            self._all(
                f"{path}/services",
                lambda service: text(service, "spec", "type") == "LoadBalancer",
                timeout,
                cached=cached,
            ),
        )
        return Losses(volumes=sum(claims), load_balancers=sum(balancers))

    async def _claims_under(self, target: Target, timeout: float, *, cached: bool) -> Losses:
        """And the load balancer of a Service. Raises ApiError, WireError, UnableError."""
        path = namespace_path(target.namespace) if target.namespace else "/api/v1"
        claims = await self._all(
            f"{path}/persistentvolumeclaims",
            what_owns,
            timeout,
            accept=METADATA_ONLY,
            cached=cached,
        )
        namespaces = (
            []
            if target.namespace
            else await self._all(
                "/api/v1/namespaces", what_owns, timeout, accept=METADATA_ONLY, cached=cached
            )
        )
        lost = await claims_under(target, namespaces, claims, self._ancestry(timeout))
        service = await self.target(target, timeout=timeout) if target.kind == SERVICES else None
        return (
            replace(lost, load_balancers=1)
            if text(service, "spec", "type") == "LoadBalancer"
            else lost
        )

    async def _with_makers(
        self, target: Target, lost: Losses, timeout: float, listed: Collection[GroupResource]
    ) -> Losses:
        """The losses, and the people who created the objects.

        If a ClusterRole lacks rights, as before an upgrade, they count as unknown: then people can
        still sign.

        Raises the errors of `_seen`.
        """
        try:
            return await self._seen(target, lost, timeout, listed)
        except ApiError as error:
            if error.status != _FORBIDDEN:
                raise
            return replace(lost, makers=frozenset({""}), data_makers=frozenset({""}))

    async def _seen(
        self, target: Target, lost: Losses, timeout: float, listed: Collection[GroupResource]
    ) -> Losses:
        """The losses, and the people who created the claims that would be deleted, and in a
        namespace also all other guarded objects.

        Raises ApiError, WireError, UnableError.
        """
        path = namespace_path(target.name if target.kind == NAMESPACES else target.namespace)
        going = {target.name} if target.kind == CLAIMS else {*lost.claims}
        if not going and target.kind != NAMESPACES:
            return replace(lost, makers=frozenset(), data_makers=frozenset())
        claims = await self._all(f"{path}/persistentvolumeclaims", what_owns, timeout)
        sets = await self._all(
            f"{path.replace('/api/v1', '/apis/apps/v1', 1)}/statefulsets", as_set, timeout
        )
        inside: list[JsonObject] = []
        owning: list[JsonObject] = []
        if target.kind == NAMESPACES:
            going = {name_of(claim) for claim in claims if not is_scratch(claim)}
            contents = await self._contents(path, {*NOTED, *listed} - {CLAIMS}, timeout)
            if name := await self._never_own(contents, claims, listed, timeout):
                nobody = frozenset({""})
                return replace(
                    lost, makers=nobody, data_makers=nobody, examples=((NEVER_OWN, name),)
                )
            inside = [each for of_kind in contents.values() for each in of_kind]
            owning = [each for kind in contents if kind in BUILT_IN for each in contents[kind]]

        async def volume(name: str) -> JsonObject | None:
            return await self.target(Target("", "v1", "persistentvolumes", name), timeout=timeout)

        found = Makers(self._ancestry(timeout), volume, sets)
        makers = await found.of(inside, [claim for claim in claims if name_of(claim) in going])
        return replace(
            lost,
            makers=frozenset(makers),
            data_makers=frozenset(await found.of(owning, [])),
            examples=tuple(makers.items()),
        )

    async def _contents(
        self, namespace_at: str, kinds: Collection[GroupResource], timeout: float
    ) -> Mapping[GroupResource, Sequence[JsonObject]]:
        """The objects of these kinds in the namespace at a path. Raises ApiError, WireError."""
        within = namespace_at.removeprefix("/api/v1")

        async def of(kind: GroupResource, root: str) -> list[JsonObject]:
            try:
                return await self._all(
                    f"{root}{within}/{kind.resource}", what_owns, timeout, accept=METADATA_ONLY
                )
            except NotFoundError:
                if kind in NOTED:
                    raise
                return []  # environments also list cluster-scoped kinds

        served = await roots(self._api, kinds, timeout=timeout)
        found = await asyncio.gather(*(of(kind, root) for kind, root in served.items()))
        return dict(zip(served, found, strict=True))

    async def _never_own(
        self,
        contents: Mapping[GroupResource, Sequence[JsonObject]],
        claims: Sequence[JsonObject],
        listed: Collection[GroupResource],
        timeout: float,
    ) -> str:
        """The name of an object that is never own work alone (decision/own_work.py), and so keeps
        its namespace from being own work; "" if there is none. Raises UnableError.
        """
        ancestry = self._ancestry(timeout)
        for kind, objects in contents.items():
            for each in objects:
                if kind in DEPLOYERS or kind in listed:
                    return name_of(each)
                if kind in DATA_OWNERS:
                    owner = Target(
                        kind.group,
                        "",
                        kind.resource,
                        name_of(each),
                        namespace_of(each),
                        uid_of(each),
                    )
                    if (await claims_under(owner, (), claims, ancestry)).volumes is None:
                        return name_of(each)
        return ""

    def _ancestry(self, timeout: float) -> Ancestry:
        return Ancestry(self._api, partial(self.target, timeout=timeout))

    async def _disks(self, target: Target, timeout: float) -> tuple[str, ...]:
        """Raises ApiError, WireError, UnableError."""
        if target.kind != CLAIMS and fixed_losses(target) is not None:
            return ()  # deleting this target deletes no claims
        # Several claims may name one volume, though only one of them has it.
        claims = {
            (text(claim, "spec", "volumeName"), uid_of(claim))
            for claim in await self._bound_claims(target, timeout)
        }
        waiting = sorted(
            claims - (await self._kept(timeout) if len(claims) > _AT_ONCE else frozenset())
        )
        for start in range(0, len(waiting), _AT_ONCE):
            some = waiting[start : start + _AT_ONCE]
            found = await asyncio.gather(
                *(
                    self.target(Target("", "v1", "persistentvolumes", name), timeout=timeout)
                    for name, _ in some
                )
            )
            if lost := tuple(
                name
                for (name, claim), disk in zip(some, found, strict=True)
                if disk and _goes_with(disk, claim)
            ):
                return lost  # some are enough to refuse
        return ()

    async def _kept(self, timeout: float) -> frozenset[tuple[str, str]]:
        """The volumes that the operator keeps, each with the UID of its claim.

        This takes fewer requests than reading each volume. Raises ApiError, WireError.
        """
        found, query = set[tuple[str, str]](), {"labelSelector": LABEL_KEPT, "limit": "500"}
        while True:
            page = await self._api.get("/api/v1/persistentvolumes", query=query, timeout=timeout)
            disks, following = part_of_list(page)
            for disk in disks:
                claim = text(disk, "spec", "claimRef", "uid")
                if not _goes_with(disk, claim):
                    found.add((name_of(disk), claim))
            if not following:
                return frozenset(found)
            query["continue"] = following

    async def _bound_claims(self, target: Target, timeout: float) -> list[JsonObject]:
        """The claims with a volume that would be deleted with a target.

        Raises ApiError, WireError, UnableError.
        """
        if target.kind == CLAIMS:
            claims = [what_owns(await self.target(target, timeout=timeout) or {})]
        else:
            within = target.name if target.kind == NAMESPACES else target.namespace
            path = namespace_path(within) if within else "/api/v1"
            going = (
                None
                if target.kind == NAMESPACES
                else {*(await self._claims_under(target, timeout, cached=False)).claims}
            )
            found = (
                await self._all(f"{path}/persistentvolumeclaims", what_owns, timeout)
                if going is None or going
                else []
            )
            claims = [
                each
                for each in found
                if (not is_scratch(each) if going is None else _name_within(each, target) in going)
            ]
        return [claim for claim in claims if text(claim, "spec", "volumeName")]

    async def _all(
        self,
        path: str,
        parse: Callable[[JsonObject], T],
        timeout: float,
        *,
        accept: str = "application/json",
        cached: bool = False,
    ) -> list[T]:
        """All objects of a collection, each converted by `parse`."""
        parts = self._api.parts(path, accept=accept, timeout=timeout, cached=cached)
        return [parse(each) async for part in parts for each in part.objects]


def listed_in(snapshot: Snapshot, target: Target) -> frozenset[GroupResource]:
    """For a namespace, the kinds that its enforcing environments list."""
    namespace = snapshot.namespaces.get(target.name)
    return frozenset(
        kind
        for each in snapshot.environments.values()
        if target.kind == NAMESPACES
        and each.mode is Mode.ENFORCE
        and (namespace is None or each.covers(target.name, namespace.labels))
        for kind in each.resources
    )


def target_path(target: Target) -> str:
    """The API path of a target, at the version that the request named."""
    version = quote(target.version, safe="")
    root = f"/apis/{quote(target.group, safe='')}/{version}" if target.group else f"/api/{version}"
    within = f"/namespaces/{quote(target.namespace, safe='')}" if target.namespace else ""
    return f"{root}{within}/{quote(target.resource, safe='')}/{quote(target.name, safe='')}"


def _is_name(name: str) -> bool:
    """Whether an object can have this name (apimachinery's IsValidPathSegmentName).

    A forged review may contain any text.
    """
    return name not in (".", "..") and "/" not in name and "%" not in name


def namespace_path(name: str) -> str:
    return f"/api/v1/namespaces/{quote(name, safe='')}"


def _goes_with(disk: JsonObject, claim: str) -> bool:
    """Whether a volume's disk is deleted with the claim of this UID."""
    return text(disk, "spec", "claimRef", "uid") == claim and text(
        disk, "spec", "persistentVolumeReclaimPolicy"
    ) not in ("", RETAIN)


def _name_within(claim: JsonObject, target: Target) -> str:
    """The name of a claim in the form of `claims_under`."""
    name = name_of(claim)
    return name if target.namespace else f"{namespace_of(claim)}/{name}"
