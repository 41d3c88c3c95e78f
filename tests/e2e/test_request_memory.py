"""No request takes the webhook past the chart's memory limit, nor do several at once."""

import json
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE
from tests.support.objects import KIRO
from tests.support.oddities import MANAGED_FIELDS, nest, plant, spread

pytestmark = [
    pytest.mark.local_only(reason="reads the memory of a process"),
    pytest.mark.nightly(reason="sends a gigabyte"),
]
LIMIT_MIB = 256
ESCAPE = rb"\u003c"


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
        "nested objects within the limit": spread(2500),
        "keys": b"{%s}" % keys,
        "fields below a long key": b'{"%s":{%s}}'
        % (b"k" * 100_000, keys[:700_000].rpartition(b",")[0]),
        "escapes": b'["%s"]' % (ESCAPE * size),
        "text with an emoji": '["😀%s"]'.encode() % (b"a" * size),
        "escapes with an emoji": '["😀%s"]'.encode() % (ESCAPE * (size // 3)),
        "escapes and oddities": b'["\xf0\x9f\x98\x80\xff%s",%s]'
        % (ESCAPE * (size // 2), nest(600)),
    }


def read_peak_mib(cluster, process):
    pid = (cluster.paths.run / process).read_text().split()[0]
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) // 1024


def list_urls(cluster):
    """The routes of the history, of the decisions and of the labels."""
    history = cluster.api.get(path("validatingwebhookconfigurations", "countersign-history"))
    url = history["webhooks"][0]["clientConfig"]["url"]
    base = url.partition("/history")[0]
    routes = (f"{base}/{route}" for route in ("validate", "rules", "label"))
    return [url, url.replace("/history/", "/deletions/"), *routes]


def build_review(namespace, username, operation, new, old):
    request = {
        "uid": "1",
        "resource": {"group": "argoproj.io", "version": "v1alpha1", "resource": "applications"},
        "operation": operation,
        "namespace": namespace,
        "name": "odd",
        "userInfo": {"username": username},
    }
    document = {"metadata": {"name": "odd", "uid": "1"}}
    objects = [plant(document, ("spec", "a"), each) if each else b"null" for each in (new, old)]
    return (
        b'{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview",'
        b'"request":%s,"object":%s,"oldObject":%s}}'
    ) % (json.dumps(request).encode()[:-1], *objects)


def post(url, body):
    return httpx.post(url, content=body, verify=False, timeout=120, trust_env=False).status_code


def test_large_requests_stay_within_the_memory_limit(cluster):
    """The reviews go to the webhook directly, since the API server would be the bottleneck."""
    namespace = cluster.namespace("large")
    watched = cluster.create_pvc(namespace)
    urls = list_urls(cluster)
    stored = build_contents(1_400_000)
    for number, (name, contents) in enumerate(build_contents(2_900_000).items()):
        old = stored[name].replace(b":1", b":2")
        writes = (("CREATE", contents, b""), ("UPDATE", contents, old), ("DELETE", b"", old))
        reviews = [
            build_review(namespace, user, *write) for user in (KIRO, "erin") for write in writes
        ]
        event = plant({}, MANAGED_FIELDS, spread(4000 + 150 * number))
        with ThreadPoolExecutor(9) as pool:
            patch = pool.submit(cluster.api.request, "PATCH", watched, event, None, MERGE)
            answers = [pool.submit(post, url, review) for review in reviews for url in urls]
        patch.result().passed()
        statuses = Counter(answer.result() for answer in answers)
        peaks = [read_peak_mib(cluster, process) for process in ("webhook", "operator")]
        print(f"{name}: peaks of {peaks} MiB, answers {dict(statuses)}")
        assert statuses[200], name
        assert max(peaks) < LIMIT_MIB, name
    cluster.api.delete(path("namespaces", namespace))
