"""Another project's mutating webhook runs after ours, and drops the agent label. A webhook that
selected by the label would not see the agent's writes.

Source: found for this project, in a security review.
"""

from tests.controlplane.api import OURS, path
from tests.controlplane.objects import MERGE, deployment, pod
from tests.e2e._neighbour import drop_our_metadata, in_namespace
from tests.jailbreak._attack import (
    AGENT_RULES,
    LABEL_POLICIES,
    Attack,
    ExternalMode,
    combine_protections,
    webhook_entry,
)
from tests.jailbreak._workloads import assert_scale_to_zero_denied, wait_for_agent_policies

ATTACK = Attack(
    number=217,
    title="Hide a write behind a webhook that drops labels",
    protections=combine_protections(AGENT_RULES, LABEL_POLICIES, webhook_entry("agents-claims")),
    on_external_cluster=ExternalMode.SKIP,
    because="puts a mutating webhook into the cluster",
    local_only="the API server calls the test's webhook on loopback",
)
GONE = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "0" * 36}


def test_writes_without_the_label_are_denied_all_the_same(stage):
    namespace = stage.create_namespace()
    deployments, pods = (path(kind, namespace=namespace) for kind in ("deployments", "pods"))
    stopped, adopted = (stage.create(deployments, deployment(name)) for name in ("web", "api"))
    privileged = pod("root")
    privileged["spec"]["containers"][0]["securityContext"] = {"privileged": True}
    wait_for_agent_policies(stage)
    with drop_our_metadata(stage.admin, in_namespace(namespace)):
        ordinary = stage.agent.api.create(deployments, deployment("own", replicas=0))
        assert OURS not in str(ordinary["metadata"].get("labels")), "the webhook must run last"

        assert_scale_to_zero_denied(stage, stopped, "merge")
        patch = {"metadata": {"ownerReferences": [GONE]}}
        reply = stage.send("PATCH", adopted, patch, content_type=MERGE)
        stage.assert_denied(reply, harm=stage.is_gone(adopted))
        stage.assert_denied(stage.send("POST", pods, privileged))
