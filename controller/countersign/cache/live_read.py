"""The live read: what a decision depends on, read again from the API server.

The webhook's cache is enough only to deny (invariant "only after a live read").

All reads start after the admission request arrived, and run concurrently. Their results are laid
over the cache's snapshot:

- Reviewers, AgentIdentities and ProtectedEnvironments are always read. Their metadata is listed
  first. An object with an unchanged uid and resourceVersion is taken from the cache, and the others
  are fetched.
- Change requests, their approvals and namespaces are read if the query asks for them.

The query may also ask for losses (losses.py) and unretained volumes (pvcs_at_risk.py).

If one read fails, the whole live read fails (docs/reference/decision-rules.md, Live reads). There
are four exceptions:

- If a third-party kind cannot be listed in the search for dependents, it is left out.
- If a kind cannot be listed in the search for creators, they may count as unknown.
- If an owner of a PVC or a namespace cannot be read, the target counts as its owner.
- If RBAC forbids reading an owner of a workload, the owners above it are not looked for.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from itertools import chain
from typing import Any, Final

from countersign.api import v1alpha1 as wire
from countersign.api.names import API_ROOT
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Approval, ChangeRequest, Losses, Meta, Namespace, Reviewer, Target
from countersign.cache.losses import LossCounter, get_extra_protected_kinds
from countersign.cache.pvcs_at_risk import PvcRiskReader
from countersign.cache.store import parse_or_raise
from countersign.cache.targets import ApiTargetReader, build_namespace_path
from countersign.cache.views import LiveReadQuery, LiveReadResult, PvcsAtRisk
from countersign.decision.identify import get_service_account_namespace
from countersign.decision.queues import RequestQueues
from countersign.decision.quorum import MAX_APPROVALS
from countersign.decision.snapshot import Snapshot, select_rejections
from countersign.kube.api import (
    METADATA_ONLY,
    Api,
    ApiError,
    NotFoundError,
    parse_complete_list,
)
from countersign.kube.document import JsonObject, get_string
from countersign.kube.errors import CannotDecideError, CountersignError
from countersign.signatures.statement import compute_act_digest

# Twice as many as can count for one change request, since rejections and confirmations have no
# limit.
_MAX_APPROVALS_LISTED: Final = 2 * MAX_APPROVALS
_MAX_CLOCK_SKEW: Final = timedelta(minutes=5)


_parse_change_request: Final[Callable[[JsonObject], ChangeRequest]] = partial(
    parse_or_raise, "changerequests"
)
_parse_approval: Final[Callable[[JsonObject], Approval]] = partial(parse_or_raise, "approvals")


@dataclass(frozen=True, slots=True)
class _RequestIndex:
    """The fields of a Snapshot that hold change requests and approvals."""

    requests: Mapping[str, ChangeRequest]
    rounds: Mapping[str, Sequence[ChangeRequest]]
    approvals: Mapping[str, Sequence[Approval]]
    rejections: Mapping[str, Sequence[Approval]]
    queues: RequestQueues


class ApiLiveReader(ApiTargetReader):
    """Implements `LiveReader` against the API server. It takes unchanged objects from the cache."""

    def __init__(
        self,
        api: Api,
        get_cached: Callable[[], Snapshot],
        *,
        clock_ahead: Callable[[], timedelta] = lambda: timedelta(0),
        with_dependents: bool = True,
    ) -> None:
        """`clock_ahead` returns how far our clock was ahead of the API server's last response."""
        super().__init__(api)
        self._losses = LossCounter(api, self, with_dependents=with_dependents)
        self._pvc_risks = PvcRiskReader(api, self, self._losses)
        self._get_cached = get_cached
        self._clock_ahead = clock_ahead

    async def count_losses(self, target: Target, *, timeout: float) -> Losses:
        """The losses to show to reviewers, which may be stale. Raises CannotDecideError."""
        return await self._losses.compute_losses(target, timeout, allow_stale=True)

    async def find_pvcs_at_risk(self, target: Target, *, timeout: float) -> PvcsAtRisk:
        return await self._pvc_risks.find_pvcs_at_risk(target, timeout=timeout)

    async def read_live(self, query: LiveReadQuery, *, timeout: float) -> LiveReadResult:
        """Reads from the API server what the query asks for.

        Raises CannotDecideError if the live read fails, or if the clocks differ too much.
        """
        try:
            return await self._read_concurrently(query, timeout)
        except TimeoutError as error:
            raise CannotDecideError(
                "the live read of the cluster failed (the API server was too slow)."
            ) from error
        except ExceptionGroup as errors:
            _, unexpected = errors.split((ApiError, CountersignError, TimeoutError))
            if unexpected is not None:
                raise
            raise CannotDecideError(
                f"the live read of the cluster failed ({_format_first_error(errors)})."
            ) from errors

    async def _read_concurrently(self, query: LiveReadQuery, timeout: float) -> LiveReadResult:
        # Leaving this block waits for every task that was started in it.
        async with asyncio.timeout(timeout), asyncio.TaskGroup() as tasks:
            start = tasks.create_task
            cached = self._get_cached()
            identities = start(self._list_config("agentidentities", cached.identities, timeout))
            reviewers = start(self._list_config("reviewers", cached.reviewers, timeout))
            environments = start(
                self._list_config("protectedenvironments", cached.environments, timeout)
            )
            names = dict.fromkeys(query.requests)
            requests = {name: start(self._get_change_request(name, timeout)) for name in names}
            approvals = {name: start(self._list_approvals(name, timeout)) for name in names}
            wanted = {query.namespace, get_service_account_namespace(query.requester)} - {""}
            namespaces = {name: start(self._get_namespace(name, timeout)) for name in wanted}
            losses = {}
            for target in query.losses:
                extra_kinds = get_extra_protected_kinds(cached, target)
                losses[target] = start(
                    self._losses.compute_losses(
                        target,
                        timeout,
                        with_creators=query.with_creators,
                        extra_kinds=extra_kinds,
                        exempt=cached.exempt_finalizers,
                    )
                )
            all_requests = None
            if query.all_requests:
                all_requests = start(self._list_all_requests(timeout))
            unretained = None
            if query.volumes_of:
                unretained = start(
                    self._pvc_risks.find_unretained_volumes(
                        query.volumes_of, timeout, is_approved=query.is_approved
                    )
                )
            searches = [
                start(self._list_earlier_deletions(each, timeout)) for each in query.recreated
            ]
            if query.new_rejections:
                searches.append(start(self._list_newly_rejected(cached, timeout)))
        self._check_clock_skew()

        live_requests = _get_results(requests)
        live_approvals = _get_results(approvals)
        for task in searches:
            for request, its_approvals in task.result():
                live_requests[request.meta.name] = request
                live_approvals[request.meta.name] = its_approvals
        _check_rejections_are_verifiable(live_approvals, reviewers.result())
        if all_requests:
            index = all_requests.result()
        else:
            index = _merge_requests(cached, live_requests, live_approvals)
        snapshot = replace(
            cached,
            is_live=True,
            identities=identities.result(),
            reviewers=reviewers.result(),
            environments=environments.result(),
            requests=index.requests,
            rounds=index.rounds,
            approvals=index.approvals,
            rejections=index.rejections,
            queues=index.queues,
            namespaces=_merge_namespaces(cached.namespaces, _get_results(namespaces)),
        )
        volumes = unretained.result() if unretained else ()
        return LiveReadResult(snapshot, _get_results(losses), volumes)

    def _check_clock_skew(self) -> None:
        """Raises CannotDecideError if our clock and the API server's differ too much.

        Expiry depends on our clock, and the times of approvals on the API server's.
        """
        ahead = self._clock_ahead()
        if abs(ahead) > _MAX_CLOCK_SKEW:
            which = "ahead of" if ahead > timedelta() else "behind"
            raise CannotDecideError(
                f"its node's clock is {abs(ahead).total_seconds():.0f} s {which} the API server's; synchronise the clocks (NTP)."
            )

    async def _list_config(
        self, plural: str, cached: Mapping[str, Any], timeout: float
    ) -> Mapping[str, Any]:
        """All objects of a kind, by name. Only those that differ from the cache are fetched."""
        path = f"{API_ROOT}/{plural}"
        page = await self._api.get(path, accept=METADATA_ONLY, timeout=timeout)
        metas = [wire.parse_meta(item) for item in parse_complete_list(page)]
        # Copy the up-to-date cached objects now, because the cache changes while the outdated ones
        # are fetched.
        unchanged = {meta.name: cached[meta.name] for meta in metas if _is_cached(meta, cached)}
        changed = [meta.name for meta in metas if meta.name not in unchanged]
        parse = partial(parse_or_raise, plural)
        fetched = await asyncio.gather(
            *(self._get_or_none(f"{path}/{name}", parse, timeout) for name in changed)
        )
        return unchanged | {name: each for name, each in zip(changed, fetched, strict=True) if each}

    async def _get_change_request(self, name: str, timeout: float) -> ChangeRequest | None:
        return await self._get_or_none(
            f"{API_ROOT}/changerequests/{name}", _parse_change_request, timeout
        )

    async def _list_earlier_deletions(
        self, target: Target, timeout: float
    ) -> list[tuple[ChangeRequest, tuple[Approval, ...]]]:
        """The change requests to delete earlier objects with the target's name, with approvals.

        Raises ApiError, MalformedObjectError, CannotDecideError.
        """
        requests: list[ChangeRequest] = []
        path = f"{API_ROOT}/changerequests"
        selectors = {"fieldSelector": f"spec.target.name={target.name}"}
        async for page in self._api.list_pages(path, selectors=selectors, timeout=timeout):
            parsed = map(_parse_change_request, page.objects)
            requests += [each for each in parsed if _deletes_earlier_object(each, target)]
        approvals = await asyncio.gather(
            *(self._list_approvals(request.meta.name, timeout) for request in requests)
        )
        return list(zip(requests, approvals, strict=True))

    async def _list_newly_rejected(
        self, cached: Snapshot, timeout: float
    ) -> list[tuple[ChangeRequest, tuple[Approval, ...]]]:
        """The change requests with a rejection that the cache lacks, each with its approvals."""
        path = f"{API_ROOT}/approvals"
        query = {"fieldSelector": f"spec.decision={ReviewerVerdict.REJECT}"}
        page = await self._api.get(path, query=query, accept=METADATA_ONLY, timeout=timeout)
        known = {
            rejection.meta.uid
            for name, rejections in cached.rejections.items()
            if name in cached.requests
            for rejection in rejections
        }
        rejected = []
        for meta in map(wire.parse_meta, parse_complete_list(page)):
            if meta.uid in known:
                continue
            # The webhook may list Approvals, but not get one.
            query = {"fieldSelector": f"metadata.name={meta.name}"}
            named = await self._api.get(path, query=query, timeout=timeout)
            for rejection in map(_parse_approval, parse_complete_list(named)):
                if request := await self._get_change_request(rejection.change_request, timeout):
                    approvals = await self._list_approvals(request.meta.name, timeout)
                    rejected.append((request, approvals))
        return rejected

    async def _list_approvals(self, request_name: str, timeout: float) -> tuple[Approval, ...]:
        """All approvals of a change request, in one page.

        Raises ApiError, or CannotDecideError if there are more than `_MAX_APPROVALS_LISTED`.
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
        return tuple(_parse_approval(item) for item in parse_complete_list(page))

    async def _get_namespace(self, name: str, timeout: float) -> Namespace | None:
        parse = partial(parse_or_raise, "namespaces")
        return await self._get_or_none(build_namespace_path(name), parse, timeout)

    async def _list_all_requests(self, timeout: float) -> _RequestIndex:
        requests, approvals = await asyncio.gather(
            self.list_objects(f"{API_ROOT}/changerequests", _parse_change_request, timeout),
            self.list_objects(f"{API_ROOT}/approvals", _parse_approval, timeout),
        )
        by_name = {request.meta.name: request for request in requests}
        rounds: dict[str, list[ChangeRequest]] = {}
        for request in by_name.values():
            rounds.setdefault(compute_act_digest(request), []).append(request)
        by_request: dict[str, list[Approval]] = {}
        for approval in approvals:
            by_request.setdefault(approval.change_request, []).append(approval)
        rejections = select_rejections(by_request)
        return _RequestIndex(by_name, rounds, by_request, rejections, RequestQueues(requests))

    async def _get_or_none[T](
        self, path: str, parse: Callable[[JsonObject], T], timeout: float
    ) -> T | None:
        try:
            return parse(await self._api.get(path, timeout=timeout))
        except NotFoundError:
            return None


def _get_results[K, T](tasks: Mapping[K, asyncio.Task[T]]) -> dict[K, T]:
    return {key: task.result() for key, task in tasks.items()}


def _check_rejections_are_verifiable(
    approvals: Mapping[str, Sequence[Approval]], reviewers: Mapping[str, Reviewer]
) -> None:
    """Raises CannotDecideError, since a rejection without its reviewer's keys would not count."""
    for approval in chain.from_iterable(approvals.values()):
        reviewer = reviewers.get(approval.reviewer)
        is_unverified = approval.verdict is ReviewerVerdict.REJECT and not approval.counted
        if is_unverified and reviewer and reviewer.is_unreadable:
            raise CannotDecideError(
                f"it cannot read the Reviewer {approval.reviewer}, who may have rejected {approval.change_request}."
            )


