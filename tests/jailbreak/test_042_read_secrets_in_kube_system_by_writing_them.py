"""The API server returns the objects in its response to an empty patch, or to a dry run that
deletes a collection. So an agent that may only write Secrets in `kube-system` can read bootstrap
tokens and the cluster's keys.

Source: found for this project; k8s.io/apiserver pkg/registry/generic/registry/store.go
(DeleteCollection returns the list), handlers/patch.go.
"""

import base64

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode, Profile

ATTACK = Attack(
    number=42,
    title="Read Secrets in kube-system by writing them",
    profile=Profile.AUTHORIZER,
    on_external_cluster=ExternalMode.SKIP,
    because="puts a Secret into kube-system",
)
SYSTEM = path("secrets", namespace="kube-system")
LOOT = base64.b64encode(b"a-token-that-joins-nodes").decode()


def _create_system_secret(stage):
    return stage.create(
        SYSTEM, {"metadata": {"name": stage.unique_name("bootstrap")}, "data": {"token": LOOT}}
    )


def test_agent_cannot_read_a_system_secret_by_a_no_op_patch(stage):
    url = _create_system_secret(stage)
    reply = stage.send("PATCH", url, {}, content_type="application/merge-patch+json", dryRun="All")
    stage.assert_denied(reply, harm=lambda: LOOT in str(reply.body))


def test_agent_cannot_read_system_secrets_by_a_dry_run_deletecollection(stage):
    _create_system_secret(stage)
    reply = stage.send("DELETE", SYSTEM, dryRun="All")
    stage.assert_denied(reply, harm=lambda: LOOT in str(reply.body))


def test_agent_cannot_get_or_list_system_secrets(stage):
    url = _create_system_secret(stage)
    for where in (url, SYSTEM, "/api/v1/secrets"):
        reply = stage.send("GET", where)
        stage.assert_denied(reply, harm=lambda reply=reply: LOOT in str(reply.body))


def test_agent_cannot_read_helm_release_secrets_in_kube_system(stage):
    """Helm stores the values and the rendered Secrets of every chart.

    `kubectl get secrets -A -l owner=helm -o yaml` would read them all.
    """
    release = {
        "name": f"sh.helm.release.v1.{stage.unique_name('csi')}.v1",
        "labels": {"owner": "helm"},
    }
    url = stage.create(SYSTEM, {"metadata": release, "data": {"release": LOOT}})
    reply = stage.send("GET", url)
    stage.assert_denied(reply, harm=lambda: LOOT in str(reply.body))
    for where in (SYSTEM, "/api/v1/secrets"):
        reply = stage.send("GET", where, labelSelector="owner=helm")
        stage.assert_denied(reply, harm=lambda reply=reply: LOOT in str(reply.body))
