"""A plugin or a stored object has a field that the cluster's CRDs lack, as after a rollback."""

import io

import pytest

from countersign.api.names import GROUP
from countersign.api.outcomes import ExtraApproval
from countersign.cli.cluster.kubectl import Kubectl
from countersign.cli.console.terminal import Terminal
from countersign.cli.registering import apply
from countersign.kube.errors import CountersignError
from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import ENVIRONMENTS, environment, unique_name
from tests.e2e._recording import wait_until_recording


def test_field_unknown_to_the_cluster_fails_the_whole_change(cluster, monkeypatch):
    monkeypatch.setenv("PATH", str(cluster.paths.bin), prepend=":")
    # Simulate a newer plugin that knows the field.
    monkeypatch.setattr(apply, "_validate_manifest", lambda _: None)
    name, kubectl = unique_name("older"), Kubectl([f"--kubeconfig={cluster.paths.user('alice')}"])

    def assert_change_fails():
        with pytest.raises(
            CountersignError,
            match=r"older version of Countersign, which does not support spec\.later",
        ):
            apply.apply_manifests(
                kubectl,
                Terminal(io.StringIO()),
                [environment(name, name, "Agents", later=True, keepDeleted="200h")],
                yes=True,
            )

    assert_change_fails()
    with cluster.api.temporary(ENVIRONMENTS, environment(name, name, "Agents")):
        assert_change_fails()
        assert "keepDeleted" not in cluster.api.get(f"{ENVIRONMENTS}/{name}")["spec"]


def hide_field(api, plural, name, field):
    """Removes a field from the CRD, as the operator of an older version does."""
    url = path("customresourcedefinitions", f"{plural}.{GROUP}")
    crd = api.get(url)
    spec = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    del spec["properties"][field]
    spec.pop("x-kubernetes-validations", None)
    api.replace(url, crd)
    waiting.until(lambda: field not in api.get(path(plural, name))["spec"], f"{field} was to go")


@pytest.mark.nightly(reason="restarts the webhook and the operator")
def test_fields_that_older_crds_have_hidden_are_enforced_after_the_next_upgrade(cluster):
    older_operator = cluster.api_as(cluster.create_process_user("operator"))
    agent = cluster.new_agent(unique_name("shared"))
    cluster.api.patch(path("agentidentities", agent), {"spec": {"shared": True}})
    with cluster.protected(required=1) as name:
        namespace = cluster.inside(name)
        cluster.api.patch(f"{ENVIRONMENTS}/{name}", {"spec": {"recordDeletions": "Always"}})
        wait_until_recording(cluster, namespace)
        # Its status must be final, because a write under the older CRD erases the field.
        waiting.until(
            lambda: (
                cluster.condition(f"{ENVIRONMENTS}/{name}", "InForce")["observedGeneration"] > 1
            ),
            "the operator was to report on the change",
        )
        cluster.stop_operator()
        try:
            hide_field(older_operator, "agentidentities", agent, "shared")
            hide_field(older_operator, "protectedenvironments", name, "recordDeletions")
            cluster.restart_webhook()
        finally:
            cluster.start_operator()
        waiting.until(cluster.create_operator_probe(), "the operator was to reconcile")
        wait_until_recording(cluster, namespace)
        waiting.until(
            lambda: (
                ExtraApproval.SHARED_AGENT.note
                in cluster.delete_namespace(agent, cluster.namespace()).message
            ),
            "the webhook was to know that the agent is shared",
            pause=3,
        )
    cluster.remove(path("agentidentities", agent))
