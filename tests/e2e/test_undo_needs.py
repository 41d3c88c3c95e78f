"""`undo` judges its result by what the restored objects need, and not by what the history held."""

import json
import re

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest, unique_name
from tests.e2e._recording import wait_until_recording
from tests.e2e._undoing import run_plugin, wait_for_entries
from tests.support.on_call import create_namespace_undoer
from tests.support.person import ShellUser


@pytest.fixture
def alice(cluster, tmp_path):
    return ShellUser.at(cluster.paths, "alice", tmp_path)


@pytest.fixture
def shop(cluster, alice):
    name = cluster.namespace("shop")
    run_plugin(alice, f"protect {name} --required 1 --record-deletions Always --yes")
    wait_until_recording(cluster, name)
    yield name
    cluster.api.request("DELETE", path("protectedenvironments", name))


def build_user_of_secret(name, secret, kind="Deployment"):
    workload = deployment(name, kind=kind, replicas=0)
    [container] = workload["spec"]["template"]["spec"]["containers"]
    container["envFrom"] = [{"secretRef": {"name": secret}}]
    return workload


@pytest.mark.nightly(reason="the unit tests of needs have its rule")
def test_release_without_its_cluster_scoped_objects_is_whole_once_its_owner_deploys_it(
    cluster, shop, alice, tmp_path
):
    webhooks = manifest("ValidatingWebhookConfiguration", shop)
    objects = [manifest("ClusterRole", shop), webhooks, manifest("ConfigMap", "settings")]
    (tmp_path / "chart/templates").mkdir(parents=True)
    (tmp_path / "chart/Chart.yaml").write_text("apiVersion: v2\nname: web\nversion: 1.0.0\n")
    (tmp_path / "chart/templates/all.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    cluster.helm("alice", "install", "web", tmp_path / "chart", "-n", shop).check_returncode()
    cluster.helm("alice", "uninstall", "web", "-n", shop).check_returncode()
    wait_for_entries(cluster, shop, 2)
    command = f"undo -n {shop} --by alice@example.com --since 1h --yes"

    said = run_plugin(alice, command, code=1)
    assert re.findall(rf"(\w+) {shop},", re.search("Missing: .*", said)[0]) == [
        "ClusterRole",
        "ValidatingWebhookConfiguration",
    ]
    assert not cluster.api.exists(path("clusterroles", shop))
    assert f"Ask the owner of the release {shop}/web to deploy it again" in said
    assert "helm " not in said
    cluster.helm("alice", "upgrade", "web", tmp_path / "chart", "-n", shop).check_returncode()
    assert cluster.api.exists(path("clusterroles", shop))
    run_plugin(alice, command)
    cluster.helm("alice", "uninstall", "web", "-n", shop).check_returncode()


@pytest.mark.nightly(reason="another kind of need")
def test_service_without_its_hand_written_endpoints_is_no_success(cluster, shop, alice):
    service = manifest("Service", "db", {"ports": [{"port": 5432}]})
    subsets = [{"addresses": [{"ip": "192.0.2.10"}], "ports": [{"port": 5432}]}]
    endpoints = manifest("Endpoints", "db", subsets=subsets)
    collection = f"/api/v1/namespaces/{shop}/endpoints"
    cluster.api.create(path("services", namespace=shop), service)
    cluster.api.create(collection, endpoints)
    cluster.delete("alice", path("services", "db", namespace=shop)).passed()
    wait_for_entries(cluster, shop, 1)

    ran = alice.run(f"kubectl countersign undo service/db -n {shop} --yes")
    # The history has a copy only if the endpoint controller was faster than the API server.
    if not cluster.api.exists(f"{collection}/db"):
        assert (ran.code, f"Missing: Endpoints {shop}/db" in ran.text) == (1, True), ran.text
        cluster.api.create(collection, endpoints)
    run_plugin(alice, f"undo service/db -n {shop} --yes")


@pytest.mark.nightly(reason="runs the plugin with a narrow role")
def test_person_on_call_who_may_not_read_a_needed_secret_succeeds(cluster, tmp_path):
    name = cluster.namespace("shop")
    cluster.api.create(path("secrets", namespace=name), manifest("Secret", "key"))
    web = path("deployments", "web", namespace=name)
    cluster.api.create(path("deployments", namespace=name), build_user_of_secret("web", "key"))
    containers = [{"name": "main", "image": "web:broken"}]
    cluster.patch(
        "kiro", web, {"spec": {"template": {"spec": {"containers": containers}}}}
    ).passed()
    wait_for_entries(cluster, name, 1)
    person = create_namespace_undoer(cluster, name, tmp_path)
    said = run_plugin(person, f"undo --by kiro -n {name} --yes")
    assert f"could not read with your credentials: Secret {name}/key" in said


@pytest.mark.nightly(reason="another way to select a deletion")
def test_name_restores_what_an_operator_deleted_without_owner_references(cluster, shop, alice):
    operator = cluster.new_service_account(unique_name("db"), "cluster-admin", namespace="tools")
    objects = [
        ("alice", "configmaps", manifest("ConfigMap", "db")),
        (operator, "statefulsets", build_user_of_secret("db", "password", "StatefulSet")),
        (operator, "secrets", manifest("Secret", "password", stringData={"a": "only copy"})),
        (operator, "configmaps", manifest("ConfigMap", "backup-schedule")),
    ]
    urls = []
    for user, plural, body in objects:
        cluster.api.create(path(plural, namespace=shop), body)
        urls.append(path(plural, body["metadata"]["name"], namespace=shop))
        cluster.delete(user, urls[-1]).passed()
    wait_for_entries(cluster, shop, len(objects))
    [row] = re.findall(rf"(?m)^.*{shop}.*$", run_plugin(alice, "undo --list-all"))
    assert "--all-deletions" in row

    said = run_plugin(alice, f"undo {shop}/db --yes")
    assert list(map(cluster.api.exists, urls)) == [True, True, True, False]
    [command] = re.findall(r"same accident, run: kubectl countersign (.*)", said)
    run_plugin(alice, f"{command} --yes")
    assert cluster.api.exists(urls[-1])
