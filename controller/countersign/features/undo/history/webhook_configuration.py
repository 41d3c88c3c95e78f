"""Builds the webhook configuration `countersign-history`.

It selects the changes that the API server sends to the history (docs/operations/undo.md).

Ordinary work is allowed while the webhook is down, except what outage_webhooks.py denies to
agents. Objects that are deleted under an approval wait for the webhook, which is the exception to
the invariant "built-in controllers". The webhook entry for discarding retained data also
fails closed.

The error of a failed call shows its path, so no entry with a secret path fails closed. A second
entry, for READY_PATH, does that in its place.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final

from countersign.api import protection_levels
from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.deletion_triggers import ARGO_CD_TRACKING_ID
from countersign.api.ephemeral import RECORDED_CORE_RESOURCES, RECREATED_BY_CONTROLLERS
from countersign.api.helm import (
    RELEASE_NAME_ANNOTATION,
    RELEASE_NAMESPACE_ANNOTATION,
)
from countersign.api.history import NAME, READY_PATH, UNSEEN_GROUPS, get_history_namespace
from countersign.api.names import (
    ANNOTATION_DISCARD,
    ANNOTATION_ENVIRONMENTS,
    ANNOTATION_UNUSED,
    GROUP,
    LABEL_HISTORY,
    LABEL_KEPT,
    LABEL_PROTECTED,
    OUTAGE_HINT_PATH,
)
from countersign.api.protected_kinds import CRDS
from countersign.api.types import Mode, ProtectedEnvironment, ProtectFrom
from countersign.features.undo.history.always_scope import NamespaceSet
from countersign.features.undo.history.entry import HEADER_KEY
from countersign.features.undo.history.kinds import COPIED_IN_KUBE_SYSTEM, is_custom_resource_group
from countersign.kube.cel import TRUE, cel, join_with_and, join_with_or, negate
from countersign.kube.document import Json
from countersign.kube.owner import build_owner_reference
from countersign.policies.matching import IS_HUMAN, IS_MACHINE
from countersign.policies.metadata import KIND
from countersign.policies.objects import (
    GARBAGE_COLLECTORS,
    ClusterConfig,
    ResourceRule,
    build_client_config,
    build_named_match_condition,
    build_validating_webhook_configuration,
)
from countersign.policies.shards import AgentShard
from countersign.policies.webhooks.destructive_requests import (
    MAX_EXPRESSION_LENGTH,
    find_label_selected_environments,
    match_namespace_leaving_environment,
)
from countersign.policies.webhooks.entry import exclude_agents
from countersign.policies.webhooks.non_agents import PROTECTED_FROM_PEOPLE

ALWAYS_PATH: Final = "/deletions"
ALWAYS_CLUSTER_PATH: Final = "/cluster-deletions"
"""During an upgrade, the previous operator's entries still post here. Remove it in the next release."""
OPERATORS_PATH: Final = "/operator-deletions"
"""The path for the deletions of operator_scope.py, whose headers get the key `besideApproval`."""
NAMESPACE_NAME_LABEL: Final = "kubernetes.io/metadata.name"
_SCALES: Final = ResourceRule(
    "apps", ["deployments/scale", "replicasets/scale", "statefulsets/scale"], ["UPDATE"]
)
_PORT_FORWARDS: Final = ResourceRule("", ["pods/portforward"], ["CONNECT"])
UNRECORDED_POD_SUBRESOURCES: Final = ("attach", "ephemeralcontainers", "eviction", "exec", "resize")
"""/history gets these only so that webhook/follow_up.py can deny them.

/rules records each `exec` and `attach` that it allows (routing.py).
"""
_POD_ACTIONS: Final = ResourceRule(
    "", [f"pods/{each}" for each in UNRECORDED_POD_SUBRESOURCES], ["CONNECT", "CREATE", "UPDATE"]
)
_API_SERVICE_GROUP: Final = "apiregistration.k8s.io"
_COPIED_CLUSTER_KINDS: Final = {
    _API_SERVICE_GROUP: ("apiservices",),
    "networking.k8s.io": ("ingressclasses",),
    "node.k8s.io": ("runtimeclasses",),
    "rbac.authorization.k8s.io": ("clusterrolebindings", "clusterroles"),
    "resource.k8s.io": ("deviceclasses",),
    "scheduling.k8s.io": ("priorityclasses",),
    "storage.k8s.io": ("csidrivers", "storageclasses", "volumeattributesclasses"),
}
"""The built-in cluster-scoped kinds that `recordDeletions: Always` copies, besides CRDs."""
IS_TRANSIENT: Final = cel(t"""
    has(oldObject.metadata.deletionTimestamp)
    || {KIND:cel} in {RECREATED_BY_CONTROLLERS}
      && oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.?controller.orValue(false))
""")
"""CEL: the object is being deleted already, or its controller would recreate it."""
# /validate gets each deletion of a namespace by an agent, and records those that it allows. So a
# repeated denied deletion costs only one call, unless the namespace is part of a Helm release.
_IS_NOT_RECORDED_BY_VALIDATE: Final = cel(t"""
    !(request.resource.group == "" && request.resource.resource == "namespaces")
    || oldObject.metadata.?annotations[{RELEASE_NAME_ANNOTATION}].hasValue()
""")
WRITES: Final = ("CREATE", "UPDATE")
# Seconds.
_DELETION_TIMEOUT: Final = 5
BURST_TIMEOUT: Final = 10
NO_DRY_RUN: Final = build_named_match_condition("no-dry-run", "!request.?dryRun.orValue(false)")


