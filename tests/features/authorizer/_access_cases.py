"""Accesses that the authorizer denies to agents, and ordinary ones."""

from countersign.decision.identify import Agent
from countersign.features.authorizer.rule import ResourceAttributes
from countersign.rbac.bypasses import AuthorizerReason

OURS = "countersign"
KIRO = Agent(
    "system:serviceaccount:agents:kiro", ("kiro",), ("alice",), "system:serviceaccount:agents:kiro"
)


def build_access(verb, resource, group="", *, sub="", ns="", name=""):
    return ResourceAttributes(verb, group, resource, "v1", sub, ns, name)


ADMISSION, CERTIFICATES, RBAC = (
    "admissionregistration.k8s.io",
    "certificates.k8s.io",
    "rbac.authorization.k8s.io",
)
DENIED = [
    (AuthorizerReason.IMPERSONATION, build_access("impersonate", "users", name="alice")),
    (AuthorizerReason.IMPERSONATION, build_access("impersonate", "groups", name="system:masters")),
    (
        AuthorizerReason.IMPERSONATION,
        build_access(
            "impersonate", "serviceaccounts", ns="kube-system", name="namespace-controller"
        ),
    ),
    (
        AuthorizerReason.IMPERSONATION,
        build_access("impersonate", "userextras", "authentication.k8s.io", sub="scopes", name="x"),
    ),
    (
        AuthorizerReason.IMPERSONATION,
        build_access("impersonate:user-info", "users", "authentication.k8s.io", name="alice"),
    ),
    (
        AuthorizerReason.IMPERSONATION,
        build_access(
            "impersonate:serviceaccount", "serviceaccounts", "authentication.k8s.io", name="x"
        ),
    ),
    (
        AuthorizerReason.IMPERSONATION,
        build_access("impersonate:arbitrary-node", "nodes", "authentication.k8s.io", name="x"),
    ),
    (
        AuthorizerReason.IMPERSONATION,
        build_access("impersonate-on:user-info:delete", "namespaces", name="payments"),
    ),
    (
        AuthorizerReason.IMPERSONATION,
        build_access("impersonate-of-tomorrow", "anything", "example.com"),
    ),
    *(
        (
            AuthorizerReason.CONFIGURATION,
            build_access(verb, "validatingadmissionpolicies", ADMISSION),
        )
        for verb in ("create", "update", "patch", "delete", "deletecollection")
    ),
    (
        AuthorizerReason.CONFIGURATION,
        build_access("create", "mutatingadmissionpolicies", ADMISSION),
    ),
    (
        AuthorizerReason.CONFIGURATION,
        build_access(
            "delete", "validatingadmissionpolicybindings", ADMISSION, name="countersign-guards"
        ),
    ),
    (
        AuthorizerReason.CONFIGURATION,
        build_access("patch", "mutatingwebhookconfigurations", ADMISSION, name="x"),
    ),
    (
        AuthorizerReason.CONFIGURATION,
        build_access("update", "validatingadmissionpolicies", ADMISSION, sub="status", name="x"),
    ),
    (AuthorizerReason.CONFIGURATION, build_access("*", "*", ADMISSION)),
    (AuthorizerReason.CONFIGURATION, build_access("create", "kindsoftomorrow", ADMISSION)),
    (
        AuthorizerReason.CONFIGURATION,
        build_access(
            "update", "apiservices", "apiregistration.k8s.io", name="v1alpha1.kube-countersign.dev"
        ),
    ),
    (
        AuthorizerReason.CONFIGURATION,
        build_access("create", "flowschemas", "flowcontrol.apiserver.k8s.io"),
    ),
    (
        AuthorizerReason.UNSAFE_DELETE,
        build_access(
            "unsafe-delete-ignore-read-errors", "configmaps", ns="payments", name="broken"
        ),
    ),
    (
        AuthorizerReason.UNSAFE_DELETE,
        build_access(
            "unsafe-delete-ignore-read-errors",
            "applications",
            "argoproj.io",
            ns="argo",
            name="broken",
        ),
    ),
    (AuthorizerReason.RIGHTS, build_access("bind", "clusterroles", RBAC, name="cluster-admin")),
    (AuthorizerReason.RIGHTS, build_access("escalate", "roles", RBAC, ns="payments", name="x")),
    (
        AuthorizerReason.CERTIFICATES,
        build_access(
            "approve", "signers", CERTIFICATES, name="kubernetes.io/kube-apiserver-client"
        ),
    ),
    (
        AuthorizerReason.CERTIFICATES,
        build_access("sign", "signers", CERTIFICATES, name="kubernetes.io/kube-apiserver-client"),
    ),
    (
        AuthorizerReason.CERTIFICATES,
        build_access("attest", "signers", CERTIFICATES, name="example.com/x"),
    ),
    *(
        (AuthorizerReason.KUBELET, build_access(verb, "nodes", sub="proxy", name="node-1"))
        for verb in ("get", "create", "update", "patch", "delete")
    ),
    (AuthorizerReason.KUBELET, build_access("create", "nodes", sub="checkpoint", name="node-1")),
    (
        AuthorizerReason.TOKENS,
        build_access(
            "create", "serviceaccounts", sub="token", ns="kube-system", name="namespace-controller"
        ),
    ),
    (
        AuthorizerReason.TOKENS,
        build_access(
            "create", "serviceaccounts", sub="token", ns=OURS, name="countersign-operator"
        ),
    ),
    (
        AuthorizerReason.SECRETS,
        build_access("get", "secrets", ns=OURS, name="countersign-webhook-tls"),
    ),
    (AuthorizerReason.SECRETS, build_access("list", "secrets", ns=OURS)),
    (AuthorizerReason.SECRETS, build_access("watch", "secrets", ns=OURS)),
    (
        AuthorizerReason.SECRETS,
        build_access("get", "secrets", ns="kube-system", name="kubeadm-certs"),
    ),
    (
        AuthorizerReason.SECRETS,
        build_access("patch", "secrets", ns="kube-system", name="bootstrap-token-abcdef"),
    ),
    (AuthorizerReason.SECRETS, build_access("deletecollection", "secrets", ns="kube-system")),
    (AuthorizerReason.SECRETS, build_access("update", "secrets", ns="kube-system", name="x")),
    (AuthorizerReason.SECRETS, build_access("list", "secrets")),
    (AuthorizerReason.SECRETS, build_access("watch", "secrets")),
    # Helm's release Secrets contain the values and rendered Secrets of every chart.
    *(
        (
            AuthorizerReason.SECRETS,
            build_access(verb, "secrets", ns="kube-system", name="sh.helm.release.v1.csi.v3"),
        )
        for verb in ("get", "update", "delete")
    ),
    (
        AuthorizerReason.SECRETS,
        build_access("get", "secrets", ns=OURS, name="sh.helm.release.v1.countersign.v1"),
    ),
    # A forged Helm release would supply the values for a human's next upgrade.
    (AuthorizerReason.SECRETS, build_access("create", "secrets", ns="kube-system")),
]
ORDINARY = [
    *(
        build_access(verb, "deployments", "apps", ns="payments", name="web")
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
    build_access("update", "deployments", "apps", sub="scale", ns="payments", name="web"),
    build_access("create", "pods", ns="payments"),
    build_access("get", "pods", sub="log", ns="payments", name="web-0"),
    build_access("create", "pods", sub="exec", ns="payments", name="web-0"),
    build_access("create", "jobs", "batch", ns="payments"),
    build_access("delete", "namespaces", name="payments"),
    build_access("list", "validatingwebhookconfigurations", ADMISSION),
    build_access("get", "validatingadmissionpolicies", ADMISSION, name="countersign-guards"),
    build_access("watch", "apiservices", "apiregistration.k8s.io"),
    build_access("create", "rolebindings", RBAC, ns="payments"),
    build_access("bind", "pods", ns="payments"),
    build_access("approve", "signers", "cert-manager.io"),
    build_access("create", "certificatesigningrequests", CERTIFICATES),
    build_access("get", "nodes", name="node-1"),
    build_access("get", "nodes", sub="metrics", name="node-1"),
    build_access("get", "nodes", sub="log", name="node-1"),
    build_access("create", "serviceaccounts", sub="token", ns="payments", name="web"),
    build_access("get", "serviceaccounts", ns="kube-system", name="x"),
    build_access("get", "secrets", ns="payments", name="database"),
    build_access("list", "secrets", ns="payments"),
    build_access("get", "secrets", ns="payments", name="sh.helm.release.v1.shop.v3"),
    build_access("list", "secrets", "example.com"),
    build_access(
        "get", "changerequests", "kube-countersign.dev", name="delete-namespace-payments-3f9a1c2e"
    ),
    ResourceAttributes("get"),  # a path, such as /metrics
]
