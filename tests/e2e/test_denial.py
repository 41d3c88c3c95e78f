"""An agent is refused: what it reads, what is recorded, and what is not."""

import json
import re
import shlex
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import yaml

from tests.controlplane import kubeconfig, waiting
from tests.controlplane.api import OURS, Api, path
from tests.controlplane.objects import condition

KIRO = "system:serviceaccount:agents:kiro"


def text_of(request, thing):
    """What design and docs promise an agent, word for word."""
    name, spec = request["metadata"]["name"], request["spec"]
    return (
        f"WAITING FOR HUMAN SIGNATURES: {name}. Give this name to the person you work for. Not deleted: {thing} on {spec['cluster']['name']}. "
        f"Give your reason: kubectl annotate changerequests.{OURS} {name} {OURS}/reason='WHY'\n"
        f"It needs 1 approval (0 of 1). Try no workaround. End this task, or wait and retry: kubectl countersign wait {name} -- COMMAND"
    )


def test_kubectl_shows_the_agent_the_whole_text_and_each_end_of_it_stands_alone(cluster, tmp_path):
    """Others of the same command are gone by then, and the text says nothing about them.

    The command in its first line works at once.
    """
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
    [request] = cluster.requests_for(namespace)
    text = text_of(request, f'namespace "{namespace}"')
    first, _ = ran.stderr.splitlines()
    assert "Error from server (Forbidden): " in ran.stderr
    assert ran.stderr.endswith(f"denied the request: {text}\n")
    reason = shlex.split(first.partition("kubectl ")[2])
    assert cluster.kubectl("kiro", *reason).stdout.endswith(" annotated\n")
    assert cluster.api.get(path("namespaces", namespace))["status"]["phase"] == "Active"


def test_causes_say_the_same_to_a_machine(cluster):
    namespace = cluster.namespace()
    reply = cluster.delete("kiro", path("namespaces", namespace))
    [request] = cluster.requests_for(namespace)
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


def test_the_change_request_records_who_what_and_what_would_be_lost(cluster):
    namespace = cluster.namespace()
    live = cluster.api.get(path("namespaces", namespace))
    cluster.claim(namespace, "ledger")
    cluster.claim(namespace, "archive")
    cluster.load_balancer(namespace)
    before = datetime.now(UTC)
    name = cluster.delete("kiro", path("namespaces", namespace)).held()
    request = cluster.api.get(path("changerequests", name))
    spec = dict(request["spec"])
    statement, expires = spec.pop("statement"), datetime.fromisoformat(spec.pop("expiresAt"))
    digest = spec["change"].pop("old")
    assert re.fullmatch(rf"delete-namespace-{re.escape(namespace)}-[0-9a-f]{{8}}", name)
    assert re.fullmatch(r"sha256:[0-9a-f]{64}", digest)
    assert timedelta(hours=23, minutes=59) < expires - before < timedelta(hours=24, seconds=30)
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


def test_the_operator_says_where_it_stands_and_what_goes_with_it(cluster):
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
    assert condition(status, "Approved").get("status") != "True"
    assert condition(status, "Settled").get("status") != "True"


def test_ten_at_once_are_one_request(cluster):
    url = path("namespaces", cluster.namespace())

    def ask(_):
        with Api(kubeconfig.load(cluster.paths.user("kiro"))) as api:
            answer = api.request("DELETE", url)
        assert answer.status == 403, answer
        return str(
            {cause["reason"]: cause["message"] for cause in answer.body["details"]["causes"]}[
                "changeRequest"
            ]
        )

    with ThreadPoolExecutor(10) as pool:
        names = set(pool.map(ask, range(10)))
    assert len(names) == 1
    assert len(cluster.requests_for(url.rpartition("/")[2])) == 1


def test_a_dry_run_is_refused_and_leaves_nothing(cluster):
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
    assert cluster.requests_for(namespace) == []


def test_the_audit_log_says_who_and_why(cluster):
    namespace = cluster.namespace()
    name = cluster.delete("kiro", path("namespaces", namespace)).held()
    found = []

    def recorded():
        found[:] = [
            event
            for event in cluster.audit()
            if event["verb"] == "delete" and event.get("objectRef", {}).get("name") == namespace
        ]
        return bool(found)

    waiting.until(recorded, f"the deletion of {namespace} was to be audited", timeout=10)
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
