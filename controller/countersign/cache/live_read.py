"""The live look: consistent reads from the API server, started after the review arrived
(docs/rules.md, The live look).

It lists only the metadata of reviewers, identities and environments, and takes unchanged objects
(uid, resourceVersion) from memory.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Any, Final, TypeVar

from countersign.api import v1alpha1 as wire
from countersign.api.names import API_ROOT
from countersign.api.types import Approval, ChangeRequest, Namespace, Target
from countersign.cache.targets import ApiTargets, listed_in, namespace_path
from countersign.cache.views import Look, Question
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
from countersign.kube.document import JsonObject, text
from countersign.kube.errors import CountersignError, UnableError
from countersign.signatures.statement import act_of

# The webhook accepts only half as many approvals for a request.
_MOST_LISTED: Final = 2 * MOST_APPROVALS
_APART: Final = timedelta(minutes=5)

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class _Kind:
    plural: str
    parse: Callable[[JsonObject], Any]


_IDENTITIES: Final = _Kind("agentidentities", wire.parse_agent_identity)
_REVIEWERS: Final = _Kind("reviewers", wire.parse_reviewer)
_ENVIRONMENTS: Final = _Kind("protectedenvironments", wire.parse_environment)


class ApiLiveLook(ApiTargets):
    """The `LiveLook` port. It takes unchanged objects from `memory`."""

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
        super().__init__(api)
        self._memory = memory
        self._clock_ahead = clock_ahead

    async def look(self, question: Question, *, timeout: float) -> Look:
        """Raises UnableError if any read fails."""
        # We do not use `except*`: Python 3.11.2 in Debian 12 wraps an exception that is raised
        # there in a group (cpython issue 103590).
        try:
            return await self._look(question, timeout)
        except TimeoutError as error:
            raise UnableError(
                "the live read of the cluster failed (the API server was too slow)."
            ) from error
        except ExceptionGroup as errors:
            if errors.split((ApiError, CountersignError, TimeoutError))[1] is not None:
                raise
            raise UnableError(
                f"the live read of the cluster failed ({_first(errors)})."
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
                target: tasks.create_task(
                    self._losses(
                        target, timeout, makers=question.makers, listed=listed_in(known, target)
                    )
                )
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
                f"its node's clock is {abs(ahead).total_seconds():.0f} s {which} the API server's; synchronise the clocks (NTP)."
            )

    async def _settings(
        self, kind: _Kind, known: Mapping[str, Any], timeout: float
    ) -> Mapping[str, Any]:
        page = await self._api.get(
            f"{API_ROOT}/{kind.plural}", accept=METADATA_ONLY, timeout=timeout
        )
        metas = [wire.parse_meta(item) for item in whole_list(page)]
        # Copy the known objects now, since memory changes while the others are fetched.
        unchanged = {
            meta.name: known[meta.name]
            for meta in metas
            if _is_same(known.get(meta.name), meta.uid, meta.resource_version)
        }
        changed = [meta.name for meta in metas if meta.name not in unchanged]
        fetched = await asyncio.gather(*(self._setting(kind, name, timeout) for name in changed))
        return unchanged | {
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
                f"there are more than {_MOST_LISTED} approvals of {name}, which is too many to check."
            )
        return tuple(wire.parse_approval(item) for item in whole_list(page))

    async def _namespace(self, name: str, timeout: float) -> Namespace | None:
        return (
            await self._or_none(namespace_path(name), wire.parse_namespace, timeout)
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

    async def _or_none(
        self, path: str, parse: Callable[[JsonObject], T], timeout: float
    ) -> T | None:
        try:
            return parse(await self._api.get(path, timeout=timeout))
        except NotFoundError:
            return None


def _is_before(request: ChangeRequest, target: Target) -> bool:
    """Whether somebody asked to delete another object in the target's place."""
    other = request.target
    is_in_place = (other.kind, other.namespace, other.name) == (
        target.kind,
        target.namespace,
        target.name,
    )
    return is_in_place and other.uid != target.uid and request.operation == "DELETE"


def _is_same(known: Any, uid: str, resource_version: str) -> bool:
    return (
        known is not None
        and known.meta.uid == uid
        and known.meta.resource_version == resource_version
    )


def _with_namespace(
    known: Mapping[str, Namespace], name: str, live: Namespace | None
) -> Mapping[str, Namespace]:
    namespaces = dict(known)
    namespaces.pop(name, None)
    if live is not None:
        namespaces[name] = live
    return namespaces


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
            request for request in known.rounds.get(digest, ()) if request.meta.name not in asked
        ) + tuple(
            merged[name] for name in asked if name in merged and act_of(merged[name]) == digest
        )
    return {
        "requests": merged,
        "rounds": rounds,
        "approvals": {**known.approvals, **dict(zip(asked, approvals, strict=True))},
    }


def _first(errors: BaseException) -> str:
    while isinstance(errors, BaseExceptionGroup):
        errors = errors.exceptions[0]
    return str(errors) or type(errors).__name__
