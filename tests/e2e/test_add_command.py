"""Runs `kubectl countersign add` and `protect` in a terminal with the real kubectl, and checks the
output from the first warning to the retry.
"""

import json
import re

import pytest

from countersign.api.outcomes import ExtraApproval
from countersign.api.sentences import parse_pending_request_name
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name
from tests.support.person import ShellUser

APPLY = "[y/N] "


@pytest.fixture
def alice(cluster, tmp_path):
    """A reviewer and cluster administrator, in a cluster where an approved change has closed
    registration.
    """
    name = cluster.namespace()
    cluster.send_with_approval(lambda: cluster.delete_namespace("kiro", name)).passed()
    return ShellUser.at(cluster.paths, "alice", tmp_path)


def test_add_reviewer_requires_approval_after_initial_reviewer_setup(cluster, alice):
    name = unique_name("dora")
    command = f"kubectl countersign add reviewer {name} --keys {cluster.new_key(name)}.pub"
    held = alice.run(command, answers=[(APPLY, "y")])
    assert held.code == 1, held.text
    told = re.search(
        r"Send them this command:\n  kubectl countersign approve (\S+)\nOnce it is approved, run your command again\.",
        held.text,
    )
    assert told, held.text
    assert "last-applied" not in cluster.request(told[1])["statement"]
    cluster.approve(told[1], "bob")
    again = alice.run(f"{command} --yes")
    assert again.code == 0, again.text


def test_kubectl_shows_why_a_reviewer_key_is_invalid(cluster):
    """kubectl prints the causes of a Status if there are any, and otherwise its message."""
    name = unique_name("dora")
    spec = {
        "usernames": [name],
        "keys": [{"name": "odd", "publicKey": "ssh-dss AAAAB3NzaC1kc3MAAACBAJ"}],
    }
    shown = cluster.kubectl(
        "alice", "create", "-f", "-", stdin=json.dumps(manifest("Reviewer", name, spec))
    ).stderr
    assert "DSA keys are too weak" in shown
    assert ": Refused" not in shown


@pytest.mark.nightly(reason="runs `protect` five times")
def test_protect_updates_an_environment_that_it_created(cluster, alice):
    namespace = cluster.namespace()
    url = path("protectedenvironments", namespace)
    try:
        made = alice.run(f"kubectl countersign protect {namespace} --required 1 --yes")
        assert made.code == 0, made.text
        stricter = alice.run(
            f"kubectl countersign protect {namespace} --required 2", answers=[(APPLY, "y")]
        )
        assert stricter.code == 0, stricter.text
        assert re.search(
            r"already exists, and will be changed as follows:\n- +required: 1\n\+ +required: 2\n",
            stricter.text,
        ), stricter.text
        assert "Nothing to do" in alice.run(f"kubectl countersign protect {namespace}").text
        weaker = alice.run(f"kubectl countersign protect {namespace} --required 1 --yes")
        assert "this removes protection: fewer approvals are required" in weaker.text, (
            "the API server's warnings are shown"
        )
        nobody = alice.run(
            f"kubectl countersign protect {namespace} --team nobodies", terminal=True
        )
        assert "Approvals required: 1. Eligible reviewers: none." in nobody.text
        assert APPLY not in nobody.text
    finally:
        cluster.remove(url)


@pytest.mark.nightly(reason="test_forms has its rule")
def test_protect_makes_humans_need_approval_only_in_production(cluster, alice):
    """The API server cannot distinguish an agent that uses a human's credentials from that human."""
    name = unique_name("production")
    shop, forgotten, test = (
        cluster.namespace("shop", {name: "yes"}),
        cluster.namespace("billing-prod"),
        cluster.namespace("test"),
    )
    url = path("protectedenvironments", name)
    try:
        made = alice.run(
            f"kubectl countersign protect {name} --selector {name}=yes --from People --required 1",
            answers=[(APPLY, "y")],
        )
        assert made.code == 0, made.text
        before, _, _ = made.text.partition("Apply this to")
        assert f": {shop}\n" in before.partition("Namespaces selected by")[2]
        assert forgotten in before.partition("These namespaces look like production")[2]
        cluster.delete_namespace("alice", shop).held()
        cluster.delete_namespace("alice", test).passed()
        new = cluster.namespace("new", {name: "yes"}, user="alice")
        waiting.until_denied(
            lambda: cluster.delete_namespace("alice", new, dry_run=True),
            "her own namespace's deletion",
        )
    finally:
        cluster.remove(url)


