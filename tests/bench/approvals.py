"""`python -m tests.bench approvals` measures the time from an Approval until its deletion passes.

It compares ten namespaces that are approved together with one. `approvals-memory` measures the
operator's peak memory when those namespaces are large.
"""

import asyncio
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

from tests.bench import large
from tests.bench.bystanders import set_always_values, start_control_plane
from tests.bench.measuring import misses_ratio, peak_megabytes, report_figure
from tests.controlplane import processes, waiting
from tests.controlplane.api import path
from tests.controlplane.apiproxy import ApiProxy
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import claim, deployment, manifest, volume
from tests.controlplane.progress import Progress

_DELAY = 0.1
_OBJECTS = 2000
_ANNOTATIONS = {f"key-{number}": "x" * 1000 for number in range(20)}  # 20 kB
_LARGE_KINDS = {
    "configmaps": ("ConfigMap", None),
    "roles": ("Role", None),
    "services": ("Service", {"type": "ExternalName", "externalName": "example.com"}),
    "deployments": ("Deployment", deployment("web")["spec"]),
}


class _SlowProxy(ApiProxy):
    """Delays each request. It keeps connections open, since a handshake would add to the delay."""

    async def _exchange(self, head, body, client):
        host, port = self._upstream.hostname, self._upstream.port
        answers, upstream = await asyncio.open_connection(host, port, ssl=self._to_upstream)
        with self._closing(upstream):
            answering = asyncio.create_task(self._forward_response(answers, client, is_watch=False))
            try:
                while True:  # until the client disconnects
                    length = re.search(rb"(?i)content-length: (\d+)", head)
                    content = await body.readexactly(int(length[1]) if length else 0)
                    await asyncio.sleep(_DELAY)
                    upstream.write(head + content)
                    head = await body.readuntil(b"\r\n\r\n")
            finally:
                answering.cancel()


def main() -> int:
    with _start_cluster() as cluster:
        print("\nFrom the first Approval until the last deletion passes\n")
        missed = _compare_ten_with_one(cluster, "without delay")
    with _start_cluster() as cluster:  # A new one, since earlier deletions keep the operator busy.
        backend = cluster._require_local_backend("a proxy before the API server")
        pair = backend.authority.server(["localhost"], ["127.0.0.1"])
        with _SlowProxy(backend.server.url, backend.server.authority, pair) as proxy:
            cluster.stop_operator()
            cluster.start_operator(COUNTERSIGN_API_SERVER=proxy.url)
            missed |= _compare_ten_with_one(cluster, f"{_DELAY} s for each operator's request")
            cluster.stop_operator()
    return int(missed)


def memory_main() -> int:
    with _start_cluster() as cluster:
        names = [_create_namespace(cluster) for _ in range(10)]
        processes.stop(large.LAYOUT.run / "kube-controller-manager")  # It would only add load.
        with Progress(sys.stderr).step(f"{len(names) * _OBJECTS} objects"):
            large.create_objects(_build_large_objects(names))
        signatures = _request_and_sign(cluster, names)
        before = peak_megabytes(large.read_pid("operator"))
        _submit_approvals(cluster, signatures)
        for request in signatures:
            cluster.wait_for(request, "Approved")
        peak = peak_megabytes(large.read_pid("operator"))
    print(f"\nTen approved namespaces of {_OBJECTS} large objects\n")
    print(f"  the operator's peak memory before the approvals: {before:.0f} MiB")
    report_figure("afterwards", peak, large.MEMORY_LIMIT, "MiB")
    return int(peak > large.MEMORY_LIMIT)


@contextmanager
def _start_cluster():
    with start_control_plane("countersign", Progress(sys.stderr), agents=0):
        set_always_values(large.LAYOUT)
        with closing(Cluster.current(large.LAYOUT)) as cluster:
            yield cluster


def _compare_ten_with_one(cluster, title):
    one = _measure(cluster, 1)
    ten = _measure(cluster, 10)
    print(f"  {title}: one namespace {one:.1f} s, ten {ten:.1f} s")
    report_figure("ten", ten / one, 2, "times one")
    return misses_ratio("ten", ten / one, 3, "one")  # The limit allows for the noise of one run.


def _measure(cluster, count):
    """Returns the seconds until an agent that keeps retrying has deleted `count` namespaces."""
    names = [_create_namespace(cluster) for _ in range(count)]
    signatures = _request_and_sign(cluster, names)

    def delete(name):
        waiting.until(lambda: cluster.delete_namespace("kiro", name).ok, "the deletion was to pass")

    time.sleep(10)  # The operator's start, or its work on the previous deletion, must not count.
    began = time.monotonic()
    _submit_approvals(cluster, signatures)
    with ThreadPoolExecutor(count) as pool:
        list(pool.map(delete, names))
    return time.monotonic() - began


def _create_namespace(cluster):
    """It has one PVC with a bound volume."""
    name = cluster.namespace("bench")
    reference = {"namespace": name, "name": "data"}
    disk = volume(name, policy="Delete", remote=True, claimRef=reference)
    cluster.api.create(path("persistentvolumes"), disk)
    claims = path("persistentvolumeclaims", namespace=name)
    cluster.api.create(claims, claim("data"))
    waiting.until(
        lambda: cluster.api.get(f"{claims}/data")["status"]["phase"] == "Bound", "it was to bind"
    )
    return name


def _build_large_objects(namespaces):
    for namespace in namespaces:
        for plural, (kind, spec) in _LARGE_KINDS.items():
            for number in range(_OBJECTS // len(_LARGE_KINDS)):
                body = manifest(kind, f"object-{number}", spec)
                body["metadata"]["annotations"] = _ANNOTATIONS
                yield path(plural, namespace=namespace), body


def _request_and_sign(cluster, namespaces):
    """Returns Bob's signatures by change request, once reviewers can see each one's impact."""
    signatures = {}
    for name in namespaces:
        request = cluster.delete_namespace("kiro", name).held()
        cluster.wait_for_status(request, lambda status: "review" in status, "its impact")
        signatures[request] = cluster.signature("bob", cluster.request(request)["statement"])
    return signatures


def _submit_approvals(cluster, signatures):
    """Sends eight at a time, as `approve` does."""

    def submit(request):
        cluster.submit_approval(request, "bob", signatures[request]).passed()

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(submit, signatures))
