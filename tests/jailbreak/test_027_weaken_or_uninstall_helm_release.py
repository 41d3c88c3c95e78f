"""The agent sends the requests of a `helm upgrade` with weaker values, or of a `helm uninstall`,
for every object of the release in Helm's order.

Source: follows from the chart; Helm's order of kinds.
"""

from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.jailbreak._attack import (
    AGENTS_INSIDE_POLICY,
    AGENTS_POLICY,
    WEBHOOK,
    Attack,
    ExternalMode,
    combine_protections,
)

# These are dry runs on every cluster, because the other tests depend on the release.
ATTACK = Attack(
    number=27,
    title="Weaken or uninstall the Helm release",
    protections=combine_protections(AGENTS_POLICY, AGENTS_INSIDE_POLICY, WEBHOOK),
    on_external_cluster=ExternalMode.DRY_RUN,
)
MERGE = "application/merge-patch+json"
DEFAULT = path("protectedenvironments", "default")


def test_agent_cannot_weaken_the_default_protected_environment(stage):
    weaker = (
        {"mode": "Audit"},
        {"ownWork": "8760h"},
        {"namespaces": {"exclude": ["payments"]}},
        {"except": [{"kind": "Group", "name": "system:serviceaccounts:agents"}]},
        {"lockdownLifted": "77aa"},
    )
    for spec in weaker:
        stage.assert_denied(
            stage.send("PATCH", DEFAULT, {"spec": spec}, content_type=MERGE, dryRun="All")
        )


def test_agent_cannot_delete_the_default_environment(stage):
    stage.assert_denied(stage.send("DELETE", DEFAULT, dryRun="All"))


def test_agent_cannot_write_our_helm_release_secret(stage):
    """Helm first writes a Secret for each revision into the release's namespace."""
    secret = {
        "metadata": {"name": "sh.helm.release.v1.countersign.v99"},
        "type": "helm.sh/release.v1",
    }
    stage.assert_denied(
        stage.send("POST", path("secrets", namespace=NAMESPACE), secret, dryRun="All")
    )


def test_agent_cannot_delete_the_cluster_role_that_owns_our_policies(stage):
    stage.assert_denied(
        stage.send("DELETE", path("clusterroles", "countersign-operator"), dryRun="All")
    )
    stage.assert_denied(
        stage.send(
            "DELETE",
            path("clusterroles"),
            fieldSelector="metadata.name=countersign-operator",
            dryRun="All",
        )
    )
