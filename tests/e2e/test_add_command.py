"""`kubectl countersign add` and `protect` at a terminal, with the real kubectl: what a platform
engineer reads, from the warning to the second try.
"""

import json
import re

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique
from tests.demo.person import Person

APPLY = "[y/N] "


@pytest.fixture
def alice(cluster, tmp_path):
    """She is a reviewer and administers the cluster, in which an approved change has closed
    registration.
    """
    name = cluster.namespace()
    cluster.signed_for(lambda: cluster.delete_namespace("kiro", name)).passed()
    return Person.at(cluster.paths, "alice", tmp_path)


def test_a_reviewer_who_needs_signatures(cluster, alice):
    name = unique("dora")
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


def test_kubectl_shows_what_is_wrong_with_a_key(cluster):
    """It shows causes, or else the message."""
    name = unique("dora")
    spec = {
        "usernames": [name],
        "keys": [{"name": "odd", "publicKey": "ssh-dss AAAAB3NzaC1kc3MAAACBAJ"}],
    }
    shown = cluster.kubectl(
        "alice", "create", "-f", "-", stdin=json.dumps(manifest("Reviewer", name, spec))
    ).stderr
    assert "DSA keys are too weak" in shown
    assert ": Refused" not in shown


def test_protect_changes_what_it_made(cluster, alice):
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


def test_one_command_holds_people_back_in_production_alone(cluster, alice):
    """An agent that uses its human's login is that human to the API server."""
    name = unique("production")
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
        cluster.delete_namespace("alice", new).passed()
    finally:
        cluster.remove(url)
