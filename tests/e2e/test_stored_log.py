"""The cluster stores the decision log, so that it outlasts the pods."""

import json
import os
import signal

import pytest

from tests.controlplane import processes, waiting
from tests.controlplane.api import path
from tests.controlplane.objects import DEFAULT, manifest, unique_name
from tests.support.person import ShellUser


@pytest.fixture
def auditor(cluster, tmp_path):
    name = cluster.new_human(f"{unique_name('auditor')}@example.com", role="countersign-viewer")
    waiting.until_allowed(lambda: cluster.send(name, "GET", path("reviewers")), "the role")
    return ShellUser.at(cluster.paths, name, tmp_path)


def list_stored_reasons(person, request):
    ran = person.run(f"kubectl countersign log show --stored --change-request {request} -o json")
    return [json.loads(line)["reason"] for line in ran.text.splitlines() if line.startswith("{")]


def wait_until_stored(person, request):
    waiting.until(lambda: bool(list_stored_reasons(person, request)), "the denial was to be stored")


def verify(person):
    ran = person.run("kubectl countersign log verify --stored --against cluster")
    assert ran.code == 0, ran.text
    return ran.text


@pytest.mark.main_job
def test_auditor_reads_the_decisions_of_a_replaced_webhook(cluster, auditor):
    name = cluster.namespace("stored")
    request = cluster.delete_namespace("kiro", name).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.delete_namespace("kiro", name).passed()
    cluster.restart_webhook()
    cluster.wait_in_force()
    waiting.until(
        lambda: {"Counted", "Approved"} <= set(list_stored_reasons(auditor, request)),
        "the vote and its use were to be stored",
    )
    reasons = list_stored_reasons(auditor, request)
    assert list(dict.fromkeys(each for each in reasons if each not in ("NotKept", "Counted"))) == [
        "Pending",
        "Accepted",
        "Approved",
    ]
    assert "no record was changed or deleted" in verify(auditor)


@pytest.mark.nightly("restarts the webhook")
@pytest.mark.local_only("kills the webhook's process")
def test_verify_reports_a_killed_webhook_and_passes(cluster, auditor):
    wait_until_stored(auditor, cluster.delete_namespace("kiro", cluster.namespace("kill")).held())
    killed_before = verify(auditor).count("was killed")
    os.kill(processes.read_pid_file(cluster.paths.run / "webhook").pid, signal.SIGKILL)
    cluster.restart_webhook()
    cluster.wait_in_force()
    wait_until_stored(auditor, cluster.delete_namespace("kiro", cluster.namespace("next")).held())
    assert verify(auditor).count("was killed") == killed_before + 1


@pytest.mark.nightly("waits until the failure counts as lasting")
def test_blocked_log_denies_nothing_shows_in_doctor_and_catches_up(cluster, auditor, tmp_path):
    name = unique_name("no-log")
    rule = {
        "apiGroups": ["kube-countersign.dev"],
        "apiVersions": ["*"],
        "resources": ["decisionlogsegments"],
        "operations": ["CREATE", "UPDATE"],
    }
    only_operator = 'request.userInfo.username.endsWith(":countersign-operator")'
    policy = {
        "matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": only_operator, "message": 'no "log" today'}],
    }
    binding = {"policyName": name, "validationActions": ["Deny"]}
    probe = cluster.namespace("probe")

    def is_reported():
        cluster.delete_namespace("kiro", probe, dry_run=True)
        return cluster.condition(DEFAULT, "DecisionLogStored")["status"] == "False"

    with (
        cluster.api.temporary(
            path("validatingadmissionpolicies"), manifest("ValidatingAdmissionPolicy", name, policy)
        ),
        cluster.api.temporary(
            path("validatingadmissionpolicybindings"),
            manifest("ValidatingAdmissionPolicyBinding", name, binding),
        ),
    ):
        waiting.until(is_reported, "the failure was to be reported", timeout=120, pause=2)
        namespace, request = cluster.create_approved_deletion()
        cluster.delete_namespace("kiro", namespace).passed()
        doctor = ShellUser.at(cluster.paths, "alice", tmp_path).run("kubectl countersign doctor")
        assert 'no "log" today' in " ".join(doctor.text.split())
    waiting.until(
        lambda: "Approved" in list_stored_reasons(auditor, request), "the queue was to be stored"
    )
    waiting.until(lambda: not is_reported(), "the recovery was to be reported", pause=1)
    verify(auditor)
