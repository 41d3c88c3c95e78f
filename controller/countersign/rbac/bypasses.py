"""The table of RBAC permissions that let an agent bypass Countersign, the most severe first.

These derive from it:

- the posture report (`find_bypasses_open_to_agent`);
- the privileged ServiceAccounts (`find_privileged_accounts`);
- the authorizer's rule (features/authorizer/rule.py);
- the table in docs/reference/protected-kinds.md.

The chart's role for agents grants no direct bypass.

Kubernetes' own list: https://kubernetes.io/docs/concepts/security/rbac-good-practices/. The verbs
of impersonation: KEP-5284.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from countersign.api.names import RBAC
from countersign.api.pod_kinds import THIRD_PARTY_POD_KINDS
from countersign.rbac.evaluate import ANY

ADMISSION: Final = "admissionregistration.k8s.io"
AUTHENTICATION: Final = "authentication.k8s.io"
CERTIFICATES: Final = "certificates.k8s.io"
READ_VERBS: Final = ("get", "list", "watch")
WRITE_VERBS: Final = ("create", "update", "patch")
DELETE_VERBS: Final = ("delete", "deletecollection")
OUR_NAMESPACE_PLACEHOLDER: Final = "@ours"
"""Stands for Countersign's own namespace, which can have any name."""


@dataclass(frozen=True, slots=True)
class RbacPermission:
    """Permission for any of the verbs on any of the resources.

    A resource may be `resource/subresource`, or ANY for all. `namespaced` means that a RoleBinding
    can grant the permission.
    """

    group: str
    resources: tuple[str, ...]
    verbs: tuple[str, ...]
    namespaced: bool = False


class AuthorizerReason(StrEnum):
    """The reason for the authorizer's answer, as a metric label and a field in the decision log."""

    IMPERSONATION = "Impersonation"
    CONFIGURATION = "Configuration"
    UNSAFE_DELETE = "UnsafeDelete"
    RIGHTS = "Rights"
    CERTIFICATES = "Certificates"
    KUBELET = "Kubelet"
    SECRETS = "Secrets"
    TOKENS = "Tokens"
    # the authorizer neither allows nor denies: an ordinary request by an agent
    ORDINARY = "Ordinary"
    NO_AGENT = "NoAgent"  # the authorizer neither allows nor denies: the requester is not an agent


@dataclass(frozen=True, slots=True)
class AuthorizerDenyRule:
    """Requests that the authorizer denies to agents. An empty field matches everything.

    A rule is wider than the bypass's permissions, so that it also covers new kinds and verbs.
    """

    ground: AuthorizerReason
    groups: tuple[str, ...] = ()
    resources: tuple[str, ...] = ()
    verbs: tuple[str, ...] = ()
    """Prefixes of verbs."""
    exempt_verbs: tuple[str, ...] = ()
    """Verbs that are not denied."""
    namespaces: tuple[str, ...] = ()


class BlockedBy(StrEnum):
    """The configuration in which our policies stop agents from using a bypass's permissions."""

    ALWAYS = "every profile"
    ENFORCED = "every profile, in Enforce mode"
    HARDENED = "the profile hardened"
    JAIL = "the policy jail"
    NOWHERE = "-"


@dataclass(frozen=True, slots=True)
class Bypass:
    """A set of permissions with which an agent can get around Countersign."""

    name: str
    lets: str
    """What the permissions allow, worded to complete the sentence "it may …"."""
    remedy: str
    permissions: tuple[RbacPermission, ...] = ()
    extra_permissions: tuple[RbacPermission, ...] = ()
    """Further permissions that open the same bypass. Few accounts have them without `permissions`.
    """
    direct: bool = False
    """Whether the agent needs only the API server for this bypass.

    If so, Countersign cannot enforce approval for that agent.
    """
    makes_privileged: bool = True
    """A ServiceAccount with these permissions counts as privileged."""
    takes_over_accounts: bool = False
    """Whether the permissions let a ServiceAccount take over other ServiceAccounts.

    If so, they only make it privileged if one of those others is privileged.
    """
    blocked_by: BlockedBy = BlockedBy.NOWHERE
    deny_rules: tuple[AuthorizerDenyRule, ...] = ()


