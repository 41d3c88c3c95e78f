"""`kubectl countersign` at a terminal, with the real kubectl and ssh-keygen: from the name of a
request to the deletion that passes.
"""

import re

import pytest

from tests.demo.person import Person

NAME = "type the name of the target: "


@pytest.fixture
def at(cluster, tmp_path):
    """Somebody at a prompt of their own, with their key in ~/.ssh."""
    return lambda name: Person.at(cluster.paths, name, tmp_path / name)


@pytest.fixture
def namespace(cluster):
    """It has a claim, and an address to lose."""
    name = cluster.namespace()
    cluster.claim(name)
    cluster.load_balancer(name)
    return name


@pytest.fixture
def request_(cluster, namespace):
    """kiro has asked for its deletion, and the operator has said who can sign."""
    name = cluster.delete_namespace("kiro", namespace).held()
    cluster.wait_for_status(
        name, lambda status: "bob" in status.get("eligibleReviewers", []), "bob as one who can sign"
    )
    return name


def test_one_command_and_one_typed_name(cluster, at, namespace, request_):
    ran = at("bob").run(f"kubectl countersign approve {request_}", answers=[(NAME, namespace)])
    assert ran.code == 0, ran.text
    assert f"Delete namespace {namespace} on {cluster.name}" in ran.text
    assert re.search(
        r"(?s)Usage +Idle: nothing runs.*Permanently lost: load balancer.*Restorable until",
        ran.text,
    ), ran.text
    assert "bob approved. The requester can now run the same command again, until" in ran.text
    cluster.delete_namespace("kiro", namespace).passed()


def test_what_waits_and_for_whom(at, request_):
    mine, _, others = (
        at("bob").run("kubectl countersign").text.partition("Waiting for other reviewers:")
    )
    assert mine.startswith("Waiting for you, bob:")
    assert request_ in mine
    assert request_ not in others
    for agent in ("kiro", "alice"):
        shown = at(agent).run("kubectl countersign").text
        assert request_ in shown
        assert f"approve {request_}" not in shown
    assert (
        f"changerequest.kube-countersign.dev/{request_}"
        in at("bob").run("kubectl countersign -o name").text.splitlines()
    )


def test_kubectl_completes_it(at, request_):
    bob = at("bob")
    assert (
        request_
        in bob.run(
            f"kubectl __complete countersign approve {request_[:20]} 2>/dev/null"
        ).text.splitlines()
    )
    assert "approve\t" in bob.run("kubectl __complete countersign app 2>/dev/null").text
