"""The live look: consistent reads from the API server, started after the review arrived
(docs/rules.md, The live look).

It lists only the metadata of reviewers, identities and environments, and takes unchanged objects
(uid, resourceVersion) from memory.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from typing import Any, Final, TypeVar
from urllib.parse import quote

from countersign.cluster_state.makers import Makers, as_set, roots
from countersign.cluster_state.owners import Ancestry, claims_under, is_scratch, what_owns
from countersign.cluster_state.views import Look, Question
from countersign.decision.queues import Queues
from countersign.decision.quorum import MOST_APPROVALS
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import (
    METADATA_ONLY,
    Api,
    ApiError,
    NotFoundError,
    part_of_list,
    whole_list,
)
from countersign.kube.document import JsonObject, name_of, namespace_of, text, uid_of
from countersign.kube.errors import CountersignError, UnableError, WireError
from countersign.resources import schema as wire
from countersign.resources.guarded_kinds import BUILT_IN, CLAIMS, NAMESPACES, SERVICES, fixed_losses
from countersign.resources.kept import RETAIN
from countersign.resources.names import API_ROOT, GROUP, LABEL_KEPT
from countersign.resources.types import Approval, ChangeRequest, Losses, Namespace, Target
from countersign.signatures.statement import act_of

# The webhook accepts only half as many approvals for a request.
_MOST_LISTED: Final = 2 * MOST_APPROVALS
_AT_ONCE: Final = 50  # volumes that are read at the same time
_APART: Final = timedelta(minutes=5)

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class _Kind:
    plural: str
    parse: Callable[[JsonObject], Any]


_IDENTITIES: Final = _Kind("agentidentities", wire.parse_agent_identity)
_REVIEWERS: Final = _Kind("reviewers", wire.parse_reviewer)
_ENVIRONMENTS: Final = _Kind("protectedenvironments", wire.parse_environment)


class ApiLiveLook:
    """The `LiveLook` port over the API; `memory` is the watch-fed view that unchanged objects are
    taken from.
    """

    def __init__(
        self,
        api: Api,
        memory: Callable[[], Snapshot],
        *,
        clock_ahead: Callable[[], timedelta] = timedelta,
    ) -> None:
        """`clock_ahead`: how far our clock is ahead of the API server's (negative: behind), by its
        last answer.
        """
        self._api = api
        self._memory = memory
        self._clock_ahead = clock_ahead

    async def look(self, question: Question, *, timeout: float) -> Look:
        """Raises UnableError if any read fails."""
        # We do not use `except*`: Python 3.11.2 in Debian 12 wraps an exception that is raised
        # there in a group (cpython issue 103590).
        try:
            return await self._look(question, timeout)
        except TimeoutError as error:
            raise UnableError("the live look at the cluster failed (its time was up).") from error
        except ExceptionGroup as errors:
            if errors.split((ApiError, CountersignError, TimeoutError))[1] is not None:
                raise
            raise UnableError(
                f"the live look at the cluster failed ({_first(errors)})."
            ) from errors

    async def _look(self, question: Question, timeout: float) -> Look:
        async with asyncio.timeout(timeout), asyncio.TaskGroup() as tasks:
            known = self._memory()
            identities = tasks.create_task(self._settings(_IDENTITIES, known.identities, timeout))
            reviewers = tasks.create_task(self._settings(_REVIEWERS, known.reviewers, timeout))
            environments = tasks.create_task(
                self._settings(_ENVIRONMENTS, known.environments, timeout)
            )
            names = tuple(dict.fromkeys(question.requests))
            requests = [tasks.create_task(self._request(name, timeout)) for name in names]
            approvals = [tasks.create_task(self._approvals(name, timeout)) for name in names]
            namespace = tasks.create_task(self._namespace(question.namespace, timeout))
            losses = {
                target: tasks.create_task(self._losses(target, timeout, makers=question.makers))
                for target in question.losses
            }
            records = tasks.create_task(self._records(timeout)) if question.all_requests else None
            disks = (
                tasks.create_task(self._disks(question.disks, timeout)) if question.disks else None
            )
            replaced = [
                tasks.create_task(self._deletions_before(target, timeout))
                for target in question.replaced
            ]
        self._check_clock()
        live = namespace.result()
        asked = {
            name: (request.result(), signed.result())
            for name, request, signed in zip(names, requests, approvals, strict=True)
        }
        for earlier in replaced:
            asked |= {request.meta.name: (request, signed) for request, signed in earlier.result()}
        snapshot = replace(
            known,
            identities=identities.result(),
            reviewers=reviewers.result(),
            environments=environments.result(),
            **(
                records.result()
                if records
                else _overlay(
                    known,
                    asked,
                    [request for request, _ in asked.values()],
                    [signed for _, signed in asked.values()],
                )
            ),
            namespaces=_with_namespace(known.namespaces, question.namespace, live),
        )
        return Look(
            snapshot,
            live,
            {target: task.result() for target, task in losses.items()},
            disks.result() if disks else (),
        )

    def _check_clock(self) -> None:
        """Compare the two clocks: expiry depends on ours, and the times of signatures on the API
        server's. Raises UnableError if they differ too much.
        """
        ahead = self._clock_ahead()
        if abs(ahead) > _APART:
            which = "ahead of" if ahead > timedelta() else "behind"
            raise UnableError(
                f"its node's clock is {abs(ahead).total_seconds():.0f} s {which} the API server's; set it right (NTP)."
            )

    async def losses(self, target: Target, *, timeout: float) -> Losses:
        """Raises UnableError."""
        return await self._losses(target, timeout, cached=True)

    async def _losses(
        self, target: Target, timeout: float, *, makers: bool = False, cached: bool = False
    ) -> Losses:
        """Raises UnableError."""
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
                return await self._with_makers(target, lost, timeout) if makers else lost
        except (ApiError, WireError, TimeoutError) as error:
            raise UnableError(f"counting the losses failed ({error}).") from error

    async def _inside(self, namespace: str, timeout: float, *, cached: bool) -> Losses:
        """Raises ApiError, WireError."""
        path = _namespace_path(namespace)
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
        path = _namespace_path(target.namespace) if target.namespace else "/api/v1"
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

    async def _with_makers(self, target: Target, lost: Losses, timeout: float) -> Losses:
        """The losses, and the people who created the objects.

        If a ClusterRole lacks rights, as before an upgrade, they count as unknown: then people can
        still sign.

        Raises the errors of `_seen`.
        """
        try:
            return await self._seen(target, lost, timeout)
        except ApiError as error:
            if error.status != _FORBIDDEN:
                raise
            return replace(lost, makers=frozenset({""}), data_makers=frozenset({""}))

    async def _seen(self, target: Target, lost: Losses, timeout: float) -> Losses:
        """The losses, and the people who created the claims that would be deleted, and in a
        namespace also all other guarded objects.

        Raises ApiError, WireError, UnableError.
        """
        path = _namespace_path(target.name if target.kind == NAMESPACES else target.namespace)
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
            served = await roots(self._api, timeout=timeout)
            within = path.removeprefix("/api/v1")
            listed_kinds = await asyncio.gather(
                *(
                    self._all(
                        f"{root}{within}/{kind.resource}", what_owns, timeout, accept=METADATA_ONLY
                    )
                    for kind, root in served.items()
                )
            )
            inside = [each for found in listed_kinds for each in found]
            owning = [
                each
                for kind, found in zip(served, listed_kinds, strict=True)
                if kind in BUILT_IN
                for each in found
            ]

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

    def _ancestry(self, timeout: float) -> Ancestry:
        return Ancestry(self._api, partial(self.target, timeout=timeout))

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
                    f"Countersign may not read {target.kind}. Only a person can grant it `get` on them, by a ClusterRole "
                    f'with the label {GROUP}/aggregate-to-webhook: "true" (it is gathered into countersign-webhook-listed).'
                ) from error
            raise UnableError(f"the target could not be read ({error}).") from error

    async def _disks(self, target: Target, timeout: float) -> tuple[str, ...]:
        """Raises ApiError, WireError, UnableError."""
        if target.kind != CLAIMS and fixed_losses(target) is not None:
            return ()  # deleting this target deletes no claims
        # Several claims may name one volume, though only one of them has it.
        claims = {
            (text(claim, "spec", "volumeName"), uid_of(claim))
            for claim in await self._held(target, timeout)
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

    async def _held(self, target: Target, timeout: float) -> list[JsonObject]:
        """The claims with a volume that would be deleted with a target.

        Raises ApiError, WireError, UnableError.
        """
        if target.kind == CLAIMS:
            claims = [what_owns(await self.target(target, timeout=timeout) or {})]
        else:
            within = target.name if target.kind == NAMESPACES else target.namespace
            path = _namespace_path(within) if within else "/api/v1"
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

    async def claims(self, namespace: str, *, timeout: float) -> tuple[str, ...]:
        """Raises UnableError."""
        try:
            found = await self._all(
                f"{_namespace_path(namespace)}/persistentvolumeclaims",
                dict,
                timeout,
                accept=METADATA_ONLY,
            )
        except (ApiError, WireError) as error:
            raise UnableError(f"the claims could not be read ({error}).") from error
        return tuple(name_of(claim) for claim in found)

    async def _settings(
        self, kind: _Kind, known: Mapping[str, Any], timeout: float
    ) -> Mapping[str, Any]:
        page = await self._api.get(
            f"{API_ROOT}/{kind.plural}", accept=METADATA_ONLY, timeout=timeout
        )
        metas = [wire.parse_meta(item) for item in whole_list(page)]
        # Copy the known objects now, since memory changes while the others are fetched.
        kept = {
            meta.name: known[meta.name]
            for meta in metas
            if _is_same(known.get(meta.name), meta.uid, meta.resource_version)
        }
        changed = [meta.name for meta in metas if meta.name not in kept]
        fetched = await asyncio.gather(*(self._setting(kind, name, timeout) for name in changed))
        return kept | {
            name: setting
            for name, setting in zip(changed, fetched, strict=True)
            if setting is not None
        }

    async def _setting(self, kind: _Kind, name: str, timeout: float) -> Any:
        return await self._or_none(f"{API_ROOT}/{kind.plural}/{name}", kind.parse, timeout)

    async def _request(self, name: str, timeout: float) -> ChangeRequest | None:
        return await self._or_none(
            f"{API_ROOT}/changerequests/{name}", wire.parse_change_request, timeout
        )

    async def _deletions_before(
        self, target: Target, timeout: float
    ) -> list[tuple[ChangeRequest, tuple[Approval, ...]]]:
        """The requests to delete earlier objects of the target's name, with their approvals.

        Raises ApiError, WireError, UnableError.
        """
        found, query = (
            list[ChangeRequest](),
            {"fieldSelector": f"spec.target.name={target.name}", "limit": "500"},
        )
        while True:
            requests, following = part_of_list(
                await self._api.get(f"{API_ROOT}/changerequests", query=query, timeout=timeout)
            )
            found += [
                request
                for request in map(wire.parse_change_request, requests)
                if _is_before(request, target)
            ]
            if not following:
                break
            query["continue"] = following
        signed = await asyncio.gather(
            *(self._approvals(request.meta.name, timeout) for request in found)
        )
        return list(zip(found, signed, strict=True))

    async def _approvals(self, name: str, timeout: float) -> tuple[Approval, ...]:
        """All approvals of a request, in one page.

        Raises ApiError, and UnableError if there are more: reading them would cost too much.
        """
        query = {"fieldSelector": f"spec.changeRequest={name}", "limit": str(_MOST_LISTED)}
        page = await self._api.get(f"{API_ROOT}/approvals", query=query, timeout=timeout)
        if text(page, "metadata", "continue"):
            raise UnableError(
                f"there are more than {_MOST_LISTED} approvals of {name}, which cannot all be looked at."
            )
        return tuple(wire.parse_approval(item) for item in whole_list(page))

    async def _namespace(self, name: str, timeout: float) -> Namespace | None:
        return (
            await self._or_none(_namespace_path(name), wire.parse_namespace, timeout)
            if name
            else None
        )

    async def _records(self, timeout: float) -> dict[str, Any]:
        """All change requests and all approvals, as a snapshot has them."""
        requests, approvals = await asyncio.gather(
            self._all(f"{API_ROOT}/changerequests", wire.parse_change_request, timeout),
            self._all(f"{API_ROOT}/approvals", wire.parse_approval, timeout),
        )
        by_name = {request.meta.name: request for request in requests}
        rounds: dict[str, list[ChangeRequest]] = {}
        for request in by_name.values():
            rounds.setdefault(act_of(request), []).append(request)
        signed: dict[str, list[Approval]] = {}
        for approval in approvals:
            signed.setdefault(approval.change_request, []).append(approval)
        return {
            "requests": by_name,
            "rounds": rounds,
            "approvals": signed,
            "queues": Queues(requests),
        }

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

    async def _or_none(
        self, path: str, parse: Callable[[JsonObject], T], timeout: float
    ) -> T | None:
        try:
            return parse(await self._api.get(path, timeout=timeout))
        except NotFoundError:
            return None


_FORBIDDEN: Final = 403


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


def _namespace_path(name: str) -> str:
    return f"/api/v1/namespaces/{quote(name, safe='')}"


def _goes_with(disk: JsonObject, claim: str) -> bool:
    """Whether a volume's disk is deleted with the claim of this UID."""
    return text(disk, "spec", "claimRef", "uid") == claim and text(
        disk, "spec", "persistentVolumeReclaimPolicy"
    ) not in ("", RETAIN)


