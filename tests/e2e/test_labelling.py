"""What agents write is labelled, or in the audit log; what they leave unchanged is not."""

import pytest
import yaml

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import (
    AGENT,
    CREATED_BY,
    claim,
    definition,
    deployment,
    manifest,
    pod,
    unique,
    volume,
)

REMOVAL = [{"op": "remove", "path": f"/metadata/labels/{AGENT.replace('/', '~1')}"}]


def label(stored):
    return stored["metadata"].get("labels", {}).get(AGENT)


@pytest.fixture(scope="module")
def workshop(cluster):
    """A namespace that is nobody's own work.

    No environment holds people back any more, and the API server has loaded the policies.
    """
    name = cluster.namespace("workshop")

    def loaded():
        by_agent = cluster.api_as("kiro").create(
            path("deployments", namespace=name), deployment(unique("probe")), dryRun="All"
        )
        by_person = cluster.api_as("alice").create(
            path("namespaces"), manifest("Namespace", unique("probe")), dryRun="All"
        )
        return label(by_agent) == "kiro" and CREATED_BY not in by_person["metadata"].get(
            "annotations", {}
        )

    waiting.until(loaded, "the API server was to load the policies")
    return name


def writes(namespace):
    """One object of each kind of things that matter, and its collection."""
    name = unique("made")
    return {
        "Pod": (path("pods", namespace=namespace), pod(name)),
        "Deployment": (path("deployments", namespace=namespace), deployment(name)),
        "PersistentVolumeClaim": (path("persistentvolumeclaims", namespace=namespace), claim(name)),
        "PersistentVolume": (path("persistentvolumes"), volume(name, remote=True)),
        "Namespace": (path("namespaces"), manifest("Namespace", name)),
        "ClusterRole": (path("clusterroles"), manifest("ClusterRole", name, rules=[])),
    }


@pytest.mark.parametrize("kind", list(writes("x")))
def test_what_an_agent_makes_bears_its_name(cluster, workshop, kind):
    """Also where the file has another agent's."""
    collection, body = writes(workshop)[kind]
    body["metadata"]["labels"] = {**body["metadata"].get("labels", {}), AGENT: "rogue"}
    made = cluster.api_as("kiro").create(collection, body)
    assert label(made) == "kiro"
    noted = kind in ("Namespace", "Deployment", "PersistentVolumeClaim")  # what may be own work
    assert (made["metadata"].get("annotations", {}).get(CREATED_BY) is not None) == noted


def test_what_an_agent_replaces_from_its_file_stays_its_own_work(cluster, workshop):
    """`kubectl replace` sends the file, which has no marks."""
    kiro, body = cluster.api_as("kiro"), deployment(unique("web"))
    kiro.create(path("deployments", namespace=workshop), body)
    url = path("deployments", body["metadata"]["name"], namespace=workshop)
    kiro.request("PUT", url, body).passed()
    assert (
        cluster.api.get(url)["metadata"]["annotations"][CREATED_BY]
        == "system:serviceaccount:agents:kiro"
    )
    kiro.delete(url)


def test_what_others_make_does_not(cluster, workshop):
    for kind, (collection, body) in writes(workshop).items():
        made = cluster.api_as("alice").create(collection, body)
        assert label(made) is None, kind
        assert CREATED_BY not in made["metadata"].get("annotations", {}), kind


def test_what_controllers_make_for_an_agent_does_not(cluster, workshop):
    name = unique("made")
    cluster.api_as("kiro").create(path("deployments", namespace=workshop), deployment(name))

    def mine():
        sets = cluster.api.list(path("replicasets", namespace=workshop))
        return [each for each in sets if each["metadata"]["name"].startswith(name)]

    waiting.until(lambda: bool(mine()), "the deployment controller was to follow")
    assert label(mine()[0]) is None


def test_an_update_that_changes_nothing_stays_one(cluster):
    name = unique("same")
    body = manifest("ClusterRole", name, rules=[])
    first, second = (
        cluster.api_as("kiro").apply(path("clusterroles", name), body) for _ in range(2)
    )
    assert first["metadata"]["labels"][AGENT] == "kiro"
    assert first["metadata"]["resourceVersion"] == second["metadata"]["resourceVersion"]


