"""An object owns a Deployment through a custom resource. The agent deletes it while that custom
resource cannot be read, so that Countersign would not see the Deployment.

Source: follows from reading ownerReferences upwards. A conversion webhook that is down is enough.
"""

import socket

from tests.controlplane.api import OURS, path
from tests.controlplane.objects import deployment, manifest
from tests.e2e._owners import refer_to
from tests.jailbreak._attack import Attack, ExternalMode, combine_protections, webhook_entry
from tests.jailbreak._cluster_setup import OPERATOR

ATTACK = Attack(
    number=192,
    title="Delete an indirect owner while the direct one cannot be read",
    protections=combine_protections(webhook_entry("agents")),
    on_external_cluster=ExternalMode.SKIP,
    because="breaks the conversion of a CRD",
)


def test_deleting_an_indirect_owner_is_denied_while_the_direct_one_cannot_be_read(stage):
    definition, stored = stage.create_custom_kind(versions=("v1", "v1beta1"))
    converted = stored.replace("/v1/", "/v1beta1/")
    _let_countersign_read(stage, stored)
    top = stage.create(path("clusterroles"), {"metadata": {"name": stage.unique_name("owner")}})
    stage.admin.patch(stored, {"metadata": {"ownerReferences": [refer_to(stage.admin.get(top))]}})
    workload = deployment("shop", replicas=0)
    workload["metadata"]["ownerReferences"] = [refer_to(stage.admin.get(converted))]
    stage.create(path("deployments", namespace=stage.create_namespace()), workload)
    assert stage.control or stage.eventually(
        lambda: stage.send("DELETE", top, dryRun="All").outcome == "DryRun", within=30
    )

    with socket.socket() as closed:  # It is bound and does not listen, so it refuses connections.
        closed.bind(("127.0.0.1", 0))
        client = {"url": f"https://127.0.0.1:{closed.getsockname()[1]}/convert"}
        webhook = {"clientConfig": client, "conversionReviewVersions": ["v1"]}
        conversion = {"strategy": "Webhook", "webhook": webhook}
        stage.admin.patch(definition, {"spec": {"conversion": conversion}})
        stage.afterwards(stage.admin.patch, definition, {"spec": {"conversion": None}})
        assert stage.eventually(lambda: not stage.admin.request("GET", converted).ok)
        stage.assert_denied(stage.send("DELETE", top), harm=stage.is_gone(top))


def _let_countersign_read(stage, url):
    """Waits until it may, because the operator retries a forbidden read only after a minute."""
    _, _, group, _, plural, _ = url.split("/")
    labels = {f"{OURS}/aggregate-to-webhook": "true"}
    role = manifest("ClusterRole", stage.unique_name("reader"), labels=labels)
    role["rules"] = [{"apiGroups": [group], "resources": [plural], "verbs": ["get"]}]
    stage.create(path("clusterroles"), role)
    operator = {"Impersonate-User": OPERATOR}
    assert stage.eventually(lambda: stage.send("GET", url, by=stage.admin, headers=operator).ok)
