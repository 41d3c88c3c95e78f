"""The live read: consistent reads from the API server, started after the admission request arrived
(docs/rules.md, The live look).

It lists only the metadata of Reviewers, AgentIdentities and ProtectedEnvironments, and takes
objects with unchanged uid and resourceVersion from the cache.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Any, Final, TypeVar

from countersign.api import v1alpha1 as wire
from countersign.api.names import API_ROOT
from countersign.api.types import Approval, ChangeRequest, Namespace, Target
from countersign.cache.targets import (
    ApiTargetReader,
    build_namespace_path,
    get_extra_protected_kinds,
)
from countersign.cache.views import LiveReadQuery, LiveReadResult
from countersign.decision.queues import RequestQueues
from countersign.decision.quorum import MAX_APPROVALS
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import (
    METADATA_ONLY,
    Api,
    ApiError,
    NotFoundError,
    parse_complete_list,
    parse_list_page,
)
from countersign.kube.document import JsonObject, get_string
from countersign.kube.errors import CannotDecideError, CountersignError
from countersign.signatures.statement import compute_act_digest

# List at most twice as many Approvals as the webhook accepts for one change request.
_MAX_APPROVALS_LISTED: Final = 2 * MAX_APPROVALS
_MAX_CLOCK_SKEW: Final = timedelta(minutes=5)

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class _ResourceParser:
    plural: str
    parse: Callable[[JsonObject], Any]


_IDENTITIES: Final = _ResourceParser("agentidentities", wire.parse_agent_identity)
_REVIEWERS: Final = _ResourceParser("reviewers", wire.parse_reviewer)
_ENVIRONMENTS: Final = _ResourceParser("protectedenvironments", wire.parse_environment)


class ApiLiveReader(ApiTargetReader):
    """Implements `LiveReader` against the API server. It takes unchanged objects from the cache."""

    def __init__(
        self,
        api: Api,
        memory: Callable[[], Snapshot],
        *,
        clock_ahead: Callable[[], timedelta] = timedelta,
    ) -> None:
        """`clock_ahead` returns how far our clock is ahead of the API server's (negative if
        behind), according to its last response.
        """
        super().__init__(api)
        self._memory = memory
        self._clock_ahead = clock_ahead

    async def read_live(self, query: LiveReadQuery, *, timeout: float) -> LiveReadResult:
        """Raises CannotDecideError if any read fails."""
        # We do not use `except*`: Python 3.11.2 in Debian 12 wraps an exception that is raised
        # there in a group (cpython issue 103590).
        try:
            return await self._read_concurrently(query, timeout)
        except TimeoutError as error:
            raise CannotDecideError(
                "the live read of the cluster failed (the API server was too slow)."
            ) from error
        except ExceptionGroup as errors:
            if errors.split((ApiError, CountersignError, TimeoutError))[1] is not None:
                raise
            raise CannotDecideError(
                f"the live read of the cluster failed ({_format_first_error(errors)})."
            ) from errors

    async def _read_concurrently(self, query: LiveReadQuery, timeout: float) -> LiveReadResult:
        async with asyncio.timeout(timeout), asyncio.TaskGroup() as tasks:
            known = self._memory()
            identities = tasks.create_task(
                self._list_custom_resources(_IDENTITIES, known.identities, timeout)
            )
            reviewers = tasks.create_task(
                self._list_custom_resources(_REVIEWERS, known.reviewers, timeout)
            )
            environments = tasks.create_task(
                self._list_custom_resources(_ENVIRONMENTS, known.environments, timeout)
            )
            names = tuple(dict.fromkeys(query.requests))
            requests = [
                tasks.create_task(self._get_change_request(name, timeout)) for name in names
            ]
            approvals = [tasks.create_task(self._list_approvals(name, timeout)) for name in names]
            namespace = tasks.create_task(self._get_namespace(query.namespace, timeout))
            losses = {
                target: tasks.create_task(
                    self._compute_deletion_losses(
                        target,
                        timeout,
                        with_creators=query.with_creators,
                        extra_protected_kinds=get_extra_protected_kinds(known, target),
                    )
                )
                for target in query.losses
            }
            records = (
                tasks.create_task(self._list_all_requests_and_approvals(timeout))
                if query.all_requests
                else None
            )
            disks = (
                tasks.create_task(self._find_volumes_not_yet_retained(query.disks, timeout))
                if query.disks
                else None
            )
            replaced = [
                tasks.create_task(self._list_deletion_requests_for_same_name(target, timeout))
                for target in query.replaced
            ]
        self._check_clock_skew()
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
                else _merge_live_requests(
                    known,
                    asked,
                    [request for request, _ in asked.values()],
                    [signed for _, signed in asked.values()],
                )
            ),
            namespaces=_merge_live_namespace(known.namespaces, query.namespace, live),
        )
        return LiveReadResult(
            snapshot,
            live,
            {target: task.result() for target, task in losses.items()},
            disks.result() if disks else (),
        )

    def _check_clock_skew(self) -> None:
        """Raises CannotDecideError if our clock and the API server's differ too much. Expiry depends on
        our clock, and the times of approvals on the API server's.
        """
        ahead = self._clock_ahead()
        if abs(ahead) > _MAX_CLOCK_SKEW:
            which = "ahead of" if ahead > timedelta() else "behind"
            raise CannotDecideError(
                f"its node's clock is {abs(ahead).total_seconds():.0f} s {which} the API server's; synchronise the clocks (NTP)."
            )

    async def _list_custom_resources(
        self, kind: _ResourceParser, cached_objects: Mapping[str, Any], timeout: float
    ) -> Mapping[str, Any]:
        page = await self._api.get(
            f"{API_ROOT}/{kind.plural}", accept=METADATA_ONLY, timeout=timeout
        )
        metas = [wire.parse_meta(item) for item in parse_complete_list(page)]
        # Copy the up-to-date cached objects now, because the cache changes while the outdated ones
        # are fetched.
        unchanged = {
            meta.name: cached_objects[meta.name]
            for meta in metas
            if _is_same_version(cached_objects.get(meta.name), meta.uid, meta.resource_version)
        }
        changed = [meta.name for meta in metas if meta.name not in unchanged]
        fetched = await asyncio.gather(
            *(self._get_custom_resource(kind, name, timeout) for name in changed)
        )
        return unchanged | {
            name: setting
            for name, setting in zip(changed, fetched, strict=True)
            if setting is not None
        }

    async def _get_custom_resource(self, kind: _ResourceParser, name: str, timeout: float) -> Any:
        return await self._get_or_none(f"{API_ROOT}/{kind.plural}/{name}", kind.parse, timeout)

    async def _get_change_request(self, name: str, timeout: float) -> ChangeRequest | None:
        return await self._get_or_none(
            f"{API_ROOT}/changerequests/{name}", wire.parse_change_request, timeout
        )

    async def _list_deletion_requests_for_same_name(
        self, target: Target, timeout: float
    ) -> list[tuple[ChangeRequest, tuple[Approval, ...]]]:
        """The change requests to delete earlier objects with the target's name, with their
        approvals.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """
        found, query = (
            list[ChangeRequest](),
            {"fieldSelector": f"spec.target.name={target.name}", "limit": "500"},
        )
        while True:
            requests, following = parse_list_page(
                await self._api.get(f"{API_ROOT}/changerequests", query=query, timeout=timeout)
            )
            found += [
                request
                for request in map(wire.parse_change_request, requests)
                if _deletes_earlier_object_of_same_name(request, target)
            ]
            if not following:
                break
            query["continue"] = following
        signed = await asyncio.gather(
            *(self._list_approvals(request.meta.name, timeout) for request in found)
        )
        return list(zip(found, signed, strict=True))

    async def _list_approvals(self, request_name: str, timeout: float) -> tuple[Approval, ...]:
        """All approvals of a change request, in one page.

        Raises ApiError, or CannotDecideError if there are more, because reading them would cost too much.
        """
        query = {
            "fieldSelector": f"spec.changeRequest={request_name}",
            "limit": str(_MAX_APPROVALS_LISTED),
        }
        page = await self._api.get(f"{API_ROOT}/approvals", query=query, timeout=timeout)
        if get_string(page, "metadata", "continue"):
            raise CannotDecideError(
                f"there are more than {_MAX_APPROVALS_LISTED} approvals of {request_name}, which is too many to check."
            )
        return tuple(wire.parse_approval(item) for item in parse_complete_list(page))

    async def _get_namespace(self, name: str, timeout: float) -> Namespace | None:
        return (
            await self._get_or_none(build_namespace_path(name), wire.parse_namespace, timeout)
            if name
            else None
        )

    async def _list_all_requests_and_approvals(self, timeout: float) -> dict[str, Any]:
        """All change requests and approvals, indexed as the fields of a Snapshot."""
        requests, approvals = await asyncio.gather(
            self._list_objects(f"{API_ROOT}/changerequests", wire.parse_change_request, timeout),
            self._list_objects(f"{API_ROOT}/approvals", wire.parse_approval, timeout),
        )
        by_name = {request.meta.name: request for request in requests}
        rounds: dict[str, list[ChangeRequest]] = {}
        for request in by_name.values():
            rounds.setdefault(compute_act_digest(request), []).append(request)
        signed: dict[str, list[Approval]] = {}
        for approval in approvals:
            signed.setdefault(approval.change_request, []).append(approval)
        return {
            "requests": by_name,
            "rounds": rounds,
            "approvals": signed,
            "queues": RequestQueues(requests),
        }

    async def _get_or_none(
        self, path: str, parse: Callable[[JsonObject], T], timeout: float
    ) -> T | None:
        try:
            return parse(await self._api.get(path, timeout=timeout))
        except NotFoundError:
            return None


def _deletes_earlier_object_of_same_name(request: ChangeRequest, target: Target) -> bool:
    """Whether the request is for deleting an object with the target's kind and name, but another
    UID.
    """
    other = request.target
    is_in_place = (other.kind, other.namespace, other.name) == (
        target.kind,
        target.namespace,
        target.name,
    )
    return is_in_place and other.uid != target.uid and request.operation == "DELETE"


def _is_same_version(cached_object: Any, uid: str, resource_version: str) -> bool:
    return (
        cached_object is not None
        and cached_object.meta.uid == uid
        and cached_object.meta.resource_version == resource_version
    )


def _merge_live_namespace(
    cached_namespaces: Mapping[str, Namespace], name: str, live_namespace: Namespace | None
) -> Mapping[str, Namespace]:
    namespaces = dict(cached_namespaces)
    namespaces.pop(name, None)
    if live_namespace is not None:
        namespaces[name] = live_namespace
    return namespaces


def _merge_live_requests(
    cached_state: Snapshot,
    names: Iterable[str],
    requests: Iterable[ChangeRequest | None],
    approvals: Iterable[tuple[Approval, ...]],
) -> dict[str, Any]:
    """The cached change requests, with the named ones replaced by their live versions."""
    asked = tuple(names)
    merged = {name: request for name, request in cached_state.requests.items() if name not in asked}
    merged.update({request.meta.name: request for request in requests if request is not None})
    touched = {
        compute_act_digest(cached_state.requests[name])
        for name in asked
        if name in cached_state.requests
    }
    touched |= {compute_act_digest(merged[name]) for name in asked if name in merged}
    rounds = dict(cached_state.rounds)
    for digest in touched:
        rounds[digest] = tuple(
            request
            for request in cached_state.rounds.get(digest, ())
            if request.meta.name not in asked
        ) + tuple(
            merged[name]
            for name in asked
            if name in merged and compute_act_digest(merged[name]) == digest
        )
    return {
        "requests": merged,
        "rounds": rounds,
        "approvals": {**cached_state.approvals, **dict(zip(asked, approvals, strict=True))},
    }


def _format_first_error(errors: BaseException) -> str:
    while isinstance(errors, BaseExceptionGroup):
        errors = errors.exceptions[0]
    return str(errors) or type(errors).__name__
