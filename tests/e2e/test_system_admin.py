"""Tests the way forward for `system:admin`, the only user of a new k3s or RKE2 cluster."""

import json

from tests.controlplane.objects import unique_name
from tests.docs.pages import load_page
from tests.support.person import ShellUser

AS_SYSTEM_ADMIN = "--as=system:admin --as-group=system:masters"


def test_system_admin_is_told_how_to_get_a_username(cluster, tmp_path):
    admin = ShellUser.at(cluster.paths, "admin", tmp_path)
    key = cluster.new_key(unique_name("k3s"))
    ran = admin.run(
        f"kubectl countersign add reviewer system:admin --keys {key}.pub --yes {AS_SYSTEM_ADMIN}"
    )
    assert ran.code == 1
    assert "clusters.md#give-each-person-a-username" in ran.text
    glass = {"from": "2040-01-01T00:00:00Z", "by": "system:admin", "why": "all reviewers have left"}
    patch = json.dumps({"spec": {"glass": glass}})
    ran = admin.run(
        f"kubectl patch protectedenvironment default --type=merge -p '{patch}' {AS_SYSTEM_ADMIN}"
    )
    assert ran.code == 1
    assert "system:admin, counts as a machine" in ran.text


def test_documented_commands_give_a_person_a_kubeconfig_of_their_own(cluster, tmp_path):
    [block] = (
        load_page("docs/installation/supported-clusters.md")
        .section("Give each person a username")
        .blocks("sh")
    )
    name = unique_name("person")
    admin = ShellUser.at(cluster.paths, "admin", tmp_path)
    try:
        ran = admin.run("set -e\n" + block.text.replace("alice", name))
        assert ran.code == 0, ran.text
        assert ["Username", name] in [line.split() for line in ran.text.splitlines()]
        users = admin.run(f"kubectl --kubeconfig={name}.kubeconfig config get-users")
        assert users.text.split() == ["NAME", name], "the administrator's key is not in it"
    finally:
        admin.run(f"kubectl delete csr {name}")
