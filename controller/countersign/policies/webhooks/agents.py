"""The webhook entries for agents. They select by the requester's name, in every namespace."""

from collections.abc import Sequence

from countersign.api.protected_kinds import (
    AUTOSCALERS,
    CONFIG_KINDS,
    DATA_KINDS,
    RUNNING_KINDS,
    SCALABLE_KINDS,
    SERVICES,
    SHARED_INFRASTRUCTURE_KINDS,
)
from countersign.api.types import Profile, ProtectedEnvironment
from countersign.kube.cel import FALSE, cel
from countersign.kube.document import Json
from countersign.policies.objects import (
    AGENT_CONDITION_NAME,
    NAMESPACES,
    RELEVANT_CHANGE_CONDITION_NAME,
    ClusterConfig,
    ResourceRule,
    build_named_match_condition,
    build_namespace_name_selector,
    build_rules_for_kinds,
)
from countersign.policies.shards import AgentShard
from countersign.policies.webhooks.destructive_requests import (
    CAUSES_OUTAGE,
    SCALES_TO_ZERO,
    find_label_selected_environments,
    list_extra_protected_kinds,
    match_deletions_of_data_owning_objects,
    match_namespace_leaving_environment,
    protects_workloads,
)
from countersign.policies.webhooks.entry import build_webhook_entry, match_agents
from countersign.policies.webhooks.finalizers import build_custom_group_rules, match_deletion


def build_webhooks_for_agents(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
) -> list[Json]:
    if not agent_shards:
        return []
    workloads = cluster_config.profile is Profile.HARDENED or protects_workloads(environments)
    return [
        *(
            _build_agent_deletion_webhook(
                cluster_config, f"agents-{index}", shard, environments, protect_workloads=workloads
            )
            for index, shard in enumerate(agent_shards)
        ),
        _build_destructive_write_webhook(cluster_config, agent_shards, protect_workloads=workloads),
        *(_build_deployment_scale_webhooks(cluster_config, agent_shards) if workloads else []),
    ]


def _build_agent_deletion_webhook(
    cluster_config: ClusterConfig,
    name: str,
    agent_shard: AgentShard,
    environments: Sequence[ProtectedEnvironment],
    *,
    protect_workloads: bool,
) -> Json:
    """Matches deletions, scale-downs of StatefulSets, and namespaces that leave an environment.

    `protect_workloads`: whether workloads are protected from agents.
    """
    protected_kinds = [
        *DATA_KINDS,
        *(RUNNING_KINDS | SHARED_INFRASTRUCTURE_KINDS if protect_workloads else ()),
        *cluster_config.observed.kinds,
        *list_extra_protected_kinds(environments),
        *CONFIG_KINDS,
    ]
    owner_kinds, is_protected = match_deletions_of_data_owning_objects(
        cluster_config, protected_kinds
    )
    kinds = [*protected_kinds, *owner_kinds]
    custom_rules = build_custom_group_rules(cluster_config, "DELETE")
    if custom_rules:
        is_protected = match_deletion(kinds, is_protected, cluster_config.exempt_finalizers)
    can_leave = find_label_selected_environments(environments)
    rules = [
        *build_rules_for_kinds(kinds, ["DELETE"]),
        *([ResourceRule("", NAMESPACES, ["UPDATE"])] if can_leave else []),
        ResourceRule("apps", ["statefulsets/scale"], ["UPDATE"]),
    ]
    is_destructive = cel(t"""
        request.operation == "DELETE" && {is_protected:cel}
        // Every decrease matches, because a Scale does not show whether the StatefulSet would delete
        // PVCs. A Scale omits `replicas` if it is zero.
        || request.?subResource.orValue("") == "scale"
          && object.?spec.replicas.orValue(0) < oldObject.?spec.replicas.orValue(0)
        || {match_namespace_leaving_environment(environments):cel}
    """)
    conditions = [
        build_named_match_condition(AGENT_CONDITION_NAME, agent_shard.match_except_controllers_cel),
        build_named_match_condition(RELEVANT_CHANGE_CONDITION_NAME, is_destructive),
    ]
    entry = build_webhook_entry(cluster_config, name, rules, conditions)
    return entry | {"rules": [*entry["rules"], *custom_rules]}


def _build_destructive_write_webhook(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard], *, protect_workloads: bool
) -> Json:
    """Matches writes that cause an outage, or that may delete a StatefulSet's PVCs.

    PVCs may be deleted by a new StatefulSet with such a retention policy, and by an autoscaler
    of any StatefulSet.
    """
    rules = [
        ResourceRule("apps", ["statefulsets"], ["CREATE"]),
        *build_rules_for_kinds(AUTOSCALERS, ["CREATE", "UPDATE"]),
        *(
            build_rules_for_kinds([*SCALABLE_KINDS, SERVICES], ["UPDATE"])
            if protect_workloads
            else []
        ),
    ]
    causes_outage = CAUSES_OUTAGE if protect_workloads else FALSE
    is_destructive = cel(t"""
        request.operation == "CREATE"
          && (object.?spec.persistentVolumeClaimRetentionPolicy.whenDeleted.orValue("Retain") != "Retain"
            || object.?spec.persistentVolumeClaimRetentionPolicy.whenScaled.orValue("Retain") != "Retain")
        // Controllers also accept a kind in lower case (k8s.io/client-go restmapper/discovery.go).
        || object.?spec.scaleTargetRef.kind.orValue("").lowerAscii() == "statefulset"
          && (oldObject == null
            || object.spec != oldObject.spec
            // KEDA can also be made to scale a workload through an annotation.
            || object.metadata.?annotations != oldObject.metadata.?annotations)
        || {causes_outage:cel}
    """)
    conditions = [
        *match_agents(agent_shards),
        build_named_match_condition("may-stop-or-drop-claims", is_destructive),
    ]
    return build_webhook_entry(cluster_config, "agents-claims", rules, conditions)


def _build_deployment_scale_webhooks(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> list[Json]:
    """Matches `kubectl scale` of Deployments to zero.

    The entry for kube-system fails open: Gardener does not hibernate a cluster in which a webhook
    could block the workloads there (docs/installation/supported-clusters.md).
    """
    rules = [ResourceRule("apps", ["deployments/scale"], ["UPDATE"])]
    conditions = [
        *match_agents(agent_shards),
        build_named_match_condition("stops-it", SCALES_TO_ZERO),
    ]
    return [
        {
            **build_webhook_entry(cluster_config, name, rules, conditions, fail_open=is_system),
            "namespaceSelector": build_namespace_name_selector(
                {"kube-system"}, "In" if is_system else "NotIn"
            ),
        }
        for name, is_system in (("agents-scaling", False), ("agents-scaling-system", True))
    ]
