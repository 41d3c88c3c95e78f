"""Tests developers without admin permissions, and the agents that they start in a terminal, with
the real kubectl.
"""

import pytest

from tests.controlplane.objects import unique_name
from tests.controlplane.people import ADMIN_ROLE, REVIEWER_ROLE, reviewer
from tests.support.person import ShellUser


@pytest.fixture
def admin(cluster, tmp_path):
    return ShellUser.at(cluster.paths, "admin", tmp_path / "admin")


@pytest.mark.nightly(reason="attack 93 has its rule")
def test_sponsor_can_run_only_the_agent_they_sponsor(cluster, admin, tmp_path):
    frank = ShellUser.at(
        cluster.paths, cluster.new_human(f"{unique_name('frank')}@example.com"), tmp_path / "frank"
    )
    mine, other = unique_name("claude"), unique_name("kiro")
    early = frank.run(f"kubectl countersign run {mine} -- true")
    told = f"countersign add agent {mine} --sponsor {frank.name}@example.com"
    assert told in early.text
    for command in (told, f"countersign add agent {other} --sponsor alice"):
        made = admin.run(f"kubectl {command} --all-namespaces --yes")
        assert made.code == 0, made.text
    assert (
        f"system:serviceaccount:agents:{mine}"
        in frank.run(f"kubectl countersign run {mine} -- kubectl auth whoami").text
    )
    assert (
        f"You do not have permission to start agent '{other}'"
        in frank.run(f"kubectl countersign run {other} -- echo started").text
    )
    dave = ShellUser.at(
        cluster.paths,
        cluster.new_human(f"{unique_name('dave')}@example.com", role="view"),
        tmp_path / "dave",
    )
    refused = dave.run(f"kubectl countersign run {mine} -- echo started").text
    assert f"add agent {mine} --sponsor {dave.name}@example.com" in refused, (
        "he may read who it is, and gets no token"
    )
    for resource in (
        f"serviceaccounts/{other} --subresource=token -n agents",
        f"serviceaccounts/{mine} --subresource=token -n default",
    ):
        assert frank.run(f"kubectl auth can-i create {resource}").text.startswith("no")


@pytest.mark.nightly(reason="attack 89, through the plugin")
def test_reviewer_cannot_run_a_colleagues_agent(cluster, admin, tmp_path):
    """This holds even if RBAC lets them get its token, because they could then approve its requests
    on their own.
    """
    name = cluster.new_human(f"{unique_name('dora')}@example.com", role=REVIEWER_ROLE)
    dora = ShellUser.at(cluster.paths, name, tmp_path / "dora")
    cluster.register(reviewer(name, [f"{name}@example.com"], {"main": cluster.new_key(name)}))
    mine, other = unique_name("claude"), unique_name("kiro")
    made = admin.run(
        f"kubectl countersign add agent {mine} --sponsor {name} --all-namespaces --yes && kubectl countersign add agent {other} --sponsor alice --all-namespaces --yes"
    )
    assert made.code == 0, made.text
    admin.run(
        f"kubectl -n agents create role {other} --verb=create --resource=serviceaccounts/token --resource-name={other}"
        f" && kubectl -n agents create rolebinding {other} --role={other} --user={name}@example.com"
    )
    assert "started" in dora.run(f"kubectl countersign run {mine} -- echo started").text
    refused = dora.run(f"kubectl countersign run {other} -- echo started")
    assert "Reviewers may not get tokens of agents" in refused.text, refused.text


def test_agent_with_its_users_permissions_still_requires_approval(cluster, admin, tmp_path):
    group, name, namespace = unique_name("via-agent"), unique_name("assisted"), cluster.namespace()
    made = admin.run(f"kubectl countersign add agent {name} --group {group} --yes")
    assert made.code == 0, made.text
    marked, plain = (
        ShellUser.at(
            cluster.paths,
            cluster.new_human(f"{unique_name('dave')}@example.com", groups, ADMIN_ROLE),
            tmp_path / str(len(groups)),
        )
        for groups in ([group], [])
    )
    work = f"kubectl --context $(kubectl config current-context) -n {namespace} create secret generic s; kubectl delete namespace {namespace}"
    ran = marked.run(f"kubectl countersign run {name} -- sh -c '{work}'")
    assert f"{name} runs as {marked.name}@example.com, identified as an agent" in ran.text
    assert "secret/s created" in ran.text, "as Helm does"
    [request] = cluster.list_requests_for_target(namespace)
    asked_by = request["spec"]["requester"]
    assert (asked_by["agents"], asked_by["sponsors"]) == ([name], [f"{marked.name}@example.com"])
    assert "WAITING FOR HUMAN SIGNATURES" in ran.text
    assert (
        f"which does not match AgentIdentity '{name}'"
        in plain.run(f"kubectl countersign run {name} -- echo started").text
    )
