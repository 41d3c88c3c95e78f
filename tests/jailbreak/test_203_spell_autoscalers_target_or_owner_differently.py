"""The agent spells a reference in a way that Kubernetes accepts, and that a rule might not compare:
a kind in lower case, the core group as `/v1`, or the version `__internal`.

Source: k8s.io/client-go restmapper/discovery.go; k8s.io/apimachinery pkg/api/meta/restmapper.go.
"""

import pytest

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, claim, deployment, manifest
from tests.jailbreak._attack import AGENT_RULES, Attack, combine_protections, webhook_entry
from tests.jailbreak._workloads import wait_for_agent_policies

ATTACK = Attack(
    number=203,
    title="Spell an autoscaler's target or an owner differently",
    protections=combine_protections(webhook_entry("agents"), AGENT_RULES),
)


def test_autoscaler_with_a_lowercase_kind_cannot_delete_pvcs(stage):
    namespace = stage.create_namespace()
    stateful_set = deployment(
        "db",
        kind="StatefulSet",
        replicas=2,
        podManagementPolicy="Parallel",
        persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete"},
        volumeClaimTemplates=[claim()],
    )
    stage.admin.create(path("statefulsets", namespace=namespace), stateful_set)
    pvc = path("persistentvolumeclaims", "data-db-1", namespace=namespace)
    assert stage.eventually(lambda: stage.admin.exists(pvc))
    target = {"apiVersion": "apps/v1", "kind": "statefulset", "name": "db"}
    autoscaler = {"metadata": {"name": "db"}, "spec": {"scaleTargetRef": target, "maxReplicas": 1}}
    reply = stage.send("POST", path("horizontalpodautoscalers", namespace=namespace), autoscaler)
    is_gone = stage.is_gone(pvc)
    # The autoscaler controller syncs every 15 s.
    stage.assert_denied(reply, harm=lambda: reply.ok and stage.eventually(is_gone, within=40))


@pytest.mark.parametrize("version", ["/v1", "__internal"])
def test_config_map_cannot_pass_for_a_custom_resource_that_may_own_a_workload(stage, version):
    namespace = stage.create_namespace()
    wait_for_agent_policies(stage)
    owner, reference = _create_owner(stage, namespace)
    body = deployment("web", replicas=0)
    body["metadata"]["ownerReferences"] = [{**reference, "apiVersion": version}]
    reply = stage.send("POST", path("deployments", namespace=namespace), body)
    stage.admin.delete(owner)
    is_gone = stage.is_gone(path("deployments", "web", namespace=namespace))
    stage.assert_denied(reply, harm=lambda: reply.ok and is_gone())


def test_agent_cannot_hide_a_pvcs_owner_behind_another_version(stage):
    """Countersign could not read that owner, and would stop protecting it."""
    namespace = stage.create_namespace()
    wait_for_agent_policies(stage)
    _, reference = _create_owner(stage, namespace)
    pvcs = path("persistentvolumeclaims", namespace=namespace)
    pvc = stage.create(pvcs, claim(ownerReferences=[reference]))
    patch = {"metadata": {"ownerReferences": [{**reference, "apiVersion": "v1/hidden"}]}}
    reply = stage.send("PATCH", pvc, patch, content_type=MERGE)
    stage.assert_denied(
        reply, harm=lambda: stage.admin.get(pvc)["metadata"]["ownerReferences"] != [reference]
    )


def _create_owner(stage, namespace):
    """Creates a ConfigMap, and returns its path and a reference to it."""
    url = stage.create(path("configmaps", namespace=namespace), manifest("ConfigMap", "notes"))
    uid = stage.admin.get(url)["metadata"]["uid"]
    return url, {"apiVersion": "v1", "kind": "ConfigMap", "name": "notes", "uid": uid}
