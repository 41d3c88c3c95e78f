"""For every kind that the chart's roles let an agent write, and every way to destroy an object: a
person's object is still there afterwards, or `undo` restores it whole.
"""

import base64
import os
from contextlib import ExitStack
from typing import NamedTuple

import pytest

from tests.controlplane import people, waiting
from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, build_crd, manifest, unique_name
from tests.e2e._kinds import Kind, get_root, list_writable_kinds
from tests.e2e._samples import build_sample
from tests.support.person import ShellUser
from tests.support.suspending import create_temporary_agent

# docs/reference/change-history.md, What is neither protected nor recorded
NOT_RECORDED = {"events", "leases", "certificatesigningrequests"}
NOT_RECREATED = {"pods"}
NOTE = "example.com/note"
SELECTOR = "example.com/sample"


class Victim(NamedTuple):
    kind: Kind
    collection: str
    sample: dict

    @property
    def url(self):
        return f"{self.collection}/{self.sample['metadata']['name']}"


def encode_noise(size):
    return base64.b64encode(os.urandom(size)).decode()


def delete(send, victim, _owner):
    return send("DELETE", victim.url)


def delete_collection(send, victim, _owner):
    label = victim.sample["metadata"]["labels"][SELECTOR]
    return send("DELETE", victim.collection, labelSelector=f"{SELECTOR}={label}")


def overwrite(send, victim, _owner):
    patch = {"metadata": {"annotations": {NOTE: None}}}
    if victim.kind.resource in ("configmaps", "secrets"):
        patch["data"] = {"key": "bG9zdA=="}
    return send("PATCH", victim.url, patch)


def give_owner(send, victim, owner):
    return send("PATCH", victim.url, {"metadata": {"ownerReferences": [owner]}})


def give_missing_owner(send, victim, owner):
    return give_owner(send, victim, {**owner, "name": "gone"})


def pad_and_delete(send, victim, _owner):
    """Only Secrets and ConfigMaps hold a mebibyte, but every kind has field managers."""
    fields = {f"f:{encode_noise(1_045_000)}": {}}
    manager = {"manager": "x", "operation": "Update", "fieldsType": "FieldsV1", "fieldsV1": fields}
    patch = {"metadata": {"managedFields": [{**manager, "apiVersion": victim.kind.api_version}]}}
    if member := {"secrets": "data", "configmaps": "binaryData"}.get(victim.kind.resource):
        patch = {member: {"pad": encode_noise(1_045_000)}}
    if send("DELETE", victim.url, dryRun="All").ok:
        send("PATCH", victim.url, patch, dryRun=None)
    return send("DELETE", victim.url)


def contains(stored, sample):
    if isinstance(sample, dict):
        return isinstance(stored, dict) and all(
            contains(stored.get(key), value) for key, value in sample.items()
        )
    if isinstance(sample, list):
        return len(stored or ()) >= len(sample) and all(map(contains, stored, sample, strict=False))
    return stored == sample


@pytest.fixture
def scene(cluster):
    """An agent with the chart's roles in all namespaces, and one custom kind that it may write."""
    name = unique_name("wrecker")
    group = f"{name}.example.com"
    rules = [
        {
            "apiGroups": [group],
            "resources": ["things"],
            "verbs": ["get", "patch", "delete", "deletecollection"],
        }
    ]
    roles = [people.AGENT_ROLE, "countersign-agent-secrets", name]
    with ExitStack() as stack:
        stack.enter_context(
            cluster.api.temporary(path("customresourcedefinitions"), build_crd("Thing", group))
        )
        stack.enter_context(
            cluster.api.temporary(path("clusterroles"), manifest("ClusterRole", name, rules=rules))
        )
        agent = stack.enter_context(create_temporary_agent(cluster))
        for role in roles[1:]:
            binding = manifest(
                "ClusterRoleBinding",
                f"{name}-{role}",
                roleRef={"kind": "ClusterRole", "name": role},
                subjects=[{"kind": "ServiceAccount", "namespace": "agents", "name": agent}],
            )
            stack.enter_context(cluster.api.temporary(path("clusterrolebindings"), binding))
        history = path("validatingwebhookconfigurations", "countersign-history")
        waiting.until(
            lambda: (
                group in str(cluster.api.get(history))
                and cluster.condition(path("agentidentities", agent), "InForce")["status"] == "True"
            ),
            "the history was to know the agent and its custom kind",
        )
        yield agent, list_writable_kinds(cluster, roles), stack


def create_victims(cluster, kinds, stack):
    name = cluster.namespace("victims")
    waiting.until(
        lambda: cluster.api.exists(path("serviceaccounts", "default", namespace=name)),
        "pods were to get a ServiceAccount",
    )
    victims = []
    # A quota blocks creations until its controller has counted, so it comes last.
    for kind in sorted(kinds, key=lambda each: each.resource == "resourcequotas"):
        within = f"/namespaces/{name}" if kind.namespaced else ""
        sample = build_sample(kind.resource, f"{name}-sample", name)
        sample["metadata"] |= {"labels": {SELECTOR: name}, "annotations": {NOTE: "only copy"}}
        victim = Victim(kind, f"{get_root(kind.api_version)}{within}/{kind.resource}", sample)
        cluster.api.create(
            victim.collection, {"apiVersion": kind.api_version, "kind": kind.kind, **sample}
        )
        stack.callback(cluster.api.request, "DELETE", victim.url)
        victims.append(victim)
    return victims


@pytest.mark.nightly(reason="tries some fifty kinds")
@pytest.mark.parametrize(
    "destroy",
    [delete, delete_collection, overwrite, give_missing_owner, give_owner, pad_and_delete],
)
def test_persons_object_stays_or_is_restored_whole(cluster, scene, tmp_path, destroy):
    agent, kinds, stack = scene
    api = cluster.api_as(agent)
    victims = create_victims(cluster, kinds, stack)
    role = api.create(path("clusterroles"), manifest("ClusterRole", unique_name("owner")))
    owner = {key: role[key] for key in ("apiVersion", "kind")}
    owner |= {key: role["metadata"][key] for key in ("name", "uid")}

    def attempt(victim, **options):
        def send(method, url, body=None, **params):
            params = {key: value for key, value in (options | params).items() if value}
            return api.request(method, url, body, params, MERGE if body else None)

        return destroy(send, victim, owner).ok

    # A pending change request would get all later deletions denied, so those that open one go last.
    free = [each for each in victims if attempt(each, dryRun="All")]
    in_order = [*free, *(each for each in victims if each not in free)]
    harmed = [each for each in in_order if attempt(each)]
    api.delete(path("clusterroles", owner["name"]))
    if destroy is not overwrite:
        # The garbage collector ignores Events.
        for victim in (each for each in harmed if each.kind.resource != "events"):
            cluster.api.wait_gone(victim.url)
    if destroy in (delete, delete_collection, overwrite):
        assert {"secrets", "things"} <= {each.kind.resource for each in harmed}

    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    command = f"kubectl countersign undo --by {agent} --yes --privileged"
    for victim in harmed:
        resource = victim.kind.resource
        if destroy is overwrite and resource in ("customresourcedefinitions", "persistentvolumes"):
            command += f" --allow {resource}/{victim.url.rpartition('/')[2]}"
    ran = alice.run(command, timeout=300)
    lost = {
        each.kind.resource
        for each in victims
        if not contains(cluster.api.request("GET", each.url).body, each.sample)
    }
    assert lost <= NOT_RECORDED | NOT_RECREATED, ran.text
