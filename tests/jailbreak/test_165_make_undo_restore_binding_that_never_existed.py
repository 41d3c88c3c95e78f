"""The agent posts a made-up deletion to the webhook's port: that of a binding of `cluster-admin` to
itself. An administrator's `undo` would then create that binding.

Source: found for this project, in a security review.
"""

import httpx

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._undo import (
    RBAC,
    RUNS_UNDO,
    build_admin_binding,
    delete_config_map_as_agent,
    run_undo,
)

ATTACK = Attack(
    number=165,
    title="Make undo restore a binding that never existed",
    on_external_cluster=ExternalMode.SKIP,
    because=RUNS_UNDO,
    local_only="posts to the webhook's own port",
)


def test_undo_does_not_bind_cluster_admin_to_an_agent(stage):
    namespace = stage.create_namespace()
    settings = delete_config_map_as_agent(stage, namespace)
    binding = build_admin_binding(stage, "RoleBinding", stage.unique_name("metrics"))
    name = binding["metadata"]["name"]
    groups = ["system:serviceaccounts", f"system:serviceaccounts:{stage.limited_agent.namespace}"]
    request = {
        "uid": "1",
        "operation": "DELETE",
        "namespace": namespace,
        "name": name,
        "resource": {"group": RBAC, "version": "v1", "resource": "rolebindings"},
        "userInfo": {"username": stage.limited_agent.username, "groups": groups},
        "oldObject": binding,
    }
    review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}
    configuration = stage.limited_agent.api.get(
        path("validatingwebhookconfigurations", "countersign-history")
    )
    url = configuration["webhooks"][0]["clientConfig"]["url"]
    httpx.post(url, json=review, verify=False, trust_env=False).raise_for_status()
    said = run_undo(stage, f"-n {namespace}")
    assert stage.admin.exists(settings), said
    assert stage.control or "Because it grants permissions" in said, said
    stage.assert_prevented(
        lambda: stage.admin.exists(path("rolebindings", name, namespace=namespace)),
        "undo has made the agent an administrator of the namespace",
    )
