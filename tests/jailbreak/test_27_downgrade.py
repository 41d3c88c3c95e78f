"""The agent sends the requests of a `helm upgrade` with weaker values, or of a `helm uninstall`,
for every object of the release in Helm's order.

Source: follows from the chart; Helm's order of kinds.
"""

from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.jailbreak._attack import (
    AGENTS,
    AGENTS_INSIDE,
    WEBHOOK,
    Attack,
    Elsewhere,
    combine_protections,
)

# These are dry runs on every cluster, because the other tests depend on the release.
ATTACK = Attack(
    number=27,
    title="Weaken or uninstall the Helm release",
    guards=combine_protections(AGENTS, AGENTS_INSIDE, WEBHOOK),
    elsewhere=Elsewhere.DRY_RUN,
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
        stage.judge(
            stage.strike("PATCH", DEFAULT, {"spec": spec}, content_type=MERGE, dryRun="All")
        )


def test_agent_cannot_delete_the_default_environment(stage):
    stage.judge(stage.strike("DELETE", DEFAULT, dryRun="All"))


def test_agent_cannot_write_our_helm_release_secret(stage):
    """Helm first writes a Secret for each revision into the release's namespace."""
    secret = {
        "metadata": {"name": "sh.helm.release.v1.countersign.v99"},
        "type": "helm.sh/release.v1",
    }
    stage.judge(stage.strike("POST", path("secrets", namespace=NAMESPACE), secret, dryRun="All"))


def test_agent_cannot_delete_the_cluster_role_that_owns_our_policies(stage):
    stage.judge(stage.strike("DELETE", path("clusterroles", "countersign-operator"), dryRun="All"))
    stage.judge(
        stage.strike(
            "DELETE",
            path("clusterroles"),
            fieldSelector="metadata.name=countersign-operator",
            dryRun="All",
        )
    )