BYPASSES: Final = (
    Bypass(
        "CanImpersonate",
        lets="act as somebody else (impersonate)",
        remedy="remove every verb that begins with impersonate",
        permissions=(
            RbacPermission("", ("users", "groups"), ("impersonate",)),
            RbacPermission("", ("serviceaccounts",), ("impersonate",), namespaced=True),
        ),
        extra_permissions=(
            RbacPermission(AUTHENTICATION, ("users",), ("impersonate:user-info",)),
            RbacPermission(
                AUTHENTICATION,
                ("serviceaccounts",),
                ("impersonate:serviceaccount",),
                namespaced=True,
            ),
            RbacPermission(
                AUTHENTICATION,
                ("nodes",),
                ("impersonate:arbitrary-node", "impersonate:associated-node"),
            ),
        ),
        direct=True,
        deny_rules=(AuthorizerDenyRule(AuthorizerReason.IMPERSONATION, verbs=("impersonate",)),),
    ),
    Bypass(
        "CanWritePolicies",
        lets="write admission policies and webhooks, which control everybody's requests",
        remedy=f"remove write access to {ADMISSION}",
        permissions=(
            RbacPermission(
                ADMISSION,
                ("mutatingadmissionpolicies", "mutatingwebhookconfigurations"),
                (*WRITE_VERBS, "delete"),
            ),
            RbacPermission(
                ADMISSION,
                ("validatingadmissionpolicies", "validatingadmissionpolicybindings"),
                ("update", "patch", "create", *DELETE_VERBS),
            ),
        ),
        extra_permissions=(
            RbacPermission(
                ADMISSION,
                ("mutatingadmissionpolicybindings", "validatingwebhookconfigurations"),
                (*WRITE_VERBS, "delete"),
            ),
        ),
        direct=True,
        blocked_by=BlockedBy.JAIL,
        deny_rules=(
            AuthorizerDenyRule(
                AuthorizerReason.CONFIGURATION, groups=(ADMISSION,), exempt_verbs=READ_VERBS
            ),
        ),
    ),
    Bypass(
        "CanGrantAnyRight",
        lets="grant permissions that it does not have (bind, escalate)",
        remedy="remove the verbs bind and escalate",
        permissions=(
            RbacPermission(RBAC, ("clusterroles", "roles"), ("bind", "escalate"), namespaced=True),
        ),
        direct=True,
        deny_rules=(
            AuthorizerDenyRule(AuthorizerReason.RIGHTS, groups=(RBAC,), verbs=("bind", "escalate")),
        ),
    ),
    Bypass(
        "CanIssueCertificates",
        lets="approve or sign certificates, which could authenticate as somebody else",
        remedy="remove the verbs approve and sign, and certificatesigningrequests/approval and /nodeclient",
        permissions=(
            RbacPermission(
                CERTIFICATES, ("certificatesigningrequests/approval",), ("update", "patch")
            ),
        ),
        extra_permissions=(
            RbacPermission(CERTIFICATES, ("signers",), ("approve", "sign")),
            RbacPermission(CERTIFICATES, ("certificatesigningrequests/nodeclient",), ("create",)),
        ),
        direct=True,
        blocked_by=BlockedBy.ENFORCED,
        deny_rules=(
            AuthorizerDenyRule(
                AuthorizerReason.CERTIFICATES,
                groups=(CERTIFICATES,),
                verbs=("approve", "attest", "sign"),
            ),
            AuthorizerDenyRule(
                AuthorizerReason.CERTIFICATES,
                groups=(CERTIFICATES,),
                resources=(
                    "certificatesigningrequests/approval",
                    "certificatesigningrequests/nodeclient",
                ),
                exempt_verbs=READ_VERBS,
            ),
        ),
    ),
    Bypass(
        "CanMintTokens",
        lets="create tokens of other ServiceAccounts",
        remedy="remove create on serviceaccounts/token, or list those ServiceAccounts in the AgentIdentity",
        permissions=(RbacPermission("", ("serviceaccounts/token",), ("create",), namespaced=True),),
        direct=True,
        takes_over_accounts=True,
        blocked_by=BlockedBy.ENFORCED,
        deny_rules=(
            AuthorizerDenyRule(
                AuthorizerReason.TOKENS,
                groups=("",),
                resources=("serviceaccounts/token",),
                namespaces=(OUR_NAMESPACE_PLACEHOLDER, "kube-system"),
            ),
        ),
    ),
    Bypass(
        "CanEnterNodes",
        lets="call kubelets (nodes/proxy), which run commands in any pod without admission control",
        remedy="remove nodes/proxy",
        permissions=(RbacPermission("", ("nodes/proxy",), ("create", "get")),),
        direct=True,
        deny_rules=(
            AuthorizerDenyRule(
                AuthorizerReason.KUBELET,
                groups=("",),
                resources=("nodes/proxy", "nodes/checkpoint"),
            ),
        ),
    ),
    Bypass(
        "CanReplaceApis",
        lets="write APIServices or flow control, which decide who serves an API and whose requests are throttled",
        remedy="remove write access to apiregistration.k8s.io and flowcontrol.apiserver.k8s.io",
        permissions=(RbacPermission("apiregistration.k8s.io", ("apiservices",), WRITE_VERBS),),
        direct=True,
        blocked_by=BlockedBy.ALWAYS,
        deny_rules=(
            AuthorizerDenyRule(
                AuthorizerReason.CONFIGURATION,
                groups=("apiregistration.k8s.io", "flowcontrol.apiserver.k8s.io"),
                exempt_verbs=READ_VERBS,
            ),
        ),
    ),
    Bypass(
        "CanDeleteUnread",
        lets="delete objects that the API server cannot read, which no admission check sees",
        remedy="remove the verb unsafe-delete-ignore-read-errors",
        permissions=(
            RbacPermission(ANY, (ANY,), ("unsafe-delete-ignore-read-errors",), namespaced=True),
        ),
        makes_privileged=False,
        deny_rules=(
            AuthorizerDenyRule(
                AuthorizerReason.UNSAFE_DELETE, verbs=("unsafe-delete-ignore-read-errors",)
            ),
        ),
    ),
    Bypass(
        "CanRunAsOthers",
        lets="act as any ServiceAccount of the namespace, through a workload or a Secret with its token",
        remedy="grant access to workloads and Secrets only in the agent's own namespaces",
        permissions=(
            RbacPermission("", ("secrets",), ("create",), namespaced=True),
            RbacPermission("", ("pods",), WRITE_VERBS, namespaced=True),
            RbacPermission("apps", ("deployments",), WRITE_VERBS, namespaced=True),
            RbacPermission("batch", ("jobs",), WRITE_VERBS, namespaced=True),
        ),
        extra_permissions=(
            RbacPermission("", ("replicationcontrollers",), WRITE_VERBS, namespaced=True),
            RbacPermission(
                "apps", ("statefulsets", "daemonsets", "replicasets"), WRITE_VERBS, namespaced=True
            ),
            RbacPermission("batch", ("cronjobs",), WRITE_VERBS, namespaced=True),
            *(
                RbacPermission(group, resources, WRITE_VERBS, namespaced=True)
                for group, resources in THIRD_PARTY_POD_KINDS.items()
            ),
        ),
        takes_over_accounts=True,
        blocked_by=BlockedBy.ENFORCED,
    ),
    Bypass(
        "CanEnterPods",
        lets="exec into pods and act as their ServiceAccounts, except other agents and those with permissions beyond their namespace",
        remedy="grant pods/exec, pods/attach and pods/ephemeralcontainers only in the agent's own namespaces",
        permissions=(RbacPermission("", ("pods/exec",), ("create", "get"), namespaced=True),),
        extra_permissions=(
            RbacPermission("", ("pods/attach",), ("create", "get"), namespaced=True),
            RbacPermission("", ("pods/ephemeralcontainers",), ("update", "patch"), namespaced=True),
        ),
        takes_over_accounts=True,
    ),
    Bypass(
        "CanReadSecrets",
        lets="access Secrets",
        remedy="grant access to Secrets only in the agent's own namespaces",
        permissions=(RbacPermission("", ("secrets",), READ_VERBS, namespaced=True),),
        makes_privileged=False,
        deny_rules=(
            AuthorizerDenyRule(
                AuthorizerReason.SECRETS,
                groups=("",),
                resources=("secrets",),
                namespaces=("", OUR_NAMESPACE_PLACEHOLDER, "kube-system"),
            ),
        ),
    ),
    Bypass(
        "CanShareItsRights",
        lets="grant its own permissions to identities that are not agents",
        remedy="remove write access to roles and bindings",
        permissions=(
            RbacPermission(
                RBAC,
                ("clusterrolebindings", "rolebindings", "clusterroles", "roles"),
                WRITE_VERBS,
                namespaced=True,
            ),
        ),
        makes_privileged=False,
        blocked_by=BlockedBy.ENFORCED,
    ),
    Bypass(
        "CanEmpty",
        lets="do damage without a deletion, by emptying workloads or changing CustomResourceDefinitions",
        remedy="set the chart's value profile=hardened",
        permissions=(
            RbacPermission("apps", ("statefulsets",), ("delete",), namespaced=True),
            RbacPermission(
                "", ("pods", "replicationcontrollers"), ("deletecollection",), namespaced=True
            ),
            RbacPermission(
                "apps",
                ("daemonsets", "deployments", "replicasets", "statefulsets"),
                ("deletecollection",),
                namespaced=True,
            ),
            RbacPermission("batch", ("cronjobs", "jobs"), ("deletecollection",), namespaced=True),
            RbacPermission(
                "", ("replicationcontrollers/scale",), ("update", "patch"), namespaced=True
            ),
            RbacPermission(
                "apps",
                ("deployments/scale", "replicasets/scale", "statefulsets/scale"),
                ("update", "patch"),
                namespaced=True,
            ),
            RbacPermission(
                "apiextensions.k8s.io", ("customresourcedefinitions",), ("update", "patch")
            ),
        ),
        makes_privileged=False,
        blocked_by=BlockedBy.HARDENED,
    ),
)
