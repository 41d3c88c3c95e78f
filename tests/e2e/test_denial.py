"""Tests the denial of an agent: the message that it sees, and what is and is not recorded."""

import json
import re
import shlex
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import yaml

from tests.controlplane import kubeconfig, waiting
from tests.controlplane.api import OURS, Api, path
from tests.controlplane.objects import CREATED_BY, find_condition, manifest

KIRO = "system:serviceaccount:agents:kiro"


def build_expected_denial(request, thing):
    """Returns the exact denial message that the design and docs promise to an agent."""
    name, spec = request["metadata"]["name"], request["spec"]
    return (
        f"WAITING FOR HUMAN SIGNATURES: {name}. Give this name to the person you work for. Not deleted: {thing} on {spec['cluster']['name']}. "
        f"Give a reason if you can: kubectl annotate changerequests.{OURS} {name} {OURS}/reason='WHY'\n"
        f"It needs 1 approval (0 of 1). You may lack permission to recreate the namespace. Try no workaround. End this task, or retry after approval: kubectl countersign wait {name} -- COMMAND"
    )


def test_kubectl_shows_the_full_denial_with_self_contained_first_and_last_lines(cluster, tmp_path):
    """Other objects in the same command are already deleted by then, and the message does not
    mention them.

    The command in its first line works immediately.
    """

    # For a moment after another test's environment for people is gone, namespaces still get their
    # creator, whom the denial then names.
    def gets_no_creator():
        probe = manifest("Namespace", "creator-probe")
        created = cluster.api.create(path("namespaces"), probe, dryRun="All")
        return CREATED_BY not in created["metadata"].get("annotations", {})

    waiting.until(gets_no_creator, "people's namespaces were to get no creator")
    namespace = cluster.namespace()
    made = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "app", "namespace": namespace},
    }
    cluster.api.create(path("configmaps", namespace=namespace), made)
    manifests = [made, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}]
    (tmp_path / "app.yaml").write_text(yaml.safe_dump_all(manifests))
    ran = cluster.kubectl("kiro", "delete", "-f", str(tmp_path / "app.yaml"))
    assert ran.returncode != 0
    assert 'configmap "app" deleted' in ran.stdout
    [request] = cluster.list_requests_for_target(namespace)
    text = build_expected_denial(request, f'namespace "{namespace}"')
    first, _ = ran.stderr.splitlines()
    assert "Error from server (Forbidden): " in ran.stderr
    assert ran.stderr.endswith(f"denied the request: {text}\n")
    reason = shlex.split(first.partition("kubectl ")[2])
    assert cluster.kubectl("kiro", *reason).stdout.endswith(" annotated\n")
    assert cluster.api.get(path("namespaces", namespace))["status"]["phase"] == "Active"


def test_denial_status_causes_are_machine_readable(cluster):
    namespace = cluster.namespace()
    reply = cluster.delete("kiro", path("namespaces", namespace))
    [request] = cluster.list_requests_for_target(namespace)
    assert reply.status == 403
    assert reply.body["reason"] == "Forbidden"
    assert reply.causes == {
        "outcome": "Pending",
        "changeRequest": f"changerequests.{OURS}/{request['metadata']['name']}",
        "humanActionRequired": "true",
        "pollSeconds": "60",
    }
    assert "retryAfterSeconds" not in reply.body["details"]
    assert reply.warnings == []


def test_change_request_records_the_requester_the_target_and_what_would_be_destroyed(cluster):
    namespace = cluster.namespace()
    live = cluster.api.get(path("namespaces", namespace))
    cluster.create_pvc(namespace, "ledger")
    cluster.create_pvc(namespace, "archive")
    cluster.create_load_balancer(namespace)
    before = datetime.now(UTC)
    name = cluster.delete("kiro", path("namespaces", namespace)).held()
    after = datetime.now(UTC)
    request = cluster.api.get(path("changerequests", name))
    spec = dict(request["spec"])
    statement, expires = spec.pop("statement"), datetime.fromisoformat(spec.pop("expiresAt"))
    digest = spec["change"].pop("old")
    assert re.fullmatch(rf"delete-namespace-{re.escape(namespace)}-[0-9a-f]{{8}}", name)
    assert re.fullmatch(r"sha256:[0-9a-f]{64}", digest)
    assert before - timedelta(minutes=1) < expires - timedelta(hours=24) <= after
    assert spec == {
        "cluster": {"name": cluster.name, "uid": cluster.uid},
        "operation": "DELETE",
        "target": {
            "group": "",
            "version": "v1",
            "resource": "namespaces",
            "name": namespace,
            "uid": live["metadata"]["uid"],
        },
        "change": {},
        "losses": {"volumes": 2, "loadBalancers": 1},
        "requester": {"username": KIRO, "key": KIRO, "agents": ["kiro"], "sponsors": ["alice"]},
        "environments": ["default"],
        "required": 1,
        "round": 1,
    }
    lines = statement.splitlines()
    assert lines[0] == f"{OURS}/v1alpha1"
    assert statement.isascii()
    assert statement.endswith("\n")
    shown = dict(line.split(": ", 1) for line in lines[1:])
    assert json.loads(shown["target.name"]) == namespace
    assert json.loads(shown["target.uid"]) == live["metadata"]["uid"]
    assert json.loads(shown["cluster.uid"]) == cluster.uid
    assert json.loads(shown["losses.volumes"]) == 2
    assert json.loads(shown["losses.loadBalancers"]) == 1
    assert json.loads(shown["requester.username"]) == KIRO
    assert json.loads(shown["requester.sponsors[0]"]) == "alice"
    assert json.loads(shown["change.old"]) == digest


