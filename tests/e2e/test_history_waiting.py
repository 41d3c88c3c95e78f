"""A deletion that needs its copy waits for it, whichever replica writes that, and whatever fails."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import httpx
import pytest

from tests.controlplane import state, waiting
from tests.controlplane.api import path
from tests.controlplane.balancer import serving_with
from tests.controlplane.objects import manifest
from tests.e2e._store import STORE, list_history_entries

pytestmark = [
    pytest.mark.nightly(reason="replaces or stops the webhook"),
    pytest.mark.local_only(reason="starts and pauses processes"),
]


def create_objects(cluster, namespace, count):
    """Creates a person's ConfigMaps and Secrets, `count` of each, and returns their URLs."""
    urls = []
    for kind in ("ConfigMap", "Secret"):
        collection = path(f"{kind.lower()}s", namespace=namespace)
        for number in range(count):
            name = f"{kind.lower()}-{number}"
            cluster.api.create(collection, manifest(kind, name, data={"only": "copy"}))
            urls.append(f"{collection}/{name}")
    return urls


def list_copied_names(cluster, namespace):
    """The names of the objects whose entries are complete."""
    bodies = {
        each["metadata"]["name"] for each in cluster.api.list(path("secrets", namespace=STORE))
    }
    return {
        entry.place.name
        for entry in list_history_entries(cluster, namespace)
        if entry.name in bodies or not entry.sealed
    }


def get_names(urls):
    return {url.rpartition("/")[2] for url in urls}


def begin_approved_deletion(cluster, url):
    request = cluster.delete("kiro", url).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.delete("kiro", url).passed()


@contextmanager
def full_etcd(cluster):
    """Raises the alarm with which etcd rejects all writes but deletions once it is full."""
    etcd = f"http://127.0.0.1:{state.load(cluster.paths).ports['etcd']}/v3/maintenance"
    member = httpx.post(f"{etcd}/status", json={}, trust_env=False).json()["header"]["member_id"]

    def set_alarm(action):
        body = {"action": action, "alarm": "NOSPACE", "memberID": member}
        httpx.post(f"{etcd}/alarm", json=body, trust_env=False).raise_for_status()

    set_alarm("ACTIVATE")
    try:
        yield
    finally:
        set_alarm("DEACTIVATE")


def test_burst_loses_no_copy_if_one_of_two_replicas_is_killed(cluster):
    namespace = cluster.namespace()
    urls = create_objects(cluster, namespace, 60)
    agent = cluster.api_as("kiro")
    with cluster.extra_webhook() as first, cluster.extra_webhook() as second:
        replicas = [first.base, second.base]
        with serving_with(cluster, replicas), ThreadPoolExecutor(16) as pool:
            deletions = {url: pool.submit(agent.request, "DELETE", url) for url in urls}
            deletions[urls[40]].result()
            second.kill()  # As in a Service, calls go there until somebody notices.
            deletions[urls[80]].result()
            replicas.remove(second.base)
            failed = [url for url, deletion in deletions.items() if not deletion.result().ok]
            assert failed
            assert list_copied_names(cluster, namespace) >= get_names(urls) - get_names(failed)
            for url in failed:
                agent.request("DELETE", url).passed()
    assert list_copied_names(cluster, namespace) == get_names(urls)


def test_full_etcd_does_not_pause_an_approved_deletion_on_any_replica(cluster):
    namespace = cluster.namespace()
    urls = create_objects(cluster, namespace, 6)
    with (
        cluster.extra_webhook() as first,
        cluster.extra_webhook() as second,
        serving_with(cluster, [first.base, second.base]),
        cluster.paused("kube-controller-manager"),
    ):
        begin_approved_deletion(cluster, path("namespaces", namespace))
        with cluster.operator_paused(), full_etcd(cluster):
            answers = [cluster.api.request("DELETE", url) for url in urls]
    assert [answer.message for answer in answers if not answer.ok] == []
    assert all("cannot be undone" in str(answer.warnings) for answer in answers)


def test_outage_pauses_an_approved_deletion_without_showing_the_secret_path(cluster):
    namespace = cluster.namespace()
    urls = create_objects(cluster, namespace, 1)
    url = path("namespaces", namespace)
    secret = cluster.api.get(path("namespaces", STORE))["metadata"]["uid"]
    with cluster.paused("kube-controller-manager"):
        begin_approved_deletion(cluster, url)
        cluster.stop_webhook()
    try:
        waiting.until(
            lambda: "failed calling webhook" in str(cluster.api.get(url)["status"]),
            "the namespace was to report the outage",
        )
        shown = [cluster.delete("alice", urls[0]).message, str(cluster.api.get(url)["status"])]
    finally:
        cluster.start_webhook()
    assert all("tell-a-human" in text and secret not in text for text in shown), shown
    cluster.api.wait_gone(url, timeout=180)
    assert list_copied_names(cluster, namespace) >= get_names(urls)
