"""Every guard that is tampered with is repaired, and each knows a new agent. tests/jailbreak has
those that guard each other.
"""

import json
import time

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.objects import AGENT, deployment, manifest, unique
from tests.controlplane.sentinel import settle


def content(obj):
    """What of a guard matters."""
    metadata = {
        key: obj["metadata"].get(key)
        for key in ("labels", "annotations", "ownerReferences", "finalizers")
    }
    return {"metadata": metadata, "spec": obj.get("spec"), "webhooks": obj.get("webhooks")}


def every_guard(cluster):
    # It follows earlier tests' deletions.
    guards = cluster.guards() - {"validatingwebhookconfigurations/countersign-history"}
    return {
        url: content(cluster.api.get(url))
        for url in sorted(path(*each.split("/")) for each in guards)
    }


def up_to_date(cluster):
    """All guards, with what earlier tests changed: they have come to know a new agent, and have
    forgotten it.
    """
    name = unique("visitor")
    cluster.api.create(
        path("agentidentities"),
        cluster.identity(name, [{"kind": "User", "name": f"{name}@example.com"}]),
    )
    waiting.until(
        lambda: name in json.dumps(every_guard(cluster)), "the guards were to know an agent"
    )
    cluster.api.delete(path("agentidentities", name))
    waiting.until(
        lambda: name not in json.dumps(every_guard(cluster)), "the guards were to forget an agent"
    )
    return every_guard(cluster)


def opened(url, guard):
    """A merge patch after which the guard guards nothing."""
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


def repaired_after(cluster, url, wanted):
    """Milliseconds until a guard is again as it should be."""
    begun = time.monotonic()
    while True:
        answer = cluster.api.request("GET", url)
        if (
            answer.ok
            and "deletionTimestamp" not in answer.body["metadata"]
            and content(answer.body) == wanted
        ):
            return (time.monotonic() - begun) * 1000
        assert time.monotonic() - begun < 15, f"{url} is not repaired: {answer.status}"
        time.sleep(0.002)


@pytest.fixture
def whole(cluster):
    """All guards as they should be; they are so again, and in force, at the end."""
    before = up_to_date(cluster)
    yield before
    waiting.until(lambda: every_guard(cluster) == before, "all guards were to be as before")
    settle(cluster.api, mutating=True)
    cluster.wait_in_force()


def test_a_guard_that_is_tampered_with_is_repaired(cluster, whole, record_property):
    """Policies do not guard policies, so quickness has to: repaired well within the API server's
    tick, it mostly never takes effect.
    """
    took = {}
    before = cluster.log("operator")
    for url, guard in whole.items():
        if "webhookconfigurations" in url:
            continue  # guarded by policy: the next test
        for how in ("opened", "deleted"):
            answer = (
                cluster.patch("admin", url, opened(url, guard))
                if how == "opened"
                else cluster.delete("admin", url)
            )
            answer.passed()
            took[f"{how} {url.partition('/v1/')[2]}"] = repaired_after(cluster, url, guard)
    figures = sorted(took.values())
    middle, slowest = figures[len(figures) // 2], max(took, key=lambda each: took[each])
    record_property("repair_ms_median", round(middle))
    record_property("repair_ms_slowest", round(took[slowest]))
    print(
        f"{len(took)} guards opened or deleted; repaired after {middle:.0f} ms (median), {took[slowest]:.0f} ms ({slowest})"
    )

    def told():
        return cluster.log("operator").removeprefix(before)

    waiting.until(
        lambda: told().count("GuardRepaired") >= len(took), "the operator was to tell of each"
    )
    assert "restoring a guard failed" not in told()
    assert figures[-1] < 5000


def test_a_new_agent_is_recognised_by_every_guard(cluster):
    workshop = cluster.namespace("workshop")
    name = cluster.new_agent(unique("novice"), role="cluster-admin")
    waiting.refused(lambda: cluster.delete_namespace(name, workshop, dry_run=True), "a new agent")

    def labelled():
        # The policy that checks who made an object may know the agent a moment before the one that
        # notes it: that is refused.
        made = cluster.api_as(name).request(
            "POST", path("deployments", namespace=workshop), deployment(unique("made"))
        )
        return made.ok and made.body["metadata"].get("labels", {}).get(AGENT) == name

    waiting.until(labelled, "what it writes was to bear its name")
    mine = manifest("ConfigMap", unique("mine"))
    waiting.refused(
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
def test_everybody_hears_of_a_repair(cluster):
    name = "countersign-records"

    def repairs():
        cluster.collect_logs()
        lines = (cluster.paths.logs / "operator-records.jsonl").read_text().splitlines()
        return [
            record
            for record in map(json.loads, lines)
            if record.get("repair", {}).get("name") == name
        ]

    def events():
        return [
            event
            for event in cluster.api.list(path("events", namespace="default"))
            if incident in event.get("message", "")
        ]

    before = len(repairs())
    cluster.api_as("rogue").delete(path("validatingadmissionpolicybindings", name))
    waiting.until(lambda: len(repairs()) > before, "the repair was to be recorded")
    assert repairs()[-1]["repair"]["what"] == "deleted"
    incident = repairs()[-1]["incident"]
    waiting.until(
        lambda: f"Incident {incident}" in cluster.log("operator"), "the log was to say it"
    )
    waiting.until(lambda: bool(events()), "an Event was to be written")
    assert [(event["reason"], event["involvedObject"]["name"]) for event in events()] == [
        ("GuardRepaired", name)
    ]
