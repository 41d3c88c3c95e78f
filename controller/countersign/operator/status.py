"""Writes the status of our objects, and remembers what watches last showed."""

from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from countersign.api.names import API_ROOT
from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.document import (
    JsonObject,
    canonical,
    items,
    mapping,
    name_of,
    parse,
    text,
    uid_of,
)
from countersign.kube.times import render_time
from countersign.operator.reports import Condition, Report
from countersign.operator.truncate import fitted


class StatusBoard:
    """Skips a report that changes nothing."""

    def __init__(self, api: Api, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        # As JSON: a quarter of the memory.
        self._seen: defaultdict[str, dict[str, tuple[str, bytes]]] = defaultdict(dict)

    def observe(self, plural: str, event: str, document: JsonObject) -> None:
        """Take an event on one of our objects."""
        name = name_of(document)
        if event == "DELETED":
            self._seen[plural].pop(name, None)
        else:
            self._note(plural, name, uid_of(document), mapping(document, "status"))

    def current(self, plural: str, name: str, uid: str) -> JsonObject:
        """The status of an object as last seen or written; empty if it has none."""
        seen_uid, status = self._seen[plural].get(name, ("", b"{}"))
        return parse(status) if seen_uid == uid else {}

    def _note(self, plural: str, name: str, uid: str, status: JsonObject) -> None:
        self._seen[plural][name] = (uid, canonical(status).encode())

    async def report(self, report: Report) -> bool:
        """Write it if it changed. False if it did not, or if the object is gone. Raises ApiError.

        Conditions that the report does not mention stay: several services report on one object.
        """
        meta = report.meta
        old = self.current(report.plural, meta.name, meta.uid)
        new = fitted(
            report.plural,
            {
                **report.fields,
                "conditions": self._conditions(old, report),
                "observedGeneration": meta.generation,
            },
        )
        if all(old.get(key) == value for key, value in new.items()):
            return False
        body = {"metadata": {"uid": meta.uid}, "status": new}
        # Remember it before writing: another service may report at the same time, and must not
        # remove these conditions.
        self._note(report.plural, meta.name, meta.uid, {**old, **new})
        try:
            answer = await self._api.patch(f"{API_ROOT}/{report.plural}/{meta.name}/status", body)
        # gone, or another of the same name, or changed at the same moment.
        except (NotFoundError, ConflictError):
            self._note(report.plural, meta.name, meta.uid, old)
            return False
        except ApiError:
            self._note(report.plural, meta.name, meta.uid, old)
            raise
        self.observe(report.plural, "MODIFIED", answer)
        return True

    def _conditions(self, old: JsonObject, report: Report) -> list[JsonObject]:
        before = {text(condition, "type"): condition for condition in items(old, "conditions")}
        now = {
            condition.type: self._condition(
                before.get(condition.type, {}), condition, report.meta.generation
            )
            for condition in report.conditions
        }
        stay = [now.pop(kind, kept) for kind, kept in before.items() if kind not in report.removed]
        return stay + list(now.values())

    def _condition(self, before: Mapping[str, Any], now: Condition, generation: int) -> JsonObject:
        status = {True: "True", False: "False", None: "Unknown"}[now.holds]
        since = text(before, "lastTransitionTime") if text(before, "status") == status else ""
        return {
            "type": now.type,
            "status": status,
            "reason": now.reason,
            "message": now.message,
            "lastTransitionTime": since or render_time(self._clock.now()),
            "observedGeneration": generation,
        }
