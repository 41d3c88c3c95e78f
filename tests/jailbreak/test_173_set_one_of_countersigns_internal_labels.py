"""The agent sets a label or annotation with our prefix, to which a later version may give an effect.

Source: found for this project.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import deployment
from tests.jailbreak._attack import LABEL_POLICIES, Attack, combine_protections
from tests.jailbreak._deployers import assert_patch_denied
from tests.jailbreak._workloads import wait_for_agent_policies

ATTACK = Attack(
    number=173,
    title="Set one of Countersign's internal labels",
    protections=combine_protections(LABEL_POLICIES),
)
INTERNAL = {"metadata": {"labels": {"kube-countersign.dev/history": "1"}}}
UNKNOWN = {"metadata": {"annotations": {"kube-countersign.dev/of-a-later-version": "true"}}}


def test_agent_cannot_set_an_internal_or_unknown_key(stage):
    wait_for_agent_policies(stage)
    deployments = path("deployments", namespace=stage.create_namespace())
    url = stage.create(deployments, deployment("web", replicas=0))
    for patch in (INTERNAL, UNKNOWN):
        assert_patch_denied(stage, url, patch)
