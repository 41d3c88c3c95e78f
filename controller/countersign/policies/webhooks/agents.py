"""The webhook entries for agents. They select by the requester's name, in every namespace."""

from collections.abc import Sequence

from countersign.api.protected_kinds import (
    AUTOSCALERS,
    BUILT_IN,
    RUNNING,
    SCALED,
    SERVICES,
    SETTINGS,
    SHARED,
)
from countersign.api.types import Profile, ProtectedEnvironment
from countersign.kube.cel import FALSE, every, some
from countersign.kube.document import Json
from countersign.kube.terms import NEW
from countersign.policies import data_deletion
from countersign.policies.objects import (
    AN_AGENT,
    MATTERS,
    NAMESPACES,
    Rule,
    Site,
    condition,
    has_subresource,
    in_namespaces,
    marked,
    operation,
    rules_for,
)
from countersign.policies.shards import Shard
from countersign.policies.webhooks.destructive_requests import (
    find_label_selected_environments,
    list_extra_kinds,
    match_data_owners,
    match_namespace_leaving,
    match_outage_update,
    match_scale_to_zero,
    protects_workloads,
)
from countersign.policies.webhooks.entry import build_webhook_entry, match_agents


def build_agent_entries(
    site: Site, shards: Sequence[Shard], environments: Sequence[ProtectedEnvironment]
) -> list[Json]:
    if not shards:
        return []
    workloads = site.profile is Profile.HARDENED or protects_workloads(environments)
    return [
        *(
            _build_deletion_entry(site, f"agents-{index}", shard, environments, workloads=workloads)
            for index, shard in enumerate(shards)
        ),
        _build_write_entry(site, shards, workloads=workloads),
        *(_build_deployment_scale_entries(site, shards) if workloads else []),
    ]


def _build_deletion_entry(
    site: Site,
    name: str,
    shard: Shard,
    environments: Sequence[ProtectedEnvironment],
    *,
    workloads: bool,
) -> Json:
    """Matches deletions, scale-downs of StatefulSets, and namespaces that leave an environment.

    `workloads`: whether workloads are protected from agents.
    """
    protected_kinds = [
        *BUILT_IN,
        *(RUNNING | SHARED if workloads else ()),
        *site.observed.kinds,
        *list_extra_kinds(environments),
        *SETTINGS,
    ]
    owner_kinds, owns_data = match_data_owners(site, protected_kinds)
    can_leave = find_label_selected_environments(environments)
    rules = [
        *rules_for([*protected_kinds, *owner_kinds], ["DELETE"]),
        *([Rule("", NAMESPACES, ["UPDATE"])] if can_leave else []),
        Rule("apps", ["statefulsets/scale"], ["UPDATE"]),
    ]
    is_destructive = some(
        every(operation("DELETE"), owns_data),
        _match_scale_down(),
        match_namespace_leaving(environments),
    )
    conditions = [condition(AN_AGENT, shard.only), condition(MATTERS, is_destructive)]
    return build_webhook_entry(site, name, rules, conditions)


def _match_scale_down() -> str:
    """CEL: the subresource `scale` gets fewer replicas.

    A Scale omits zero, and does not show whether the StatefulSet would delete PVCs.
    """
    return every(
        has_subresource("scale"),
        "object.?spec.replicas.orValue(0) < oldObject.?spec.replicas.orValue(0)",
    )


def _build_write_entry(site: Site, shards: Sequence[Shard], *, workloads: bool) -> Json:
    """Matches writes that cause an outage, or that may delete a StatefulSet's PVCs: a new
    StatefulSet with such a retention policy, and autoscalers of any StatefulSet.
    """
    deletes_pvcs = some(
        *(
            data_deletion.deletes(NEW, f"spec.{data_deletion.RETENTION}.{when}").cel
            for when in ("whenDeleted", "whenScaled")
        )
    )
    # KEDA also scales by an annotation.
    is_changed = some(
        "oldObject == null",
        "object.spec != oldObject.spec",
        "object.metadata.?annotations != oldObject.metadata.?annotations",
    )
    autoscales = every('object.?spec.scaleTargetRef.kind.orValue("") == "StatefulSet"', is_changed)
    rules = [
        Rule("apps", ["statefulsets"], ["CREATE"]),
        *rules_for(AUTOSCALERS, ["CREATE", "UPDATE"]),
        *(rules_for([*SCALED, SERVICES], ["UPDATE"]) if workloads else []),
    ]
    is_destructive = some(
        every(operation("CREATE"), deletes_pvcs),
        autoscales,
        match_outage_update() if workloads else FALSE,
    )
    conditions = [*match_agents(shards), condition("may-stop-or-drop-claims", is_destructive)]
    return {
        **build_webhook_entry(site, "agents-claims", rules, conditions),
        "objectSelector": marked(site),
    }


def _build_deployment_scale_entries(site: Site, shards: Sequence[Shard]) -> list[Json]:
    """Matches `kubectl scale` of Deployments to zero. A Scale has no labels to select by.

    The entry for kube-system fails open: Gardener does not hibernate a cluster in which a webhook
    could block the workloads there (docs/clusters.md).
    """
    rules = [Rule("apps", ["deployments/scale"], ["UPDATE"])]
    conditions = [*match_agents(shards), condition("stops-it", match_scale_to_zero())]
    return [
        {
            **build_webhook_entry(site, name, rules, conditions, fail_open=is_system),
            "namespaceSelector": in_namespaces({"kube-system"}, "In" if is_system else "NotIn"),
        }
        for name, is_system in (("agents-scaling", False), ("agents-scaling-system", True))
    ]
