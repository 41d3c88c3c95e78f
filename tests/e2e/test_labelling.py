"""An agent's writes are labelled or appear in the audit log. Objects that it leaves unchanged get
no label.
"""

import pytest
import yaml

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import (
    AGENT,
    CREATED_BY,
    build_crd,
    claim,
    deployment,
    manifest,
    pod,
    unique_name,
    volume,
)

REMOVAL = [{"op": "remove", "path": f"/metadata/labels/{AGENT.replace('/', '~1')}"}]


def get_agent_label(stored):
    return stored["metadata"].get("labels", {}).get(AGENT)


@pytest.fixture(scope="module")
def workshop(cluster):
    """A namespace that is nobody's own work.

    No environment requires approval from humans any more, and the API server has loaded the
    policies.
    """
    name = cluster.namespace("workshop")

    def are_policies_loaded():
        by_agent = cluster.api_as("kiro").create(
            path("deployments", namespace=name), deployment(unique_name("probe")), dryRun="All"
        )
        by_person = cluster.api_as("alice").create(
            path("namespaces"), manifest("Namespace", unique_name("probe")), dryRun="All"
        )
        return get_agent_label(by_agent) == "kiro" and CREATED_BY not in by_person["metadata"].get(
            "annotations", {}
        )

    waiting.until(are_policies_loaded, "the API server was to load the policies")
    return name


def build_sample_objects(namespace):
    """Returns one object of each relevant kind, with its collection URL."""
    name = unique_name("made")
    return {
        "Pod": (path("pods", namespace=namespace), pod(name)),
        "Deployment": (path("deployments", namespace=namespace), deployment(name)),
        "PersistentVolumeClaim": (path("persistentvolumeclaims", namespace=namespace), claim(name)),
        "PersistentVolume": (path("persistentvolumes"), volume(name, remote=True)),
        "Namespace": (path("namespaces"), manifest("Namespace", name)),
        "ClusterRole": (path("clusterroles"), manifest("ClusterRole", name, rules=[])),
    }


@pytest.mark.parametrize("kind", list(build_sample_objects("x")))
def test_object_created_by_an_agent_is_labelled_with_its_name(cluster, workshop, kind):
    """This holds even if the manifest carries another agent's label."""
    collection, body = build_sample_objects(workshop)[kind]
    body["metadata"]["labels"] = {**body["metadata"].get("labels", {}), AGENT: "rogue"}
    made = cluster.api_as("kiro").create(collection, body)
    assert get_agent_label(made) == "kiro"
    # Only these kinds can be own work.
    noted = kind in ("Namespace", "Deployment", "PersistentVolumeClaim")
    assert (made["metadata"].get("annotations", {}).get(CREATED_BY) is not None) == noted


def test_agent_remains_the_recorded_creator_after_kubectl_replace(cluster, workshop):
    """`kubectl replace` sends the file's content, which lacks our labels and annotations."""
    kiro, body = cluster.api_as("kiro"), deployment(unique_name("web"))
    kiro.create(path("deployments", namespace=workshop), body)
    url = path("deployments", body["metadata"]["name"], namespace=workshop)
    kiro.request("PUT", url, body).passed()
    assert (
        cluster.api.get(url)["metadata"]["annotations"][CREATED_BY]
        == "system:serviceaccount:agents:kiro"
    )
    kiro.delete(url)


def test_object_created_by_a_human_gets_no_agent_label(cluster, workshop):
    for kind, (collection, body) in build_sample_objects(workshop).items():
        made = cluster.api_as("alice").create(collection, body)
        assert get_agent_label(made) is None, kind
        assert CREATED_BY not in made["metadata"].get("annotations", {}), kind


def test_replicaset_of_an_agents_deployment_gets_no_agent_label(cluster, workshop):
    name = unique_name("made")
    cluster.api_as("kiro").create(path("deployments", namespace=workshop), deployment(name))

    def list_replicasets():
        sets = cluster.api.list(path("replicasets", namespace=workshop))
        return [each for each in sets if each["metadata"]["name"].startswith(name)]

    waiting.until(lambda: bool(list_replicasets()), "the deployment controller was to follow")
    assert get_agent_label(list_replicasets()[0]) is None


def test_labelling_keeps_a_no_op_update_a_no_op(cluster):
    name = unique_name("same")
    body = manifest("ClusterRole", name, rules=[])
    first, second = (
        cluster.api_as("kiro").apply(path("clusterroles", name), body) for _ in range(2)
    )
    assert first["metadata"]["labels"][AGENT] == "kiro"
    assert first["metadata"]["resourceVersion"] == second["metadata"]["resourceVersion"]


