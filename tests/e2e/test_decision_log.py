"""Checks that the decision log records who was responsible for each decision. test_trying.py
verifies the log's integrity.
"""

import json

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name


@pytest.fixture(scope="module")
def told(cluster):
    """A namespace whose deletion was requested, approved and executed."""
    name = cluster.namespace("chained")
    request = cluster.delete_namespace("kiro", name).held()
    cluster.approve(request)
    cluster.delete_namespace("kiro", name).passed()
    cluster.api.wait_gone(path("namespaces", name), timeout=60)
    return name


@pytest.fixture
def log(cluster, told, tmp_path):
    """A copy of the session's decision log so far."""
    cluster.wait_for_decision(
        "the deletion",
        lambda record: (
            record.get("target", {}).get("name") == told and record["decision"] == "Allow"
        ),
    )
    cluster.collect_logs()
    whole, _, _ = cluster.paths.decisions_log.read_text().rpartition("\n")
    copy = tmp_path / "decisions.jsonl"
    copy.write_text(whole + "\n")
    return copy


def test_decision_records_name_the_agent_account_and_people_involved(cluster, told, log):
    records = [json.loads(line) for line in log.read_text().splitlines()]
    first, last = (
        next(
            record
            for record in ordered
            if "decision" in record and record.get("target", {}).get("name") == told
        )
        for ordered in (records, records[::-1])
    )
    for record in (first, last):
        assert record["agents"] == ["kiro"]
        assert record["serviceAccount"] == "agents/kiro"
        assert record["user"] == "system:serviceaccount:agents:kiro"
        assert record["credential"].startswith("JTI=")
        assert record["sponsors"] == ["alice"]
        assert record["environments"] == ["default"]
        assert record["changeRequest"].startswith(f"delete-namespace-{told}-")
        assert record["target"]["uid"]
    assert (first["decision"], first["reason"], first["reviewers"]) == ("Refuse", "Pending", [])
    assert (last["decision"], last["reason"], last["reviewers"]) == ("Allow", "Approved", ["bob"])
    assert len(last["approvals"]) == 1
    signed = [
        record
        for record in records
        if record.get("target", {}).get("resource") == "approvals"
        and record.get("reviewers") == ["bob"]
    ]
    assert any(
        record["changeRequest"] == last["changeRequest"] and record["user"] == "bob@example.com"
        for record in signed
    )


def test_decision_record_names_the_pod_of_a_pod_bound_token(cluster):
    """The pod's name comes from the bound token through the API server, so the agent cannot choose
    it.
    """
    pod = unique_name("pod")
    spec = {
        "serviceAccountName": "kiro",
        "containers": [{"name": "main", "image": "example.com/none:1"}],
    }
    made = cluster.api.create(path("pods", namespace="agents"), manifest("Pod", pod, spec=spec))
    bound = {"apiVersion": "v1", "kind": "Pod", "name": pod, "uid": made["metadata"]["uid"]}
    body = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {"boundObjectRef": bound},
    }
    token = cluster.api.create(
        path("serviceaccounts", "kiro", namespace="agents", subresource="token"), body
    )["status"]["token"]
    name = cluster.namespace("from-a-pod")
    answer = cluster.kubectl("kiro", "--token", token, "delete", "namespace", name)
    assert answer.returncode != 0
    assert "WAITING FOR HUMAN SIGNATURES" in answer.stderr
    record = cluster.wait_for_decision(
        "the refusal", lambda record: record.get("target", {}).get("name") == name
    )
    assert (record["pod"], record["serviceAccount"], record["agents"], record["sponsors"]) == (
        pod,
        "agents/kiro",
        ["kiro"],
        ["alice"],
    )
    cluster.api.request("DELETE", path("pods", pod, namespace="agents"), {"gracePeriodSeconds": 0})