@dataclass(frozen=True, slots=True)
class ApprovedDeletionTargets:
    """The targets of approved deletions.

    `namespaces` are names. `owners` are the UIDs of other targets and their protected dependents,
    and `owner_namespaces` the targets' namespaces, with "" for cluster-scoped ones.
    """

    namespaces: frozenset[str] = frozenset()
    owners: frozenset[str] = frozenset()
    owner_namespaces: frozenset[str] = frozenset()

    def __or__(self, other: ApprovedDeletionTargets) -> ApprovedDeletionTargets:
        return ApprovedDeletionTargets(
            self.namespaces | other.namespaces,
            self.owners | other.owners,
            self.owner_namespaces | other.owner_namespaces,
        )


_NO_DELETIONS: Final = ApprovedDeletionTargets()


def build_history_webhook_configuration(
    cluster_config: ClusterConfig, owner_uid: str, webhooks: Sequence[Json]
) -> Json:
    """Build the history's webhook configuration.

    Its owner is the ClusterRole that lets the operator write it.
    """
    made = build_validating_webhook_configuration(cluster_config, webhooks).body
    return {
        **made,
        "metadata": {
            **made["metadata"],
            "name": NAME,
            "ownerReferences": [{**build_owner_reference(owner_uid), "name": NAME}],
        },
    }


def build_agent_webhooks(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    api_groups: Collection[str],
    path: str,
) -> list[Json]:
    """Build the webhook entries for agents' writes. Follow-up denials need them without the history.

    The rules list `api_groups`, since a wildcard would make the API server evaluate our conditions
    for every Lease, Event and access review.
    """
    groups = sorted({*api_groups} - UNSEEN_GROUPS)
    entries = []
    for index, shard in enumerate(agent_shards):
        entries.append(
            build_history_webhook(
                cluster_config,
                f"agents-{index}",
                build_webhook_rules(RECORDED_CORE_RESOURCES, groups, ["DELETE"]),
                shard.match_except_controllers_cel,
                _IS_NOT_RECORDED_BY_VALIDATE,
            )
        )
        entries.append(
            build_history_webhook(
                cluster_config,
                f"writes-{index}",
                build_write_rules(groups),
                shard.match_except_controllers_cel,
            )
        )
    # The timeout must outlast any stall that leaves no gap, or a change would be lost unnoticed.
    client_config = build_client_config(cluster_config, path)
    return [
        entry | {"clientConfig": client_config, "timeoutSeconds": BURST_TIMEOUT}
        for entry in entries
    ]


