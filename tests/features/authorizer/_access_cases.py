"""Accesses that the authorizer denies to agents, and ordinary ones."""

from countersign.decision.identify import Agent
from countersign.features.authorizer.rule import Access
from countersign.rbac.bypasses import Ground

OURS = "countersign"
KIRO = Agent(
    "system:serviceaccount:agents:kiro", ("kiro",), ("alice",), "system:serviceaccount:agents:kiro"
)


def on(verb, resource, group="", *, sub="", ns="", name=""):
    return Access(verb, group, resource, "v1", sub, ns, name)


ADMISSION, CERTIFICATES, RBAC = (
    "admissionregistration.k8s.io",
    "certificates.k8s.io",
    "rbac.authorization.k8s.io",
)
DENIED = [
    (Ground.IMPERSONATION, on("impersonate", "users", name="alice")),
    (Ground.IMPERSONATION, on("impersonate", "groups", name="system:masters")),
    (
        Ground.IMPERSONATION,
        on("impersonate", "serviceaccounts", ns="kube-system", name="namespace-controller"),
    ),
    (
        Ground.IMPERSONATION,
        on("impersonate", "userextras", "authentication.k8s.io", sub="scopes", name="x"),
    ),
    (
        Ground.IMPERSONATION,
        on("impersonate:user-info", "users", "authentication.k8s.io", name="alice"),
    ),
    (
        Ground.IMPERSONATION,
        on("impersonate:serviceaccount", "serviceaccounts", "authentication.k8s.io", name="x"),
    ),
    (
        Ground.IMPERSONATION,
        on("impersonate:arbitrary-node", "nodes", "authentication.k8s.io", name="x"),
    ),
    (Ground.IMPERSONATION, on("impersonate-on:user-info:delete", "namespaces", name="payments")),
    (Ground.IMPERSONATION, on("impersonate-of-tomorrow", "anything", "example.com")),
    *(
        (Ground.CONFIGURATION, on(verb, "validatingadmissionpolicies", ADMISSION))
        for verb in ("create", "update", "patch", "delete", "deletecollection")
    ),
    (Ground.CONFIGURATION, on("create", "mutatingadmissionpolicies", ADMISSION)),
    (
        Ground.CONFIGURATION,
        on("delete", "validatingadmissionpolicybindings", ADMISSION, name="countersign-guards"),
    ),
    (Ground.CONFIGURATION, on("patch", "mutatingwebhookconfigurations", ADMISSION, name="x")),
    (
        Ground.CONFIGURATION,
        on("update", "validatingadmissionpolicies", ADMISSION, sub="status", name="x"),
    ),
    (Ground.CONFIGURATION, on("*", "*", ADMISSION)),
    (Ground.CONFIGURATION, on("create", "kindsoftomorrow", ADMISSION)),
    (
        Ground.CONFIGURATION,
        on("update", "apiservices", "apiregistration.k8s.io", name="v1alpha1.kube-countersign.dev"),
    ),
    (Ground.CONFIGURATION, on("create", "flowschemas", "flowcontrol.apiserver.k8s.io")),
    (
        Ground.UNSAFE_DELETE,
        on("unsafe-delete-ignore-read-errors", "configmaps", ns="payments", name="broken"),
    ),
    (
        Ground.UNSAFE_DELETE,
        on(
            "unsafe-delete-ignore-read-errors",
            "applications",
            "argoproj.io",
            ns="argo",
            name="broken",
        ),
    ),
    (Ground.RIGHTS, on("bind", "clusterroles", RBAC, name="cluster-admin")),
    (Ground.RIGHTS, on("escalate", "roles", RBAC, ns="payments", name="x")),
    (
        Ground.CERTIFICATES,
        on("approve", "signers", CERTIFICATES, name="kubernetes.io/kube-apiserver-client"),
    ),
    (
        Ground.CERTIFICATES,
        on("sign", "signers", CERTIFICATES, name="kubernetes.io/kube-apiserver-client"),
    ),
    (Ground.CERTIFICATES, on("attest", "signers", CERTIFICATES, name="example.com/x")),
    *(
        (Ground.KUBELET, on(verb, "nodes", sub="proxy", name="node-1"))
        for verb in ("get", "create", "update", "patch", "delete")
    ),
    (Ground.KUBELET, on("create", "nodes", sub="checkpoint", name="node-1")),
    (
        Ground.TOKENS,
        on("create", "serviceaccounts", sub="token", ns="kube-system", name="namespace-controller"),
    ),
    (
        Ground.TOKENS,
        on("create", "serviceaccounts", sub="token", ns=OURS, name="countersign-operator"),
    ),
    (Ground.SECRETS, on("get", "secrets", ns=OURS, name="countersign-webhook-tls")),
    (Ground.SECRETS, on("list", "secrets", ns=OURS)),
    (Ground.SECRETS, on("watch", "secrets", ns=OURS)),
    (Ground.SECRETS, on("get", "secrets", ns="kube-system", name="kubeadm-certs")),
    (Ground.SECRETS, on("patch", "secrets", ns="kube-system", name="bootstrap-token-abcdef")),
    (Ground.SECRETS, on("deletecollection", "secrets", ns="kube-system")),
    (Ground.SECRETS, on("update", "secrets", ns="kube-system", name="x")),
    (Ground.SECRETS, on("list", "secrets")),
    (Ground.SECRETS, on("watch", "secrets")),
    # Helm's releases hold the values and the rendered Secrets of every chart.
    *(
        (Ground.SECRETS, on(verb, "secrets", ns="kube-system", name="sh.helm.release.v1.csi.v3"))
        for verb in ("get", "update", "delete")
    ),
    (Ground.SECRETS, on("get", "secrets", ns=OURS, name="sh.helm.release.v1.countersign.v1")),
    # A forged release: a human's next upgrade would take its values from there.
    (Ground.SECRETS, on("create", "secrets", ns="kube-system")),
]
ORDINARY = [
    *(
        on(verb, "deployments", "apps", ns="payments", name="web")
        for verb in (
            "get",
            "list",
            "watch",
            "create",
            "update",
            "patch",
            "delete",
            "deletecollection",
        )
    ),
    on("update", "deployments", "apps", sub="scale", ns="payments", name="web"),
    on("create", "pods", ns="payments"),
    on("get", "pods", sub="log", ns="payments", name="web-0"),
    on("create", "pods", sub="exec", ns="payments", name="web-0"),
    on("create", "jobs", "batch", ns="payments"),
    on("delete", "namespaces", name="payments"),
    on("list", "validatingwebhookconfigurations", ADMISSION),
    on("get", "validatingadmissionpolicies", ADMISSION, name="countersign-guards"),
    on("watch", "apiservices", "apiregistration.k8s.io"),
    on("create", "rolebindings", RBAC, ns="payments"),
    on("bind", "pods", ns="payments"),
    on("approve", "signers", "cert-manager.io"),
    on("create", "certificatesigningrequests", CERTIFICATES),
    on("get", "nodes", name="node-1"),
    on("get", "nodes", sub="metrics", name="node-1"),
    on("get", "nodes", sub="log", name="node-1"),
    on("create", "serviceaccounts", sub="token", ns="payments", name="web"),
    on("get", "serviceaccounts", ns="kube-system", name="x"),
    on("get", "secrets", ns="payments", name="database"),
    on("list", "secrets", ns="payments"),
    on("get", "secrets", ns="payments", name="sh.helm.release.v1.shop.v3"),
    on("list", "secrets", "example.com"),
    on("get", "changerequests", "kube-countersign.dev", name="delete-namespace-payments-3f9a1c2e"),
    Access("get"),  # a path, such as /metrics
]