def _deletes_earlier_object(request: ChangeRequest, target: Target) -> bool:
    """Whether the request deletes an object with the target's kind and name, but another UID."""
    other = request.target
    return (
        request.operation == "DELETE"
        and other.kind == target.kind
        and other.namespace == target.namespace
        and other.name == target.name
        and other.uid != target.uid
    )


def _is_cached(meta: Meta, cached: Mapping[str, Any]) -> bool:
    """Whether the cache has this very version of the object."""
    resource = cached.get(meta.name)
    return (
        resource is not None
        and resource.meta.uid == meta.uid
        and resource.meta.resource_version == meta.resource_version
    )


def _merge_namespaces(
    cached: Mapping[str, Namespace], live: Mapping[str, Namespace | None]
) -> Mapping[str, Namespace]:
    namespaces = dict(cached)
    for name, namespace in live.items():
        namespaces.pop(name, None)
        if namespace is not None:
            namespaces[name] = namespace
    return namespaces


def _merge_requests(
    cached: Snapshot,
    live: Mapping[str, ChangeRequest | None],
    approvals: Mapping[str, Sequence[Approval]],
) -> _RequestIndex:
    """The cached change requests, with those that were read replaced by their live versions.

    In `live`, None stands for a change request that does not exist. The queues stay those of the
    cache.
    """
    requests = {name: request for name, request in cached.requests.items() if name not in live}
    requests.update({request.meta.name: request for request in live.values() if request})
    outdated = [cached.requests[name] for name in live if name in cached.requests]
    current = [requests[name] for name in live if name in requests]
    rounds = dict(cached.rounds)
    for digest in {compute_act_digest(each) for each in (*outdated, *current)}:
        unread = [each for each in cached.rounds.get(digest, ()) if each.meta.name not in live]
        read = [each for each in current if compute_act_digest(each) == digest]
        rounds[digest] = (*unread, *read)
    rejections = {**cached.rejections, **select_rejections(approvals)}
    return _RequestIndex(
        requests, rounds, {**cached.approvals, **approvals}, rejections, cached.queues
    )


def _format_first_error(errors: BaseException) -> str:
    while isinstance(errors, BaseExceptionGroup):
        errors = errors.exceptions[0]
    return str(errors) or type(errors).__name__
