"""Shared helpers for the tests of the adapters that call the Kubernetes API."""

import asyncio
from types import SimpleNamespace

from tests.support.world import Json

NAMESPACES = "/api/v1/namespaces"


def build_status_body(code: int) -> Json:
    return {
        "kind": "Status",
        "status": "Failure",
        "reason": "Any",
        "message": f"the API server says {code}",
        "code": code,
    }


RUBBISH: list[bytes] = [
    b"{}",
    b"[]",
    b"null",
    b'{"kind": "Status", "metadata": {}, "status": "Success"}',
    b'{"kind": "AnyList", "items": []}',
    b'{"kind": "AnyList", "metadata": {"resourceVersion": "1"}, "items": {}}',
    b'{"kind": "AnyList", "metadata": {"resourceVersion": "1"}, "items": [1]}',
    b'{"kind": "AnyList", "metadata": {"resourceVersion": "1", "continue": "more"}, "items": []}',
]


def record_sleeps(monkeypatch, module, task=""):
    """Returns a list that grows by the seconds of each `asyncio.sleep` that the module begins.

    If `task` is given, only the task of this name counts.
    """
    pauses = []

    async def sleep(seconds):
        if task in ("", asyncio.current_task().get_name()):
            pauses.append(seconds)
        await asyncio.sleep(seconds)

    monkeypatch.setattr(module, "asyncio", SimpleNamespace(**{**vars(asyncio), "sleep": sleep}))
    return pauses