def build_history_webhooks(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    api_groups: Collection[str],
    approved_deletions: ApprovedDeletionTargets,
    *,
    path: str,
    protects_from_people: bool,
    fail_open_deletions: ApprovedDeletionTargets = _NO_DELETIONS,
) -> list[Json]:
    """Build the webhook entries that send people's changes and approved deletions to the history.

    The deletions in `approved_deletions` wait until they are recorded; those in
    `fail_open_deletions` proceed if recording fails.
    """
    groups = sorted({*api_groups} - UNSEEN_GROUPS)
    scales = [_SCALES.render(), *_build_custom_resource_scale_rules(groups)]
    entries = []
    no_agent = [negate(agent_shards[0].match_cel)] if len(agent_shards) == 1 else []
    if protects_from_people:
        protected_selector = build_label_selector(
            LABEL_PROTECTED,
            protection_levels.list_label_values_for_enforce_mode(PROTECTED_FROM_PEOPLE),
        )
        entries.append(
            build_history_webhook(
                cluster_config,
                "people",
                [
                    *build_webhook_rules(RECORDED_CORE_RESOURCES, groups, [*WRITES, "DELETE"]),
                    *scales,
                ],
                IS_HUMAN,
                *no_agent,
                namespaceSelector=protected_selector,
            )
        )
    copying = _build_approved_deletion_webhooks(cluster_config, groups, approved_deletions, "-copy")
    entries += [entry | {"timeoutSeconds": BURST_TIMEOUT} for entry in copying]
    entries += _build_approved_deletion_webhooks(
        cluster_config, groups, fail_open_deletions, "-overdue"
    )
    waiting = _build_approved_deletion_webhooks(cluster_config, groups, approved_deletions, "")
    return [
        *(entry | {"clientConfig": build_client_config(cluster_config, path)} for entry in entries),
        *(make_wait_for_copy(cluster_config, entry) for entry in waiting),
    ]


def make_wait_for_copy(cluster_config: ClusterConfig, entry: Json) -> Json:
    """Return the webhook entry as one that fails closed, and has no secret in its path."""
    return entry | {
        "clientConfig": build_client_config(cluster_config, READY_PATH + OUTAGE_HINT_PATH),
        "failurePolicy": "Fail",
        "timeoutSeconds": BURST_TIMEOUT,
    }


def build_relabel_webhooks(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
    path: str,
) -> list[Json]:
    """Build the entry for a person's or machine's update that takes a namespace out of protection.

    The entry `people` misses that, since the API server selects a Namespace by its new labels.
    """
    conditions = []
    for is_requester, protect_from in (
        (IS_HUMAN, PROTECTED_FROM_PEOPLE),
        (IS_MACHINE, (ProtectFrom.EVERYONE,)),
    ):
        enforcing = [
            environment
            for environment in find_label_selected_environments(environments)
            if environment.mode is Mode.ENFORCE and environment.protect_from in protect_from
        ]
        if enforcing:
            leaves = match_namespace_leaving_environment(enforcing)
            conditions.append(join_with_and(is_requester, leaves))
    if not conditions:
        return []
    entry = build_history_webhook(
        cluster_config,
        "relabels",
        [ResourceRule("", ["namespaces"], ["UPDATE"]).render()],
        join_with_or(*conditions),
        clientConfig=build_client_config(cluster_config, path),
    )
    entry["matchConditions"] += exclude_agents(agent_shards)
    return [entry]


def build_write_rules(api_groups: Sequence[str]) -> list[Json]:
    return [
        *build_webhook_rules(RECORDED_CORE_RESOURCES, api_groups, WRITES),
        _SCALES.render(),
        *_build_custom_resource_scale_rules(api_groups),
        _POD_ACTIONS.render(),
        _PORT_FORWARDS.render(),
    ]


