"""As many people sign as have to, and it covers one act: no more to lose, once. tests/jailbreak
tries other agents, clusters and namesakes.
"""

import json

import pytest

from tests.controlplane.api import OURS, path
from tests.controlplane.objects import condition, manifest


@pytest.fixture
def url(cluster):
    """A namespace's path."""
    return path("namespaces", cluster.namespace())


def name_of(url):
    return url.rpartition("/")[2]


def approved(cluster, url):
    request = cluster.delete("kiro", url).held()
    cluster.approve(request)
    return request


def test_more_to_lose_than_was_signed_for(cluster, url):
    first = approved(cluster, url)
    cluster.claim(name_of(url))
    reply = cluster.delete("kiro", url)
    assert reply.outcome == "Pending", str(reply)
    assert reply.request != first
    assert (
        "The previous round has ended: the deletion would now destroy more than was approved"
        in reply.message
    )
    assert cluster.delete("kiro", url).message == reply.message, "nobody misses it who asks again"
    spec = cluster.request(reply.request)
    assert (spec["round"], spec["losses"]) == (2, {"volumes": 1, "loadBalancers": 0})
    cluster.approve(reply.request)
    cluster.delete("kiro", url).passed()


def test_approved_executed_and_refused_again(cluster, url):
    """The story as people play it, by kubectl and ssh-keygen."""
    name = name_of(url)
    request = cluster.delete("kiro", url).held()
    text = cluster.kubectl(
        "bob", "get", f"changerequests.{OURS}", request, "-o", "jsonpath={.spec.statement}"
    ).stdout
    assert text == cluster.request(request)["statement"]
    spec = {
        "changeRequest": request,
        "reviewer": "bob",
        "decision": "Approve",
        "comment": "replaced by payments-v2",
        "signature": cluster.signature("bob", text),
    }
    created = cluster.kubectl(
        "bob", "create", "-f", "-", stdin=json.dumps(manifest("Approval", f"{request}-bob", spec))
    )
    assert created.returncode == 0, created.stderr
    waited = cluster.kubectl(
        "admin",
        "wait",
        "--for=condition=Approved",
        f"changerequests.{OURS}/{request}",
        "--timeout=20s",
    )
    assert waited.returncode == 0, waited.stderr
    deleted = cluster.kubectl("kiro", "delete", "namespace", name, "--timeout=60s")
    assert deleted.returncode == 0, deleted.stderr
    assert not cluster.api.exists(url)

    status = cluster.wait_for(request, "Executed")
    assert condition(status, "Settled")["status"] == "True"
    assert [each["reviewer"] for each in status["approvals"]] == ["bob"]
    cluster.namespace(name=name)
    again = cluster.kubectl("kiro", "delete", "namespace", name, "--timeout=60s")
    assert again.returncode != 0
    assert "WAITING FOR HUMAN SIGNATURES" in again.stderr
    assert request not in again.stderr
    assert cluster.api.get(path("changerequests", request))["status"]["outcome"] == "Executed"
    *_, allowed = [
        record for record in cluster.decisions_about(name) if record["decision"] == "Allow"
    ]
    assert allowed["reason"] == "Approved"
    assert allowed["reviewers"] == ["bob"]
    assert allowed["changeRequest"] == request
    assert allowed["approvals"] == [f"{request}-bob"]


def test_an_approved_namespace_covers_what_is_in_it_for_the_same_agent(cluster, url):
    inside = cluster.claim(name_of(url))
    elsewhere = cluster.claim(cluster.namespace())
    claims = cluster.delete("kiro", inside).held()
    approved(cluster, url)
    assert not cluster.delete("rogue", inside).ok
    assert not cluster.delete("kiro", elsewhere).ok
    cluster.delete("kiro", inside).passed()
    covered = cluster.decisions_about(name_of(inside))[-1]
    assert covered["reason"] == "CoveredByNamespace"
    assert cluster.request(claims)["target"]["resource"] == "persistentvolumeclaims"
    cluster.delete("kiro", url).passed()


def test_two_of_two_are_needed(cluster):
    with cluster.protected("two", required=2) as environment:
        inside = path("namespaces", cluster.inside(environment))
        request = cluster.delete("kiro", inside).held()
        cluster.approve(request, "bob")
        reply = cluster.delete("kiro", inside)
        assert (reply.outcome, reply.request) == ("Pending", request)
        assert "It needs 2 approvals (1 of 2" in reply.message
        cluster.approve(request, "carol")
        assert [
            each["reviewer"] for each in cluster.wait_for(request, "Approved")["approvals"]
        ] == ["bob", "carol"]
        cluster.delete("kiro", inside).passed()
