"""The table of rights that let an agent bypass Countersign, the gravest first.

These derive from it: the posture report (`assess`), the accounts that are stronger than agents
(`strength`), the authorizer's rule (features/authorizer/rule.py), and the table in
docs/guarded.md. The chart's role for agents grants no direct bypass.

Kubernetes' own list: https://kubernetes.io/docs/concepts/security/rbac-good-practices/. The verbs
of impersonation: KEP-5284.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from countersign.api.names import RBAC
from countersign.rbac.evaluate import ANY

ADMISSION: Final = "admissionregistration.k8s.io"
AUTHENTICATION: Final = "authentication.k8s.io"
CERTIFICATES: Final = "certificates.k8s.io"
READS: Final = ("get", "list", "watch")
WRITES: Final = ("create", "update", "patch")
REMOVES: Final = ("delete", "deletecollection")
OURS: Final = "@ours"
"""Stands for Countersign's own namespace, which can have any name."""


@dataclass(frozen=True, slots=True)
class Right:
    """Any of the verbs on any of the resources (`resource/subresource`; ANY: all of them).

    `namespaced`: a RoleBinding can grant it.
    """

    group: str
    resources: tuple[str, ...]
    verbs: tuple[str, ...]
    namespaced: bool = False


class Ground(StrEnum):
    """Why the authorizer answers as it does: a metric label and a field in the log."""

    IMPERSONATION = "Impersonation"
    CONFIGURATION = "Configuration"
    UNSAFE_DELETE = "UnsafeDelete"
    RIGHTS = "Rights"
    CERTIFICATES = "Certificates"
    KUBELET = "Kubelet"
    SECRETS = "Secrets"
    TOKENS = "Tokens"
    ORDINARY = "Ordinary"  # no opinion: an ordinary request by an agent
    NO_AGENT = "NoAgent"  # no opinion: the requester is no agent


@dataclass(frozen=True, slots=True)
class Denied:
    """What the authorizer denies to agents. An empty field matches everything.

    This is wider than the rights, so that it includes new kinds and verbs.
    """

    ground: Ground
    groups: tuple[str, ...] = ()
    resources: tuple[str, ...] = ()
    verbs: tuple[str, ...] = ()
    """Prefixes of verbs."""
    free: tuple[str, ...] = ()
    """Verbs that are not denied."""
    namespaces: tuple[str, ...] = ()


class Refused(StrEnum):
    """Which of our policies refuses agents the use of the rights."""

    ALWAYS = "every profile"
    ENFORCED = "every profile, in Enforce mode"
    HARDENED = "the profile hardened"
    JAIL = "the policy jail"
    NOWHERE = "-"


@dataclass(frozen=True, slots=True)
class Bypass:
    """A way around Countersign."""

    name: str
    lets: str
    """Completes "it may …"."""
    remedy: str
    rights: tuple[Right, ...] = ()
    also: tuple[Right, ...] = ()
    """Further rights for the same bypass. Few accounts have them without `rights`."""
    direct: bool = False
    """The agent needs only the API server for it, so Countersign does not hold this agent."""
    stronger: bool = True
    """An account with these rights is stronger than an agent."""
    leads: bool = False
    """It is stronger only if the rights lead to another stronger account."""
    refused: Refused = Refused.NOWHERE
    denied: tuple[Denied, ...] = ()


