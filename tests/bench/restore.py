"""`python -m tests.bench restore` measures `undo` for a deleted namespace.

Its peer is `kubectl create -f` for the same objects. Its floor is a bare loop that sends the same
writes straight to the API server, as many at once.
"""

import http.client
import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit

from tests.bench.bystanders import start_control_plane
from tests.bench.measuring import BenchError, measure_command, misses_ratio, report_figure
from tests.controlplane import kubeconfig
from tests.controlplane.api import OURS, build_tls_context, path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import DEFAULT, manifest
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.e2e._recording import wait_until_recording
from tests.support.person import ShellUser

_COUNTS = (200, 2000)
_KINDS = {"configmaps": "ConfigMap", "secrets": "Secret"}
_DATA = {"key": "QUJD" * 25}
_CONNECTIONS = 16
_PAUSE = 70  # seconds, after which `undo NAME` no longer waits for evidence of a gap


def main() -> int:
    with ExitStack() as stack:
        stack.enter_context(start_control_plane("restore", Progress(sys.stderr), agents=0))
        cluster = stack.enter_context(
            closing(Cluster.current(Layout(ROOT / ".cluster-bench-restore")))
        )
        cluster.api.patch(DEFAULT, {"spec": {"recordDeletions": "Always"}})
        wait_until_recording(cluster, "default")
        alice = ShellUser.at(
            cluster.paths, "alice", Path(stack.enter_context(TemporaryDirectory()))
        )
        print("\nRestoring a deleted namespace\n")
        missed = False
        seconds_each = []
        for count in _COUNTS:
            created, restored = _measure(cluster, alice, count)
            missed |= misses_ratio(f"{count} objects", restored / created, 6, "kubectl create")
            seconds_each.append(restored / count)
            _measure(cluster, alice, count, pause=_PAUSE)
        growth = seconds_each[1] / seconds_each[0]
        missed |= misses_ratio(f"each of {_COUNTS[1]}", growth, 1.1, f"each of {_COUNTS[0]}")
    return int(missed)


def _measure(cluster, alice, count, pause=0):
    """Returns the seconds of `kubectl create`, and of an `undo` that begins after `pause`."""
    name = cluster.namespace("bench")
    objects = [
        manifest(kind, f"object-{number}", data=_DATA)
        for kind in _KINDS.values()
        for number in range(count // len(_KINDS))
    ]
    (alice.folder / "objects.json").write_text(json.dumps(manifest("List", "all", items=objects)))
    created = measure_command(alice, "kubectl", "create", "-n", name, "-f", "objects.json").seconds
    cluster.delete_namespace("alice", name).passed()
    cluster.api.wait_gone(path("namespaces", name), timeout=900)
    time.sleep(pause)
    undo = measure_command(alice, "kubectl", "countersign", "undo", name, "--yes")
    found = [each for plural in _KINDS for each in cluster.api.list(path(plural, namespace=name))]
    if sum(each["data"] == _DATA for each in found) != count:
        raise BenchError("undo did not restore all objects")
    floor = _send_same_writes(cluster, objects, _list_journal(cluster, name))
    print(
        f"  {count} objects, after {pause} s: undo {undo.seconds:.1f} s, kubectl create {created:.1f} s, floor {floor:.1f} s"
    )
    report_figure("the plugin's peak memory", undo.megabytes, 300, "MiB")
    return created, undo.seconds


def _list_journal(cluster, namespace):
    """What `undo` has written into the history, without what ties it to that place."""
    copies = []
    selector = f"{OURS}/undo-run"
    stored = path("configmaps", namespace="countersign-history")
    entries = cluster.api.list(stored, labelSelector=f"{selector},{OURS}/namespace={namespace}")
    names = {entry["metadata"]["name"] for entry in entries}
    for plural, kind in _KINDS.items():
        stored = path(plural, namespace="countersign-history")
        for found in cluster.api.list(stored, labelSelector=selector):
            name = found["metadata"]["name"]
            if name in names:
                copies.append({**found, "kind": kind, "metadata": {"name": name}})
    return copies


def _send_same_writes(cluster, objects, journal):
    """Creates and updates each object, and creates the journal. Returns the seconds."""
    namespace = cluster.namespace("floor")
    credentials = kubeconfig.load(cluster.paths.user("alice"))
    context = build_tls_context(credentials)
    address = urlsplit(credentials.server.url).netloc
    own = threading.local()

    def connect():
        own.connection = http.client.HTTPSConnection(address, context=context)

    def send(method, document, name=""):
        url = path(f"{document['kind'].lower()}s", name, namespace=namespace)
        body = json.dumps(document).encode()
        own.connection.request(method, url, body, {"Content-Type": "application/json"})
        response = own.connection.getresponse()
        answer = json.load(response)
        if response.status >= 300:
            raise BenchError(f"the bare loop has failed: {answer}")
        return answer

    def update(made):
        made["metadata"]["managedFields"] = [{}]
        send("PUT", made, made["metadata"]["name"])

    began = time.monotonic()
    with ThreadPoolExecutor(_CONNECTIONS, initializer=connect) as pool:
        made = list(pool.map(lambda document: send("POST", document), [*objects, *journal]))
        list(pool.map(update, made[: len(objects)]))
    return time.monotonic() - began
