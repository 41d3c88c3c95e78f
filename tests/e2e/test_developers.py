"""Developers without admin's rights, and the agents that they start in a terminal, with the real
kubectl.
"""

import pytest

from tests.controlplane.objects import unique
from tests.controlplane.people import ADMIN_ROLE, REVIEWER_ROLE, reviewer
from tests.demo.person import Person


@pytest.fixture
def admin(cluster, tmp_path):
    return Person.at(cluster.paths, "admin", tmp_path / "admin")


def test_a_sponsor_starts_this_agent_and_no_other(cluster, admin, tmp_path):
    frank = Person.at(
        cluster.paths, cluster.new_human(f"{unique('frank')}@example.com"), tmp_path / "frank"
    )
    mine, other = unique("claude"), unique("kiro")
    early = frank.run(f"kubectl countersign run {mine} -- true")
    told = f"countersign add agent {mine} --sponsor {frank.name}@example.com"
    assert told in early.text
    for command in (told, f"countersign add agent {other} --sponsor alice"):
        made = admin.run(f"kubectl {command} --yes")
        assert made.code == 0, made.text
    assert (
        f"system:serviceaccount:agents:{mine}"
        in frank.run(f"kubectl countersign run {mine} -- kubectl auth whoami").text
    )
    assert (
        f"You do not have permission to start agent '{other}'"
        in frank.run(f"kubectl countersign run {other} -- echo started").text
    )
    dave = Person.at(
        cluster.paths,
        cluster.new_human(f"{unique('dave')}@example.com", role="view"),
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


def test_a_reviewer_starts_their_own_agent_and_not_a_colleagues(cluster, admin, tmp_path):
    """Also with the right to get its token: they could sign alone for what it does."""
    name = cluster.new_human(f"{unique('dora')}@example.com", role=REVIEWER_ROLE)
    dora = Person.at(cluster.paths, name, tmp_path / "dora")
    cluster.register(reviewer(name, [f"{name}@example.com"], {"main": cluster.new_key(name)}))
    mine, other = unique("claude"), unique("kiro")
    made = admin.run(
        f"kubectl countersign add agent {mine} --sponsor {name} --yes && kubectl countersign add agent {other} --sponsor alice --yes"
    )
    assert made.code == 0, made.text
    admin.run(
        f"kubectl -n agents create role {other} --verb=create --resource=serviceaccounts/token --resource-name={other}"
        f" && kubectl -n agents create rolebinding {other} --role={other} --user={name}@example.com"
    )
    assert "started" in dora.run(f"kubectl countersign run {mine} -- echo started").text
    refused = dora.run(f"kubectl countersign run {other} -- echo started")
    assert "Reviewers may not get tokens of agents" in refused.text, refused.text


def test_an_agent_with_its_humans_rights_is_held_back(cluster, admin, tmp_path):
    group, name, namespace = unique("via-agent"), unique("assisted"), cluster.namespace()
    made = admin.run(f"kubectl countersign add agent {name} --group {group} --yes")
    assert made.code == 0, made.text
    marked, plain = (
        Person.at(
            cluster.paths,
            cluster.new_human(f"{unique('dave')}@example.com", groups, ADMIN_ROLE),
            tmp_path / str(len(groups)),
        )
        for groups in ([group], [])
    )
    work = f"kubectl --context $(kubectl config current-context) -n {namespace} create secret generic s; kubectl delete namespace {namespace}"
    ran = marked.run(f"kubectl countersign run {name} -- sh -c '{work}'")
    assert f"{name} runs as {marked.name}@example.com, identified as an agent" in ran.text
    assert "secret/s created" in ran.text, "as Helm does"
    [request] = cluster.requests_for(namespace)
    asked_by = request["spec"]["requester"]
    assert (asked_by["agents"], asked_by["sponsors"]) == ([name], [f"{marked.name}@example.com"])
    assert "WAITING FOR HUMAN SIGNATURES" in ran.text
    assert (
        f"which does not match AgentIdentity '{name}'"
        in plain.run(f"kubectl countersign run {name} -- echo started").text
    )