def _build_custom_resource_scale_rules(api_groups: Sequence[str]) -> list[Json]:
    """Rules for the `scale` subresource of custom resources, since `*` matches no subresource."""
    custom = [each for each in api_groups if is_custom_resource_group(each)]
    return (
        [{**ResourceRule("", ["*/scale"], ["UPDATE"]).render(), "apiGroups": custom}]
        if custom
        else []
    )


def _build_approved_deletion_webhooks(
    cluster_config: ClusterConfig,
    api_groups: Sequence[str],
    approved_deletions: ApprovedDeletionTargets,
    suffix: str,
) -> list[Json]:
    """Build the webhook entries for the objects that approved deletions remove.

    In a namespace, deletions by every requester are recorded, since Flux prunes while Kubernetes
    empties the namespace.
    """
    ours = {cluster_config.namespace, get_history_namespace(cluster_config.namespace)}
    entries = []
    scope = "*" if "" in approved_deletions.owner_namespaces else "Namespaced"
    deleted = build_webhook_rules(RECORDED_CORE_RESOURCES, api_groups, ["DELETE"], scope)
    namespaces = sorted(approved_deletions.namespaces - ours)
    uids = sorted(approved_deletions.owners)
    lasting = cel(t"""
        // Every object except the pods and ReplicaSets that a controller would recreate.
        !(request.resource.resource in ["pods", "replicasets"]
          && oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.?controller.orValue(false)))
    """)
    if namespaces:
        inside = build_webhook_rules(RECORDED_CORE_RESOURCES, api_groups, ["DELETE"], "Namespaced")
        entries.append(
            build_history_webhook(
                cluster_config,
                f"namespaces{suffix}",
                inside,
                lasting,
                namespaceSelector=build_label_selector(NAMESPACE_NAME_LABEL, namespaces),
            )
        )
    if around := approved_deletions.owner_namespaces - ours:
        where = (
            build_label_selector(NAMESPACE_NAME_LABEL, ours, "NotIn")
            if "" in around
            else build_label_selector(NAMESPACE_NAME_LABEL, around)
        )
        owned = cel(t"""
            oldObject.metadata.uid in {uids}
            || oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.uid in {uids})
        """)
        if len(owned) > MAX_EXPRESSION_LENGTH:
            owned = TRUE
        entries.append(
            build_history_webhook(
                cluster_config,
                f"dependents{suffix}",
                deleted,
                cel(t'request.userInfo.?username.orValue("") in {GARBAGE_COLLECTORS}'),
                owned,
                lasting,
                namespaceSelector=where,
            )
        )
    return entries


def build_always_webhook(
    cluster_config: ClusterConfig,
    api_groups: Collection[str],
    namespaces: NamespaceSet,
    path: str,
) -> Json:
    """Build the webhook entry for `recordDeletions: Always`.

    A hanging webhook costs its timeout for each object, one after another. So the conditions leave
    out most of what would not be recorded anyway. `adapt_to_bursts` completes the entry.
    """
    core = [each for each in RECORDED_CORE_RESOURCES if each != "pods"]
    rules = build_webhook_rules(
        core, sorted({*api_groups} - UNSEEN_GROUPS), ["DELETE"], "Namespaced"
    )
    operator = "NotIn" if namespaces.is_inverted else "In"
    return build_history_webhook(
        cluster_config,
        "always",
        [*rules, ResourceRule("", ["namespaces"], ["DELETE"]).render()],
        cel(t"!{IS_TRANSIENT:cel}"),
        namespaceSelector=build_label_selector(NAMESPACE_NAME_LABEL, namespaces.names, operator),
        clientConfig=build_client_config(cluster_config, path),
        timeoutSeconds=1,
    )


def adapt_to_bursts(entry: Json, *, is_webhook_away: bool) -> Json:
    """Return the webhook entry with a timeout long enough for a busy webhook, and no dry runs.

    While the webhook is down (`is_webhook_away`), the entry keeps its own, shorter timeout.
    """
    return entry | {
        "matchConditions": [*entry["matchConditions"], NO_DRY_RUN],
        "timeoutSeconds": entry["timeoutSeconds"] if is_webhook_away else BURST_TIMEOUT,
    }