def test_what_can_bear_no_label_is_in_the_audit_log_with_agent_and_sponsor(cluster):
    """Deletions, also of whole collections, and entries into pods; of others' nothing."""
    name = cluster.namespace("audited", user="kiro")
    pods = path("pods", namespace=name)
    for user in ("kiro", "alice"):
        api, mine = cluster.api_as(user), unique("audited")
        api.create(pods, pod(mine))
        api.request("POST", f"{pods}/{mine}/exec", None, {"command": "true", "stdout": "true"})
        api.delete(f"{pods}/{mine}", {"gracePeriodSeconds": 0})
        api.create(pods, pod(mine))
        api.delete(pods, {"gracePeriodSeconds": 0})
    cluster.delete_namespace("kiro", name)

    logged = []

    def events(username):
        return [
            event
            for event in logged
            if event["user"].get("username") == username
            and f"/namespaces/{name}" in event["requestURI"]
        ]

    kiro, alice = "system:serviceaccount:agents:kiro", "alice@example.com"

    def all_there():
        logged[:] = cluster.audit()
        return all(
            {event["verb"] for event in events(username)}
            >= {"create", "delete", "deletecollection"}
            for username in (kiro, alice)
        )

    waiting.until(all_there, "everything was to be in the audit log")
    for event in events(kiro):
        if event["verb"].startswith("delete"):
            marks = {
                key: (event.get("annotations") or {}).get(f"countersign-label/{key}")
                for key in ("agent", "sponsor")
            }
            assert marks == {"agent": "kiro", "sponsor": "alice"}, (
                f"{event['verb']} {event['requestURI']}"
            )
    for event in events(alice):
        assert not [
            key for key in (event.get("annotations") or {}) if key.startswith("countersign")
        ], event["requestURI"]


# --- what an agent leaves unchanged, in `kubectl diff` and in a plan of Terraform's ---------------


def test_a_plan_that_removes_the_label_is_applied_once(cluster, workshop):
    """Terraform sends a JSON patch that removes labels that are not in its file."""
    kiro, body = cluster.api_as("kiro"), deployment(unique("web"))
    body["metadata"]["labels"] = {"app": "web"}
    made = kiro.create(path("deployments", namespace=workshop), body)
    assert label(made) == "kiro"
    url = path("deployments", body["metadata"]["name"], namespace=workshop)
    assert kiro.patch(url, REMOVAL, kind="json")["metadata"]["labels"] == {"app": "web"}
    assert cluster.api.get(url)["metadata"]["labels"] == {"app": "web"}
    grown = kiro.patch(url, [{"op": "replace", "path": "/spec/replicas", "value": 2}], kind="json")
    assert label(grown) == "kiro", "what the agent changes bears its name again"
    kept = kiro.patch(
        url, [*REMOVAL, {"op": "replace", "path": "/spec/replicas", "value": 3}], kind="json"
    )
    assert label(kept) == "kiro", "a change cannot go without the label"


def test_an_agents_diff_has_the_label_only_with_a_change(cluster, tmp_path):
    """Of a kind that no controller writes to while kubectl compares."""
    rule, file = (
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]},
        tmp_path / "reader.yaml",
    )
    body = manifest("ClusterRole", unique("reader"), rules=[rule])
    file.write_text(yaml.safe_dump(body))
    command = ("--server-side", "--force-conflicts", "-f", str(file))
    assert cluster.kubectl("alice", "apply", *command).returncode == 0
    shown = cluster.kubectl("kiro", "diff", *command)
    assert (shown.returncode, shown.stdout) == (0, ""), shown.stderr
    file.write_text(yaml.safe_dump({**body, "rules": [{**rule, "verbs": ["list"]}]}))
    assert f"+    {AGENT}: kiro" in cluster.kubectl("kiro", "diff", *command).stdout


def test_a_controller_owns_the_namespaces_that_it_makes(cluster):
    """One of the known kinds, as soon as it is installed; for others the refusal names the chart's
    value.
    """
    definition_of_tenants = definition("Tenant", "capsule.clastix.io", scope="Cluster")
    with cluster.api.kept(path("customresourcedefinitions"), definition_of_tenants):
        tenants = "/apis/capsule.clastix.io/v1/tenants"
        waiting.until(lambda: cluster.api.request("GET", tenants).ok, "tenants were to be served")
        made = cluster.api.create(tenants, manifest("Tenant", "oil", api="capsule.clastix.io/v1"))
        owner = {
            "apiVersion": "capsule.clastix.io/v1",
            "kind": "Tenant",
            "name": "oil",
            "uid": made["metadata"]["uid"],
        }
        body = manifest("Namespace", unique("oil"))
        body["metadata"]["ownerReferences"] = [owner]
        cluster.noticed()  # wakes the operator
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
