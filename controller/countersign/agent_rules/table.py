"""What an agent's request means, besides deletions: one row for each rule.

The first refusal counts.

The API server only selects the requests that meet a row (agent_rules/match_conditions.py). The webhook judges and
records them (webhook/agent_rules.py).
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from countersign.agent_rules import accounts, cloud, deployers, permissions, pods, secrets
from countersign.agent_rules.accounts import APPLY, KEEP_ACCOUNT, STRONGER
from countersign.agent_rules.deployer_changes import (
    IS_FLUX,
    NAMES_ACCOUNT,
    RESUMES,
    STEERS_ARGO_CD,
    STEERS_FLUX,
    STEERS_SOURCE,
)
from countersign.agent_rules.deployer_suspensions import SUSPENDABLE
from countersign.agent_rules.rule import Case, Finding, Lookup, Row
from countersign.api import pod_kinds
from countersign.api.data_owners import DEPLOYERS
from countersign.api.deployers import ARGO_CD, FLUX, SOURCES
from countersign.api.names import RBAC
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.types import GroupResource, Target
from countersign.decision.labels import KEPT
from countersign.kube.terms import (
    IS_NEW,
    NAME,
    NAMESPACE,
    NEW,
    OLD,
    RESOURCE,
    Term,
    changed,
    either,
    named,
)
from countersign.policies import data_deletion
from countersign.policies.objects import Rule, rules_for
from countersign.rbac.bypasses import CERTIFICATES
from countersign.rbac.privileged_accounts import BUILT_IN, KUBE_SYSTEM

_CREATE, _UPDATE, _WRITE, _CONNECT = ("CREATE",), ("UPDATE",), ("CREATE", "UPDATE"), ("CONNECT",)
_SNAPSHOTS: Final = (
    GroupResource("snapshot.storage.k8s.io", "volumesnapshotcontents"),
    GroupResource("groupsnapshot.storage.k8s.io", "volumegroupsnapshotcontents"),
)
DATA: Final = [kind for kind in (*KEPT, *_SNAPSHOTS) if kind != NAMESPACES]
MARKED: Final = Rule("*", ["*"], _UPDATE)
"""Stands for the kinds that get an agent's label (policies/agent_label.py)."""
STATUSES: Final = Rule("*", ["*/status"], _UPDATE)
"""Stands for Kubernetes' own kinds whose deletion is held back."""
_FLUX_STATUSES: Final = [
    GroupResource(kind.group, f"{kind.resource}/status") for kind in (*FLUX, *SOURCES.values())
]
"""Flux prunes what the inventory in a status lists, and downloads the artifact that a status names."""

_VOLUMES: Final = ["persistentvolumes"]
_SETS: Final = [Rule("apps", ["statefulsets"], _UPDATE)]
_WORKLOADS: Final = [
    *(Rule(*each, _WRITE) for each in pod_kinds.BUILT_IN.items()),
    Rule("", ["pods/ephemeralcontainers"], _UPDATE),
]
_TOKENS: Final = Rule("", ["serviceaccounts/token"], _CREATE)
_SECRETS: Final = Rule("", ["secrets"], _WRITE)
_ROLES: Final = [Rule(RBAC, ["clusterroles", "roles"], _WRITE)]
_SIGNING: Final = ("certificatesigningrequests", "podcertificaterequests")
_IDENTITY_MAPS: Final = ("aws-auth", "extension-apiserver-authentication")
_IN_KUBE_SYSTEM: Final = NAMESPACE.equals(KUBE_SYSTEM)
_HOLDS_TOKEN: Final = NEW.at("type").equals("kubernetes.io/service-account-token")
_SECRETS_ACCOUNT, _OLD_ACCOUNT = (
    tree.at("metadata.annotations", {}).item("kubernetes.io/service-account.name")
    for tree in (NEW, OLD)
)
_OTHER_ACCOUNT: Final = f"another agent, or a ServiceAccount that {STRONGER}."
_ASK: Final = "Ask the person you work for to run the same command."


def _loses_protection(finalizer: Term) -> Term:
    """Without the finalizer `orphan`, the garbage collector deletes the dependants too."""
    matters = finalizer.equals("orphan") | RESOURCE.among({kind.resource for kind in KEPT})
    return matters & ~finalizer.among(NEW.at("metadata.finalizers", []))


