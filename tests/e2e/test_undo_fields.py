"""What tests/features/undo/history/test_fields_model.py assumes of the API server is true."""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest
from tests.support.person import ShellUser
from tests.support.pod_edits import build_pod_spec, edit_pod_spec


@pytest.fixture
def namespace(cluster):
    return cluster.namespace("fields")


@pytest.fixture
def undo(cluster, namespace, tmp_path):
    alice = ShellUser.at(cluster.paths, "alice", tmp_path)

    def undo_when_recorded():
        waiting.until(
            lambda: "rogue" in alice.run(f"kubectl countersign changes -n {namespace}").text,
            "the update was to be recorded",
        )
        return alice.run(f"kubectl countersign undo -n {namespace} --yes --privileged")

    return undo_when_recorded


def test_emptied_role_gets_its_rules_back(cluster, namespace, undo):
    rules = [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}]
    url = path("roles", "reader", namespace=namespace)
    cluster.api.create(path("roles", namespace=namespace), manifest("Role", "reader", rules=rules))
    cluster.patch("rogue", url, {"rules": []}).passed()
    ran = undo()
    assert (ran.code, cluster.api.get(url)["rules"]) == (0, rules), ran.text


@pytest.mark.nightly(reason="another kind of emptied list")
def test_persons_mounts_of_one_name_stay_while_an_emptied_list_returns(cluster, namespace, undo):
    pod = build_pod_spec()
    edit_pod_spec(pod, "add", "volumeMounts", "config", "first")
    edit_pod_spec(pod, "add", "sources", "config", "first")
    web = deployment("web")
    web["spec"]["paused"] = True
    web["spec"]["template"]["spec"] = pod
    cluster.api.create(path("deployments", namespace=namespace), web)
    url = path("deployments", "web", namespace=namespace)

    edit_pod_spec(pod, "empty", "volumeMounts", "config", "")
    edit_pod_spec(pod, "empty", "sources", "config", "")
    cluster.patch("rogue", url, web).passed()
    edit_pod_spec(pod, "add", "volumeMounts", "config", "one")
    edit_pod_spec(pod, "add", "volumeMounts", "config", "two")
    cluster.patch("alice", url, web).passed()

    ran = undo()
    live = cluster.api.get(url)["spec"]["template"]["spec"]
    assert ran.code == 1, ran.text
    assert live["containers"][0]["volumeMounts"] == pod["containers"][0]["volumeMounts"]
    assert live["volumes"][0]["projected"]["sources"] == [{"configMap": {"name": "first"}}]
