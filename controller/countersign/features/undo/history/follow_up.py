"""Refuses an agent the next way after a refusal (decision/follow_up.py).

The API server asks by the history's entry, which passes without an answer.
"""

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Final

from countersign.api.history import name_of_creation, store_of
from countersign.api.names import ANNOTATION_MEANWHILE, API_VERSION
from countersign.api.protected_kinds import NAMESPACES, NOTED
from countersign.api.types import Mode, Target
from countersign.decision import denial
from countersign.decision.advice import for_helm
from countersign.decision.classify import PODS, Deletion, deletion_of, stops
from countersign.decision.decide import Withhold
from countersign.decision.follow_up import (
    Closed,
    closed_roads,
    controller_of,
    ending,
    is_irreplaceable,
)
from countersign.decision.identify import Agent
from countersign.decision.own_work import maker
from countersign.decision.request import Operation, Request
from countersign.decision.response import Answer
from countersign.features.undo.history.entry import Place
from countersign.features.undo.history.kinds import is_passing
from countersign.kube.api import METADATA_ONLY, Api, ApiError, ConflictError, NotFoundError
from countersign.kube.document import items, namespace_of, text
from countersign.kube.errors import CountersignError
from countersign.webhook.annotations import with_context
from countersign.webhook.dependencies import Outside
from countersign.webhook.evaluate import Judge

_log: Final = logging.getLogger(__name__)

# For reading. With the next, less than the two seconds that the API server waits.
_SECONDS: Final = 1.2
_NOTE_SECONDS: Final = 0.5
_MOST_NOTED: Final = 30


class Road:
    def __init__(self, api: Api, outside: Outside, judge: Judge, *, namespace: str) -> None:
        self._api = api
        self._outside = outside
        self._judge = judge
        self._entries = f"/api/v1/namespaces/{store_of(namespace)}/configmaps"

    async def refusal(self, request: Request) -> Answer | None:
        """None if the request may go on. Raises UnableError while the cluster is not known."""
        is_eviction, clock = request.subresource == "eviction", self._outside.clock
        verb = "evict" if is_eviction else ending(request)
        place = Place(
            request.group, request.version, request.resource, request.namespace, request.target_name
        )
        is_inside = request.namespace and request.kind != NAMESPACES
        is_replaced = is_passing(place, request.old_object or {}) and not is_irreplaceable(request)
        if not verb or not (is_inside or verb == "cordon") or is_replaced:
            return None
        started, snapshot = clock.monotonic(), self._outside.state.snapshot()
        who = snapshot.directory.identify(request.user)
        only = "" if request.kind == PODS else request.namespace
        roads = closed_roads(who, snapshot, clock.now(), only) if isinstance(who, Agent) else {}
        if not roads:
            return None
        try:
            async with asyncio.timeout(_SECONDS):
                closed = await (
                    self._on_node(place.name, roads)
                    if verb == "cordon"
                    else self._evicting(request, place, roads)
                    if is_eviction
                    else self._inside(request, roads)
                )
        except (CountersignError, TimeoutError) as error:
            _log.warning("reading whose %a is failed: %s", place.words, error)
            # In doubt it is somebody else's; but a node may have nothing to do with it.
            closed = roads.get(request.namespace)
        if closed is None:
            return None
        if closed.until is None and not request.dry_run:
            await self._note(
                closed.request.meta.name,
                " ".join(f"{verb} {request.resource}/{place.name}".split())[:300],
            )
        change = deletion_of(request) if verb == "delete" else None
        attempted = Target(
            request.group, request.version, request.resource, place.name, request.namespace
        )
        answer = denial.road_closed(
            closed, verb, attempted, for_helm(change) if isinstance(change, Deletion) else ()
        )
        answer = with_context(
            request, snapshot, Withhold(answer.reason, request=closed.request), answer=answer
        )
        seconds = clock.monotonic() - started
        self._outside.metrics.decided(allowed=False, reason=answer.reason.value, seconds=seconds)
        return self._outside.recorded(request, answer, seconds) or answer

    async def _evicting(
        self, request: Request, place: Place, roads: Mapping[str, Closed]
    ) -> Closed | None:
        """Also for a pod that is replaced: `kubectl drain` evicts after its cordon was denied."""
        try:
            pod = await self._api.get(place.path)
        except NotFoundError:
            return None
        return await self._inside(replace(request, old_object=pod), roads)

    async def _inside(self, request: Request, roads: Mapping[str, Closed]) -> Closed | None:
        """A pod of another namespace counts like its node, since a drain ends them all."""
        if not isinstance(change := deletion_of(request), Deletion):
            return None
        closed = roads.get(request.namespace)
        if closed is None and (node := text(request.old_object, "spec", "nodeName")):
            closed = await self._on_node(node, roads)
        if closed is None or await self._has_own_rule(request, change):
            return None
        return None if await self._is_own(request, change) else closed

    async def _has_own_rule(self, request: Request, change: Deletion) -> bool:
        """Whether /validate judges it at the same time: for its kind, or since it owns data.

        Then people can sign for it.
        """
        if request.operation is not Operation.DELETE and not stops(request):
            return False
        state, now = self._outside.state, self._outside.clock.now()
        facts = self._judge.judge(request, change, state.snapshot(), now, {}).facts
        if any(each.mode is Mode.ENFORCE for each in facts.hold.environments):
            return True
        return (
            not facts.stop
            and (await self._outside.live.losses(change.target, timeout=_SECONDS)).owns_surely
        )

    async def _is_own(self, request: Request, change: Deletion) -> bool:
        """Most kinds have no note of their maker. But the history has what agents create."""
        if (
            change.kind in NOTED
            and maker(change.labels, change.annotations) == request.user.username
        ):
            return True
        uids = [change.target.uid]
        if request.kind == PODS or is_irreplaceable(request):
            uids.append(text(controller_of(request.old_object), "uid"))
        for uid in filter(None, uids):
            with suppress(NotFoundError):
                await self._api.get(
                    f"{self._entries}/{name_of_creation(uid, request.user.username)}"
                )
                return True
        return False

    async def _on_node(self, node: str, roads: Mapping[str, Closed]) -> Closed | None:
        """A node counts like what runs on it. A drain begins with this."""
        query = {"fieldSelector": f"spec.nodeName={node}", "resourceVersion": "0"}
        pods = items(
            await self._api.get("/api/v1/pods", query=query, accept=METADATA_ONLY), "items"
        )
        return next(
            (roads[home] for pod in pods if (home := namespace_of(pod)) in roads),
            None,
        )

    async def _note(self, name: str, tried: str) -> None:
        """Tell reviewers, if that works in time. The decision log has all of it."""
        path = f"/apis/{API_VERSION}/changerequests/{name}"
        with suppress(ApiError, TimeoutError):
            async with asyncio.timeout(_NOTE_SECONDS):
                while True:
                    live = await self._api.get(path)
                    lines = text(live, "metadata", "annotations", ANNOTATION_MEANWHILE).splitlines()
                    if tried in lines or len(lines) > _MOST_NOTED:
                        return
                    notes = {
                        ANNOTATION_MEANWHILE: "\n".join(
                            [*lines, tried if len(lines) < _MOST_NOTED else "and more"]
                        )
                    }
                    with suppress(ConflictError):
                        await self._api.patch(
                            path,
                            {
                                "metadata": {
                                    "resourceVersion": text(live, "metadata", "resourceVersion"),
                                    "annotations": notes,
                                }
                            },
                        )
                        return
