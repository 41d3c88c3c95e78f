"""A change needs the required number of approvers. An approval covers one act, once, and no more
data loss than was shown. tests/jailbreak tries other agents, other clusters and objects of the same
name.
"""

import json

import pytest

from tests.controlplane.api import OURS, path
from tests.controlplane.objects import find_condition, manifest


@pytest.fixture
def url(cluster):
    """The URL path of a new namespace."""
    return path("namespaces", cluster.namespace())


def extract_name(url):
    return url.rpartition("/")[2]


def request_and_approve_deletion(cluster, url):
    request = cluster.delete("kiro", url).held()
    cluster.approve(request)
    return request


def test_pvc_added_after_approval_requires_a_new_approval(cluster, url):
    first = request_and_approve_deletion(cluster, url)
    cluster.create_pvc(extract_name(url))
    reply = cluster.delete("kiro", url)
    assert reply.outcome == "Pending", str(reply)
    assert reply.request != first
    assert (
        "The previous round has ended: the deletion would now destroy more than the request lists"
        in reply.message
    )
    assert cluster.delete("kiro", url).message == reply.message, "nobody misses it who asks again"
    spec = cluster.request(reply.request)
    assert (spec["round"], spec["losses"]) == (2, {"volumes": 1, "loadBalancers": 0})
    cluster.approve(reply.request)
    cluster.delete("kiro", url).passed()


def test_manual_approval_allows_the_deletion_only_once(cluster, url):
    """Runs the whole flow as users do, with kubectl and ssh-keygen."""
    name = extract_name(url)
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
    assert find_condition(status, "Settled")["status"] == "True"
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


def test_approved_namespace_deletion_lets_the_same_agent_delete_objects_in_the_namespace(
    cluster, url
):
    inside = cluster.create_pvc(extract_name(url))
    elsewhere = cluster.create_pvc(cluster.namespace())
    claims = cluster.delete("kiro", inside).held()
    request_and_approve_deletion(cluster, url)
    assert not cluster.delete("rogue", inside).ok
    assert not cluster.delete("kiro", elsewhere).ok
    cluster.delete("kiro", inside).passed()
    covered = cluster.decisions_about(extract_name(inside))[-1]
    assert covered["reason"] == "CoveredByNamespace"
    assert cluster.request(claims)["target"]["resource"] == "persistentvolumeclaims"
    cluster.delete("kiro", url).passed()


def test_quorum_of_two_is_not_met_by_one_approval(cluster):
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