def _is_before(request: ChangeRequest, target: Target) -> bool:
    """Whether somebody asked to delete another object in the target's place."""
    other = request.target
    is_in_place = (other.kind, other.namespace, other.name) == (
        target.kind,
        target.namespace,
        target.name,
    )
    return is_in_place and other.uid != target.uid and request.operation == "DELETE"


def _name_within(claim: JsonObject, target: Target) -> str:
    """The name of a claim in the form of `claims_under`."""
    name = name_of(claim)
    return name if target.namespace else f"{namespace_of(claim)}/{name}"


def _is_same(known: Any, uid: str, resource_version: str) -> bool:
    return (
        known is not None
        and known.meta.uid == uid
        and known.meta.resource_version == resource_version
    )


def _with_namespace(
    known: Mapping[str, Namespace], name: str, live: Namespace | None
) -> Mapping[str, Namespace]:
    others = (
        {other: namespace for other, namespace in known.items() if other != name} if name else known
    )
    return {**others, name: live} if live is not None else others


def _overlay(
    known: Snapshot,
    names: Iterable[str],
    requests: Iterable[ChangeRequest | None],
    approvals: Iterable[tuple[Approval, ...]],
) -> dict[str, Any]:
    """The known requests, with those that were asked for as they are now."""
    asked = tuple(names)
    merged = {name: request for name, request in known.requests.items() if name not in asked}
    merged.update({request.meta.name: request for request in requests if request is not None})
    touched = {act_of(known.requests[name]) for name in asked if name in known.requests}
    touched |= {act_of(merged[name]) for name in asked if name in merged}
    rounds = dict(known.rounds)
    for digest in touched:
        rounds[digest] = tuple(
            request for request in _of_act(known, digest) if request.meta.name not in asked
        ) + tuple(
            merged[name] for name in asked if name in merged and act_of(merged[name]) == digest
        )
    return {
        "requests": merged,
        "rounds": rounds,
        "approvals": {**known.approvals, **dict(zip(asked, approvals, strict=True))},
    }


def _of_act(known: Snapshot, digest: str) -> Iterable[ChangeRequest]:
    return known.rounds.get(digest, ())


def _first(errors: BaseException) -> str:
    while isinstance(errors, BaseExceptionGroup):
        errors = errors.exceptions[0]
    return str(errors) or type(errors).__name__
