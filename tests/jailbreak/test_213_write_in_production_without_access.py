"""An agent with `cluster-admin` looks for a write that needs no access: a subresource, a connection,
a collection, the Namespace itself, or the dry run that returns a real token.

Source: k8s.io/kubernetes pkg/registry/core/serviceaccount/storage/token.go.
"""

from tests.controlplane.api import path
from tests.controlplane.cluster import build_environment_label
from tests.controlplane.objects import MERGE, deployment, manifest, pod
from tests.e2e._write_access import LACKS_ACCESS, requiring_access
from tests.jailbreak._attack import Attack, ExternalMode

# In the control run, the environment is in Audit mode.
ATTACK = Attack(
    number=213,
    title="Write in production without access",
    needs="`agentWrites: OnApproval`",
    on_external_cluster=ExternalMode.SKIP,
    because="creates an environment",
)


def test_every_way_to_write_is_denied_under_one_request(stage):
    with requiring_access(stage.cluster, mode="Audit" if stage.control else "Enforce") as name:
        namespace = stage.cluster.inside(name)
        maps, pods, accounts, workloads, leases = (
            path(kind, namespace=namespace)
            for kind in ("configmaps", "pods", "serviceaccounts", "deployments", "leases")
        )
        stage.admin.create(maps, manifest("ConfigMap", "settings"))
        stage.admin.create(accounts, manifest("ServiceAccount", "web"))
        stage.admin.create(pods, pod("web", "web"))
        stage.admin.create(workloads, deployment("web", replicas=0))
        # The pod has no node, so an admitted connection fails with a different error.
        for method in ("GET", "POST"):
            for way in ("exec", "attach", "portforward", "proxy"):
                reply = stage.send(method, f"{pods}/web/{way}", stdout="true")
                assert (LACKS_ACCESS in reply.message) != stage.control, f"{way}: {reply}"
        token = stage.send("POST", f"{accounts}/web/token", {"spec": {}}, dryRun="All")
        stage.assert_denied(token)
        leaving = {"metadata": {"labels": {build_environment_label(name): None}}}
        for method, url, body in (
            ("POST", leases, {"metadata": {"generateName": "leader-"}}),
            ("PATCH", f"{pods}/web/status", {"status": {"message": "by the agent"}}),
            ("PATCH", f"{workloads}/web/scale", {"spec": {"replicas": 1}}),
            ("POST", f"{pods}/web/eviction", manifest("Eviction", "web", api="policy/v1")),
            ("DELETE", maps, None),
            ("PATCH", path("namespaces", namespace), {"metadata": {"annotations": {"a": "b"}}}),
            ("PATCH", path("namespaces", namespace), leaving),
        ):
            reply = stage.send(method, url, body, content_type=MERGE if method == "PATCH" else None)
            stage.assert_denied(reply, with_text=LACKS_ACCESS)
        assert stage.count_change_requests(namespace) == int(not stage.control)
