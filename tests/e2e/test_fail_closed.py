"""Countersign is out altogether: agents cannot destroy meanwhile, and others go on (invariant 8).

What else goes on without the webhook: TestWithTheWebhookDown in test_surface.py. How helm repairs
it, with nodes: `make chaos`.
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import AGENT, CREATED_BY, deployment, manifest


@pytest.fixture(scope="module")
def precious(cluster):
    """A namespace of somebody's, while nothing of ours runs. Everything is as it was in the end."""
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


def refused(cluster, name):
    uid = cluster.api.get(path("namespaces", name))["metadata"]["uid"]
    for user in ("kiro", "rogue"):
        answer = cluster.delete_namespace(user, name)
        assert not answer.ok
        assert "failed calling webhook" in answer.message, answer.message
    namespace = cluster.api.get(path("namespaces", name))
    assert (namespace["metadata"]["uid"], namespace["status"]["phase"]) == (uid, "Active")


def test_agent_cannot_claim_a_persons_deployment_as_its_own_work(cluster, precious):
    """The policy removes the forged creator. Without that policy, the write is denied."""
    url = path("deployments", "claimed", namespace=precious)
    cluster.api_as("alice").create(path("deployments", namespace=precious), deployment("claimed"))
    creator = {CREATED_BY: "system:serviceaccount:agents:kiro"}
    forged = {"metadata": {"labels": {AGENT: "kiro"}, "annotations": creator}}
    if not (answer := cluster.patch("kiro", url, forged)).ok:
        answer.refused("Only Countersign writes the annotation")
    assert CREATED_BY not in cluster.api.get(url)["metadata"].get("annotations", {})


def test_people_and_agents_deploy_and_people_delete(cluster, precious):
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
        else:  # whose it is, only the webhook can find out
            assert "failed calling webhook" in cluster.delete(user, f"{url}/{user}").message
    own = cluster.namespace("own", user="alice")
    cluster.delete_namespace("alice", own).passed()
    cluster.api.wait_gone(path("namespaces", own), timeout=60)
    refused(cluster, precious)
