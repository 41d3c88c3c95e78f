"""Writes straight into the etcd of the benchmarks' own control plane.

The API server would take many times as long. It also reads objects that are stored as JSON.
"""

import base64
import itertools
import json
from collections.abc import Iterator

import httpx

from tests.bench import large
from tests.controlplane import state
from tests.controlplane.api import Json

_MAX_OPERATIONS = 128  # in one transaction
_MAX_BYTES = 1_000_000  # etcd accepts 1.5 MiB in one request.


def put_into_etcd(documents: Iterator[Json]) -> None:
    """They are ConfigMaps and Secrets."""
    with _connect() as etcd:
        while batch := list(itertools.islice(documents, _MAX_OPERATIONS)):
            _put(etcd, batch)


def _put(etcd: httpx.Client, documents: list[Json]) -> None:
    puts = []
    size = 0
    for document in documents:
        metadata = document["metadata"]
        key = f"/registry/{document['kind'].lower()}s/{metadata['namespace']}/{metadata['name']}"
        value = json.dumps(document)
        if size + len(value) > _MAX_BYTES:
            etcd.post("/v3/kv/txn", json={"success": puts}).raise_for_status()
            puts = []
            size = 0
        puts.append({"requestPut": {"key": _encode(key), "value": _encode(value)}})
        size += len(value)
    etcd.post("/v3/kv/txn", json={"success": puts}).raise_for_status()


def delete_from_etcd(prefix: str) -> None:
    """`prefix` is the start of RESOURCE/NAMESPACE/NAME."""
    keys = {"key": _encode(f"/registry/{prefix}"), "range_end": _encode(f"/registry/{prefix}~")}
    with _connect() as etcd:
        etcd.post("/v3/kv/deleterange", json=keys).raise_for_status()


def _connect() -> httpx.Client:
    known = state.load(large.LAYOUT)
    assert known
    url = f"http://127.0.0.1:{known.ports['etcd']}"
    return httpx.Client(base_url=url, trust_env=False, timeout=60)


def _encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
