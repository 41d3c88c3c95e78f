"""A deletion that is always recorded returns, or `undo` names the gap in which it was made."""

import socket
import time
from contextlib import ExitStack
from threading import Thread

import httpx
import pytest

from countersign.http.server import MAX_CONNECTIONS
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name
from tests.controlplane.paths import ROOT
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.e2e import _life, _versions
from tests.e2e._recording import find_webhook_entry, wait_for_evidence, webhook_dead, webhook_frozen

pytestmark = [
    pytest.mark.local_only(reason="stops and replaces Countersign's processes"),
    pytest.mark.nightly(reason="waits for outages on a control plane of its own"),
    pytest.mark.timeout(900),
]
SECRETS = path("secrets", namespace="shop")
CAVEAT = "down or slow"


@pytest.fixture
def own(tmp_path):
    with _life.bare_cluster(tmp_path / "cluster") as cluster:
        yield cluster


@pytest.fixture
def undo(own, tmp_path):
    def run(since, code):
        plugin = _versions.Plugin(own, ROOT / "controller", tmp_path)
        ran = plugin.run("alice", f"undo -n shop --all-deletions --since {since} --yes")
        assert ran.code == code, ran.text
        return " ".join(ran.text.split())

    return run


def install(cluster, tree, **values):
    default = _life.get_chart_values(cluster).get("default", {}) | {"recordDeletions": "Always"}
    _versions.install(cluster, tree, default=default, **values)
    cluster.namespace(name="shop")


def delete_secret(cluster):
    url = f"{SECRETS}/{unique_name('key')}"
    cluster.api.create(SECRETS, manifest("Secret", url.rpartition("/")[2], data=_versions.OLD))
    cluster.delete("admin", url).passed()
    return url


def wait_for_timeout(cluster, seconds):
    waiting.until(
        lambda: find_webhook_entry(cluster)["timeoutSeconds"] == seconds,
        f"the timeout was to be {seconds} s",
        timeout=90,
    )
    wait_for_admission_reload(cluster.api)


def test_short_stall_loses_nothing_and_other_faults_are_named(own, undo):
    install(own, ROOT)
    since = wait_for_evidence(own)
    deleting = Thread(target=delete_secret, args=[own])
    with webhook_frozen(own):
        deleting.start()
        time.sleep(3)
        assert deleting.is_alive()
    deleting.join()
    assert CAVEAT not in undo(since, 0)
    assert len(own.api.list(SECRETS)) == 1

    url = find_webhook_entry(own)["clientConfig"]["url"]
    assert httpx.post(url, content=b'{"kind":', verify=False, trust_env=False).is_error
    assert "did not answer every request" in undo(since, 1)

    since = wait_for_evidence(own)
    address = httpx.URL(url)
    with ExitStack() as crowd:
        for _ in range(MAX_CONNECTIONS + 50):
            crowd.enter_context(socket.create_connection((address.host, address.port)))
        time.sleep(1)
        delete_secret(own)
    assert "did not answer every request" in undo(since, 1)

    since = wait_for_evidence(own)
    with webhook_frozen(own):
        wait_for_timeout(own, 1)
        delete_secret(own)
        assert "to now may have no copy" in undo(since, 1)
    wait_for_timeout(own, 10)
    undo(wait_for_evidence(own), 0)
    assert "stalled" in undo(since, 1)


def test_failure_policy_fail_stops_only_agents_writes(own):
    install(own, ROOT, history={"failurePolicy": "Fail"})
    request = own.delete_namespace("kiro", "probe").held()
    own.wait_for(request, "Pending")
    url = path("configmaps", "probe", namespace="probe")
    with webhook_dead(own):
        for answer in (own.patch("rogue", url, {"data": {"a": "b"}}), own.delete("rogue", url)):
            assert ".history.kube-countersign.dev" in answer.message
            assert "/history/" not in answer.message
        own.patch("alice", url, {"data": {"a": "b"}}).passed()
        delete_secret(own)
        own.sign_and_submit(request, reject="still in use").passed()