@pytest.mark.nightly(reason="registers an agent three times")
def test_add_agent_names_an_accounts_bypasses_and_can_make_it_shared(cluster, alice):
    name = cluster.namespace("team")
    account = f"--serviceaccount={name}:default"
    bind = ("create", "clusterrolebinding", name, "--clusterrole=cluster-admin", account)
    cluster.kubectl("admin", *bind).check_returncode()
    command = f"kubectl countersign add agent {name} --account {name}/default --yes"
    url = path("agentidentities", name)
    try:
        first = alice.run(command)
        assert first.code == 0, first.text
        assert "again with --shared" in first.text
        assert "CanImpersonate" in first.text
        assert alice.run(f"{command} --shared").code == 0
        assert "--shared" not in alice.run(command).text
        agent = f"--as=system:serviceaccount:{name}:default"
        denial = cluster.kubectl("admin", agent, "delete", "namespace", cluster.namespace()).stderr
        request = parse_pending_request_name(denial)
        cluster.wait_for(request, "Pending")
        assert (
            ExtraApproval.SHARED_AGENT.note in alice.run(f"kubectl countersign show {request}").text
        )
        off = ("patch", "agentidentity", name, "--type=merge", '-p={"spec":{"shared":null}}')
        warning = cluster.kubectl("alice", *off).stderr
        assert "removes protection: the agent is no longer shared" in warning
    finally:
        cluster.kubectl("admin", "delete", "clusterrolebinding", name, f"agent-{name}-requests")
        cluster.remove(url)


@pytest.mark.nightly(reason="`add agent` with a narrow role")
def test_agent_owner_registers_an_account_although_they_may_bind_no_role(cluster, tmp_path):
    name = cluster.namespace("owned")
    cluster.new_human(f"{name}@example.com", role="countersign-agent-owner")
    owner = ShellUser.at(cluster.paths, name, tmp_path)
    try:
        added = owner.run(f"kubectl countersign add agent {name} --account {name}/default --yes")
        assert added.code == 0, added.text
        assert "to bind the ClusterRole countersign-agent-requests" in added.text
    finally:
        cluster.remove(path("agentidentities", name))


@pytest.mark.nightly(reason="registers a reviewer and an agent, and removes both")
def test_leaver_cannot_run_her_agent_and_its_removal_needs_the_usual_approval(cluster, alice):
    name = cluster.namespace("leaver")
    username = f"{name}@example.com"
    cluster.register(manifest("Reviewer", name, {"usernames": [username]}))
    sponsors = f"--sponsor {name} --sponsor alice"
    assert alice.run(f"kubectl countersign add agent {name} -n {name} {sponsors} --yes").code == 0

    removed = alice.run(f"kubectl countersign remove reviewer {name}", answers=[(APPLY, "y")])
    assert removed.code == 0, removed.text
    token = cluster.kubectl("admin", f"--as={username}", "-n", "agents", "create", "token", name)
    assert "cannot create" in token.stderr
    assert alice.run(f"kubectl countersign kubeconfig {name}").code == 0

    command = f"kubectl countersign remove agent {name} --yes"
    with cluster.protected(protect_from="People"):
        held = alice.run(command)
        assert held.code == 1, held.text
        assert not cluster.api.exists(path("serviceaccounts", name, namespace="agents"))
        assert cluster.api.exists(path("agentidentities", name))
        cluster.approve(parse_pending_request_name(held.text), "bob")
        done = alice.run(command)
        assert done.code == 0, done.text
    kinds = "agentidentities,reviewers,roles,rolebindings,clusterroles,clusterrolebindings"
    assert name not in cluster.kubectl("admin", "get", kinds, "-A", "-o", "name").stdout
    assert cluster.api.exists(path("namespaces", name))
