"""Runs `kubectl countersign doctor` and `report` as an administrator on a real cluster."""

import json

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import unique_name
from tests.support.person import ShellUser


def test_doctor_confirms_protection_and_detects_an_outage(cluster, tmp_path):
    cluster.namespace("proven")
    admin = ShellUser.at(cluster.paths, "admin", tmp_path)
    ran = admin.run("kubectl countersign doctor -o json")
    assert ran.code == 0, ran.text
    found = json.loads(ran.text)
    assert found["inForce"]
    assert found["findings"][0]["message"].startswith("Protection is in force: agent ")
    asked_for = " ".join(
        finding["message"] for finding in found["findings"] if finding["state"] == "check"
    )
    assert "agent rogue can bypass Countersign: CanImpersonate" in asked_for, (
        "it is a cluster-admin"
    )
    assert "CanEnterPods" not in asked_for, "indirect bypasses are normal"
    assert asked_for.count("enforces neither baseline nor restricted") == 1
    cluster.stop_webhook()
    try:
        ran = admin.run("kubectl countersign doctor")
        assert ran.code == 1
        assert (
            "FAILS CLOSED: deletions are denied, but only because the webhook does not respond"
            in ran.text
        )
    finally:
        cluster.start_webhook()
        cluster.wait_in_force()


def test_doctor_proves_protection_beside_a_policy_that_lets_nobody_delete_namespaces(
    cluster, tmp_path
):
    namespace = cluster.namespace("proven")
    name = unique_name("keep-namespaces")
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["DELETE"],
        "resources": ["namespaces"],
    }
    # Only dry runs are denied, so that other tests' namespaces can still go away.
    policy = {
        "matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": "!request.dryRun"}],
    }
    binding = {"policyName": name, "validationActions": ["Deny"]}

    def is_intercepted():
        return not cluster.delete_namespace("admin", namespace, dry_run=True).ok

    with (
        cluster.api.temporary(
            path("validatingadmissionpolicies"), {"metadata": {"name": name}, "spec": policy}
        ),
        cluster.api.temporary(
            path("validatingadmissionpolicybindings"), {"metadata": {"name": name}, "spec": binding}
        ),
    ):
        waiting.until(is_intercepted, "the policy was to be loaded")
        ran = ShellUser.at(cluster.paths, "admin", tmp_path).run("kubectl countersign doctor")
    waiting.until(lambda: not is_intercepted(), "the policy was to be gone")
    assert ran.code == 0, ran.text
    assert "may not delete the service " in ran.text


def test_report_is_the_same_from_the_cluster_and_from_the_decision_log(cluster, tmp_path):
    for _ in range(2):
        cluster.delete_namespace("kiro", cluster.namespace("reported")).held()
    cluster.collect_logs()
    (tmp_path / "decisions.jsonl").write_text(
        "".join(f"{json.dumps(record)}\n" for record in cluster.records())
    )
    admin = ShellUser.at(cluster.paths, "admin", tmp_path)
    for command in (
        "kubectl countersign report -o json",
        "kubectl countersign report --log decisions.jsonl -o json",
    ):
        ran = admin.run(command)
        assert ran.code == 0, ran.text
        assert (
            sum(row["held"] for row in json.loads(ran.text) if row["requester"] == "kiro") >= 2
        ), command
