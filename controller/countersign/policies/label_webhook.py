"""Builds the mutating webhook configuration that sets our labels where no policy can.

The MutatingAdmissionPolicy cannot be stored before Kubernetes 1.36, or where a provider rejects it.

The webhook fails open. An object without a label is nobody's own work, so an outage can only make a
deletion need approval, never allow one. The validating policy (policies/agent_label.py) still
denies a forged creator.

The webhook is called for agents, for people whose objects get a creator annotation, and for writes
that carry a wrong creator, such as a restore from a backup, which the validating policy would
otherwise deny.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api import protection_levels
from countersign.api.names import GROUP, LABEL_PROTECTED
from countersign.api.types import ProtectedEnvironment, ProtectFrom, SelectorRequirement
from countersign.decision.labels import (
    requires_approval_from_humans,
    select_environments_tracking_human_creators,
)
from countersign.kube.cel import FALSE, cel
from countersign.kube.document import Json
from countersign.policies import metadata
from countersign.policies.matching import IS_BUILTIN_CONTROLLER, IS_HUMAN
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    build_client_config,
    build_mutating_webhook_configuration,
    build_named_match_condition,
    build_namespace_selector,
    build_rules_for_kinds,
)
from countersign.policies.shards import AgentShard

PATH: Final = "/label"
# limited, because the API server evaluates each webhook's selector whenever an object is created
_MAX_SELECTOR_ENTRIES: Final = 8


def build_label_webhook_configuration(
    cluster_config: ClusterConfig,
    name: str,
    agent_shards: Sequence[AgentShard],
    rules: Sequence[Json],
    environments: Sequence[ProtectedEnvironment],
) -> AdmissionObject:
    """Build the labelling webhook's configuration.

    `rules` are those of the mutating policy that it replaces.
    """
    new_namespace = FALSE
    if any(map(requires_approval_from_humans, environments)):
        new_namespace = cel(t"""
            request.operation == "CREATE" && {metadata.IS_NAMESPACE:cel} && {IS_HUMAN:cel}
        """)
    # Each webhook in the configuration slows down everybody's writes, so the first shard of the
    # agent list shares one webhook with the other requesters.
    first, *rest = [shard.match_except_controllers_cel for shard in agent_shards] or [FALSE]
    needs_labels = cel(t"""
        {first:cel}
        || {new_namespace:cel}
        || {metadata.build_changes_our_metadata_cel(cluster_config):cel} && !{IS_BUILTIN_CONTROLLER:cel}
    """)
    entries = [
        _build_label_webhook(cluster_config, f"agents-{index}", rules, asks)
        for index, asks in enumerate([needs_labels, *rest])
    ]
    created = [
        rule.render()
        for rule in build_rules_for_kinds(
            sorted(metadata.list_kinds_with_creator_annotation(cluster_config), key=str),
            ["CREATE"],
            "Namespaced",
        )
    ]
    entries += [
        {
            **_build_label_webhook(cluster_config, f"people-{index}", created, IS_HUMAN),
            "namespaceSelector": selector,
        }
        for index, selector in enumerate(
            _build_namespace_selectors(select_environments_tracking_human_creators(environments))
        )
    ]
    return build_mutating_webhook_configuration(cluster_config, name, entries)


def _build_namespace_selectors(environments: Sequence[ProtectedEnvironment]) -> list[Json]:
    """Build a namespaceSelector from each environment's own selector.

    Our `protected` label is used only if there are too many environments, since a new namespace
    gets that label a moment after its creation.
    """
    if len(environments) > _MAX_SELECTOR_ENTRIES:
        levels = (ProtectFrom.PEOPLE, ProtectFrom.EVERYONE)
        values = (
            *protection_levels.list_label_values_for_enforce_mode(levels),
            *protection_levels.list_label_values_for_audit_mode(levels),
        )
        return [build_namespace_selector([SelectorRequirement(LABEL_PROTECTED, "In", values)])]
    return [build_namespace_selector(_list_requirements(each)) for each in environments]


def _list_requirements(environment: ProtectedEnvironment) -> Iterator[SelectorRequirement]:
    for key, value in sorted(environment.selector.match_labels.items()):
        yield SelectorRequirement(key, "In", (value,))
    yield from environment.selector.match_expressions
    if excluded := tuple(sorted(environment.exclude)):
        yield SelectorRequirement("kubernetes.io/metadata.name", "NotIn", excluded)


def _build_label_webhook(
    cluster_config: ClusterConfig, name: str, rules: Sequence[Json], match_expression: str
) -> Json:
    return {
        "name": f"{name}.label.{GROUP}",
        "clientConfig": build_client_config(cluster_config, PATH),
        "rules": list(rules),
        "failurePolicy": "Ignore",
        "matchPolicy": "Equivalent",
        "namespaceSelector": {},
        "objectSelector": {},
        # this webhook runs again if a later webhook removes a label
        "reinvocationPolicy": "IfNeeded",
        "sideEffects": "NoneOnDryRun",
        "timeoutSeconds": 3,
        "admissionReviewVersions": ["v1"],
        "matchConditions": [build_named_match_condition("needs-our-labels", match_expression)],
    }