_FOR_AGENTS: Final = (
    # A controller would delete data for the agent.
    Row(
        "NewOwner",
        [MARKED, *rules_for([kind for kind in (*KEPT, *DEPLOYERS) if kind != NAMESPACES], _CREATE)],
        "Agents may not add ownerReferences to existing objects, or to new objects that hold data: deleting the owner would delete these objects without approval. "
        "Retry without changing metadata.ownerReferences.",
        data_deletion.GAINS_OWNER,
        in_audit=True,
    ),
    Row(
        "Finalizer",
        [MARKED],
        "Agents may not remove finalizers that protect data. Keep metadata.finalizers as they are (kubectl apply does), "
        "or ask the person you work for to do it.",
        OLD.at("metadata.finalizers", []).exists("old", _loses_protection),
        in_audit=True,
    ),
    Row(
        "Finalize",
        [Rule("", ["namespaces/finalize"], _UPDATE)],
        f"Agents may not finalize namespaces, since that skips the deletion of their contents. {_ASK}",
        in_audit=True,
    ),
    # A status takes owners and finalizers too. Storage drivers delete the disk of a volume whose
    # status says Released.
    Row(
        "Status",
        [STATUSES, *rules_for(_FLUX_STATUSES, _UPDATE)],
        "Agents may not write the status of this kind, since controllers act on it. Change the object's spec instead.",
        ~RESOURCE.among(_SIGNING),
        in_audit=True,
    ),
    Row(
        "ReclaimPolicy",
        [Rule("", _VOLUMES, _WRITE)],
        "Agents may not make a PersistentVolume delete its disk. "
        "Keep spec.persistentVolumeReclaimPolicy at Retain, or ask the person you work for to change it.",
        data_deletion.LOSES_DISK,
        in_audit=True,
    ),
    Row(
        "VolumeClaim",
        [Rule("", _VOLUMES, _UPDATE)],
        "Agents may not change which PVC a PersistentVolume is bound to, since Kubernetes deletes the disk of a released volume. "
        "Keep spec.claimRef as it is (kubectl apply does), or ask the person you work for to change it.",
        data_deletion.LOSES_CLAIM,
        in_audit=True,
    ),
    Row(
        "SnapshotPolicy",
        rules_for(_SNAPSHOTS, _WRITE),
        "Agents may not make a VolumeSnapshotContent delete its snapshot. "
        "Keep spec.deletionPolicy at Retain, or ask the person you work for to change it.",
        data_deletion.set_to_delete("spec.deletionPolicy"),
        in_audit=True,
    ),
    Row(
        "ClaimRetention",
        _SETS,
        f"Agents may not set a StatefulSet's {data_deletion.RETENTION} to Delete: its PVCs would be deleted without approval. "
        "Keep it at Retain.",
        either(
            *(
                data_deletion.set_to_delete(f"spec.{data_deletion.RETENTION}.{when}")
                for when in ("whenDeleted", "whenScaled")
            )
        ),
        in_audit=True,
    ),
    Row(
        "DropsClaims",
        _SETS,
        "Scaling down would delete PVCs of this StatefulSet without approval. "
        f"Set {data_deletion.RETENTION}.whenScaled to Retain, then scale again.",
        data_deletion.deletes(NEW, f"spec.{data_deletion.RETENTION}.whenScaled")
        & data_deletion.LOSES_REPLICAS,
        in_audit=True,
    ),
    # The agent would reach a node.
    Row(
        "NodeAccess",
        _WORKLOADS,
        "Agents may not run pods with host access (host namespaces, hostPath, privileged, capabilities such as SYS_ADMIN), "
        f"since the node holds the credentials of all its pods. {APPLY}",
        pods.POD.called("pod", pods.reaches_node) & pods.RUNS_ANEW,
    ),
    Row(
        "NodeVolume",
        [Rule("", _VOLUMES, _CREATE)],
        f"Agents may not create PersistentVolumes on a node's own file system (hostPath, local). {APPLY}",
        NEW.has("spec.hostPath") | NEW.has("spec.local"),
    ),
    Row(
        "Kubelet",
        [Rule("", ["nodes/proxy"], _CONNECT)],
        "Agents may not call a kubelet through the API server (nodes/proxy). Use subresources of pods, such as pods/log.",
    ),
    Row(
        "ControlPlane",
        [Rule("", ["pods/attach", "pods/exec", "pods/portforward"], _CONNECT)],
        f"Agents may not exec into control plane pods, which hold the cluster's credentials. {_ASK}",
        _IN_KUBE_SYSTEM
        & NAME.starts("etcd-", "kube-apiserver-", "kube-controller-manager-", "kube-scheduler-"),
    ),
    # The agent would get a login.
    Row(
        "ControllerToken",
        [_TOKENS, _SECRETS],
        "Agents may not get tokens of built-in controllers, since Countersign does not check requests from such a ServiceAccount. Use your own credentials.",
        _IN_KUBE_SYSTEM
        & RESOURCE.equals("secrets")
        .then(_HOLDS_TOKEN.then(_SECRETS_ACCOUNT, ""), NAME)
        .among(name for _, name in BUILT_IN),
        in_audit=True,  # the token would outlast Audit mode
    ),
    Row(
        "BootstrapToken",
        [_SECRETS],
        f"Agents may not write bootstrap tokens, with which nodes join the cluster. {APPLY}",
        _IN_KUBE_SYSTEM & NEW.at("type").equals("bootstrap.kubernetes.io/token"),
    ),
    # EKS's map of cloud identities, and the CA of the API server's front proxy. A deletecollection
    # has no name but the object's.
    Row(
        "IdentityMap",
        [Rule("", ["configmaps"], (*_WRITE, "DELETE"))],
        f"Agents may not change the ConfigMaps {' and '.join(_IDENTITY_MAPS)}, which grant identities. {_ASK}",
        _IN_KUBE_SYSTEM & IS_NEW.then(NEW, OLD).at("metadata.name").among(_IDENTITY_MAPS),
    ),
    Row(
        "Certificate",
        [
            Rule(CERTIFICATES, _SIGNING[:1], _CREATE),
            Rule(
                CERTIFICATES,
                [f"{kind}/{part}" for kind in _SIGNING for part in ("approval", "status")],
                _UPDATE,
            ),
        ],
        f"Agents may not request, approve or sign certificates that authenticate to the cluster. {_ASK}",
        ~IS_NEW
        | NEW.at("spec.signerName").starts(
            "kubernetes.io/kube-apiserver-client", "kubernetes.io/legacy-unknown"
        ),
    ),
    # The agent would make another account stronger.
    Row(
        "Role",
        _ROLES,
        permissions.WRITES,
        permissions.GRANTS_ANEW,
        permissions.role,
        permissions.strong_role,
    ),
    Row(
        "Aggregation",
        _ROLES,
        f"Agents may not write ClusterRoles that aggregate, or are aggregated, by labels. {APPLY}",
        permissions.AGGREGATES,
    ),
    Row(
        "Binding",
        [Rule(RBAC, ["clusterrolebindings", "rolebindings"], _WRITE)],
        permissions.BINDS,
        permissions.GAINS_SUBJECT,
        permissions.binding,
        permissions.strong_binding,
        reads=permissions.bound_role,
    ),
    # Flux or Argo CD would apply or prune for the agent. `Resume` comes first, since the last
    # approval counts, and the others bind the whole spec too.
    Row(
        "Resume",
        rules_for(SUSPENDABLE, _UPDATE),
        deployers.RESUME,
        RESUMES,
        deployers.resume,
        lookup=Lookup.SUSPENSION,
    ),
    # With a judge, as for all rules about accounts: `undo` restores those after an approved deletion.
    Row(
        "FluxAsAdmin",
        rules_for(FLUX, _WRITE),
        deployers.FLUX_AS_ADMIN,
        ~NAMES_ACCOUNT & STEERS_FLUX,
        lambda _: deployers.FLUX_AS_ADMIN,
    ),
    Row(
        "ArgoCD",
        rules_for(ARGO_CD, _WRITE),
        deployers.ARGO_CD_AS_ADMIN,
        STEERS_ARGO_CD,
        lambda _: deployers.ARGO_CD_AS_ADMIN,
    ),
    Row(
        "FluxSource",
        rules_for([*SOURCES.values()], _WRITE),
        deployers.SOURCE,
        STEERS_SOURCE,
        deployers.source,
        lookup=Lookup.CONSUMERS,
    ),
    # The agent would act as another account.
    Row(
        "Revision",
        rules_for([pod_kinds.REVISIONS], _WRITE),
        "Agents may not write ControllerRevisions, since controllers create pods from them: change the StatefulSet or DaemonSet itself.",
    ),
    Row(
        "TokenSecretAccount",
        [Rule("", ["secrets"], _UPDATE)],
        "Agents may not change the ServiceAccount of a token Secret, since the old token stays in it. Create a new Secret.",
        _HOLDS_TOKEN & ~_SECRETS_ACCOUNT.equals(_OLD_ACCOUNT),
    ),
    Row(
        "TokenSecret",
        [_SECRETS],
        f"Agents may not get tokens of {_OTHER_ACCOUNT} {APPLY}",
        _HOLDS_TOKEN,
        accounts.lasting_token,
        accounts.of_somebody(_SECRETS_ACCOUNT),
        account=_SECRETS_ACCOUNT,
    ),
    Row(
        "Token",
        [_TOKENS],
        f"Agents may not get tokens of {_OTHER_ACCOUNT} {_ASK}",
        judge=accounts.token,
        narrow=accounts.of_somebody(NAME),
        account=NAME,
    ),
    Row(
        "Workload",
        _WORKLOADS,
        f"Agents may not run workloads as {_OTHER_ACCOUNT} {KEEP_ACCOUNT}",
        pods.RUNS_ANEW,
        accounts.workload,
        accounts.of_somebody(pods.ACCOUNT, asks=True),
        account=pods.ACCOUNT,
    ),
    Row(
        "CustomWorkload",
        [Rule(*each, _WRITE) for each in pod_kinds.OF_OTHERS.items()],
        f"Agents may not run workloads as {_OTHER_ACCOUNT} {KEEP_ACCOUNT}",
        IS_FLUX.then(NAMES_ACCOUNT & STEERS_FLUX, IS_NEW | changed("spec")),
        accounts.workload,
        accounts.of_somebody(pods.CUSTOM_ACCOUNT, asks=True),
        account=pods.CUSTOM_ACCOUNT,
    ),
    Row(
        "Exec",
        [Rule("", ["pods/attach", "pods/exec"], _CONNECT)],
        f"Agents may not exec into pods in a namespace with a ServiceAccount that {STRONGER}. {_ASK}",
        judge=accounts.entering,
        reads=lambda request: Target("", "v1", "pods", request.name, request.namespace),
        account=named("read").at("spec.serviceAccountName", "default"),
    ),
)

