"""`python -m tests.bench.history [latency] [memory] [day] [namespace] [undo]` measures the cost of
recording the history, and checks that a large namespace can be restored.
"""

import base64
import os
import statistics
import sys
import tempfile
import time
from collections import Counter, defaultdict
from itertools import product
from pathlib import Path

from countersign.features.undo.history.entry import parse_history_entry
from countersign.features.undo.history.eviction import (
    HistoryLimits,
    choose_eviction_pool,
    compute_entry_storage_cost,
)
from countersign.features.undo.history.shares import measure_shares, select_first_copies
from tests.bench.measuring import BenchError
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import running_cluster
from tests.controlplane.objects import build_crd, deployment, manifest, unique_name
from tests.e2e import shop
from tests.support.person import ShellUser

AGENTS = 40
DEFAULT_LIMITS = HistoryLimits(128 * 2**20, 20_000)


def latency(cluster):
    """Compares the latency of the same writes by an agent and by a human, sent alternately.

    The agent waits for the copy only if it overwrites or deletes what somebody else has created.
    """
    name, taken = cluster.namespace("bench"), defaultdict(list)
    writes = {
        "label": ("patch", {"metadata": {"labels": {"key": "value"}}}),
        "overwrite": ("patch", {"data": {"key": "BBBB"}}),
        "delete": ("delete", None),
    }
    cases = product(("ConfigMap", "Secret"), ("another's", "own"), ("alice", "kiro"))
    for kind, whose, user in list(cases) * 100:
        url = path(f"{kind.lower()}s", namespace=name)
        creator = cluster.api_as(user) if whose == "own" else cluster.api
        creator.create(url, manifest(kind, user, data={"key": "AAAA"}))
        for what, (verb, body) in writes.items():
            time.sleep(0.02)  # Wait for the history write that follows the last response.
            began = time.perf_counter()
            getattr(cluster.api_as(user), verb)(f"{url}/{user}", body)
            taken[f"{what} {whose} {kind}", user].append(1000 * (time.perf_counter() - began))
    for what in dict.fromkeys(what for what, _ in taken):
        person, agent = (statistics.median(taken[what, user]) for user in ("alice", "kiro"))
        print(f"{what}: a person {person:.1f} ms, an agent {agent - person:+.1f} ms")


def memory(cluster):
    url = path("configmaps", namespace=cluster.namespace("bench"))
    cluster.api.create(url, manifest("ConfigMap", "counter"))
    for number in range(10_001):
        cluster.api_as("kiro").patch(f"{url}/counter", {"data": {"number": str(number)}})
        if number % 2500 == 0:
            print(
                number,
                "changes:",
                *(
                    f"{each} {_read_resident_megabytes(cluster, each)} MiB"
                    for each in ("webhook", "operator", "kube-apiserver")
                ),
                flush=True,
            )


def _read_resident_megabytes(cluster, process):
    status = Path(
        "/proc", (cluster.paths.run / process).read_text().split()[0], "status"
    ).read_text()
    return int(status.partition("VmRSS:")[2].split()[0]) // 1024


def count_config_maps(cluster):
    """Counts the history's ConfigMaps without reading them. All but a few are entries."""
    page = cluster.api.get(path("configmaps", namespace="countersign-history"), limit=1)
    return len(page["items"]) + page["metadata"].get("remainingItemCount", 0)


def record_day(cluster):
    """Simulates one day of one agent: it creates and deletes a preview of 20 objects, runs 5 Helm
    upgrades of a 30 kB release, and sets 20 new images. Returns the history's ConfigMaps.
    """
    name, kiro = cluster.namespace("bench"), cluster.api_as("kiro")
    for verb in ("apply", "delete"):
        cluster.kubectl(
            "kiro",
            "-n",
            name,
            verb,
            "-f",
            "-",
            stdin=shop.serialize_as_list(shop.build_manifests()),
        )
    secrets, deployments = path("secrets", namespace=name), path("deployments", namespace=name)
    for _ in range(5):
        releases = [base64.b64encode(os.urandom(30_000)).decode() for _ in range(3)]
        kiro.create(
            secrets,
            manifest(
                "Secret",
                "release",
                type="helm.sh/release.v1",
                stringData={"release": releases.pop()},
            ),
        )
        for each in releases:  # Each release is first deployed, and later superseded.
            kiro.patch(f"{secrets}/release", {"stringData": {"release": each}})
        kiro.delete(f"{secrets}/release")
    cluster.api.create(deployments, deployment("api", replicas=0))
    for number in range(20):
        kiro.patch(
            f"{deployments}/api",
            {
                "spec": {
                    "template": {
                        "spec": {"containers": [{"name": "main", "image": f"api:{number}"}]}
                    }
                }
            },
        )
    time.sleep(1)
    return cluster.api.list(
        path("configmaps", namespace="countersign-history"),
        labelSelector=f"kube-countersign.dev/namespace={name}",
    )


