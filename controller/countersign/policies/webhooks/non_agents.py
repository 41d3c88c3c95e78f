"""The webhook entries for environments with `protectFrom: People` or `Everyone`.

They select by the namespace that a request touches.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api import protection_levels
from countersign.api.protected_kinds import DATA_KINDS, KINDS, RUNNING_KINDS, SCALABLE_KINDS
from countersign.api.types import GroupResource, Mode, ProtectedEnvironment, ProtectFrom
from countersign.kube.cel import FALSE, TRUE, cel, join_with_or
from countersign.kube.document import Json
from countersign.policies.data_deletion import GAINS_OWNER, LOSES_CLAIM, LOSES_DISK
from countersign.policies.matching import (
    IS_HUMAN,
    IS_MACHINE,
    build_environment_covers_namespace_cel,
)
from countersign.policies.objects import (
    NAMESPACES,
    PROTECTED_NAMESPACE_CONDITION_NAME,
    RELEVANT_CHANGE_CONDITION_NAME,
    ClusterConfig,
    ResourceRule,
    build_named_match_condition,
    build_rules_for_kinds,
)
from countersign.policies.shards import AgentShard
from countersign.policies.webhooks.destructive_requests import (
    CAUSES_OUTAGE,
    MAX_EXPRESSION_LENGTH,
    list_extra_protected_kinds,
    match_deletions_of_data_owning_objects,
    match_namespace_leaving_environment,
    protects_workloads,
)
from countersign.policies.webhooks.entry import build_webhook_entry, exclude_agents

PROTECTED_FROM_PEOPLE: Final = (ProtectFrom.PEOPLE, ProtectFrom.EVERYONE)

_NAMESPACE: Final = GroupResource("", "namespaces")
_NAMESPACED_KINDS: Final = [kind for kind in DATA_KINDS if KINDS[kind].namespaced]
_CLUSTER_KINDS: Final = [kind for kind in DATA_KINDS if not KINDS[kind].namespaced]
_SCALE_RULE: Final = ResourceRule(
    "apps", [f"{kind.resource}/scale" for kind in SCALABLE_KINDS], ["UPDATE"], "Namespaced"
)
_DELETES_OR_CAUSES_DELETION: Final = cel(t"""
    request.operation == "DELETE"
    // After these updates, a controller deletes the object or its contents.
    || request.operation == "UPDATE"
      && ({GAINS_OWNER.cel:cel}
        || request.resource.group == "" && request.resource.resource == "persistentvolumes"
          && ({LOSES_DISK.cel:cel} || {LOSES_CLAIM.cel:cel})
        || request.?subResource.orValue("") == "finalize")
