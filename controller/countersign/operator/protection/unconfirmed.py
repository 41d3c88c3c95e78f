"""Remembers the writes of admission objects that got no answer.

The API server may have stored such a write, or may still do so, even after a newer one. Its watch
event must not be taken for tampering.
"""

from typing import Final

from countersign.kube.api import Clock
from countersign.kube.document import JsonObject
from countersign.operator.protection.diff import (
    OWN_FIELD_MANAGER_PREFIX,
    find_last_foreign_field_manager,
    list_missing_fields,
)
from countersign.policies.objects import AdmissionObject

_REMEMBERED_SECONDS: Final = 120.0  # twice the API server's default limit for a request


class UnconfirmedWrites:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._writes: list[tuple[float, AdmissionObject]] = []

    def add(self, sent: AdmissionObject) -> None:
        self._forget_old_writes()
        self._writes = [(at, each) for at, each in self._writes if each != sent]
        self._writes.append((self._clock.monotonic(), sent))

    def explains(self, path: str, document: JsonObject) -> bool:
        """Whether the object at `path` is as one of these writes has left it."""
        self._forget_old_writes()
        if find_last_foreign_field_manager(document, OWN_FIELD_MANAGER_PREFIX):
            return False
        return any(
            sent.path == path and not list_missing_fields(sent.body, document)
            for _, sent in self._writes
        )

    def _forget_old_writes(self) -> None:
        oldest = self._clock.monotonic() - _REMEMBERED_SECONDS
        self._writes = [(at, each) for at, each in self._writes if at > oldest]
