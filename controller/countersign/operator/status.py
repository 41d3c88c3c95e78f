"""Writes the status of our custom resources, and caches the status last seen in watch events."""

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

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


class StatusWriter:
    """Writes status reports, and skips those that change nothing."""

    def __init__(self, api: Api, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        # Statuses are cached as serialized JSON, which needs a quarter of the memory.
        self._seen: defaultdict[str, dict[str, tuple[str, bytes]]] = defaultdict(dict)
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
        else:
            self._cache_status(plural, name, get_uid(document), get_mapping(document, "status"))

    def get_cached_status(self, plural: str, name: str, uid: str) -> JsonObject:
        """The status of an object as last seen or written; empty if it has none."""
        seen_uid, status = self._seen[plural].get(name, ("", b"{}"))
        return parse_json(status) if seen_uid == uid else {}

    def list_cached_objects(self, plural: str) -> list[Meta]:
        """The objects of a kind, each with the generation that its status describes."""
        return [
            Meta(name, uid, generation=parse_json(status).get("observedGeneration", 0))
            for name, (uid, status) in self._seen[plural].items()
        ]

    def _cache_status(self, plural: str, name: str, uid: str, status: JsonObject) -> None:
        self._seen[plural][name] = (uid, render_canonical_json(status).encode())

    async def write_status(self, status_update: StatusReport) -> bool:
        """Writes the status if it changed.

        Returns False if it did not change, or if the object was deleted, recreated or changed
        concurrently. Raises ApiError.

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

    async def _write(self, status_update: StatusReport) -> bool:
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
        body = {"metadata": {"uid": meta.uid}, "status": new}
        # Cache the status before writing it: another reconciler may report at the same time, and
        # must not remove these conditions.
        self._cache_status(status_update.plural, meta.name, meta.uid, {**old, **new})
        try:
            answer = await self._api.patch(
                f"{API_ROOT}/{status_update.plural}/{meta.name}/status", body
            )
        # The object was deleted, recreated under the same name, or changed concurrently.
        except NotFoundError, ConflictError:
            self._cache_status(status_update.plural, meta.name, meta.uid, old)
            return False
        except ApiError as error:
            if error.is_transient:
                self._unconfirmed.add(meta.uid)
            self._cache_status(status_update.plural, meta.name, meta.uid, old)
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