def day(cluster):
    sizes = Counter[str]()
    found = record_day(cluster)
    entries = list(filter(None, map(parse_history_entry, found)))
    for entry in entries:
        sizes[
            choose_eviction_pool(entry, "")
            + (" of Helm's releases" if entry.place.name == "release" else "")
        ] += compute_entry_storage_cost(entry, DEFAULT_LIMITS)
    print(
        f"times {AGENTS}: {AGENTS * len(found)} entries;",
        ", ".join(f"{pool} {AGENTS * size / 2**20:.1f} MiB" for pool, size in sizes.items()),
    )
    week = [
        entry._replace(agents=(f"agent-{number}",))
        for entry in select_first_copies(entries) * 7
        for number in range(AGENTS)
    ]
    fullest = max(measure_shares(week, DEFAULT_LIMITS).values(), default=0)
    print(f"a week of {AGENTS} agents: {len(week)} first copies, {fullest:.0%} of each share")


def namespace(cluster):
    name, group, kinds = (
        cluster.namespace("bench"),
        f"{unique_name('bench')}.example.com",
        [f"Thing{letter}x" for letter in "abcdefghijklmnopqrstu"],
    )
    for kind in kinds:
        cluster.api.create(path("customresourcedefinitions"), build_crd(kind, group))
    waiting.until(
        lambda: cluster.api.request("GET", f"/apis/{group}/v1/{kinds[-1].lower()}s").ok,
        "the kinds were to be served",
    )
    objects = [each for number in range(5) for each in shop.build_manifests(f"web{number}")]
    objects += [
        manifest(
            kinds[number % len(kinds)],
            f"thing{number}",
            {"n": number},
            api=f"{group}/v1",
            status={"id": number},
        )
        for number in range(200)
    ]
    cluster.kubectl(
        "alice",
        "-n",
        name,
        "apply",
        "--server-side",
        "-f",
        "-",
        stdin=shop.serialize_as_list(objects),
        timeout=600,
    ).check_returncode()
    before = shop.read_user_written_fields(cluster, name, objects)
    cluster.approve(request := cluster.delete_namespace("kiro", name).held())
    cluster.wait_for(request, "Approved")
    cluster.delete_namespace("kiro", name).passed()
    cluster.api.wait_gone(path("namespaces", name), timeout=600)
    with tempfile.TemporaryDirectory() as home:
        print(
            ShellUser.at(cluster.paths, "alice", Path(home))
            .run(f"time kubectl countersign undo {name} --yes", timeout=900)
            .text
        )
    after = shop.read_user_written_fields(cluster, name, objects)
    if wrong := [key for key in before if before[key] != after.get(key)]:
        raise BenchError(f"undo did not restore these objects as they were: {wrong}")
    print(f"{len(before)} objects of {len({kind for kind, _ in before})} kinds are as before")


def undo(cluster):
    """Measures the undo of 2,000 changes: ten to each of 200 ConfigMaps.

    One overwrites a value, and nine add one. 2,000 overwrites would exceed the agent's share.
    """
    name = cluster.namespace("bench")
    before = {"key0": "old"}
    maps = path("configmaps", namespace=name)
    for number in range(200):
        cluster.api.create(maps, manifest("ConfigMap", f"c{number}", data=before))
        for key in range(10):
            cluster.api_as("kiro").patch(f"{maps}/c{number}", {"data": {f"key{key}": "new"}})
    time.sleep(2)  # Wait for the history writes that follow the responses.
    with tempfile.TemporaryDirectory() as home:
        person, began = ShellUser.at(cluster.paths, "alice", Path(home)), time.perf_counter()
        ran = person.run(f"kubectl countersign undo --by kiro -n {name} --yes", timeout=900)
    seconds = time.perf_counter() - began
    right = sum(each["data"] == before for each in cluster.api.list(maps))
    if right != 200:
        raise BenchError(f"undo reverted only {right} of 200 ConfigMaps:\n{ran.text[-2000:]}")
    print(f"{ran.text.splitlines()[-1]}\n2,000 changes: {seconds:.0f} s")


def main(names=()):
    with running_cluster() as running:
        for part in (latency, day, namespace, undo, memory):
            if part.__name__ in names or not names:
                part(running)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
