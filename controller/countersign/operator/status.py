"""Writes the status of our custom resources, and caches the status last seen in watch events."""

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final, NamedTuple

from countersign.api.advance_retention import RELEASED_VOLUMES, VOLUMES_RETAINED
from countersign.api.names import API_ROOT, WATCH_STOPPED
from countersign.api.retention import HISTORY_WRITABLE
from countersign.api.status import read_conditions
from countersign.api.types import Meta
from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_mapping,
    get_name,
    get_string,
    get_uid,
    parse_json,
    render_canonical_json,
)
from countersign.kube.times import render_time
from countersign.operator.reports import Condition, StatusReport, withdraw_condition
from countersign.operator.truncate import truncate_status

WATCH_DEPENDENT_CONDITIONS: Final = {
    "protectedenvironments": (
        "InForce",
        "Satisfiable",
        "DataOwnersKnown",
        HISTORY_WRITABLE,
        VOLUMES_RETAINED,
        RELEASED_VOLUMES,
    ),
    "agentidentities": ("InForce", "Held"),
}
"""The conditions that are not True while a watch has stopped, by plural."""

_MAX_REREADS: Final = 5


class _SeenStatus(NamedTuple):
    uid: str
    version: str
    status: bytes
    """Serialized JSON, which needs a quarter of the memory."""


class StatusWriter:
    """Writes status reports, and skips those that change nothing."""

    def __init__(self, api: Api, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        self._seen: defaultdict[str, dict[str, _SeenStatus]] = defaultdict(dict)
        # The UIDs of objects whose last write got no answer. It may be stored, so the next report
        # is written even if it equals the cache.
        self._unconfirmed: set[str] = set()
        self._is_closed = False
        self.watch_fault = ""
        """While this is set, every write withdraws what depends on the watches, with this message.
        """

    def handle_watch_event(self, plural: str, event: str, document: JsonObject) -> None:
        """Updates the cache from a watch event on one of our custom resources."""
        name = get_name(document)
        if event == "DELETED":
            self._seen[plural].pop(name, None)
            self._unconfirmed.discard(get_uid(document))
            return
        version = get_string(document, "metadata", "resourceVersion")
        status = render_canonical_json(get_mapping(document, "status")).encode()
        self._seen[plural][name] = _SeenStatus(get_uid(document), version, status)

    def get_cached_status(self, plural: str, name: str, uid: str) -> JsonObject:
        """The status of an object as last seen or written; empty if it has none."""
        seen = self._seen[plural].get(name)
        return parse_json(seen.status) if seen and seen.uid == uid else {}

    def list_cached_objects(self, plural: str) -> list[Meta]:
        """The objects of a kind, each with the generation that its status describes."""
        return [
            Meta(name, seen.uid, generation=parse_json(seen.status).get("observedGeneration", 0))
            for name, seen in self._seen[plural].items()
        ]

    async def write_status(self, status_update: StatusReport) -> bool:
        """Writes the status if it changed.

        Returns False if it did not change, if the object was deleted or recreated, or if the report
        needs a version that is outdated. Raises ApiError.

        Conditions that the report does not mention are preserved, because several reconcilers
        report on one object.
        """
        if self._is_closed:
            return False
        return await self._write(status_update)

    async def close(self, last_reports: Iterable[StatusReport]) -> None:
        """Writes these reports concurrently, and skips all later ones. Errors are ignored."""
        self._is_closed = True
        await asyncio.gather(*map(self._write, last_reports), return_exceptions=True)

    async def _write(self, report: StatusReport) -> bool:
        """After a conflict, it reads the object, and merges the report into that status."""
        path = f"{API_ROOT}/{report.plural}/{report.meta.name}"
        try:
            for _ in range(_MAX_REREADS):
                with suppress(ConflictError):
                    return await self._write_over_seen_version(path, report)
                if report.needs_same_version:
                    return False
                live = await self._api.get(path)
                if get_uid(live) != report.meta.uid:
                    return False
                self.handle_watch_event(report.plural, "MODIFIED", live)
            return await self._write_over_seen_version(path, report)
        except NotFoundError:
            return False

    async def _write_over_seen_version(self, path: str, status_update: StatusReport) -> bool:
        """The cache may be behind, even behind our own writes, so the API server must check it."""
        meta = status_update.meta
        old = self.get_cached_status(status_update.plural, meta.name, meta.uid)
        if self.watch_fault:
            status_update = self._withdraw_claims(old, status_update)
        new = truncate_status(
            status_update.plural,
            {
                **status_update.fields,
                "conditions": self._merge_conditions(old, status_update),
                "observedGeneration": meta.generation,
            },
        )
        is_unchanged = all(old.get(key) == value for key, value in new.items())
        if is_unchanged and meta.uid not in self._unconfirmed:
            return False
        version = meta.resource_version
        seen = self._seen[status_update.plural].get(meta.name)
        if seen and not status_update.needs_same_version:
            version = seen.version
        body = {"metadata": {"uid": meta.uid, "resourceVersion": version}, "status": new}
        try:
            answer = await self._api.patch(f"{path}/status", body)
        except ApiError as error:
            if error.is_transient:
                self._unconfirmed.add(meta.uid)
            raise
        self._unconfirmed.discard(meta.uid)
        self.handle_watch_event(status_update.plural, "MODIFIED", answer)
        return True

    def _withdraw_claims(self, old_status: JsonObject, report: StatusReport) -> StatusReport:
        """Turns the stored and the reported conditions that depend on watches from True to Unknown."""
        claims = {
            kind: each.status == "True" or each.reason == WATCH_STOPPED
            for kind, each in read_conditions(old_status).items()
        }
        claims |= {each.type: bool(each.holds) for each in report.conditions}
        conditions = {each.type: each for each in report.conditions}
        for kind in WATCH_DEPENDENT_CONDITIONS.get(report.plural, ()):
            if claims.get(kind) and kind not in report.removed:
                conditions[kind] = withdraw_condition(kind, self.watch_fault)
        fields = dict(report.fields)
        if "strongerAccounts" in {**old_status, **fields}:
            fields["strongerAccounts"] = None
        return replace(report, conditions=tuple(conditions.values()), fields=fields)

    def _merge_conditions(
        self, old_status: JsonObject, status_update: StatusReport
    ) -> list[JsonObject]:
        before = {
            get_string(condition, "type"): condition
            for condition in get_list(old_status, "conditions")
        }
        now = {
            condition.type: self._render_condition(
                before.get(condition.type, {}), condition, status_update.meta.generation
            )
            for condition in status_update.conditions
        }
        stay = [
            now.pop(kind, previous)
            for kind, previous in before.items()
            if kind not in status_update.removed
        ]
        return stay + list(now.values())

    def _render_condition(
        self, previous: Mapping[str, Any], condition: Condition, generation: int
    ) -> JsonObject:
        status = {True: "True", False: "False", None: "Unknown"}[condition.holds]
        since = (
            get_string(previous, "lastTransitionTime")
            if get_string(previous, "status") == status
            else ""
        )
        return {
            "type": condition.type,
            "status": status,
            "reason": condition.reason,
            "message": condition.message,
            "lastTransitionTime": since or render_time(self._clock.now()),
            "observedGeneration": generation,
        }
