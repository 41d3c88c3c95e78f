"""While Countersign is completely down, agents cannot delete protected objects and everybody else
can keep working (invariant "fail closed").

TestWithTheWebhookDown in test_surface.py covers what else works without the webhook. `make chaos`
covers repair with helm, on a cluster with nodes.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import AGENT, CREATED_BY, deployment, manifest


@pytest.fixture(scope="module")
def precious(cluster):
    """Another user's namespace, with the webhook and the operator stopped. Teardown restores
    everything.
    """
    name = cluster.namespace("precious")
    cluster.stop_operator()
    cluster.stop_webhook()
    try:
        yield name
    finally:
        cluster.start_operator()
        cluster.start_webhook()
        cluster.wait_in_force()
        cluster.api.delete(path("namespaces", name))


def assert_agents_cannot_delete(cluster, name):
    uid = cluster.api.get(path("namespaces", name))["metadata"]["uid"]
    for user in ("kiro", "rogue"):
        answer = cluster.delete_namespace(user, name)
        assert not answer.ok
        assert "failed calling webhook" in answer.message, answer.message
    namespace = cluster.api.get(path("namespaces", name))
    assert (namespace["metadata"]["uid"], namespace["status"]["phase"]) == (uid, "Active")


def test_agent_cannot_forge_the_creator_of_a_humans_deployment(cluster, precious):
    """The policy removes the forged creator. Without that policy, the write is denied."""
    url = path("deployments", "claimed", namespace=precious)
    cluster.api_as("alice").create(path("deployments", namespace=precious), deployment("claimed"))
    creator = {CREATED_BY: "system:serviceaccount:agents:kiro"}
    forged = {"metadata": {"labels": {AGENT: "kiro"}, "annotations": creator}}
    if not (answer := cluster.patch("kiro", url, forged)).ok:
        answer.refused("Only Countersign writes the annotation")
    assert CREATED_BY not in cluster.api.get(url)["metadata"].get("annotations", {})


def test_during_an_outage_everybody_deploys_and_humans_can_delete(cluster, precious):
    for user in ("alice", "kiro"):
        template = {
            "metadata": {"labels": {"app": user}},
            "spec": {"containers": [{"name": "app", "image": "none"}]},
        }
        spec = {"replicas": 1, "selector": {"matchLabels": {"app": user}}, "template": template}
        url = path("deployments", namespace=precious)
        api = cluster.api_as(user)
        api.create(url, manifest("Deployment", user, spec=spec))
        api.patch(f"{url}/{user}", {"spec": {"replicas": 2}})
        if user == "alice":
            api.delete(f"{url}/{user}")
        else:  # Only the webhook can determine who created the object.
            assert "failed calling webhook" in cluster.delete(user, f"{url}/{user}").message
    own = cluster.namespace("own", user="alice")
    cluster.delete_namespace("alice", own).passed()
    cluster.api.wait_gone(path("namespaces", own), timeout=60)
    assert_agents_cannot_delete(cluster, precious)


def test_agent_deletes_nothing_that_would_have_been_copied(cluster, precious):
    configs, pods = path("configmaps", namespace=precious), path("pods", namespace=precious)
    cluster.api_as("alice").create(configs, manifest("ConfigMap", "hers"))
    secret = cluster.api.get(path("namespaces", "countersign-history"))["metadata"]["uid"]
    for url in (f"{configs}/hers", configs):
        denial = cluster.delete("kiro", url).message
        assert "tell-a-human" in denial
        assert secret not in denial
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "none", "uid": "none"}
    owned = cluster.patch("kiro", f"{configs}/hers", {"metadata": {"ownerReferences": [owner]}})
    assert "tell-a-human" in owned.message
    cluster.patch("kiro", f"{configs}/hers", {"data": {"a": "b"}}).passed()
    cluster.delete("alice", f"{configs}/hers").passed()

    cluster.api.create(path("deployments", namespace=precious), deployment("restarted"))
    waiting.until(lambda: cluster.api.list(pods), "the Deployment was to get a pod")
    pod = cluster.api.list(pods)[0]
    cluster.delete("kiro", f"{pods}/{pod['metadata']['name']}").passed()