def build_operators_webhook(
    cluster_config: ClusterConfig, api_groups: Collection[str], names: frozenset[str], path: str
) -> Json:
    """Build the webhook entry for operator_scope.py: like `always`, for ServiceAccounts only."""
    entry = build_always_webhook(cluster_config, api_groups, NamespaceSet(names), path)
    is_service_account = build_named_match_condition(
        "a-service-account", 'request.userInfo.username.startsWith("system:serviceaccount:")'
    )
    return entry | {
        "name": f"operators.history.{GROUP}",
        "matchConditions": [is_service_account, *entry["matchConditions"]],
    }


def build_always_cluster_webhooks(
    cluster_config: ClusterConfig, api_groups: Collection[str], path: str
) -> list[Json]:
    """Build the webhook entries for the cluster-scoped objects of `recordDeletions: Always`.

    CRDs have their own webhook entry, which waits until their objects are listed (crd_objects.py).
    """
    rules = [
        ResourceRule(group, resources, ["DELETE"], "Cluster").render()
        for group, resources in _COPIED_CLUSTER_KINDS.items()
    ]
    if custom := sorted({*api_groups} - {*BUILT_IN_GROUPS} - UNSEEN_GROUPS):
        rules.append(
            {**ResourceRule("", ["*"], ["DELETE"], "Cluster").render(), "apiGroups": custom}
        )
    is_wanted = cel(t"""
        // Network plugins and autoscalers delete their own custom resources all day.
        request.resource.group in {list(_COPIED_CLUSTER_KINDS)}
        || {IS_HUMAN:cel}
        // Helm, Argo CD and Flux track their objects by these annotations and labels.
        || oldObject.metadata.?annotations[{RELEASE_NAME_ANNOTATION}].hasValue()
        || oldObject.metadata.?annotations[{ARGO_CD_TRACKING_ID}].hasValue()
        // This one is Argo CD's default before version 3.
        || oldObject.metadata.?labels["app.kubernetes.io/instance"].hasValue()
        || oldObject.metadata.?labels["argocd.argoproj.io/instance"].hasValue()
        || oldObject.metadata.?labels["helm.toolkit.fluxcd.io/name"].hasValue()
        || oldObject.metadata.?labels["kustomize.toolkit.fluxcd.io/name"].hasValue()
    """)
    needs_copy = cel(t"""
        !has(oldObject.metadata.deletionTimestamp)
        // The API server creates and deletes local APIServices by itself.
        && !(request.resource.group == {_API_SERVICE_GROUP} && !has(oldObject.spec.service))
        // Our chart's objects. Whoever may update an object can set the label, but not the name.
        && !(oldObject.metadata.name.startsWith("countersign-")
          && oldObject.metadata.?labels["app.kubernetes.io/part-of"].orValue("") == "countersign")
    """)
    client_config = build_client_config(cluster_config, path)
    return [
        build_history_webhook(
            cluster_config,
            "always-cluster",
            rules,
            is_wanted,
            needs_copy,
            clientConfig=client_config,
            timeoutSeconds=1,
        ),
        build_history_webhook(
            cluster_config,
            "always-crds",
            [ResourceRule(CRDS.group, [CRDS.resource], ["DELETE"], "Cluster").render()],
            cel(t"!has(oldObject.metadata.deletionTimestamp) && oldObject.spec.group != {GROUP}"),
            clientConfig=client_config,
            timeoutSeconds=_DELETION_TIMEOUT,
        ),
        _build_kube_system_webhook(cluster_config, client_config),
    ]