_SIGNED_ONLY: Final = (
    f"{cloud.TRUSTED}, so using it requires approval, which Countersign cannot request now. {_ASK}"
)


def _for_the_cloud(name: str, judge: Callable[[Case], Finding]) -> Row:
    """A row for the same requests as the row `name`."""
    [row] = (each for each in _FOR_AGENTS if each.name == name)
    narrow = cloud.is_trusted(row.account) if row.account and not row.reads else None
    return replace(
        row, name=f"Cloud{name}", says=_SIGNED_ONLY, judge=judge, narrow=narrow, cloud=True
    )


UNKEPT_SECRET: Final = Row(
    "UnkeptSecret",
    [Rule("", ["secrets"], ("UPDATE", "DELETE"))],
    f"Deleting or emptying this Secret cannot be undone, so it requires approval, which Countersign cannot request now. {_ASK}",
    secrets.ERASES,
    secrets.erasing,
    secrets.of_others,
    unkept=True,
)

RULES: Final = (
    *_FOR_AGENTS,
    UNKEPT_SECRET,
    # The requester would get a role in a cloud.
    _for_the_cloud("TokenSecret", cloud.lasting_token),
    _for_the_cloud("Token", cloud.token),
    _for_the_cloud("Workload", cloud.workload),
    _for_the_cloud("CustomWorkload", cloud.workload),
    _for_the_cloud("Exec", cloud.entering),
    Row(
        "CloudAnnotations",
        [Rule("", ["serviceaccounts"], _WRITE)],
        _SIGNED_ONLY,
        IS_NEW.then(NEW.has("metadata.annotations"), changed("metadata.annotations")),
        cloud.annotating,
        cloud.is_trusted(NEW.at("metadata.name")),
        account=NEW.at("metadata.name"),
        cloud=True,
    ),
)
