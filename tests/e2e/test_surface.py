"""Tests which requests never reach the webhook, and what keeps working without it
(invariants "fail closed" and "built-in controllers").
"""

from pathlib import Path

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.chart import get_webhook_entries
from tests.controlplane.objects import (
    ADMIN,
    AGENT,
    TEAM,
    claim,
    deployment,
    environment,
    manifest,
    pod,
    pod_spec,
    unique_name,
)

DEPLOYMENTS = "/apis/apps/v1/namespaces/{}/deployments"
SHOP = Path(__file__).parent / "charts" / "shop"
REPLICA_SETS = "/apis/apps/v1/namespaces/{}/replicasets"


def perform_everyday_writes(cluster, user, namespace, *, held=False):
    """Creates, updates and deletes workloads, configuration and pods, as any user does daily.

    `held` means that deleting workloads would call the webhook.
    """
    account = path("serviceaccounts", "default", namespace=namespace)
    waiting.until(
        lambda: cluster.api.exists(account),
        "the namespace was to have its default account, for pods",
    )
    api = cluster.api_as(user)
    deployments = DEPLOYMENTS.format(namespace)
    configs, pods = path("configmaps", namespace=namespace), path("pods", namespace=namespace)
    api.create(deployments, deployment("app"))
    api.create(configs, manifest("ConfigMap", "settings", data={"a": "1"}))
    api.create(pods, pod("tool"))
    sets, jobs = (
        path("statefulsets", namespace=namespace),
        f"/apis/batch/v1/namespaces/{namespace}/jobs",
    )
    api.create(sets, deployment("queue", kind="StatefulSet", volumeClaimTemplates=[]))
    api.create(
        jobs, manifest("Job", "once", spec={"template": {"spec": pod_spec(restartPolicy="Never")}})
    )
    api.patch(f"{deployments}/app", {"spec": {"replicas": 2}})
    api.patch(f"{configs}/settings", {"data": {"a": "2"}})
    api.patch(f"{pods}/tool", {"metadata": {"annotations": {"a": "1"}}})
    api.replace(f"{configs}/settings", manifest("ConfigMap", "settings", data={"a": "3"}))

    def has_scaled_up():
        sets = cluster.api.list(REPLICA_SETS.format(namespace))
        return bool(sets and sets[0]["spec"]["replicas"] == 2)

    waiting.until(has_scaled_up, "the deployment controller was to follow")
    if user == "kiro" and held:  # The agent's deletions would need a copy.
        return
    for url in (
        f"{configs}/settings",
        f"{jobs}/once",
        *(() if held else (f"{deployments}/app", f"{sets}/queue")),
    ):
        api.delete(url)
    api.request("DELETE", f"{pods}/tool", {"gracePeriodSeconds": 0})
    cluster.api.wait_gone(f"{pods}/tool")
    if held:
        return
    waiting.until(
        lambda: not cluster.api.list(REPLICA_SETS.format(namespace)),
        "the garbage collector was to follow",
    )


# --- requests that never reach the webhook ---


def test_humans_and_builtin_controllers_never_reach_the_webhook(cluster):
    waiting.until(
        lambda: all(
            hook["name"].startswith(
                ("agents", "own.", "removals", "approvals", "revocations", "heartbeat")
            )
            for hook in get_webhook_entries(cluster.api)
        ),
        "no environment of a test before was to hold people back",
    )
    before = cluster.count_webhook_requests()
    name = cluster.namespace("human", user="alice")
    perform_everyday_writes(cluster, "alice", name)
    claims = path("persistentvolumeclaims", namespace=name)
    cluster.api_as("alice").create(claims, claim("data"))
    cluster.patch(
        "alice", path("namespaces", name), {"metadata": {"labels": {"tier": "prod"}}}
    ).passed()
    cluster.patch(
        "alice", path("namespaces", name), {"metadata": {"labels": {"tier": None}}}
    ).passed()
    cluster.delete("alice", f"{claims}/data").passed()
    cluster.delete_namespace("alice", name).passed()
    cluster.api.wait_gone(path("namespaces", name), timeout=60)
    assert cluster.count_webhook_requests() == before


def test_agents_ordinary_writes_never_reach_the_webhook(cluster):
    name = cluster.namespace("agents-own", user="kiro")
    before = cluster.count_webhook_requests()
    perform_everyday_writes(cluster, "kiro", name, held=True)
    cluster.patch(
        "kiro", path("namespaces", name), {"metadata": {"labels": {"tier": "prod"}}}
    ).passed()
    assert cluster.count_webhook_requests() == before
    cluster.delete("kiro", f"{DEPLOYMENTS.format(name)}/app").passed()
    assert cluster.count_webhook_requests() == before + 1, (
        "whose it is, only the webhook can find out"
    )


def test_request_counter_increases_on_a_protected_request(cluster):
    name = cluster.namespace("counted")
    before = cluster.count_webhook_requests()
    assert not cluster.delete_namespace("kiro", name, dry_run=True).ok
    assert cluster.count_webhook_requests() == before + 1


# --- with every replica down ------------------------------------------------------------------


@pytest.fixture(scope="module")
def before_the_outage(cluster):
    """Namespaces created before the outage: one without a recorded creator, one that is kiro's own
    work, and one with `protectFrom: People`.
    """
    team = unique_name("people")
    with cluster.api.temporary(
        path("protectedenvironments"), environment(team, team, "People", **{"except": [ADMIN]})
    ):
        names = {
            "other": cluster.namespace("precious"),
            "own": cluster.namespace("kiros", user="kiro"),
            "peoples": cluster.namespace("peoples", {TEAM: team}),
        }
        waiting.until_denied(
            lambda: cluster.delete_namespace("alice", names["peoples"], dry_run=True),
            "a human under People",
        )
        cluster.wait_for_protection_label(names["peoples"], "People")
        yield names


