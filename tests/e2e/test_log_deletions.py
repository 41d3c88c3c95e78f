"""`log deletions` lists what an agent's requests really removed, and who removed protection."""

import json

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest, unique_name
from tests.e2e._neighbour import FROZEN, freeze_deletions, in_namespace
from tests.e2e.people import create_config_resources
from tests.support.person import ShellUser


def list_deletions(cluster, folder, flags=""):
    """Returns the rows of the stored log, and the rest of the output."""
    admin = ShellUser.at(cluster.paths, "admin", folder)
    ran = admin.run(f"kubectl countersign log deletions --stored {flags} -o json > rows")
    assert ran.code == 0, ran.text
    return list(map(json.loads, (folder / "rows").read_text().splitlines())), ran.text


@pytest.mark.local_only(reason="the API server calls the test's webhook on loopback")
@pytest.mark.nightly(reason="the unit tests of `log deletions` have its rules")
def test_rows_are_the_objects_that_an_agent_has_removed(cluster, tmp_path):
    agent = cluster.new_agent(unique_name("audited"))
    second = cluster.new_agent(unique_name("second"))
    shop = cluster.namespace("shop")
    deployments = path("deployments", namespace=shop)
    urls = {"namespace": path("namespaces", shop)}
    creators = dict.fromkeys(("own", "tried", "collected", "retried", "lingering"), agent)
    creators |= dict.fromkeys(("approved", "denied", "covered", "persons"), "alice")
    for name, creator in {**creators, "contested": second}.items():
        body = deployment(name, replicas=0)
        body["metadata"]["labels"] = {"role": name}
        if name == "lingering":
            body["metadata"]["finalizers"] = ["example.com/slow"]
        cluster.send(creator, "POST", deployments, body).passed()
        urls[name] = f"{deployments}/{name}"
    uids = {name: cluster.api.get(url)["metadata"]["uid"] for name, url in urls.items()}
    settings = path("configmaps", namespace=shop)
    cluster.send(agent, "POST", settings, manifest("ConfigMap", "unprotected")).passed()

    cluster.approve(cluster.delete(agent, urls["contested"]).held())
    with freeze_deletions(cluster.api, in_namespace(shop)):
        for name in ("contested", "retried"):
            assert FROZEN in cluster.delete(agent, urls[name]).message
    cluster.delete(second, urls["contested"]).passed()
    lingering = urls.pop("lingering")
    for requester in ("alice", agent):
        cluster.delete(requester, lingering).passed()
    cluster.patch("alice", lingering, {"metadata": {"finalizers": None}}).passed()
    cluster.delete("alice", urls.pop("persons")).passed()
    cluster.delete(agent, f"{settings}/unprotected").passed()
    cluster.delete(agent, urls["own"]).passed()
    cluster.delete(agent, urls["retried"]).passed()
    cluster.delete(agent, urls["tried"], dry_run=True).passed()
    cluster.send(agent, "DELETE", deployments, labelSelector="role=collected").passed()
    cluster.send_with_approval(lambda: cluster.delete(agent, urls["approved"])).passed()
    cluster.delete(agent, urls["denied"]).held()
    cluster.approve(cluster.delete_namespace(agent, shop).held())
    waiting.until_allowed(lambda: cluster.delete(agent, urls["covered"]), "the covered deletion")
    removed = {uids[name] for name, url in urls.items() if not cluster.api.request("GET", url).ok}
    waiting.until_allowed(lambda: cluster.delete_namespace(agent, shop), "the approved deletion")
    cluster.api.wait_gone(urls["namespace"], timeout=90)
    removed.add(uids["namespace"])

    waiting.until(
        lambda: uids["namespace"] in str(list_deletions(cluster, tmp_path, f"--agent {agent}")),
        "the last deletion was to be stored",
    )
    rows, notes = list_deletions(cluster, tmp_path, f"-n {shop}")
    assert {row["target"]["uid"] for row in rows} == removed
    shown = [
        (row["target"]["name"], *row["agents"], row["reason"], row["signedBy"]) for row in rows
    ]
    assert shown == [
        ("contested", agent, "Approved", ["bob"]),  # The other webhook has denied this one.
        ("contested", second, "OwnWork", []),
        ("own", agent, "OwnWork", []),
        ("retried", agent, "OwnWork", []),
        ("collected", agent, "OwnWork", []),
        ("approved", agent, "Approved", ["bob"]),
        ("covered", agent, "CoveredByNamespace", ["bob"]),
        (shop, agent, "Approved", ["bob"]),
    ]
    assert "8 deletions of protected objects were allowed: 4 signed, 0 unproven, 4 without" in notes
    assert "Not listed: 1 deletion of an object that was already terminating." in notes


def test_removal_that_needs_no_approval_has_one_record(cluster, tmp_path):
    objects = create_config_resources(cluster)
    for resource, name in objects:
        cluster.delete("alice", path(resource, name), dry_run=True).passed()
        cluster.delete("alice", path(resource, name)).passed()

    def list_removals(name):
        records = cluster.decisions_about(name)
        return [each["user"] for each in records if each["operation"] == "DELETE"]

    agent, environment, reviewer = (name for _, name in objects)
    waiting.until(lambda: bool(list_removals(reviewer)), "the last removal was to be logged")
    for name in (agent, environment, reviewer):
        assert list_removals(name) == ["alice@example.com"]
    for line in (f"removed agentidentity {agent}", f"removed protectedenvironment {environment}"):
        waiting.until(
            lambda line=line: line in list_deletions(cluster, tmp_path)[1],
            "the removal was to be stored",
        )
