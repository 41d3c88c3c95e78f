"""`python -m tests.bench accident` counts the copies that bursts of deletions lose.

It uses the README's values. It fails if a copy is lost, a deletion fails, or a process exceeds the
chart's memory limit. The accidents share one history, and the largest comes last.
"""

import base64
import gzip
import http.client
import json
import os
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit

from countersign.api.history import LABEL_NAMESPACE
from countersign.features.undo.history.entry import (
    BODY_KEY,
    HistoryEntry,
    decompress_body,
    parse_history_entry,
)
from countersign.features.undo.history.eviction import compute_entry_storage_cost
from countersign.kube.times import render_time
from tests.bench import history, large
from tests.bench.bystanders import set_always_values, start_control_plane
from tests.bench.measuring import BenchError
from tests.controlplane import kubeconfig
from tests.controlplane.api import Json, build_tls_context, path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import manifest
from tests.controlplane.progress import Progress
from tests.support.person import ShellUser

_NAMESPACES = 30
_SMALL_OBJECTS = 90
_RELEASE_BYTES = (30_000, 150_000) * 5
_QUIET_SECONDS = 12  # The operator prunes a history of this size every four seconds.
_ENTRIES = path("configmaps", namespace="countersign-history")
_BODIES = path("secrets", namespace="countersign-history")


def main() -> int:
    with (
        start_control_plane("countersign", Progress(sys.stderr), agents=0),
        closing(Cluster.current(large.LAYOUT)) as cluster,
    ):
        set_always_values(large.LAYOUT)
        print("\n400 parallel deletions")
        missed = _prune(cluster, _generate_small_objects(400))
        print("\n40 Secrets of 300 kB in parallel")
        missed |= _prune(cluster, _generate_releases([300_000] * 40))
        print(f"\n{_NAMESPACES} namespaces at once")
        missed |= _delete_namespaces(cluster)
    return int(missed)


def _prune(cluster: Cluster, objects: Iterator[Json]) -> bool:
    namespace = cluster.namespace("prune")
    urls = _create(namespace, objects)
    since = render_time(datetime.now(UTC))
    began = _delete_at_once(urls)
    print(f"  deleted in {time.monotonic() - began:.1f} s", flush=True)
    return _report(cluster, [namespace], urls, [f"-n {namespace} --all-deletions --since {since}"])


def _delete_namespaces(cluster: Cluster) -> bool:
    names = [cluster.namespace(name=f"team-{number}") for number in range(_NAMESPACES)]
    contents = []
    for name in names:
        contents += _create(name, _generate_small_objects(_SMALL_OBJECTS))
        contents += _create(name, _generate_releases(_RELEASE_BYTES))
    urls = [path("namespaces", name) for name in names]
    began = _delete_at_once(urls)
    for url in urls:
        cluster.api.wait_gone(url, timeout=600)
    print(f"  deleted in {time.monotonic() - began:.1f} s", flush=True)
    return _report(cluster, names, urls + contents, [names[0], names[-1]])


def _generate_small_objects(count: int) -> Iterator[Json]:
    for number in range(count):
        kind = "Secret" if number % 2 else "ConfigMap"
        yield manifest(kind, f"object-{number}", data={"key": _encode(os.urandom(300))})


def _generate_releases(sizes: Sequence[int]) -> Iterator[Json]:
    """Yields one Helm release's revisions. Each Secret's data has about that many bytes."""
    for version, size in enumerate(sizes, start=1):
        status = "deployed" if version == len(sizes) else "superseded"
        file = {"name": "random", "data": _encode(os.urandom(size * 4 // 5))}
        release = {
            "name": "stack",
            "version": version,
            "info": {"status": status},
            "manifest": "",
            "chart": {"files": [file]},
        }
        yield manifest(
            "Secret",
            f"sh.helm.release.v1.stack.v{version}",
            labels={"owner": "helm", "name": "stack", "status": status, "version": str(version)},
            type="helm.sh/release.v1",
            stringData={"release": _encode(gzip.compress(json.dumps(release).encode(), 1))},
        )


def _encode(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _create(namespace: str, objects: Iterator[Json]) -> list[str]:
    """Returns the objects' API paths."""
    creations = [(path(f"{body['kind'].lower()}s", namespace=namespace), body) for body in objects]
    large.create_objects(creations)
    return [f"{collection}/{body['metadata']['name']}" for collection, body in creations]


def _delete_at_once(urls: Sequence[str]) -> float:
    """Opens a connection for each DELETE, and then sends them all. Returns when it began to send.

    The administrator is exempt from the API server's queues, which would spread the burst.
    """
    credentials = kubeconfig.load(large.LAYOUT.kubeconfig)
    context = build_tls_context(credentials)
    address = urlsplit(credentials.server.url).netloc
    connected = threading.Barrier(len(urls), timeout=60)

    def delete(url: str) -> float:
        with closing(http.client.HTTPSConnection(address, context=context, timeout=90)) as client:
            client.connect()
            connected.wait()
            began = time.monotonic()
            client.request("DELETE", url)
            response = client.getresponse()
            answer = response.read().decode()
        if response.status >= 300:
            raise BenchError(f"DELETE {url} has failed: {answer}")
        return began

    with ThreadPoolExecutor(len(urls)) as pool:
        return min(pool.map(delete, urls))


def _report(
    cluster: Cluster, namespaces: Sequence[str], urls: Sequence[str], selections: Sequence[str]
) -> bool:
    """Returns True if a limit is missed. Each selection has the arguments of one `undo`."""
    _wait_until_history_settles(cluster)
    copies = [entry for name in namespaces for entry in _read_complete_entries(cluster, name)]
    lost = set(urls) - {entry.place.api_path for entry in copies}
    cost = sum(compute_entry_storage_cost(entry, history.DEFAULT_LIMITS) for entry in copies)
    verdict = "MISSES" if lost else "within"
    print(f"  lost copies: {len(lost)} of {len(urls)}, {verdict} the limit of 0")
    print(f"  the remaining copies count for {cost / 2**20:.1f} MiB")
    with TemporaryDirectory() as folder:
        alice = ShellUser.at(cluster.paths, "alice", Path(folder))
        for selection in selections:
            undo = alice.run(f"kubectl countersign undo {selection} --dry-run")
            print(f"  undo {selection} --dry-run: status {undo.code}")
    return large.misses_memory_limit() or bool(lost)


def _wait_until_history_settles(cluster: Cluster) -> None:
    """Waits until the webhook has stopped writing, and the operator has stopped evicting."""
    before = None
    while (count := history.count_config_maps(cluster)) != before:
        before = count
        time.sleep(_QUIET_SECONDS)


def _read_complete_entries(cluster: Cluster, namespace: str) -> Iterator[HistoryEntry]:
    """Yields the entries whose body is stored and readable."""
    for config_map in cluster.api.list(_ENTRIES, labelSelector=f"{LABEL_NAMESPACE}={namespace}"):
        entry = parse_history_entry(config_map)
        if entry is None:
            continue
        data = config_map.get("binaryData", {})
        if entry.sealed:
            data = cluster.api.request("GET", f"{_BODIES}/{entry.name}").body.get("data", {})
        if decompress_body(data.get(BODY_KEY, "")):
            yield entry
