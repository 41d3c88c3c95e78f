"""The agent changes a person's custom resource, which an update does not label. A webhook that
selects by the label would not see it.

Source: follows from labelling custom resources only at their creation.
"""

from tests.controlplane.objects import manifest
from tests.jailbreak._attack import AGENT_RULES, Attack, combine_protections
from tests.jailbreak._deployers import assert_patch_denied, install_crd
from tests.jailbreak._workloads import (
    create_service_account,
    wait_for_agent_policies,
    wait_until_compiled,
)

ATTACK = Attack(
    number=174,
    title="Escape the agent rules on a custom resource without the label",
    protections=combine_protections(AGENT_RULES),
)
OWNER = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "0" * 36}


def test_agent_rules_apply_to_an_unlabelled_custom_resource(stage):
    namespace = stage.create_namespace()
    create_service_account(stage, namespace, privileged=True)
    collection = install_crd(stage, "TaskRun", namespace, group="tekton.dev")
    body = manifest("TaskRun", "build", {"timeout": "1h"}, api="tekton.dev/v1")
    url = stage.create(collection, body)
    wait_for_agent_policies(stage)
    wait_until_compiled(stage, namespace)
    for patch in (
        {"spec": {"serviceAccountName": "deputy"}},
        {"metadata": {"ownerReferences": [OWNER]}},
    ):
        assert_patch_denied(stage, url, patch)