BYPASSES: Final = (
    Bypass(
        "CanImpersonate",
        lets="act as somebody else (impersonate)",
        remedy="remove every verb that begins with impersonate",
        rights=(
            Right("", ("users", "groups"), ("impersonate",)),
            Right("", ("serviceaccounts",), ("impersonate",), namespaced=True),
        ),
        also=(
            Right(AUTHENTICATION, ("users",), ("impersonate:user-info",)),
            Right(
                AUTHENTICATION,
                ("serviceaccounts",),
                ("impersonate:serviceaccount",),
                namespaced=True,
            ),
            Right(
                AUTHENTICATION,
                ("nodes",),
                ("impersonate:arbitrary-node", "impersonate:associated-node"),
            ),
        ),
        direct=True,
        denied=(Denied(Ground.IMPERSONATION, verbs=("impersonate",)),),
    ),
    Bypass(
        "CanWritePolicies",
        lets="write admission policies and webhooks, which control everybody's requests",
        remedy=f"remove write access to {ADMISSION}",
        rights=(
            Right(
                ADMISSION,
                ("mutatingadmissionpolicies", "mutatingwebhookconfigurations"),
                (*WRITES, "delete"),
            ),
            Right(
                ADMISSION,
                ("validatingadmissionpolicies", "validatingadmissionpolicybindings"),
                ("update", "patch", "create", *REMOVES),
            ),
        ),
        also=(
            Right(
                ADMISSION,
                ("mutatingadmissionpolicybindings", "validatingwebhookconfigurations"),
                (*WRITES, "delete"),
            ),
        ),
        direct=True,
        refused=Refused.JAIL,
        denied=(Denied(Ground.CONFIGURATION, groups=(ADMISSION,), free=READS),),
    ),
    Bypass(
        "CanGrantAnyRight",
        lets="grant permissions that it does not have (bind, escalate)",
        remedy="remove the verbs bind and escalate",
        rights=(Right(RBAC, ("clusterroles", "roles"), ("bind", "escalate"), namespaced=True),),
        direct=True,
        denied=(Denied(Ground.RIGHTS, groups=(RBAC,), verbs=("bind", "escalate")),),
    ),
    Bypass(
        "CanIssueCertificates",
        lets="approve or sign certificates, which could authenticate as somebody else",
        remedy="remove the verbs approve and sign, and certificatesigningrequests/approval and /nodeclient",
        rights=(
            Right(CERTIFICATES, ("certificatesigningrequests/approval",), ("update", "patch")),
        ),
        also=(
            Right(CERTIFICATES, ("signers",), ("approve", "sign")),
            Right(CERTIFICATES, ("certificatesigningrequests/nodeclient",), ("create",)),
        ),
        direct=True,
        refused=Refused.ENFORCED,
        denied=(
            Denied(
                Ground.CERTIFICATES, groups=(CERTIFICATES,), verbs=("approve", "attest", "sign")
            ),
            Denied(
                Ground.CERTIFICATES,
                groups=(CERTIFICATES,),
                resources=(
                    "certificatesigningrequests/approval",
                    "certificatesigningrequests/nodeclient",
                ),
                free=READS,
            ),
        ),
    ),
    Bypass(
        "CanMintTokens",
        lets="create tokens of other ServiceAccounts",
        remedy="remove create on serviceaccounts/token, or list those ServiceAccounts in the AgentIdentity",
        rights=(Right("", ("serviceaccounts/token",), ("create",), namespaced=True),),
        direct=True,
        leads=True,
        refused=Refused.ENFORCED,
        denied=(
            Denied(
                Ground.TOKENS,
                groups=("",),
                resources=("serviceaccounts/token",),
                namespaces=(OURS, "kube-system"),
            ),
        ),
    ),
    Bypass(
        "CanEnterNodes",
        lets="call kubelets (nodes/proxy), which run commands in any pod without admission control",
        remedy="remove nodes/proxy",
        rights=(Right("", ("nodes/proxy",), ("create", "get")),),
        direct=True,
        denied=(
            Denied(Ground.KUBELET, groups=("",), resources=("nodes/proxy", "nodes/checkpoint")),
        ),
    ),
    Bypass(
        "CanReplaceApis",
        lets="write APIServices or flow control, which decide who serves an API and whose requests are throttled",
        remedy="remove write access to apiregistration.k8s.io and flowcontrol.apiserver.k8s.io",
        rights=(Right("apiregistration.k8s.io", ("apiservices",), WRITES),),
        direct=True,
        refused=Refused.ALWAYS,
        denied=(
            Denied(
                Ground.CONFIGURATION,
                groups=("apiregistration.k8s.io", "flowcontrol.apiserver.k8s.io"),
                free=READS,
            ),
        ),
    ),
    Bypass(
        "CanDeleteUnread",
        lets="delete objects that the API server cannot read, which no admission check sees",
        remedy="remove the verb unsafe-delete-ignore-read-errors",
        rights=(Right(ANY, (ANY,), ("unsafe-delete-ignore-read-errors",), namespaced=True),),
        stronger=False,
        denied=(Denied(Ground.UNSAFE_DELETE, verbs=("unsafe-delete-ignore-read-errors",)),),
    ),
    Bypass(
        "CanRunAsOthers",
        lets="act as any ServiceAccount of the namespace, through a workload or a Secret with its token",
        remedy="grant access to workloads and Secrets only in the agent's own namespaces",
        rights=(
            Right("", ("secrets",), ("create",), namespaced=True),
            Right("", ("pods",), WRITES, namespaced=True),
            Right("apps", ("deployments",), WRITES, namespaced=True),
            Right("batch", ("jobs",), WRITES, namespaced=True),
        ),
        also=(
            Right("", ("replicationcontrollers",), WRITES, namespaced=True),
            Right("apps", ("statefulsets", "daemonsets", "replicasets"), WRITES, namespaced=True),
            Right("batch", ("cronjobs",), WRITES, namespaced=True),
        ),
        leads=True,
        refused=Refused.ENFORCED,
    ),
    Bypass(
        "CanEnterPods",
        lets="exec into pods and act as their ServiceAccounts, except other agents and those with permissions beyond their namespace",
        remedy="grant pods/exec, pods/attach and pods/ephemeralcontainers only in the agent's own namespaces",
        rights=(Right("", ("pods/exec",), ("create", "get"), namespaced=True),),
        also=(
            Right("", ("pods/attach",), ("create", "get"), namespaced=True),
            Right("", ("pods/ephemeralcontainers",), ("update", "patch"), namespaced=True),
        ),
        leads=True,
    ),
    Bypass(
        "CanReadSecrets",
        lets="access Secrets",
        remedy="grant access to Secrets only in the agent's own namespaces",
        rights=(Right("", ("secrets",), READS, namespaced=True),),
        stronger=False,
        denied=(
            Denied(
                Ground.SECRETS,
                groups=("",),
                resources=("secrets",),
                namespaces=("", OURS, "kube-system"),
            ),
        ),
    ),
    Bypass(
        "CanShareItsRights",
        lets="grant its own permissions to identities that are not agents",
        remedy="remove write access to roles and bindings",
        rights=(
            Right(
                RBAC,
                ("clusterrolebindings", "rolebindings", "clusterroles", "roles"),
                WRITES,
                namespaced=True,
            ),
        ),
        stronger=False,
        refused=Refused.ENFORCED,
    ),
    Bypass(
        "CanEmpty",
        lets="do damage without a deletion, by emptying workloads or changing CustomResourceDefinitions",
        remedy="set the chart's value profile=hardened",
        rights=(
            Right("apps", ("statefulsets",), ("delete",), namespaced=True),
            Right("", ("pods", "replicationcontrollers"), ("deletecollection",), namespaced=True),
            Right(
                "apps",
                ("daemonsets", "deployments", "replicasets", "statefulsets"),
                ("deletecollection",),
                namespaced=True,
            ),
            Right("batch", ("cronjobs", "jobs"), ("deletecollection",), namespaced=True),
            Right("", ("replicationcontrollers/scale",), ("update", "patch"), namespaced=True),
            Right(
                "apps",
                ("deployments/scale", "replicasets/scale", "statefulsets/scale"),
                ("update", "patch"),
                namespaced=True,
            ),
            Right("apiextensions.k8s.io", ("customresourcedefinitions",), ("update", "patch")),
        ),
        stronger=False,
        refused=Refused.HARDENED,
    ),
)
