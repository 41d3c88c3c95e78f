"""Runs the commands of docs/operations/back-up.md on one cluster, and then on a new one."""

import json

import pytest
import yaml

from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.controlplane.paths import ROOT
from tests.docs.pages import load_page
from tests.e2e import _life
from tests.e2e._team import install_without_a_team, remove_team, run_as_agent, wait_until_in_force
from tests.support.person import ShellUser

pytestmark = [
    pytest.mark.local_only(reason="needs two clusters of its own"),
    pytest.mark.timeout(600),
]

PAGE = load_page("docs/operations/back-up.md")
SETUP = """
for name in alice bob carol; do
  ssh-keygen -q -t ed25519 -N '' -f $name
  kubectl countersign add reviewer $name@example.com --keys $name.pub --yes
done
kubectl countersign add agent kiro -n shop --read vault --sponsor bob@example.com --yes
kubectl countersign add agent triage -n shop --sponsor bob@example.com --yes
kubectl countersign add cloud-account dns --role arn:aws:iam::123456789012:role/dns --agent kiro --yes
kubectl create rolebinding helm -n shop --clusterrole countersign-agent-secrets --serviceaccount agents:kiro
kubectl create clusterrole widgets --verb get --resource podtemplates
kubectl label clusterrole widgets kube-countersign.dev/aggregate-to-agent=true
kubectl create clusterrolebinding on-call --clusterrole countersign-suspend --group on-call
kubectl countersign suspend triage
kubectl countersign protect shop --from People --required 1 --yes
helm upgrade countersign charts/countersign -n countersign --reuse-values --set default.registration=Closed
"""
KINDS = (
    *("reviewers", "agentidentities", "protectedenvironments", "namespaces", "serviceaccounts"),
    *("roles", "rolebindings", "clusterroles", "clusterrolebindings"),
)


def run(user, script):
    done = user.run(f"set -eu\n{script}", timeout=300)
    assert done.code == 0, done.text
    return done.text


def list_objects(cluster):
    """Leaves out the ServiceAccounts that Kubernetes creates in its own time."""
    found = {}
    for kind in KINDS:
        for document in cluster.api.list(path(kind)):
            namespace = document["metadata"].get("namespace", "")
            name = document["metadata"]["name"]
            if kind != "serviceaccounts" or (name != "default" and namespace != "kube-system"):
                found[kind, namespace, name] = [document.get("spec"), document.get("subjects")]
    return found


def prepare(cluster, folder):
    cluster.remove(path("clusterrolebindings", "harness:agents:rogue:cluster-admin"))
    for name in ("shop", "vault"):
        cluster.namespace(name=name)
    return ShellUser.at(cluster.paths, "alice", folder)


def test_rebuilt_cluster_gets_its_protection_back(tmp_path):
    home = tmp_path / "alice"
    home.mkdir()
    (home / "charts").symlink_to(ROOT / "charts")
    [back_up] = PAGE.section("Back up").blocks("sh")
    install, restore = PAGE.section("Restore").blocks("sh")

    with _life.bare_cluster(tmp_path / "old") as old:
        install_without_a_team(old, tmp_path)
        alice = prepare(old, home)
        run(alice, SETUP)
        run(alice, back_up.text)
        before = list_objects(old)

    with _life.bare_cluster(tmp_path / "new") as new:
        remove_team(new)
        alice = prepare(new, home)
        # Only the address of the webhook, which runs outside this cluster, differs.
        values = yaml.safe_load((home / "values.yaml").read_text()) | _life.get_chart_values(new)
        assert values["default"]["registration"] == "Closed"
        (home / "values.yaml").write_text(json.dumps(values))
        run(alice, install.text)
        _life.run_processes(new, values)
        wait_until_in_force(new, "default")
        run(alice, restore.text)

        assert list_objects(new) == before
        new.delete_namespace("alice", "shop").held()
        newcomer = manifest("Reviewer", "eve", {"usernames": ["eve"]})
        new.send("alice", "POST", path("reviewers"), newcomer).held()
        bob = ShellUser.at(new.paths, "bob", tmp_path / "bob")
        assert run_as_agent(bob, "kiro", "-n shop create secret generic release").code == 0
        write = run_as_agent(bob, "triage", "-n shop create configmap notes")
        assert "AGENT SUSPENDED" in write.text