def test_audit_log_names_agent_and_sponsor_for_deletions_and_exec(cluster):
    """This covers deletions, deletions of collections, and exec into pods. Other users' requests
    get no audit annotations.
    """
    name = cluster.namespace("audited", user="kiro")
    pods = path("pods", namespace=name)
    for user in ("kiro", "alice"):
        api, mine = cluster.api_as(user), unique_name("audited")
        api.create(pods, pod(mine))
        api.request("POST", f"{pods}/{mine}/exec", None, {"command": "true", "stdout": "true"})
        api.delete(f"{pods}/{mine}", {"gracePeriodSeconds": 0})
        api.create(pods, pod(mine))
        api.delete(pods, {"gracePeriodSeconds": 0})
    cluster.delete_namespace("kiro", name)

    logged = []

    def list_audit_events(username):
        return [
            event
            for event in logged
            if event["user"].get("username") == username
            and f"/namespaces/{name}" in event["requestURI"]
        ]

    kiro, alice = "system:serviceaccount:agents:kiro", "alice@example.com"

    def are_all_events_logged():
        logged[:] = cluster.audit(name)
        return all(
            {event["verb"] for event in list_audit_events(username)}
            >= {"create", "delete", "deletecollection"}
            for username in (kiro, alice)
        )

    waiting.until(are_all_events_logged, "everything was to be in the audit log")
    for event in list_audit_events(kiro):
        if event["verb"].startswith("delete"):
            marks = {
                key: (event.get("annotations") or {}).get(f"countersign-label/{key}")
                for key in ("agent", "sponsor")
            }
            assert marks == {"agent": "kiro", "sponsor": "alice"}, (
                f"{event['verb']} {event['requestURI']}"
            )
    for event in list_audit_events(alice):
        assert not [
            key for key in (event.get("annotations") or {}) if key.startswith("countersign")
        ], event["requestURI"]


# --- unchanged objects in `kubectl diff` and Terraform plans ---


def test_terraform_patch_that_only_removes_the_agent_label_converges(cluster, workshop):
    """Terraform sends a JSON patch that removes labels missing from its configuration."""
    kiro, body = cluster.api_as("kiro"), deployment(unique_name("web"))
    body["metadata"]["labels"] = {"app": "web"}
    made = kiro.create(path("deployments", namespace=workshop), body)
    assert get_agent_label(made) == "kiro"
    url = path("deployments", body["metadata"]["name"], namespace=workshop)
    assert kiro.patch(url, REMOVAL, kind="json")["metadata"]["labels"] == {"app": "web"}
    assert cluster.api.get(url)["metadata"]["labels"] == {"app": "web"}
    grown = kiro.patch(url, [{"op": "replace", "path": "/spec/replicas", "value": 2}], kind="json")
    assert get_agent_label(grown) == "kiro", "what the agent changes bears its name again"
    kept = kiro.patch(
        url, [*REMOVAL, {"op": "replace", "path": "/spec/replicas", "value": 3}], kind="json"
    )
    assert get_agent_label(kept) == "kiro", "a change cannot go without the label"


def test_kubectl_diff_shows_the_agent_label_only_with_a_real_change(cluster, tmp_path):
    """Uses a kind that no controller updates while kubectl compares."""
    rule, file = (
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]},
        tmp_path / "reader.yaml",
    )
    body = manifest("ClusterRole", unique_name("reader"), rules=[rule])
    file.write_text(yaml.safe_dump(body))
    command = ("--server-side", "--force-conflicts", "-f", str(file))
    assert cluster.kubectl("alice", "apply", *command).returncode == 0
    shown = cluster.kubectl("kiro", "diff", *command)
    assert (shown.returncode, shown.stdout) == (0, ""), shown.stderr
    file.write_text(yaml.safe_dump({**body, "rules": [{**rule, "verbs": ["list"]}]}))
    assert f"+    {AGENT}: kiro" in cluster.kubectl("kiro", "diff", *command).stdout


def test_known_controller_kind_may_own_the_namespaces_it_creates(cluster):
    """A known kind may own namespaces as soon as its CRD is installed. For other kinds, the denial
    names the chart value to set.
    """
    definition_of_tenants = build_crd("Tenant", "capsule.clastix.io", scope="Cluster")
    with cluster.api.temporary(path("customresourcedefinitions"), definition_of_tenants):
        tenants = "/apis/capsule.clastix.io/v1/tenants"
        waiting.until(lambda: cluster.api.request("GET", tenants).ok, "tenants were to be served")
        made = cluster.api.create(tenants, manifest("Tenant", "oil", api="capsule.clastix.io/v1"))
        owner = {
            "apiVersion": "capsule.clastix.io/v1",
            "kind": "Tenant",
            "name": "oil",
            "uid": made["metadata"]["uid"],
        }
        body = manifest("Namespace", unique_name("oil"))
        body["metadata"]["ownerReferences"] = [owner]
        cluster.create_operator_probe()  # This triggers a reconcile in the operator.
        waiting.until(
            lambda: (
                cluster.api_as("alice")
                .request("POST", path("namespaces"), body, {"dryRun": "All"})
                .ok
            ),
            "it was to be let through",
        )
        cluster.api_as("kiro").request("POST", path("namespaces"), body).refused("ownerReferences")
        body["metadata"]["ownerReferences"] = [{**owner, "kind": "Team"}]
        cluster.api_as("alice").request("POST", path("namespaces"), body).refused(
            "namespaceOwners: capsule.clastix.io/Team"
        )