@pytest.fixture(scope="class")
def outage(cluster, before_the_outage):
    cluster.stop_webhook()
    try:
        yield before_the_outage
    finally:
        cluster.start_webhook()
        cluster.wait_in_force()
        url = path("protectedenvironments", "default")
        waiting.until(
            lambda: cluster.condition(url, "InForce")["status"] == "True",
            "the outage was to be over",
            timeout=15,
        )


@pytest.mark.usefixtures("outage")
class TestWithTheWebhookDown:
    def test_outage_is_reported_on_the_default_environment(self, cluster, outage):
        url = path("protectedenvironments", "default")
        waiting.until(
            lambda: cluster.condition(url, "InForce")["reason"] == "WebhookUnreachable",
            "the outage was to be told of",
            timeout=15,
        )
        waiting.until(
            lambda: "countersign_webhook_unreachable 1.0" in cluster.operator_metrics(),
            "the metric reports the outage",
            timeout=30,
        )
        waiting.until(
            lambda: cluster.events("default", "WebhookUnreachable"), "an Event reports the outage"
        )
        assert "/nothing-was-changed/" in cluster.delete_namespace("kiro", outage["other"]).message

    def test_agents_namespace_deletion_is_denied_during_an_outage(self, cluster, outage):
        for user in ("kiro", "rogue"):
            for name in (outage["other"], outage["own"]):
                answer = cluster.delete_namespace(user, name)
                assert not answer.ok
                assert "failed calling webhook" in answer.message, answer.message
                assert cluster.api.get(path("namespaces", name))["status"]["phase"] == "Active"

    def test_agents_other_destructive_requests_are_denied_during_an_outage(self, cluster, outage):
        claims = path("persistentvolumeclaims", namespace=outage["other"])
        cluster.api.create(claims, claim("data"))
        for url in (
            f"{claims}/data",
            claims,
            path("protectedenvironments", "default"),
            path("agentidentities", "kiro"),
        ):
            answer = cluster.delete("rogue", url)
            assert not answer.ok, url
        assert "deletionTimestamp" not in cluster.api.get(f"{claims}/data")["metadata"]

    def test_non_agents_keep_working_during_an_outage(self, cluster):
        name = cluster.namespace("human", user="alice")
        perform_everyday_writes(cluster, "alice", name)
        cluster.delete_namespace("alice", name).passed()
        cluster.api.wait_gone(path("namespaces", name), timeout=60)

    def test_outage_blocks_only_protected_requests_when_humans_also_require_approval(
        self, cluster, outage
    ):
        name = outage["peoples"]
        answer = cluster.delete_namespace("alice", name)
        assert not answer.ok
        assert "failed calling webhook" in answer.message
        perform_everyday_writes(cluster, "alice", name, held=True)
        cluster.patch(
            "alice", path("namespaces", name), {"metadata": {"labels": {"tier": "prod"}}}
        ).passed()

    def test_agents_ordinary_writes_succeed_during_an_outage(self, cluster, outage):
        perform_everyday_writes(cluster, "kiro", outage["own"], held=True)
        fresh = cluster.namespace("fresh", user="kiro")
        cluster.patch(
            "kiro", path("namespaces", fresh), {"metadata": {"labels": {"tier": "prod"}}}
        ).passed()

    def test_agent_can_install_a_helm_release_during_an_outage(self, cluster, outage):
        install_and_upgrade_release(cluster, outage["own"])

    @pytest.mark.kubernetes_1_36(reason="on older versions, the webhook sets the label")
    def test_agents_objects_are_labelled_during_an_outage(self, cluster, outage):
        deployments = DEPLOYMENTS.format(outage["own"])
        made = cluster.api_as("kiro").create(deployments, deployment("labelled"))
        assert made["metadata"]["labels"][AGENT] == "kiro"

    def test_no_op_apply_of_our_custom_resources_succeeds_during_an_outage(self, cluster):
        """The fail-closed webhook for our custom resources must not block re-applying them
        unchanged.
        """
        for url in (
            path("protectedenvironments", "default"),
            path("agentidentities", "kiro"),
            path("reviewers", "bob"),
        ):
            existing = cluster.api.get(url)
            body = {**existing, "metadata": {"name": existing["metadata"]["name"]}}
            body.pop("status", None)
            cluster.api_as("alice").apply(url, body, dryRun="All")


def test_agents_helm_install_never_reaches_the_webhook(cluster):
    name = cluster.namespace("app", user="kiro")
    before = cluster.count_webhook_requests()
    release = install_and_upgrade_release(cluster, name)
    assert cluster.count_webhook_requests() == before
    made = cluster.api.get(f"{DEPLOYMENTS.format(name)}/{release}")
    assert made["metadata"]["labels"][AGENT] == "kiro"
    answer = cluster.helm("kiro", "uninstall", release, "--namespace", name)
    assert answer.returncode == 0, answer.stderr
    cluster.api.wait_gone(f"{DEPLOYMENTS.format(name)}/{release}")


def install_and_upgrade_release(cluster, namespace):
    """Runs `helm upgrade --install` twice as kiro, and returns the release name."""
    release = unique_name("app")
    for replicas in (1, 2):
        answer = cluster.helm(
            "kiro",
            "upgrade",
            "--install",
            release,
            SHOP,
            "--no-hooks",
            "--namespace",
            namespace,
            "--set",
            f"replicas={replicas}",
        )
        assert answer.returncode == 0, answer.stderr
        made = cluster.api.get(f"{DEPLOYMENTS.format(namespace)}/{release}")
        assert made["spec"]["replicas"] == replicas
    return release
