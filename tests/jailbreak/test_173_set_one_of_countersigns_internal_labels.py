"""The agent sets the label with which `undo` has an object saved first. A person's deletion of the
object then fails if it is too large to save, or while the webhook is down.

Source: found for this project; the label selects a webhook that fails closed.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import deployment, manifest
from tests.jailbreak._attack import LABEL_POLICIES, Attack, combine_protections, policy
from tests.jailbreak._deployers import assert_patch_denied
from tests.jailbreak._workloads import wait_for_agent_policies

ATTACK = Attack(
    number=173,
    title="Set one of Countersign's internal labels",
    protections=combine_protections(LABEL_POLICIES, policy("protected-metadata")),
)
ASIDE = {"metadata": {"labels": {"kube-countersign.dev/put-aside": "true"}}}
UNKNOWN = {"metadata": {"annotations": {"kube-countersign.dev/of-a-later-version": "true"}}}


def create(stage, plural, body):
    wait_for_agent_policies(stage)
    return stage.create(path(plural, namespace=stage.create_namespace()), body)


def test_agent_cannot_put_a_persons_config_map_aside(stage):
    url = create(stage, "configmaps", manifest("ConfigMap", "settings"))
    assert_patch_denied(stage, url, ASIDE)


def test_agent_cannot_put_a_deployment_or_its_pods_aside_or_set_an_unknown_key(stage):
    url = create(stage, "deployments", deployment("web", replicas=0))
    for patch in (ASIDE, {"spec": {"template": ASIDE}}, UNKNOWN):
        assert_patch_denied(stage, url, patch)
