"""A rejection, a withdrawal, a suspension and the removal of a key work while the fallback policies
are in force, and while the webhook is down (docs/reference/decision-rules.md, Revocations).
"""

from contextlib import contextmanager

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name
from tests.controlplane.paths import ROOT
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.e2e._denying import deny_writes
from tests.e2e._versions import Plugin
from tests.e2e.people import create_config_resources, create_reviewer


@contextmanager
def fallback_policies(cluster):
    probe = cluster.namespace("probe")
    # A new username changes the webhook configuration.
    name = unique_name("late")
    identity = cluster.identity(name, [{"kind": "User", "name": name}])
    try:
        with deny_writes(cluster, "validatingwebhookconfigurations"):
            cluster.api.create(path("agentidentities"), identity)
            waiting.until(
                lambda: "stand-in" in cluster.delete_namespace("kiro", probe, dry_run=True).message,
                "the operator was to fall back",
            )
            waiting.until(
                lambda: (
                    "validatingadmissionpolicybindings/countersign-stand-in-approvals"
                    in cluster.list_admission_objects()
                ),
                "the last fallback policy was to be stored",
            )
            wait_for_admission_reload(cluster.api)
            yield
    finally:
        waiting.until(
            lambda: "stand-in" not in str(cluster.list_admission_objects()),
            "the fallback was to end",
        )
        wait_for_admission_reload(cluster.api)
        cluster.remove(path("agentidentities", name))


@contextmanager
def webhook_down(cluster):
    cluster.stop_webhook()
    try:
        yield
    finally:
        cluster.start_webhook()
        cluster.wait_in_force()


@pytest.mark.timeout(300)
@pytest.mark.parametrize("outage", [fallback_policies, webhook_down])
@pytest.mark.nightly(reason="attacks 178 and 179 have its rules")
def test_outage_blocks_nothing_that_adds_safety(cluster, outage, tmp_path):
    plugin = Plugin(cluster, ROOT / "controller", tmp_path)
    agent = cluster.new_agent(unique_name("wild"))
    reviewer = path("reviewers", create_reviewer(cluster, "pat").name)
    keys = cluster.api.get(reviewer)["spec"]["keys"]
    namespace, approved = cluster.create_approved_deletion()
    pending = cluster.delete_namespace("kiro", cluster.namespace("pending")).held()
    leaving = create_config_resources(cluster)
    with outage(cluster):
        assert not cluster.sign_and_submit(pending).ok
        plugin.succeed("carol", f"reject {approved} --comment 'still in use'")
        plugin.succeed("kiro", f"withdraw {pending}")
        plugin.succeed("alice", f"suspend {agent} --reason 'deletes everything'")
        note = manifest("ConfigMap", "note")
        cluster.send(agent, "POST", path("configmaps", namespace=namespace), note).refused(
            "AGENT SUSPENDED"
        )
        cluster.patch("alice", reviewer, {"spec": {"keys": []}}).passed()
        assert not cluster.patch("alice", reviewer, {"spec": {"keys": keys}}).ok
        for resource, name in leaving:
            cluster.delete("alice", path(resource, name)).passed()
        cluster.delete("alice", reviewer).passed()
    assert cluster.delete_namespace("kiro", namespace).outcome == "Rejected"
    cluster.wait_for(pending, "Expired")
    plugin.succeed("alice", f"resume {agent}")


@pytest.mark.local_only(reason="the operator's process is stopped for a moment")
def test_rejection_outlives_its_reviewer_before_the_operator_has_counted_it(cluster):
    pat = create_reviewer(cluster, "pat")
    namespace, request = cluster.create_approved_deletion()
    try:
        with cluster.operator_paused():
            cluster.sign_and_submit(request, pat, reject="still in use").passed()
            cluster.delete("alice", path("reviewers", pat.name)).passed()
            assert cluster.delete_namespace("kiro", namespace).outcome == "Rejected"
    finally:
        cluster.revive_operator()
