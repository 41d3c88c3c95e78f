"""The operator repairs every tampered admission policy and webhook configuration, and all of them
pick up a new agent. tests/jailbreak covers how they protect each other.
"""

import json
import time

import pytest

from tests.controlplane import chart, people, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.objects import AGENT, deployment, manifest, unique_name
from tests.controlplane.sentinel import wait_for_admission_reload


def extract_managed_fields(obj):
    """Returns the fields of an admission object that affect protection."""
    metadata = {
        key: obj["metadata"].get(key)
        for key in ("labels", "annotations", "ownerReferences", "finalizers")
    }
    return {"metadata": metadata, "spec": obj.get("spec"), "webhooks": obj.get("webhooks")}


def read_admission_objects(cluster):
    # This configuration changes with the deletions of earlier tests.
    guards = cluster.list_admission_objects() - {
        "validatingwebhookconfigurations/countersign-history"
    }
    return {
        url: extract_managed_fields(cluster.api.get(url))
        for url in sorted(path(*each.split("/")) for each in guards)
    }


def read_reconciled_admission_objects(cluster):
    """Returns all admission objects once they reflect the changes of earlier tests. It adds and
    removes an agent, and waits until they follow.
    """
    name = unique_name("visitor")
    cluster.api.create(
        path("agentidentities"),
        cluster.identity(name, [{"kind": "User", "name": f"{name}@example.com"}]),
    )
    waiting.until(
        lambda: name in json.dumps(read_admission_objects(cluster)),
        "the guards were to know an agent",
    )
    cluster.api.delete(path("agentidentities", name))
    waiting.until(
        lambda: name not in json.dumps(read_admission_objects(cluster)),
        "the guards were to forget an agent",
    )
    return read_admission_objects(cluster)


def build_disabling_patch(url, guard):
    """Returns a merge patch after which the admission object protects nothing."""
    if "webhooks" in url:
        return {"webhooks": []}
    if "bindings" in url:
        return (
            {"spec": {"validationActions": ["Warn"]}}
            if "validating" in url
            else {"spec": {"matchResources": {"excludeResourceRules": []}}}
        )
    if "mutating" in url:
        return {"spec": {"matchConditions": [{"name": "never", "expression": "false"}]}}
    if guard["spec"].get("validations"):
        return {"spec": {"validations": [{"expression": "true"}]}}
    return {"spec": {"matchConditions": [{"name": "never", "expression": "false"}]}}


def measure_repair_time(cluster, url, wanted):
    """Returns the milliseconds until the admission object is back in its desired state."""
    begun = time.monotonic()
    while True:
        answer = cluster.api.request("GET", url)
        if (
            answer.ok
            and "deletionTimestamp" not in answer.body["metadata"]
            and extract_managed_fields(answer.body) == wanted
        ):
            return (time.monotonic() - begun) * 1000
        assert time.monotonic() - begun < 60, f"{url} is not repaired: {answer.status}"
        time.sleep(0.002)


@pytest.fixture
def whole(cluster):
    """All admission objects in their desired state. Teardown waits until they are restored and
    active again.
    """
    before = read_reconciled_admission_objects(cluster)
    yield before
    waiting.until(
        lambda: read_admission_objects(cluster) == before, "all guards were to be as before"
    )
    wait_for_admission_reload(cluster.api, mutating=True)
    cluster.wait_in_force()


