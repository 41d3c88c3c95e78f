"""On a real API server, `undo --replace` deletes only what it can create again."""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest
from tests.e2e import _versions
from tests.e2e._denying import deny_images
from tests.support.person import ShellUser


@pytest.fixture
def shop(cluster):
    return cluster.namespace("shop")


@pytest.fixture
def undo(cluster, shop, tmp_path):
    def run(code):
        alice = ShellUser.at(cluster.paths, "alice", tmp_path)
        ran = alice.run(f"kubectl countersign undo -n {shop} --replace --yes")
        assert ran.code == code, ran.text
        return ran.text

    return run


def recreate(cluster, namespace, plural, old, new):
    """The agent deletes `old`, and a person creates `new`. Returns both as they were stored."""
    collection = path(plural, namespace=namespace)
    url = f"{collection}/{old['metadata']['name']}"
    stored = cluster.api.create(collection, old)
    cluster.send_with_approval(lambda: cluster.delete("kiro", url)).passed()
    cluster.api.wait_gone(url)
    waiting.until(lambda: _versions.list_entries(cluster, namespace), "it was to be recorded")
    return stored, cluster.api.create(collection, new)


def test_deployment_is_replaced_once_a_policy_allows_it_although_the_quota_is_full(
    cluster, shop, undo
):
    old = deployment("web", replicas=0)
    new = deployment("other", replicas=0) | {"metadata": old["metadata"]}
    _, running = recreate(cluster, shop, "deployments", old, new)
    url = path("deployments", "web", namespace=shop)
    quota = manifest("ResourceQuota", "one", {"hard": {"count/deployments.apps": "1"}})
    quotas = f"/api/v1/namespaces/{shop}/resourcequotas"
    cluster.api.create(quotas, quota)
    waiting.until(lambda: cluster.api.get(f"{quotas}/one")["status"].get("used"), "it was to count")
    with deny_images(cluster, shop, old["spec"]["template"]["spec"]["containers"][0]["image"]):
        assert "withdrawn" in undo(1)
    assert cluster.api.get(url)["metadata"]["uid"] == running["metadata"]["uid"]
    undo(0)
    assert cluster.api.get(url)["spec"]["selector"] == old["spec"]["selector"]


def test_load_balancer_is_updated_in_place(cluster, shop, undo):
    def build(app):
        spec = {"type": "LoadBalancer", "externalTrafficPolicy": "Local", "selector": {"app": app}}
        return manifest("Service", "edge", spec | {"ports": [{"port": 80}]})

    _, running = recreate(cluster, shop, "services", build("old"), build("new"))
    undo(0)
    live = cluster.api.get(path("services", "edge", namespace=shop))
    assert live["metadata"]["uid"] == running["metadata"]["uid"]
    assert live["spec"]["healthCheckNodePort"] == running["spec"]["healthCheckNodePort"]
    assert live["spec"]["selector"] == {"app": "old"}
