"""The table of agent rules, which cover an agent's requests other than protected deletions.

The first rule that denies a request decides.

The API server only selects the requests that match a rule (agent_rules/match_conditions.py). The
webhook evaluates and records them (webhook/agent_rules.py).
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from countersign.agent_rules import (
    accounts,
    cloud,
    deployers,
    permissions,
    pod_security,
    pods,
    secrets,
)
from countersign.agent_rules.accounts import (
    ASK_SPONSOR_TO_APPLY,
    KEEP_ACCOUNT_HINT,
    PRIVILEGED_DESCRIPTION,
)
from countersign.agent_rules.deployer_argo_cd import AFFECTS_ARGO_CD_SYNC
from countersign.agent_rules.deployer_changes import (
    AFFECTS_FLUX_SYNC,
    AFFECTS_SOURCE,
    HAS_SERVICE_ACCOUNT,
    IS_FLUX,
    RESUMES,
)
from countersign.agent_rules.deployer_suspensions import SUSPENDABLE
from countersign.agent_rules.rule import AgentRule, Finding, RuleContext, RuleLookup
from countersign.api import pod_kinds
from countersign.api.data_owners import GITOPS_KINDS
from countersign.api.deletion_triggers import PVC_DELETING_POD_ANNOTATIONS
from countersign.api.deployers import ARGO_CD, FLUX, SOURCES
from countersign.api.names import RBAC
from countersign.api.protected_kinds import CRDS, NAMESPACES, PVCS
from countersign.api.types import GroupResource, Target
from countersign.decision.labels import FINALIZER_PROTECTED_KINDS
from countersign.decision.own_work import CONTROLLER_MANAGERS, is_pvc_from_controller
from countersign.kube.cel import cel
from countersign.kube.decoder import get_dropped_oddity
from countersign.kube.terms import (
    IS_NEW,
    NAME,
    NAMESPACE,
    NEW,
    OLD,
    RESOURCE,
    CelTerm,
    has_field_changed,
    join_terms_with_or,
    make_variable_term,
)
from countersign.policies import data_deletion
from countersign.policies.objects import ResourceRule, build_rules_for_kinds
from countersign.rbac.bypasses import CERTIFICATES
from countersign.rbac.privileged_accounts import BUILT_IN_ACCOUNTS, KUBE_SYSTEM

_CREATE, _UPDATE, _WRITE, _CONNECT = ("CREATE",), ("UPDATE",), ("CREATE", "UPDATE"), ("CONNECT",)
_SNAPSHOTS: Final = (
    GroupResource("snapshot.storage.k8s.io", "volumesnapshotcontents"),
    GroupResource("groupsnapshot.storage.k8s.io", "volumegroupsnapshotcontents"),
)
DATA: Final = [kind for kind in (*FINALIZER_PROTECTED_KINDS, *_SNAPSHOTS) if kind != NAMESPACES]
LABELLED_KINDS: Final = ResourceRule("*", ["*"], _UPDATE)
"""A placeholder for all kinds that get the agent label (policies/agent_label.py)."""
PROTECTED_KINDS: Final = ResourceRule("*", ["*"], _CREATE)
"""A placeholder for the kinds that environments protect, other than built-in ones that hold data."""
STATUSES: Final = ResourceRule("*", ["*/status"], _UPDATE)
"""A placeholder for the status subresources of built-in kinds whose deletion requires approval."""
_FLUX_STATUSES: Final = [
    GroupResource(kind.group, f"{kind.resource}/status") for kind in (*FLUX, *SOURCES.values())
]
"""Flux prunes what the inventory in a status lists, and downloads the artifact that a status names.
"""

_LIST_KIND: Final = "spec.names.listKind"
_VOLUMES: Final = ["persistentvolumes"]
_STATEFUL_SETS: Final = [ResourceRule("apps", ["statefulsets"], _UPDATE)]
_WORKLOADS: Final = [
    *(ResourceRule(*each, _WRITE) for each in pod_kinds.BUILT_IN_POD_KINDS.items()),
    ResourceRule("", ["pods/ephemeralcontainers"], _UPDATE),
]
_TOKENS: Final = ResourceRule("", ["serviceaccounts/token"], _CREATE)
_SECRETS: Final = ResourceRule("", ["secrets"], _WRITE)
_ROLES: Final = [ResourceRule(RBAC, ["clusterroles", "roles"], _WRITE)]
_CERTIFICATE_REQUESTS: Final = ("certificatesigningrequests", "podcertificaterequests")
_IDENTITY_MAPS: Final = ("aws-auth", "extension-apiserver-authentication")
_IN_KUBE_SYSTEM: Final = NAMESPACE.equals(KUBE_SYSTEM)
_HOLDS_TOKEN: Final = NEW.get_field("type").equals("kubernetes.io/service-account-token")
_SECRETS_ACCOUNT, _OLD_ACCOUNT = (
    tree.get_field("metadata.annotations", {}).get_map_value("kubernetes.io/service-account.name")
    for tree in (NEW, OLD)
)
_OTHER_ACCOUNT: Final = f"another agent, or a ServiceAccount that {PRIVILEGED_DESCRIPTION}."
_ASK_SPONSOR: Final = "Ask the person you work for to run the same command."


def _removes_protective_finalizer(finalizer: CelTerm) -> CelTerm:
    """Whether the update removes this finalizer, and it is `orphan` or on a kind that holds data.

    Without the finalizer `orphan`, the garbage collector deletes the dependants too.
    """
    matters = finalizer.equals("orphan") | RESOURCE.is_in(
        {kind.resource for kind in FINALIZER_PROTECTED_KINDS}
    )
    return matters & ~finalizer.is_in(NEW.get_field("metadata.finalizers", []))


def _gains_controller_manager() -> CelTerm:
    """Whether an update makes `is_pvc_from_controller` true. Unreadable `managedFields` may."""
    is_controller = cel(t"""
        entry.?manager.orValue("") in {CONTROLLER_MANAGERS}
        && entry.?fieldsV1[?"f:spec"][?"f:accessModes"].hasValue()
    """)
    return CelTerm(
        cel(t"""
            object.metadata.?managedFields.orValue([]).exists(entry, {is_controller:cel})
            && !oldObject.metadata.?managedFields.orValue([]).exists(entry, {is_controller:cel})
        """),
        lambda scope: (
            (is_pvc_from_controller(scope["object"]) or get_dropped_oddity(scope["object"]))
            and not is_pvc_from_controller(scope["oldObject"])
        ),
    )


def _loses_version(old: CelTerm) -> CelTerm:
    """Whether the update of a CRD removes this version, or stops serving it."""
    was_served = old.get_field("served", default=False)

    def is_kept(new: CelTerm) -> CelTerm:
        is_same = new.get_field("name").equals(old.get_field("name"))
        return is_same & (new.get_field("served", default=False) | ~was_served)

    return ~NEW.get_field("spec.versions", []).exists("new", is_kept)


def _drops_database() -> CelTerm:
    """Whether the request may make CloudNativePG drop a database, now or at a later deletion.

    A new Database counts too, since it can name a database that already exists.
    """
    policy = "spec.databaseReclaimPolicy"
    drops = NEW.get_field("spec.ensure").equals("absent") | NEW.get_field(policy).equals("delete")
    changes = IS_NEW | has_field_changed("spec") | data_deletion.GAINS_OWNER
    is_deletion = NEW.equals(None)
    return is_deletion.if_else(OLD.get_field(policy).equals("delete"), drops & changes)


_AGENT_RULES: Final = (
    # Rules against making a controller delete data on the agent's behalf.
    AgentRule(
        "NewOwner",
        [
            LABELLED_KINDS,
            *build_rules_for_kinds(
                [
                    kind
                    for kind in (*FINALIZER_PROTECTED_KINDS, *GITOPS_KINDS)
                    if kind != NAMESPACES
                ],
                _CREATE,
            ),
        ],
        "Agents may not add ownerReferences to existing objects, or to new objects that hold data: deleting the owner would delete these objects without approval. "
        "Retry without changing metadata.ownerReferences.",
        data_deletion.GAINS_OWNER_BY_AGENT,
        denies_in_audit=True,
    ),
    AgentRule(
        "ClaimTemplateOwner",
        [ResourceRule("apps", ["statefulsets"], _WRITE)],
        "Agents may not put ownerReferences into volumeClaimTemplates: deleting the owner would delete the PVCs without approval. "
        "Retry without them.",
        data_deletion.CLAIM_TEMPLATE_GAINS_OWNER,
        denies_in_audit=True,
    ),
    AgentRule(
        "ClaimManager",
        [ResourceRule(PVCS.group, [PVCS.resource], _UPDATE)],
        "Agents may not name Kubernetes' controllers as the field manager of a PVC, since that says who created it. "
        "Retry without --field-manager, and without changing metadata.managedFields.",
        _gains_controller_manager(),
        denies_in_audit=True,
    ),
    AgentRule(
        "Finalizer",
        [LABELLED_KINDS],
        "Agents may not remove finalizers that protect data. Keep metadata.finalizers as they are (kubectl apply does), "
        "or ask the person you work for to do it.",
        OLD.get_field("metadata.finalizers", []).exists("old", _removes_protective_finalizer),
        denies_in_audit=True,
    ),
    AgentRule(
        "Finalize",
        [ResourceRule("", ["namespaces/finalize"], _UPDATE)],
        f"Agents may not finalize namespaces, since that skips the deletion of their contents. {_ASK_SPONSOR}",
        denies_in_audit=True,
    ),
    # A status update can also change ownerReferences and finalizers. Storage drivers delete the
    # disk of a PersistentVolume whose status says Released.
    AgentRule(
        "Status",
        [STATUSES, *build_rules_for_kinds(_FLUX_STATUSES, _UPDATE)],
        "Agents may not write the status of this kind, since controllers act on it. Change the object's spec instead.",
        ~RESOURCE.is_in(_CERTIFICATE_REQUESTS),
        denies_in_audit=True,
    ),
    # The garbage collector reads an owner in the version that the reference names, and takes a 404
    # for its deletion. A conversion that fails hides dependents from our own lists.
    AgentRule(
        "DefinitionVersion",
        build_rules_for_kinds([CRDS], _UPDATE),
        "Agents may not remove a version of a CRD, stop serving one, or change spec.conversion, "
        f"since Kubernetes may then delete what its objects own. {_ASK_SPONSOR}",
        OLD.get_field("spec.versions", []).exists("old", _loses_version)
        | has_field_changed("spec.conversion"),
        denies_in_audit=True,
    ),
    # A new kind Allow would make the garbage collector look for an owner of the kind AllowList in
    # the wrong place (client-go, restmapper/discovery.go). With the usual listKind, Kubernetes sees
    # that conflict, and does not serve the new kind.
    AgentRule(
        "DefinitionListKind",
        build_rules_for_kinds([CRDS], _WRITE),
        "Agents may not give a CRD its own spec.names.listKind, since Kubernetes may then delete what another kind's objects own. "
        "Retry without that field.",
        NEW.has_field(_LIST_KIND)
        & ~NEW.get_field(_LIST_KIND).equals(NEW.get_field("spec.names.kind") + "List")
        & (IS_NEW | has_field_changed("spec.names")),
        denies_in_audit=True,
    ),
    AgentRule(
        "ReclaimPolicy",
        [ResourceRule("", _VOLUMES, _WRITE)],
        "Agents may not make a PersistentVolume delete its disk. "
        "Keep spec.persistentVolumeReclaimPolicy at Retain, or ask the person you work for to change it.",
        data_deletion.LOSES_DISK,
        denies_in_audit=True,
    ),
    AgentRule(
        "VolumeClaim",
        [ResourceRule("", _VOLUMES, _UPDATE)],
        "Agents may not change which PVC a PersistentVolume is bound to, since Kubernetes deletes the disk of a released volume. "
        "Keep spec.claimRef as it is (kubectl apply does), or ask the person you work for to change it.",
        data_deletion.LOSES_CLAIM,
        denies_in_audit=True,
    ),
    AgentRule(
        "SnapshotPolicy",
        build_rules_for_kinds(_SNAPSHOTS, _WRITE),
        "Agents may not make a VolumeSnapshotContent delete its snapshot. "
        "Keep spec.deletionPolicy at Retain, or ask the person you work for to change it.",
        data_deletion.sets_non_retain_policy("spec.deletionPolicy"),
        denies_in_audit=True,
    ),
    AgentRule(
        "ClaimRetention",
        _STATEFUL_SETS,
        f"Agents may not set a StatefulSet's {data_deletion.RETENTION} to Delete: its PVCs would be deleted without approval. "
        "Keep it at Retain.",
        join_terms_with_or(
            *(
                data_deletion.sets_non_retain_policy(f"spec.{data_deletion.RETENTION}.{when}")
                for when in ("whenDeleted", "whenScaled")
            )
        ),
        denies_in_audit=True,
    ),
    AgentRule(
        "DropsClaims",
        _STATEFUL_SETS,
        "Scaling down would delete PVCs of this StatefulSet without approval. "
        f"Set {data_deletion.RETENTION}.whenScaled to Retain, then scale again.",
        data_deletion.has_non_retain_policy(NEW, f"spec.{data_deletion.RETENTION}.whenScaled")
        & data_deletion.LOSES_REPLICAS,
        denies_in_audit=True,
    ),
    AgentRule(
        "PodAnnotation",
        _WORKLOADS,
        f"Agents may not annotate pods with {' or '.join(PVC_DELETING_POD_ANNOTATIONS)}: "
        f"their operator would delete their PVCs without approval. {_ASK_SPONSOR}",
        pods.DELETES_PVCS,
    ),
    AgentRule(
        "DropsDatabase",
        [ResourceRule("postgresql.cnpg.io", ["databases"], (*_WRITE, "DELETE"))],
        "Agents may not make CloudNativePG drop a database, since that cannot be undone. "
        "Set spec.ensure to present and spec.databaseReclaimPolicy to retain, or ask the person you work for to run the same command.",
        _drops_database(),
    ),
    # Rules against gaining access to a node.
    AgentRule(
        "NodeAccess",
        _WORKLOADS,
        "Agents may not run pods with host access (host namespaces, hostPath, privileged, capabilities such as SYS_ADMIN), "
        f"since the node holds the credentials of all its pods. {ASK_SPONSOR_TO_APPLY}",
        pods.POD.bind_to_cel_variable("pod", pods.has_node_access) & pods.CHANGES_POD,
    ),
    AgentRule(
        "NodeVolume",
        [ResourceRule("", _VOLUMES, _CREATE)],
        f"Agents may not create PersistentVolumes on a node's own file system (hostPath, local). {ASK_SPONSOR_TO_APPLY}",
        NEW.has_field("spec.hostPath") | NEW.has_field("spec.local"),
    ),
    AgentRule(
        "PodSecurity",
        build_rules_for_kinds([NAMESPACES], _WRITE),
        f"Changing the Pod Security level that a namespace enforces requires approval, which Countersign cannot request now. {_ASK_SPONSOR}",
        pod_security.CHANGES_ENFORCEMENT,
        pod_security.evaluate_label_change,
    ),
    AgentRule(
        "Kubelet",
        [ResourceRule("", ["nodes/proxy"], _CONNECT)],
        "Agents may not call a kubelet through the API server (nodes/proxy). Use subresources of pods, such as pods/log.",
    ),
    AgentRule(
        "ControlPlane",
        [ResourceRule("", ["pods/attach", "pods/exec", "pods/portforward"], _CONNECT)],
        f"Agents may not exec into control plane pods, which hold the cluster's credentials. {_ASK_SPONSOR}",
        _IN_KUBE_SYSTEM
        & NAME.starts_with(
            "etcd-", "kube-apiserver-", "kube-controller-manager-", "kube-scheduler-"
        ),
    ),
    # Rules against obtaining other credentials.
    AgentRule(
        "ControllerToken",
        [_TOKENS, _SECRETS],
        "Agents may not get tokens of built-in controllers, since Countersign does not check requests from such a ServiceAccount. Use your own credentials.",
        _IN_KUBE_SYSTEM
        & RESOURCE.equals("secrets")
        .if_else(_HOLDS_TOKEN.if_else(_SECRETS_ACCOUNT, ""), NAME)
        .is_in(name for _, name in BUILT_IN_ACCOUNTS),
        # a token obtained in Audit mode would still be valid after Audit mode ends
        denies_in_audit=True,
    ),
    AgentRule(
        "BootstrapToken",
        [_SECRETS],
        f"Agents may not write bootstrap tokens, with which nodes join the cluster. {ASK_SPONSOR_TO_APPLY}",
        _IN_KUBE_SYSTEM & NEW.get_field("type").equals("bootstrap.kubernetes.io/token"),
    ),
    # These ConfigMaps hold the EKS mapping of cloud identities, and the CA of the API server's
    # front proxy. A deletecollection request has no name, so use the object's name.
    AgentRule(
        "IdentityMap",
        [ResourceRule("", ["configmaps"], (*_WRITE, "DELETE"))],
        f"Agents may not change the ConfigMaps {' and '.join(_IDENTITY_MAPS)}, which grant identities. {_ASK_SPONSOR}",
        _IN_KUBE_SYSTEM & IS_NEW.if_else(NEW, OLD).get_field("metadata.name").is_in(_IDENTITY_MAPS),
    ),
    AgentRule(
        "Certificate",
        [
            ResourceRule(CERTIFICATES, _CERTIFICATE_REQUESTS[:1], _CREATE),
            ResourceRule(
                CERTIFICATES,
                [
                    f"{kind}/{part}"
                    for kind in _CERTIFICATE_REQUESTS
                    for part in ("approval", "status")
                ],
                _UPDATE,
            ),
        ],
        f"Agents may not request, approve or sign certificates that authenticate to the cluster. {_ASK_SPONSOR}",
        ~IS_NEW
        | NEW.get_field("spec.signerName").starts_with(
            "kubernetes.io/kube-apiserver-client", "kubernetes.io/legacy-unknown"
        ),
    ),
    # Rules against granting permissions to another account.
    AgentRule(
        "Role",
        _ROLES,
        permissions.ROLE_DENIAL,
        permissions.CHANGES_GRANTS,
        permissions.evaluate_role,
        permissions.render_privileged_role_cel,
    ),
    AgentRule(
        "Aggregation",
        _ROLES,
        f"Agents may not write ClusterRoles that aggregate, or are aggregated, by labels. {ASK_SPONSOR_TO_APPLY}",
        permissions.AGGREGATES,
    ),
    AgentRule(
        "Binding",
        [ResourceRule(RBAC, ["clusterrolebindings", "rolebindings"], _WRITE)],
        permissions.BINDING_DENIAL,
        permissions.GAINS_SUBJECT,
        permissions.evaluate_role_binding,
        permissions.render_privileged_binding_cel,
        reads=permissions.get_referenced_role,
    ),
    AgentRule(
        "PodGrant",
        [ResourceRule(RBAC, ["rolebindings", "roles"], _WRITE)],
        permissions.POD_GRANT_DENIAL,
        permissions.CHANGES_GRANTS | permissions.GAINS_SUBJECT,
        permissions.evaluate_pod_grant,
        permissions.render_pod_grant_cel,
        reads=permissions.get_referenced_role,
        lookup=RuleLookup.NAMESPACE,
    ),
    AgentRule(
        "ClusterGrant",
        [ResourceRule(RBAC, ["clusterrolebindings", "clusterroles"], _WRITE)],
        permissions.CLUSTER_GRANT_DENIAL,
        permissions.CHANGES_GRANTS | permissions.GAINS_SUBJECT,
        permissions.evaluate_cluster_grant,
        permissions.render_cluster_grant_cel,
        reads=permissions.get_referenced_role,
    ),
    # These rules stop an agent from making Flux or Argo CD apply or prune on its behalf. The rule
    # `Resume` comes first, because the last matching rule that requires approval defines what
    # reviewers approve, and the later rules cover the whole spec.
    AgentRule(
        "Resume",
        build_rules_for_kinds(SUSPENDABLE, _UPDATE),
        deployers.RESUME_DENIAL,
        RESUMES,
        deployers.evaluate_gitops_sync_resume,
        lookup=RuleLookup.SUSPENSION,
    ),
    # These rules have an `evaluator`, like all rules about ServiceAccounts, because `undo` restores
    # the objects that such rules cover after an approved deletion.
    AgentRule(
        "FluxAsAdmin",
        build_rules_for_kinds(FLUX, _WRITE),
        deployers.FLUX_AS_ADMIN,
        ~HAS_SERVICE_ACCOUNT & AFFECTS_FLUX_SYNC,
        deployers.deny_flux_change_as_admin,
    ),
    AgentRule(
        "ArgoCD",
        build_rules_for_kinds(ARGO_CD, _WRITE),
        deployers.ARGO_CD_AS_ADMIN,
        AFFECTS_ARGO_CD_SYNC,
        deployers.evaluate_argo_cd_change,
    ),
    AgentRule(
        "FluxSource",
        build_rules_for_kinds([*SOURCES.values()], _WRITE),
        deployers.SOURCE_DENIAL,
        AFFECTS_SOURCE,
        deployers.evaluate_flux_source_change,
        lookup=RuleLookup.CONSUMERS,
    ),
    # Rules against acting as another ServiceAccount.
    AgentRule(
        "Revision",
        build_rules_for_kinds([pod_kinds.REVISIONS], _WRITE),
        "Agents may not write ControllerRevisions, since controllers create pods from them: change the StatefulSet or DaemonSet itself.",
    ),
    AgentRule(
        "TokenSecretAccount",
        [ResourceRule("", ["secrets"], _UPDATE)],
        "Agents may not change the ServiceAccount of a token Secret, since the old token stays in it. Create a new Secret.",
        _HOLDS_TOKEN & ~_SECRETS_ACCOUNT.equals(_OLD_ACCOUNT),
    ),
    AgentRule(
        "TokenSecret",
        [_SECRETS],
        f"Agents may not get tokens of {_OTHER_ACCOUNT} {ASK_SPONSOR_TO_APPLY}",
        _HOLDS_TOKEN,
        accounts.evaluate_service_account_token_secret,
        accounts.build_privileged_account_cel_filter(_SECRETS_ACCOUNT),
        account=_SECRETS_ACCOUNT,
    ),
    AgentRule(
        "Token",
        [_TOKENS],
        f"Agents may not get tokens of {_OTHER_ACCOUNT} {_ASK_SPONSOR}",
        evaluator=accounts.evaluate_token_request,
        narrow=accounts.build_privileged_account_cel_filter(NAME),
        account=NAME,
    ),
    AgentRule(
        "Workload",
        _WORKLOADS,
        f"Agents may not run workloads as {_OTHER_ACCOUNT} {KEEP_ACCOUNT_HINT}",
        pods.CHANGES_POD,
        accounts.evaluate_workload_service_account,
        accounts.build_privileged_account_cel_filter(pods.ACCOUNT, check_authorizer=True),
        account=pods.ACCOUNT,
    ),
    AgentRule(
        "CustomWorkload",
        [ResourceRule(*each, _WRITE) for each in pod_kinds.THIRD_PARTY_POD_KINDS.items()],
        f"Agents may not run workloads as {_OTHER_ACCOUNT} {KEEP_ACCOUNT_HINT}",
        IS_FLUX.if_else(
            HAS_SERVICE_ACCOUNT & AFFECTS_FLUX_SYNC, IS_NEW | has_field_changed("spec")
        ),
        deployers.evaluate_custom_workload,
        accounts.build_privileged_account_cel_filter(pods.CUSTOM_ACCOUNT, check_authorizer=True),
        account=pods.CUSTOM_ACCOUNT,
    ),
    AgentRule(
        "Exec",
        [ResourceRule("", ["pods/attach", "pods/exec"], _CONNECT)],
        f"Agents may not exec into pods in a namespace with a ServiceAccount that {PRIVILEGED_DESCRIPTION}. {_ASK_SPONSOR}",
        evaluator=accounts.evaluate_pod_exec,
        reads=lambda request: Target("", "v1", "pods", request.name, request.namespace),
        account=make_variable_term("read").get_field("spec.serviceAccountName", "default"),
    ),
)

_CLOUD_DENIAL: Final = f"{cloud.CLOUD_TRUST_NOTE}, so using it requires approval, which Countersign cannot request now. {_ASK_SPONSOR}"


def _derive_cloud_rule_from_agent_rule(
    agent_rule_name: str, evaluator: Callable[[RuleContext], Finding]
) -> AgentRule:
    """Return a cloud-account rule that matches the same requests as the rule `agent_rule_name`."""
    [row] = (each for each in _AGENT_RULES if each.name == agent_rule_name)
    narrow = (
        cloud.build_cloud_account_cel_filter(row.account) if row.account and not row.reads else None
    )
    return replace(
        row,
        name=f"Cloud{agent_rule_name}",
        denial_message=_CLOUD_DENIAL,
        evaluator=evaluator,
        narrow=narrow,
        cloud=True,
    )


UNRECORDED_SECRET_RULE: Final = AgentRule(
    "UnkeptSecret",
    [ResourceRule("", ["secrets"], ("UPDATE", "DELETE"))],
    f"Deleting or emptying this Secret cannot be undone, so it requires approval, which Countersign cannot request now. {_ASK_SPONSOR}",
    secrets.ERASES,
    secrets.evaluate_secret_erasure,
    secrets.render_requester_is_not_creator_cel,
    only_unrecorded_secrets=True,
)

RULES: Final = (
    *_AGENT_RULES,
    UNRECORDED_SECRET_RULE,
    # Rules for requests that would give the requester a cloud role.
    _derive_cloud_rule_from_agent_rule("TokenSecret", cloud.deny_cloud_account_token_secret),
    _derive_cloud_rule_from_agent_rule("Token", cloud.evaluate_token_request),
    _derive_cloud_rule_from_agent_rule("Workload", cloud.evaluate_workload_using_cloud_account),
    _derive_cloud_rule_from_agent_rule(
        "CustomWorkload", cloud.evaluate_workload_using_cloud_account
    ),
    _derive_cloud_rule_from_agent_rule("Exec", cloud.evaluate_pod_exec),
    AgentRule(
        "CloudAnnotations",
        [ResourceRule("", ["serviceaccounts"], _WRITE)],
        _CLOUD_DENIAL,
        IS_NEW.if_else(
            NEW.has_field("metadata.annotations"), has_field_changed("metadata.annotations")
        ),
        cloud.evaluate_annotation_change,
        cloud.build_cloud_account_cel_filter(NEW.get_field("metadata.name")),
        account=NEW.get_field("metadata.name"),
        cloud=True,
    ),
)
