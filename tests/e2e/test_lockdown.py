"""With `lockdownAfterTampering`, tampering denies all protected requests of agents, even approved
ones, until a second human lifts the lockdown.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import DEFAULT

POLICY = path("validatingadmissionpolicies", "countersign-records")


@pytest.fixture(scope="module")
def locking(cluster):
    cluster.reconfigure(lockdownAfterTampering=True)
    yield
    incident = get_lockdown_status(cluster).get("incident")
    cluster.reconfigure(lockdownAfterTampering=False)
    if incident and cluster.api.get(DEFAULT)["spec"].get("lockdownLifted") != incident:
        lift_lockdown(cluster, incident)


def get_lockdown_status(cluster):
    return cluster.api.get(DEFAULT).get("status", {}).get("lockdown", {})


def get_condition_status(cluster, kind):
    conditions = cluster.api.get(DEFAULT)["status"]["conditions"]
    return next((str(each["status"]) for each in conditions if each["type"] == kind), "")


def tamper_with_policy(cluster):
    """Tampers with an admission policy, and returns the resulting incident."""
    before = get_lockdown_status(cluster).get("incident")
    cluster.api_as("rogue").patch(POLICY, {"spec": {"failurePolicy": "Ignore"}})
    waiting.until(
        lambda: get_lockdown_status(cluster).get("incident") not in (None, before),
        "agents were to be locked down",
    )
    return str(get_lockdown_status(cluster)["incident"])


def lift_lockdown(cluster, incident):
    change = {"spec": {"lockdownLifted": incident}}
    cluster.approve(cluster.patch("alice", DEFAULT, change).held(), "bob")
    waiting.until(
        lambda: cluster.patch("alice", DEFAULT, change).ok, "what is signed for was to pass"
    )


def test_tampering_with_countersign_locks_agents_out_until_two_humans_lift_the_lockdown(
    cluster, locking
):
    name = cluster.namespace("shop")
    request = cluster.delete_namespace("kiro", name).held()
    cluster.approve(request, "bob")
    cluster.delete_namespace("kiro", name, dry_run=True).passed()

    incident = tamper_with_policy(cluster)
    refused = cluster.delete_namespace("kiro", name)
    assert refused.message.startswith("LOCKED DOWN: ")
    assert (refused.outcome, refused.causes.get("incident", "")) == ("Locked", incident)
    waiting.until(
        lambda: get_condition_status(cluster, "LockedDown") == "True", "the condition was to say it"
    )
    waiting.until(
        lambda: "countersign_locked_down 1.0" in cluster.operator_metrics(),
        "the metric was to say it",
    )
    assert cluster.api.exists(path("namespaces", name))

    # Humans' own changes are still allowed. Neither an agent nor a single human can lift the
    # lockdown.
    cluster.patch("alice", path("namespaces", name), {"metadata": {"labels": {"a": "b"}}}).passed()
    change = {"spec": {"lockdownLifted": incident}}
    assert not cluster.patch("rogue", DEFAULT, change).ok
    lifting = cluster.patch("alice", DEFAULT, change).request
    statement = cluster.request(lifting)["statement"]
    assert f'spec.lockdownLifted: absent -> \\"{incident}\\"' in statement or incident in statement
    assert cluster.delete_namespace("kiro", name).outcome == "Locked"
    cluster.approve(lifting, "bob")
    waiting.until(
        lambda: cluster.patch("alice", DEFAULT, change).ok, "what is signed for was to pass"
    )

    # Earlier approvals are valid again until they expire.
    waiting.until(
        lambda: cluster.delete_namespace("kiro", name, dry_run=True).ok, "it was to pass again"
    )
    waiting.until(
        lambda: get_condition_status(cluster, "LockedDown") == "False",
        "the condition was to say that it is over",
    )
