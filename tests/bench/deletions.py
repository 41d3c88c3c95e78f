"""`python -m tests.bench deletions` measures what `recordDeletions: Always` costs.

The same requests go in turn to two control planes with Countersign, of which one has the setting.
"""

import sys
import time
from contextlib import ExitStack, nullcontext
from statistics import mean, median

from tests.bench.bystanders import REQUESTS, build_request_steps, start_control_plane
from tests.bench.large import MEMORY_LIMIT
from tests.bench.measuring import BenchError, misses_ratio, peak_megabytes, report_figure
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import DEFAULT, manifest
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.e2e._recording import wait_until_recording, webhook_dead, webhook_frozen

_KINDS = {"configmaps": "ConfigMap", "secrets": "Secret"}
_ROLES = "/apis/rbac.authorization.k8s.io/v1/clusterroles"
_DATA = {"key": "QUJD" * 250}


def main() -> int:
    with ExitStack() as stack:
        recording = _start_cluster(stack, "recording")
        recording.api.patch(DEFAULT, {"spec": {"recordDeletions": "Always"}})
        wait_until_recording(recording, "default")
        with ExitStack() as baseline:
            plain = _start_cluster(baseline, "plain")
            missed = _compare_requests(recording, plain)
            for count in (200, 2000):
                _delete_namespace(plain, count, "without the setting")
        for count in (200, 2000):
            _delete_namespace(recording, count, "recorded")
        webhook = int((recording.paths.run / "webhook").read_text().split()[0])
        report_figure("the webhook's peak memory", peak_megabytes(webhook), MEMORY_LIMIT, "MiB")
        _delete_namespace(recording, 200, "with a dead webhook", webhook_dead)
        _delete_namespace(recording, 200, "with a frozen webhook", webhook_frozen)
    return int(missed)


def _start_cluster(stack, name):
    stack.enter_context(start_control_plane(name, Progress(sys.stderr), agents=0))
    cluster = Cluster.current(Layout(ROOT / f".cluster-bench-{name}"))
    stack.callback(cluster.close)
    return cluster


def _build_cluster_role_steps():
    rules = [{"apiGroups": [""], "resources": list(_KINDS), "verbs": ["get", "list", "watch"]}]
    return {
        "clusterroles create": lambda api, number: api.request(
            "POST", _ROLES, {"metadata": {"name": f"r-{number}"}, "rules": rules}
        ),
        "clusterroles delete": lambda api, number: api.request("DELETE", f"{_ROLES}/r-{number}"),
    }


def _build_secret_steps():
    secrets = path("secrets", namespace="default")
    return {
        "secrets create": lambda api, number: api.request(
            "POST", secrets, manifest("Secret", f"s-{number}", data=_DATA)
        ),
        "secrets delete": lambda api, number: api.request("DELETE", f"{secrets}/s-{number}"),
    }


def _compare_requests(recording, plain):
    deletions = []
    others = []
    steps = {**build_request_steps(), **_build_secret_steps(), **_build_cluster_role_steps()}
    for kind, step in steps.items():
        turns = [(each.api_as("alice"), []) for each in (recording, plain)]
        is_deletion = kind.endswith("delete")
        for number in range(REQUESTS):
            for api, times in turns if number % 2 else reversed(turns):
                began = time.perf_counter()
                if not step(api, number).ok:
                    raise BenchError(f"{kind} has failed")
                times.append(1000 * (time.perf_counter() - began))
                if is_deletion:
                    time.sleep(0.02)  # The copy's write must not slow the baseline down.
        with_setting, without = (median(times) for _, times in turns)
        print(f"  {kind}: {with_setting:.2f} ms with the setting, {without:.2f} without")
        (deletions if is_deletion else others).append(with_setting / without)
    missed = misses_ratio("a recorded deletion", max(deletions), 4, "without the setting")
    return misses_ratio("other writes", mean(others), 1.02, "without the setting") or missed


def _delete_namespace(cluster, count, how, outage=nullcontext):
    name = cluster.namespace("bench")
    for plural, kind in _KINDS.items():
        for number in range(count // len(_KINDS)):
            body = manifest(kind, f"object-{number}", data=_DATA)
            cluster.api.create(path(plural, namespace=name), body)
    with outage(cluster):
        began = time.monotonic()
        cluster.delete_namespace("alice", name).passed()
        cluster.api.wait_gone(path("namespaces", name), timeout=900)
        print(f"  deleting {count} objects, {how}: {time.monotonic() - began:.0f} s", flush=True)
