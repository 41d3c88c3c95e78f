"""Shared helpers for the tests of the adapters that call the Kubernetes API."""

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