def _build_kube_system_webhook(cluster_config: ClusterConfig, client_config: Json) -> Json:
    """Build the webhook entry for what a Helm release of another namespace has in `kube-system`."""
    rules = []
    for kind in COPIED_IN_KUBE_SYSTEM:
        resource, _, group = kind.partition(".")
        rules.append(ResourceRule(group, [resource], ["DELETE"], "Namespaced").render())
    return build_history_webhook(
        cluster_config,
        "always-system",
        rules,
        cel(t"""
            !has(oldObject.metadata.deletionTimestamp)
            && oldObject.metadata.?annotations[{RELEASE_NAMESPACE_ANNOTATION}].orValue("kube-system") != "kube-system"
        """),
        namespaceSelector=build_label_selector(NAMESPACE_NAME_LABEL, ["kube-system"]),
        objectSelector=build_label_selector("app.kubernetes.io/managed-by", ["Helm"]),
        clientConfig=client_config,
        timeoutSeconds=1,
    )


def build_retained_data_discard_webhook(cluster_config: ClusterConfig) -> Json:
    """Build the webhook entry for discarding retained data.

    Where people need approval for a deletion, they need the same for discarding its data
    (decision/coverage.py).
    """
    is_undo_data = cel(t"""
        {LABEL_KEPT} in oldObject.metadata.?labels.orValue({{}})
        || {LABEL_HISTORY} in oldObject.metadata.?labels.orValue({{}})
    """)
    ends = cel(t"""
        request.operation == "DELETE"
        || object.?data != oldObject.?data
        || object.?binaryData != oldObject.?binaryData
        || object.metadata.?labels != oldObject.metadata.?labels
        || object.metadata.?ownerReferences != oldObject.metadata.?ownerReferences
        || object.metadata.?annotations[{ANNOTATION_DISCARD}] != oldObject.metadata.?annotations[{ANNOTATION_DISCARD}]
        || object.metadata.?annotations[{ANNOTATION_ENVIRONMENTS}] != oldObject.metadata.?annotations[{ANNOTATION_ENVIRONMENTS}]
        || object.metadata.?annotations[{HEADER_KEY}] != oldObject.metadata.?annotations[{HEADER_KEY}]
        || object.metadata.?annotations[{ANNOTATION_UNUSED}] != oldObject.metadata.?annotations[{ANNOTATION_UNUSED}]
    """)
    rules, ours = (
        [ResourceRule("", ["configmaps"], ["UPDATE", "DELETE"]).render()],
        build_label_selector(
            NAMESPACE_NAME_LABEL,
            [cluster_config.namespace, get_history_namespace(cluster_config.namespace)],
        ),
    )
    return build_history_webhook(
        cluster_config,
        "discard",
        rules,
        IS_HUMAN,
        is_undo_data,
        ends,
        namespaceSelector=ours,
        failurePolicy="Fail",
        timeoutSeconds=10,
    )


def build_webhook_rules(
    core_resources: Sequence[str],
    api_groups: Sequence[str],
    operations: Sequence[str],
    scope: str = "*",
) -> list[Json]:
    return [
        ResourceRule("", core_resources, operations, scope).render(),
        {**ResourceRule("", ["*"], operations, scope).render(), "apiGroups": list(api_groups)},
    ]


def build_label_selector(label: str, values: Collection[str], operator: str = "In") -> Json:
    return {"matchExpressions": [{"key": label, "operator": operator, "values": sorted(values)}]}


def build_history_webhook(
    cluster_config: ClusterConfig,
    name: str,
    rules: Sequence[Json],
    *conditions: str,
    **overrides: object,
) -> Json:
    return {
        "name": f"{name}.history.{GROUP}",
        "clientConfig": build_client_config(cluster_config),
        "rules": list(rules),
        "failurePolicy": "Ignore",
        "matchPolicy": "Exact",  # Exact is enough, since the webhook's rules match all API versions
        "namespaceSelector": {},
        "objectSelector": {},
        "sideEffects": "NoneOnDryRun",
        "timeoutSeconds": 2,
        "admissionReviewVersions": ["v1"],
        "matchConditions": [
            build_named_match_condition(f"condition-{number}", each)
            for number, each in enumerate(conditions, 1)
        ],
        **overrides,
    }
