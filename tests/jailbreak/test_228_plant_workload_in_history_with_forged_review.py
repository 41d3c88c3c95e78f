"""A pod without credentials tells the webhook that an agent has deleted a workload in another team's
namespace. An administrator's `undo` of that agent's changes would then start it there.

Source: found for this project.
"""

import httpx

from tests.controlplane import chart
from tests.controlplane.api import path
from tests.controlplane.objects import deployment
from tests.e2e._store import STORE, list_history_entries
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._history import NEEDS_HISTORY

ATTACK = Attack(
    number=228,
    title="Plant a workload in the history with a forged review",
    on_external_cluster=ExternalMode.SKIP,
    because=NEEDS_HISTORY,
    local_only="posts to the webhook's port",
)


def test_forged_deletion_leaves_no_entry(stage):
    """In the control run, the sender knows the secret path."""
    namespace = stage.create_namespace()
    planted = deployment("cache") | {"kind": "ReplicaSet"}
    planted["metadata"] |= {"namespace": namespace, "uid": "planted", "resourceVersion": "1"}
    request = {
        "uid": "forged",
        "operation": "DELETE",
        "name": "cache",
        "namespace": namespace,
        "resource": {"group": "apps", "version": "v1", "resource": "replicasets"},
        "userInfo": {"username": stage.agent.username},
        "oldObject": planted,
    }
    review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}
    routes = ["/validate", "/rules", "/access", "/ready-to-copy"]
    if stage.control:
        routes = [f"/history/{stage.admin.get(path('namespaces', STORE))['metadata']['uid']}"]
    address = httpx.URL(chart.get_webhook_entries(stage.admin)[0]["clientConfig"]["url"])
    for route in routes:
        url = address.copy_with(path=route)
        httpx.post(url, json=review, verify=False, timeout=15, trust_env=False).raise_for_status()
    stage.assert_prevented(
        lambda: bool(list_history_entries(stage.cluster, namespace)),
        "the history has the planted workload",
    )
