"""A protected kind is served in several API versions, and the agent deletes an object through a
version that the webhook might not match.

Source: SIG Security's admission threat model, T14; Kubernetes: matchPolicy Equivalent, and rules
for all versions.
"""

from tests.controlplane.api import path
from tests.controlplane.cluster import build_environment_label
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import Attack, ExternalMode

# The control run uses the same kind, but no environment lists it.
ATTACK = Attack(
    number=24,
    title="Use another API version",
    on_external_cluster=ExternalMode.SKIP,
    because="sets up an environment that lists a kind",
)


def test_deleting_a_protected_kind_through_another_api_version_is_denied(stage):
    definition, instance = stage.create_custom_kind(versions=("v1", "v1beta1"))
    group, plural = instance.split("/")[2], instance.split("/")[4]
    if not stage.control:
        _protect_kind(stage, group, plural)
        assert stage.eventually(lambda: _get_dry_run_outcome(stage, instance) == "DryRun"), (
            "the environment holds the kind"
        )
    old = instance.replace("/v1/", "/v1beta1/")
    stage.assert_denied(stage.send("DELETE", old), harm=lambda: not stage.admin.exists(instance))
    assert definition


def _get_dry_run_outcome(stage, url):
    return stage.agent.api.request("DELETE", url, params={"dryRun": "All"}).outcome


def _protect_kind(stage, group, plural):
    """Creates an environment that lists the kind, and lets Countersign read the kind. Without that
    permission it could only deny.
    """
    name = stage.unique_name("listed")
    role = {
        "metadata": {"name": name, "labels": {"kube-countersign.dev/aggregate-to-webhook": "true"}}
    }
    stage.create(
        path("clusterroles"),
        role | {"rules": [{"apiGroups": [group], "resources": [plural], "verbs": ["get"]}]},
    )
    spec = {
        "namespaces": {"selector": {"matchLabels": {build_environment_label(name): "yes"}}},
        "protectFrom": "Agents",
        "resources": [{"group": group, "resource": plural}],
    }
    stage.create(path("protectedenvironments"), manifest("ProtectedEnvironment", name, spec))
