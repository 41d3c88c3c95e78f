"""The history records that an agent connected to a pod, and never the arguments."""

import asyncio
from dataclasses import replace

import pytest

from countersign.decision.classify import PODS
from countersign.decision.response import AdmissionAnswer, Reason
from countersign.features.undo.history.entry import CONNECT, compress_body
from countersign.features.undo.history.storage import build_entry_config_map
from tests.features.undo.history._recorded import STORE, build_write, prune
from tests.support.world import build_api_path

COMMAND = ["mysql", "-pexample-password"]


def connect(harness, subresource="exec"):
    """Sends the request to both endpoints, of which exactly one must record it."""
    options = {"command": COMMAND}
    assert harness.send_review(CONNECT, "pods", None, options, name="db", subResource=subresource)[
        "allowed"
    ]
    request = build_write(PODS, CONNECT, None, options)
    request = replace(request, namespace="payments", name="db", subresource=subresource)
    allow = AdmissionAnswer(allowed=True, reason=Reason.NOT_HELD)

    async def decide():
        assert await harness.recorder.record_decided_write(request, allow) == allow
        await harness.drain()

    asyncio.run(decide())


@pytest.mark.parametrize("subresource", ["exec", "attach", "portforward"])
def test_connection_is_a_valid_entry_without_arguments(harness, subresource):
    connect(harness, subresource)
    [change] = harness.changes()
    assert (change.entry.operation, change.entry.subresource) == (CONNECT, subresource)
    assert change.entry.place.display_name == "Pod payments/db"
    [stored] = harness.world.list_objects("configmaps", namespace=STORE)
    assert not stored["binaryData"]
    assert "password" not in str(stored)


def test_arguments_that_an_earlier_version_stored_are_not_read_and_are_erased(harness):
    connect(harness)
    body = compress_body({"fields": [{"path": ["command"], "became": "0", "new": COMMAND}]})
    entry = harness.changes()[0].entry._replace(subresource="", size=len(body), lost="")
    url = build_api_path("configmaps", entry.name, namespace=STORE)
    harness.world.put(url, build_entry_config_map(entry, body, "default", {}))
    assert [each.body for each in harness.changes()] == [{}]
    prune(harness)
    assert "binaryData" not in harness.world.objects[url]


def test_flood_of_connections_evicts_only_connections(harness):
    harness.create(data={"a": "1"})
    harness.change(added="2")
    for _ in range(360):
        connect(harness)
    prune(harness)
    operations = [each.entry.operation for each in harness.changes()]
    assert "UPDATE" in operations
    assert 0 < operations.count(CONNECT) < 100
