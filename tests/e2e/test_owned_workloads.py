"""The deletion of an object is judged by the workloads that it owns."""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import build_crd, deployment, manifest, unique_name
from tests.controlplane.paths import ROOT
from tests.e2e._versions import Plugin


@pytest.fixture
def create_shop(cluster):
    """Yields a function that has somebody create a custom resource, and perhaps its Deployment."""
    group = f"{unique_name('shops')}.example.com"
    home = cluster.namespace("shop")
    shops = f"/apis/{group}/v1/namespaces/{home}/shops"

    def create(name, user, *, with_deployment=True):
        api = cluster.api_as(user)
        uid = api.create(shops, manifest("Shop", name, api=f"{group}/v1"))["metadata"]["uid"]
        body = deployment(name, replicas=0)
        owner = {"apiVersion": f"{group}/v1", "kind": "Shop", "name": name, "uid": uid}
        body["metadata"]["ownerReferences"] = [owner]
        if with_deployment:
            api.create(path("deployments", namespace=home), body)
        return f"{shops}/{name}", path("deployments", name, namespace=home)

    with cluster.api.temporary(path("customresourcedefinitions"), build_crd("Shop", group)):
        waiting.until(lambda: cluster.api.request("GET", shops).ok, "the kind was to be served")
        yield create


def test_deleting_an_owner_requires_the_approval_that_its_deployment_would(cluster, create_shop):
    theirs, their_deployment = create_shop("theirs", "alice")
    empty, _ = create_shop("empty", "alice", with_deployment=False)
    own, _ = create_shop("own", "rogue")
    waiting.until_denied(
        lambda: cluster.delete("rogue", theirs, dry_run=True), "the owner's deletion"
    )
    cluster.delete("rogue", empty).passed()
    cluster.delete("rogue", own).passed()

    request = cluster.delete("rogue", theirs).held()
    assert "/theirs: deleted with it" in cluster.request(request)["change"]["lines"][0]
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.delete("rogue", theirs).passed()
    cluster.api.wait_gone(their_deployment)


@pytest.mark.nightly(reason="another kind of owner")
def test_what_a_service_owns_is_shown_to_the_reviewer_and_restored(cluster, tmp_path):
    home = cluster.namespace("shop")
    plugin = Plugin(cluster, ROOT / "controller", tmp_path)
    deployments = path("deployments", namespace=home)

    def attach(name, owner):
        body = deployment(name)
        reference = {key: owner[key] for key in ("apiVersion", "kind")}
        reference |= {key: owner["metadata"][key] for key in ("name", "uid")}
        body["metadata"]["ownerReferences"] = [reference]
        return cluster.api_as("alice").create(deployments, body)

    service = manifest("Service", "debug", {"ports": [{"port": 80}], "selector": {"app": "debug"}})
    checkout = attach(
        "checkout", cluster.api_as("kiro").create(path("services", namespace=home), service)
    )
    url = path("services", "debug", namespace=home)
    first = cluster.delete("kiro", url).held()
    cluster.approve(first)
    cluster.wait_for(first, "Approved")

    attach("ledger", checkout)
    second = cluster.delete("kiro", url).held()
    assert second != first
    assert "Deployment checkout, Deployment ledger" in plugin.run("bob", f"show {second}").text
    cluster.approve(second)
    cluster.wait_for(second, "Approved")
    cluster.delete("kiro", url).passed()
    cluster.api.wait_gone(f"{deployments}/ledger")

    for _ in range(2):
        plugin.succeed("alice", f"undo --by kiro -n {home} --yes")
    restored = {
        each["metadata"]["name"]: each["metadata"] for each in cluster.api.list(deployments)
    }
    assert (
        restored["checkout"]["ownerReferences"][0]["uid"] == cluster.api.get(url)["metadata"]["uid"]
    )
    assert restored["ledger"]["ownerReferences"][0]["uid"] == restored["checkout"]["uid"]