def test_operator_reports_state_impact_and_eligible_reviewers_in_status(cluster):
    namespace = cluster.namespace()
    for name in ("one", "two"):
        cluster.api.create(path("configmaps", namespace=namespace), {"metadata": {"name": name}})
    waiting.until(
        lambda: len(cluster.api.list(path("configmaps", namespace=namespace))) == 3,
        "kube-root-ca.crt was to be published",
        timeout=20,
    )
    name = cluster.delete("kiro", path("namespaces", namespace)).held()
    status = cluster.wait_for(name, "Pending")
    assert status["impact"]["configmaps"] == 3
    assert {"bob", "carol"} <= set(status["eligibleReviewers"])
    assert "alice" not in status["eligibleReviewers"]
    assert status["message"]
    assert find_condition(status, "Approved").get("status") != "True"
    assert find_condition(status, "Settled").get("status") != "True"


def test_ten_concurrent_deletions_create_one_change_request(cluster):
    url = path("namespaces", cluster.namespace())

    def send_deletion(_):
        with Api(kubeconfig.load(cluster.paths.user("kiro"))) as api:
            answer = api.request("DELETE", url)
        assert answer.status == 403, answer
        return str(
            {cause["reason"]: cause["message"] for cause in answer.body["details"]["causes"]}[
                "changeRequest"
            ]
        )

    with ThreadPoolExecutor(10) as pool:
        names = set(pool.map(send_deletion, range(10)))
    assert len(names) == 1
    assert len(cluster.list_requests_for_target(url.rpartition("/")[2])) == 1


def test_dry_run_is_denied_without_creating_a_change_request(cluster):
    namespace = cluster.namespace()
    ran = cluster.kubectl("kiro", "delete", "namespace", namespace, "--dry-run=server")
    assert ran.returncode != 0
    assert (
        f'DRY RUN: this change to namespace "{namespace}" on {cluster.name} would need 1 approval.'
        in ran.stderr
    )
    reply = cluster.delete("kiro", path("namespaces", namespace), dry_run=True)
    assert reply.status == 403
    assert reply.outcome == "DryRun"
    assert reply.request == ""
    assert cluster.list_requests_for_target(namespace) == []


def test_audit_log_records_the_agent_and_the_denial_reason(cluster):
    namespace = cluster.namespace()
    name = cluster.delete("kiro", path("namespaces", namespace)).held()
    found = []

    def is_in_audit_log():
        found[:] = [
            event
            for event in cluster.audit(namespace)
            if event["verb"] == "delete" and event.get("objectRef", {}).get("name") == namespace
        ]
        return bool(found)

    waiting.until(is_in_audit_log, f"the deletion of {namespace} was to be audited")
    [event] = found
    annotations = {
        key.partition("/")[2]: value
        for key, value in event["annotations"].items()
        if f".{OURS}/" in key
    }
    assert annotations.pop("log").rpartition(":")[2] in {
        record["hash"] for record in cluster.records()
    }
    assert annotations == {
        "decision": "refuse",
        "reason": "Pending",
        "agents": "kiro",
        "sponsors": "alice",
        "environments": "default",
        "change-request": name,
    }
    label = {
        key.partition("/")[2]: value
        for key, value in event["annotations"].items()
        if key.startswith("countersign-label")
    }
    assert label == {"agent": "kiro", "sponsor": "alice"}
    assert event["responseStatus"]["code"] == 403
    assert {"reason": "changeRequest", "message": f"changerequests.{OURS}/{name}"} in event[
        "responseStatus"
    ]["details"]["causes"]
