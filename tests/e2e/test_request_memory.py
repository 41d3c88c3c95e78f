"""No request takes the webhook past the chart's memory limit, nor do several at once."""

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, build_crd, manifest
from tests.support.oddities import MANAGED_FIELDS, nest, plant, spread

pytestmark = [
    pytest.mark.local_only(reason="reads the memory of a process"),
    pytest.mark.nightly(reason="sends hundreds of megabytes"),
]
LIMIT_MIB = 256


def repeat(item, size):
    return b"[%s]" % b",".join([item] * (size // (len(item) + 1)))


def build_contents(size):
    keys = b",".join(b'"%x":1' % key for key in range(size // 10))
    return {
        "decimals": repeat(b"0.1", size),
        "fewer decimals": repeat(b"0.1", size // 2),
        "integers": repeat(b"0", size),
        "strings": repeat(b'"ab"', size),
        "objects": repeat(b"{}", size),
        "nested objects": spread(size // 250),
        "nested objects within the limit": spread(3000),
        "keys": b"{%s}" % keys,
        "fields below a long key": b'{"%s":{%s}}'
        % (b"k" * 100_000, keys[:700_000].rpartition(b",")[0]),
        "escapes": b'["%s"]' % (b"<" * size),
        "escapes and oddities": b'["\xf0\x9f\x98\x80\xff%s",%s]' % (b"<" * (size // 2), nest(600)),
    }


def read_peak_mib(cluster, process):
    pid = (cluster.paths.run / process).read_text().split()[0]
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) // 1024


def test_large_requests_stay_within_the_memory_limit(cluster):
    namespace = cluster.namespace("large")
    group = f"{namespace}.example.com"
    things = f"/apis/{group}/v1/namespaces/{namespace}/things"
    revisions = path("controllerrevisions", namespace=namespace)
    role = manifest(
        "Role", "things", rules=[{"apiGroups": [group], "resources": ["*"], "verbs": ["*"]}]
    )
    binding = manifest(
        "RoleBinding",
        "things",
        roleRef={"kind": "Role", "name": "things"},
        subjects=[{"kind": "ServiceAccount", "namespace": "agents", "name": "kiro"}],
    )
    cluster.api.create(path("roles", namespace=namespace), role)
    cluster.api.create(path("rolebindings", namespace=namespace), binding)
    watched = cluster.create_pvc(namespace)
    agent = cluster.api_as("kiro")
    cluster.restart_webhook()
    cluster.restart_operator()
    with (
        cluster.api.temporary(path("customresourcedefinitions"), build_crd("Thing", group)),
        ThreadPoolExecutor(10) as pool,
    ):
        cluster.wait_in_force()
        stored = build_contents(1_400_000)
        for number, (name, contents) in enumerate(build_contents(2_900_000).items()):
            thing = {"apiVersion": f"{group}/v1", "kind": "Thing", "metadata": {"name": "odd"}}
            revision = {"metadata": {"name": "odd"}, "revision": 1}
            cluster.api.request("POST", things, plant(thing, ("spec", "a"), stored[name]))
            changed = contents.replace(b":1", b":2")
            requests = [
                ("POST", revisions, plant(revision, ("data", "a"), contents), None),
                ("PATCH", f"{things}/odd", plant({}, ("spec", "a"), changed), MERGE),
                ("DELETE", f"{things}/odd", None, None),
            ]
            event = plant({}, MANAGED_FIELDS, spread(6000 + number))
            sent = [pool.submit(cluster.api.request, "PATCH", watched, event, None, MERGE)]
            for method, url, body, kind in requests * 3:
                sent.append(pool.submit(agent.request, method, url, body, {"dryRun": "All"}, kind))
            answers = [each.result() for each in sent]
            cluster.api.request("DELETE", f"{things}/odd")
            peaks = [read_peak_mib(cluster, process) for process in ("webhook", "operator")]
            print(f"{name}: {peaks} MiB, {[answer.status for answer in answers]}")
            assert max(peaks) < LIMIT_MIB, name
    cluster.api.delete(path("namespaces", namespace))
