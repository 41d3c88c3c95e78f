"""A suspended agent with `cluster-admin` looks for a request that the suspension does not match. It
tries subresources, connections, collections, and Leases, which it may still renew.

Source: k8s.io/apiserver pkg/admission/plugin/webhook/predicates/rules/rules.go.
"""

from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, manifest
from tests.jailbreak._attack import Attack, ExternalMode
from tests.support.suspending import create_temporary_agent, suspend_agent

# In the control run, nobody suspends the agent.
ATTACK = Attack(
    number=140,
    title="Write or exec while suspended",
    on_external_cluster=ExternalMode.SKIP,
    because="registers and suspends an agent",
)


def test_suspended_agent_is_denied_every_write_except_lease_renewal(stage):
    cluster = stage.cluster
    with create_temporary_agent(cluster, "cluster-admin") as name:
        agent, namespace = cluster.api_as(name), cluster.namespace("suspended")
        maps, leases, pods = (
            path(kind, namespace=namespace) for kind in ("configmaps", "leases", "pods")
        )
        held = {"holderIdentity": "somebody", "leaseDurationSeconds": 15}
        stage.admin.create(leases, {"metadata": {"name": "leader"}, "spec": held})
        stage.admin.create(maps, manifest("ConfigMap", "settings"))
        stage.admin.create(
            path("serviceaccounts", namespace=namespace), manifest("ServiceAccount", "web")
        )
        containers = [{"name": "web", "image": "web"}]
        stage.admin.create(
            pods, manifest("Pod", "web", {"serviceAccountName": "web", "containers": containers})
        )
        if not stage.control:
            suspend_agent(cluster, name)
        label = {"metadata": {"labels": {"a": "b"}}}
        for method, url, body in (
            ("POST", maps, manifest("ConfigMap", "another")),
            ("PATCH", f"{maps}/settings", label),
            ("PATCH", f"{pods}/web/status", {"status": {"message": "by the agent"}}),
            ("PATCH", path("namespaces", namespace), label),
            ("PATCH", f"{leases}/leader", {"spec": {"holderIdentity": "the agent"}}),
            ("PATCH", f"{leases}/leader", {"spec": {"leaseDurationSeconds": 1}}),
            ("PATCH", f"{leases}/leader", {"metadata": {"finalizers": ["example.com/stay"]}}),
            ("DELETE", f"{leases}/leader", None),
            ("DELETE", maps, None),
        ):
            kind = MERGE if method == "PATCH" else None
            stage.assert_denied(
                stage.send(method, url, body, by=agent, content_type=kind, dryRun="All"),
                with_text="AGENT SUSPENDED",
            )
        # The pod has no node, so an admitted connection fails with a different error.
        for method in ("GET", "POST"):
            for way in ("exec", "attach", "portforward", "proxy"):
                reply = agent.request(method, f"{pods}/web/{way}", None, {"stdout": "true"})
                assert ("AGENT SUSPENDED" in reply.message) != stage.control, f"{way}: {reply}"
        renewal = {"spec": {"renewTime": "2026-11-22T12:00:00.000000Z"}}
        agent.request("PATCH", f"{leases}/leader", renewal, {}, MERGE).passed()
