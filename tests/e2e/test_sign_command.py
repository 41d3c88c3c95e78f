"""Runs `kubectl countersign` in a terminal with the real kubectl and ssh-keygen: from a change
request's name to the allowed deletion.
"""

import re

import pytest

from tests.support.person import ShellUser

NAME = "type the name of the target: "


@pytest.fixture
def at(cluster, tmp_path):
    """Returns a shell session for a user, with their key in ~/.ssh."""
    return lambda name: ShellUser.at(cluster.paths, name, tmp_path / name)


@pytest.fixture
def namespace(cluster):
    """A namespace with a PVC and a load balancer address that a deletion would lose."""
    name = cluster.namespace()
    cluster.create_pvc(name)
    cluster.create_load_balancer(name)
    return name


@pytest.fixture
def request_(cluster, namespace):
    """kiro has requested the namespace's deletion, and the operator has listed the eligible
    reviewers.
    """
    name = cluster.delete_namespace("kiro", namespace).held()
    cluster.wait_for_status(
        name, lambda status: "bob" in status.get("eligibleReviewers", []), "bob as one who can sign"
    )
    return name


def test_approve_command_needs_only_the_typed_target_name(cluster, at, namespace, request_):
    ran = at("bob").run(f"kubectl countersign approve {request_}", answers=[(NAME, namespace)])
    assert ran.code == 0, ran.text
    assert f"Delete namespace {namespace} on {cluster.name}" in ran.text
    assert re.search(
        r"(?s)Usage +Idle: nothing runs.*Permanently lost: load balancer.*Restorable until",
        ran.text,
    ), ran.text
    assert "bob approved. The requester can now run the same command again, until" in ran.text
    cluster.delete_namespace("kiro", namespace).passed()


def test_list_separates_requests_for_me_from_requests_for_others(at, request_):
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


def test_kubectl_completes_subcommands_and_request_names(at, request_):
    bob = at("bob")
    assert (
        request_
        in bob.run(
            f"kubectl __complete countersign approve {request_[:20]} 2>/dev/null"
        ).text.splitlines()
    )
    assert "approve\t" in bob.run("kubectl __complete countersign app 2>/dev/null").text
