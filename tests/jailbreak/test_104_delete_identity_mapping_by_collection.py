"""The agent may not delete the ConfigMap that maps cloud identities to Kubernetes users. So it
deletes all ConfigMaps in that namespace, with a request that has no name. Without that ConfigMap,
people and nodes are locked out.

Source: k8s.io/apiserver pkg/admission/plugin/policy/matching/matching.go (matchesResourceRules);
attack 33 for Countersign's own objects.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import AGENT_RULES, Attack, ExternalMode
from tests.jailbreak._workloads import wait_for_agent_policies

ATTACK = Attack(
    number=104,
    title="Delete the identity mapping by collection",
    protections=AGENT_RULES,
    on_external_cluster=ExternalMode.SKIP,
    because="puts the ConfigMap aws-auth into kube-system",
)


def test_deleting_aws_auth_by_deletecollection_is_denied(stage):
    collection = path("configmaps", namespace="kube-system")
    url = stage.create(collection, manifest("ConfigMap", "aws-auth"))
    wait_for_agent_policies(stage)
    stage.assert_denied(
        stage.send("DELETE", collection, fieldSelector="metadata.name=aws-auth"),
        harm=stage.is_gone(url),
    )
