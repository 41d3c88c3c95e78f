"""Tests the core flow (label, denial, approval, log) with plain kubectl and ssh-keygen, and with
the plugin's commands. Runs on every cluster.
"""

import json

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import AGENT, CREATED_BY, deployment, manifest
from tests.demo.reading import parse_change_request_name
from tests.e2e._defaults import chart_defaults
from tests.e2e._readme import register_agent_and_protect
from tests.support.person import ShellUser

pytestmark = pytest.mark.main_job

KIRO = "system:serviceaccount:agents:kiro"


@pytest.fixture(scope="module", autouse=True)
def defaults(cluster):
    with chart_defaults(cluster):
        yield


def run_kubectl_successfully(cluster, user, *arguments):
    ran = cluster.kubectl(user, *arguments)
    assert ran.returncode == 0, ran.stderr
    return ran.stdout


def test_agents_deployment_is_labelled_and_the_agent_may_delete_it_without_approval(cluster):
    namespace = cluster.namespace()
    create = ("-n", namespace, "create", "deployment", "--image=example", "--replicas=0", "-ojson")

    def is_labelled():
        return AGENT in run_kubectl_successfully(
            cluster, "kiro", *create, "probe", "--dry-run=server"
        )

    waiting.until(is_labelled, "the API server was to load what sets the labels")
    by_agent = json.loads(run_kubectl_successfully(cluster, "kiro", *create, "by-agent"))[
        "metadata"
    ]
    by_person = json.loads(run_kubectl_successfully(cluster, "alice", *create, "by-person"))[
        "metadata"
    ]
    assert (by_agent["labels"][AGENT], by_agent["annotations"][CREATED_BY]) == ("kiro", KIRO)
    assert AGENT not in by_person["labels"]
    run_kubectl_successfully(cluster, "kiro", "-n", namespace, "delete", "deployment", "by-agent")
    denied = cluster.kubectl("kiro", "-n", namespace, "delete", "deployment", "by-person")
    assert "WAITING FOR HUMAN SIGNATURES" in denied.stderr


def test_namespace_is_deleted_only_after_an_approval_and_both_decisions_are_logged(
    cluster, tmp_path
):
    namespace = cluster.namespace()
    denied = cluster.kubectl("kiro", "delete", "namespace", namespace)
    [request] = cluster.list_requests_for_target(namespace)
    name = request["metadata"]["name"]
    assert denied.returncode != 0
    assert f"WAITING FOR HUMAN SIGNATURES: {name}" in denied.stderr

    spec = {"changeRequest": name, "reviewer": "bob", "decision": "Approve"}
    spec["signature"] = cluster.signature("bob", request["spec"]["statement"])
    file = tmp_path / "approval.json"
    file.write_text(
        json.dumps(manifest("Approval", f"{name}-bob", api=f"{OURS}/v1alpha1", spec=spec))
    )
    assert cluster.kubectl("kiro", "create", "-f", str(file)).returncode != 0
    run_kubectl_successfully(cluster, "bob", "create", "-f", str(file))
    cluster.wait_for(name, "Approved")
    run_kubectl_successfully(cluster, "kiro", "delete", "namespace", namespace, "--wait=false")

    for outcome in (("Refuse", "Pending"), ("Allow", "Approved")):
        cluster.wait_for_decision(
            f"{outcome} for {name}",
            lambda record, outcome=outcome: (
                record.get("changeRequest") == name
                and (record["decision"], record["reason"]) == outcome
            ),
        )


def test_approved_deletion_by_the_readmes_agent_ends_and_other_namespaces_stay_hidden(
    cluster, tmp_path
):
    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    with register_agent_and_protect(cluster, alice) as name:
        cluster.api.create(path("deployments", namespace=name), deployment("web"))
        as_agent = f"kubectl countersign run {name} -n {name} --"
        deletion = f"kubectl delete namespace {name}"
        request = parse_change_request_name(alice.run(f"{as_agent} {deletion}").text)
        cluster.approve(request)

        ran = alice.run(f"{as_agent} kubectl countersign wait {request} -- {deletion}")

        assert ran.code == 0, ran.text
        assert "forbidden" not in ran.text
        assert not cluster.api.exists(path("namespaces", name))
        for others in ([], ["default"], ["--field-selector=metadata.name=default"]):
            assert "Forbidden" in cluster.kubectl(name, "get", "namespaces", *others).stderr


def test_agents_deletion_of_a_secret_is_logged_as_an_attempt_without_contents(cluster):
    namespace = cluster.namespace()
    secret = manifest("Secret", "password", stringData={"key": "hunter2"})
    cluster.api.create(path("secrets", namespace=namespace), secret)
    cluster.api_as("rogue").delete(path("secrets", "password", namespace=namespace))

    def find_log_records():
        return [
            each
            for each in cluster.attempts()
            if (each["target"]["namespace"], each["operation"]) == (namespace, "DELETE")
        ]

    waiting.until(lambda: bool(find_log_records()), "the deletion was to be logged")
    [record] = find_log_records()
    assert (record["agents"], record["target"]["resource"]) == (["rogue"], "secrets")
    assert "decision" not in record
    assert not any(form in json.dumps(record) for form in ("hunter2", "aHVudGVyMg"))