""")


def build_webhooks_for_non_agents(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
) -> list[Json]:
    """The entries `people…` match humans, and the entries `everyone…` match machines.

    Environments in Audit mode have entries of their own, `…-trial`, since those fail open. The
    entry `…-trial-listed` is for kinds that only such environments list, in the namespaces that are
    labelled for Enforce mode.
    """
    entries: list[Json] = []
    for name, is_requester, protect_from in (
        ("people", IS_HUMAN, PROTECTED_FROM_PEOPLE),
        ("everyone", IS_MACHINE, (ProtectFrom.EVERYONE,)),
    ):
        requesters = [
            build_named_match_condition("a-requester-held-back", is_requester),
            *exclude_agents(agent_shards),
        ]
        enforcing, auditing = (
            [
                environment
                for environment in environments
                if environment.protect_from in protect_from and environment.mode is mode
            ]
            for mode in (Mode.ENFORCE, Mode.AUDIT)
        )
        enforce_labels, audit_labels = (
            protection_levels.list_label_values_for_enforce_mode(protect_from),
            protection_levels.list_label_values_for_audit_mode(protect_from),
        )
        # After an environment switches between Audit and Enforce, the operator needs a moment to
        # relabel its namespaces. So if only one mode is in use, match the labels of both.
        if not (enforcing and auditing):
            enforce_labels = audit_labels = [*enforce_labels, *audit_labels]
        if enforcing:
            entries += _build_cluster_and_namespaced_webhooks(
                cluster_config, name, requesters, enforcing, enforce_labels
            )
        if auditing:
            entries += _build_cluster_and_namespaced_webhooks(
                cluster_config,
                f"{name}-trial",
                requesters,
                auditing,
                audit_labels,
                already_matched_environments=enforcing,
            )
        if enforcing and (
            kinds := _find_kinds_only_in_audit_mode(cluster_config, auditing, enforcing)
        ):
            entries.append(
                build_webhook_entry(
                    cluster_config,
                    f"{name}-trial-listed",
                    build_rules_for_kinds(kinds, ["DELETE"], "Namespaced"),
                    requesters,
                    protection_levels=enforce_labels,
                    fail_open=True,
                )
            )
    return entries


def _build_cluster_and_namespaced_webhooks(
    cluster_config: ClusterConfig,
    name: str,
    requester_conditions: Sequence[Json],
    environments: Sequence[ProtectedEnvironment],
    protection_levels: Sequence[str],
    already_matched_environments: Sequence[ProtectedEnvironment] = (),
) -> list[Json]:
    """Build one entry for cluster-scoped kinds, and one for namespaced objects.

    The second only matches namespaces with these `protection_levels`.

    Updates match only for humans: operators and storage drivers must be able to add owners and to
    release volumes.

    `already_matched_environments` have entries already. A request that matched two entries would be
    recorded twice.
    """
    for_humans = name.startswith("people")
    fail_open = environments[0].mode is Mode.AUDIT
    operations = ["DELETE", "UPDATE"] if for_humans else ["DELETE"]
    deletes = _DELETES_OR_CAUSES_DELETION if for_humans else 'request.operation == "DELETE"'
    observed = cluster_config.observed.kinds
    if not for_humans:
        observed -= cluster_config.observed.kinds_without_data
    custom_kinds = [*observed, *list_extra_protected_kinds(environments)]

    covered_kinds = (
        _list_protected_kinds(cluster_config, already_matched_environments)
        if already_matched_environments
        else frozenset()
    )
    cluster_kinds = [
        kind
        for kind in (*_CLUSTER_KINDS, *custom_kinds)
        if kind == _NAMESPACE or kind not in covered_kinds
    ]
    cluster_rules = [
        *build_rules_for_kinds(_add_status_subresources(cluster_kinds), operations, "Cluster"),
        ResourceRule("", NAMESPACES, ["UPDATE"], "Cluster"),
    ]
    is_protected = _match_namespace_deleted_or_unprotected(environments, deletes)
    if already_matched_environments:
        is_matched = _match_namespace_deleted_or_unprotected(already_matched_environments, deletes)
        is_protected = cel(t"{is_protected:cel} && !{is_matched:cel}")
    cluster_condition = build_named_match_condition(
        PROTECTED_NAMESPACE_CONDITION_NAME,
        cel(t"""
            {deletes:cel} && !(request.resource.group == "" && request.resource.resource == "namespaces")
            || {is_protected:cel}
        """),
    )

    workloads = RUNNING_KINDS if for_humans and protects_workloads(environments) else ()
    owner_kinds, owns_data = match_deletions_of_data_owning_objects(
        cluster_config, [*custom_kinds, *workloads]
    )
    namespaced_kinds = [*_NAMESPACED_KINDS, *custom_kinds, *workloads, *owner_kinds]
    namespaced_rules = [
        *build_rules_for_kinds(
            _add_status_subresources(namespaced_kinds), operations, "Namespaced"
        ),
        *([_SCALE_RULE] if workloads else []),
    ]
    causes_outage = CAUSES_OUTAGE if workloads else FALSE
    namespaced_condition = build_named_match_condition(
        RELEVANT_CHANGE_CONDITION_NAME,
        cel(t"{owns_data:cel} && {deletes:cel} || {causes_outage:cel}"),
    )
    return [
        build_webhook_entry(
            cluster_config,
            name,
            cluster_rules,
            [*requester_conditions, cluster_condition],
            fail_open=fail_open,
        ),
        build_webhook_entry(
            cluster_config,
            f"{name}-inside",
            namespaced_rules,
            [*requester_conditions, namespaced_condition],
            protection_levels=protection_levels,
            fail_open=fail_open,
        ),
    ]


def _find_kinds_only_in_audit_mode(
    cluster_config: ClusterConfig,
    audit_environments: Sequence[ProtectedEnvironment],
    enforcing_environments: Sequence[ProtectedEnvironment],
) -> list[GroupResource]:
    enforced_kinds = _list_protected_kinds(cluster_config, enforcing_environments)
    return [
        kind
        for kind in list_extra_protected_kinds(audit_environments)
        if kind not in enforced_kinds
    ]


def _list_protected_kinds(
    cluster_config: ClusterConfig, environments: Sequence[ProtectedEnvironment]
) -> frozenset[GroupResource]:
    return DATA_KINDS.union(
        cluster_config.observed.kinds,
        list_extra_protected_kinds(environments),
        RUNNING_KINDS if protects_workloads(environments) else (),
    )


def _add_status_subresources(kinds: Sequence[GroupResource]) -> list[GroupResource]:
    """For built-in kinds, an update of the status can also add an owner reference."""
    return [*kinds, *(GroupResource(kind.group, f"{kind.resource}/status") for kind in kinds)]


def _match_namespace_deleted_or_unprotected(
    environments: Sequence[ProtectedEnvironment], is_deletion_cel: str
) -> str:
    """CEL: the request deletes a Namespace of these environments, or takes it out of them.

    With very many environments, it matches the deletion of every Namespace.
    """
    exact = join_with_or(
        *(
            build_environment_covers_namespace_cel(environment, "oldObject")
            for environment in environments
        )
    )
    is_covered = exact if len(exact) <= MAX_EXPRESSION_LENGTH else TRUE
    leaves = match_namespace_leaving_environment(environments)
    return cel(t"{is_deletion_cel:cel} && {is_covered:cel} || {leaves:cel}")