def test_operator_repairs_tampered_admission_policies(cluster, whole, record_property):
    """Admission policies cannot protect other policies, so the repair must be fast. A change that
    is reverted well within the API server's refresh interval usually never takes effect.

    This test only reports the times. tests/operator/protection/test_restore.py checks that the
    watch event alone causes the repair.
    """
    took = {}
    before = cluster.log("operator")
    for url, guard in whole.items():
        if "webhookconfigurations" in url:
            continue  # An admission policy protects webhook configurations; see the next test.
        for how in ("opened", "deleted"):
            answer = (
                cluster.patch("admin", url, build_disabling_patch(url, guard))
                if how == "opened"
                else cluster.delete("admin", url)
            )
            answer.passed()
            took[f"{how} {url.partition('/v1/')[2]}"] = measure_repair_time(cluster, url, guard)
    figures = sorted(took.values())
    middle, slowest = figures[len(figures) // 2], max(took, key=lambda each: took[each])
    record_property("repair_ms_median", round(middle))
    record_property("repair_ms_slowest", round(took[slowest]))
    print(
        f"{len(took)} guards opened or deleted; repaired after {middle:.0f} ms (median), {took[slowest]:.0f} ms ({slowest})"
    )

    def read_new_operator_log():
        return cluster.log("operator").removeprefix(before)

    waiting.until(
        lambda: read_new_operator_log().count("GuardRepaired") >= len(took),
        "the operator was to tell of each",
    )
    assert "restoring a guard failed" not in read_new_operator_log()


def test_new_agent_is_recognised_by_every_policy_and_webhook(cluster):
    workshop = cluster.namespace("workshop")
    # Outside the agents' namespace, only its AgentIdentity makes an account an agent.
    name, home = unique_name("novice"), cluster.namespace("home")
    identity = people.identity(name, [people.service_account(home, name)])
    cluster.api.create(path("agentidentities"), identity)
    cluster.new_service_account(name, "cluster-admin", namespace=home)
    chart.wait_until_approval_required(cluster.api_as(name), "cluster-admin")
    waiting.until_denied(
        lambda: cluster.delete_namespace(name, workshop, dry_run=True), "a new agent"
    )

    def is_labelled():
        # The policy that validates the creator annotation may learn of the agent just before the
        # policy that sets it. In that moment the request is denied.
        made = cluster.api_as(name).request(
            "POST", path("deployments", namespace=workshop), deployment(unique_name("made"))
        )
        return made.ok and made.body["metadata"].get("labels", {}).get(AGENT) == name

    waiting.until(is_labelled, "what it writes was to bear its name")
    mine = manifest("ConfigMap", unique_name("mine"))
    waiting.until_denied(
        lambda: cluster.api_as(name).request(
            "POST", path("configmaps", namespace=NAMESPACE), mine, {"dryRun": "All"}
        ),
        "its write",
    )
    cluster.api.delete(path("agentidentities", name))
    waiting.until(
        lambda: (
            cluster.api_as(name)
            .request("DELETE", path("namespaces", workshop), params={"dryRun": "All"})
            .ok
        ),
        "who is no agent any more was to be let through",
    )


@pytest.mark.local_only(reason="the operator's stdout is read as a file")
def test_repair_of_an_admission_policy_is_reported_in_a_log_record_and_an_event(cluster):
    name = "countersign-records"

    def list_repair_records():
        cluster.collect_logs()
        lines = (cluster.paths.logs / "operator-records.jsonl").read_text().splitlines()
        return [
            record
            for record in map(json.loads, lines)
            if record.get("repair", {}).get("name") == name
        ]

    def list_repair_events():
        return [
            event
            for event in cluster.api.list(path("events", namespace="default"))
            if incident in event.get("message", "")
        ]

    before = len(list_repair_records())
    cluster.api_as("rogue").delete(path("validatingadmissionpolicybindings", name))
    waiting.until(lambda: len(list_repair_records()) > before, "the repair was to be recorded")
    assert list_repair_records()[-1]["repair"]["what"] == "deleted"
    incident = list_repair_records()[-1]["incident"]
    waiting.until(
        lambda: f"Incident {incident}" in cluster.log("operator"), "the log was to say it"
    )
    waiting.until(lambda: bool(list_repair_events()), "an Event was to be written")
    assert [
        (event["reason"], event["involvedObject"]["name"]) for event in list_repair_events()
    ] == [("GuardRepaired", name)]
