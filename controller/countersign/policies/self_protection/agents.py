"""Admission policies that deny agents writes to Countersign's custom resources, RBAC and namespace.

These are not agent rules in the webhook, since they must still apply if somebody removes the
webhook configuration. They also cover other kinds that can interfere with Countersign. A mutating
webhook can rewrite its objects, and a validating webhook can deny Approvals. A FlowSchema can delay
or drop requests before authorization, such as the operator's repairs or a reviewer's Approval.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.history import INSIDE_POLICY, get_history_namespace
from countersign.api.names import GROUP, RBAC
from countersign.api.types import GroupResource
from countersign.kube.cel import (
    join_with_and,
    join_with_or,
    negate,
    quote_string_list,
)
from countersign.policies.matching import (
    build_object_name_cel,
)
from countersign.policies.objects import (
    NAMESPACES,
    OWN_KINDS,
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_agent_policy_spec,
    build_is_agent_cel_variables,
    build_match_constraints,
    build_named_match_condition,
    build_namespace_name_selector,
    build_resource_in_cel,
    build_validating_policy,
    build_validation,
    build_variable,
)
from countersign.policies.self_protection.undo_data import build_undo_data_validations
from countersign.policies.shards import AgentShard

NAME: Final = "countersign-agents"
_FLOW_CONTROL_RESOURCES: Final = (
    "flowschemas",
    "flowschemas/status",
    "prioritylevelconfigurations",
    "prioritylevelconfigurations/status",
)
_WEBHOOK_CONFIGURATIONS: Final = (
    "mutatingwebhookconfigurations",
    "validatingwebhookconfigurations",
)
_AUTH_API_GROUPS: Final = ("authentication.k8s.io", "authorization.k8s.io")
"""The API groups of token reviews and access reviews, for which agents may not add webhooks.

Such a webhook sees everybody's tokens, and can rewrite an access review so that it checks a
different user.
"""
_REMOVES_WEBHOOK: Final = "oldObject != null && oldObject.?webhooks.orValue([]).exists(old, object == null || !object.?webhooks.orValue([]).exists(new, new.name == old.name))"
_ASK_SPONSOR: Final = "ask the person you work for to do it."


def is_deletion_denied_to_agents(kind: GroupResource) -> bool:
    """Whether the policy `NAME` lets no agent delete objects of this kind."""
    if kind.group == "admissionregistration.k8s.io":
        return kind.resource in _WEBHOOK_CONFIGURATIONS
    return kind.group in (GROUP, "apiregistration.k8s.io", "flowcontrol.apiserver.k8s.io")


def build_policies_restricting_agents(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> list[AdmissionObject]:
    restricted = (
        _build_restricted_kinds_policy(cluster_config, agent_shards) if agent_shards else []
    )
    return [*restricted, *_build_countersign_namespace_policy(cluster_config, agent_shards)]


def _build_restricted_kinds_policy(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> list[AdmissionObject]:
    ours = f'request.resource.group == "{GROUP}"'
    permissions = f'request.resource.group == "{RBAC}"'
    flows = 'request.resource.group == "flowcontrol.apiserver.k8s.io"'
    asked = f"object != null && object.?webhooks.orValue([]).exists(hook, hook.?rules.orValue([]).exists(rule, rule.?apiGroups.orValue([]).exists(group, group in {quote_string_list((GROUP, *_AUTH_API_GROUPS, '*'))})))"
    spec = build_agent_policy_spec(
        agent_shards,
        build_match_constraints(
            ResourceRule(
                GROUP, [*OWN_KINDS, "agentidentities/status"], ["CREATE", "UPDATE", "DELETE"]
            ),
            ResourceRule("apiregistration.k8s.io", ["apiservices"], ["CREATE", "UPDATE", "DELETE"]),
            ResourceRule(
                RBAC,
                ["clusterroles", "clusterrolebindings", "roles", "rolebindings"],
                ["CREATE", "UPDATE", "DELETE"],
            ),
            ResourceRule(
                "flowcontrol.apiserver.k8s.io",
                _FLOW_CONTROL_RESOURCES,
                ["CREATE", "UPDATE", "DELETE"],
            ),
            ResourceRule(
                "admissionregistration.k8s.io",
                _WEBHOOK_CONFIGURATIONS,
                ["CREATE", "UPDATE", "DELETE"],
            ),
        ),
        [
            build_validation(
                negate(join_with_and(flows, "variables.agent")),
                f"Agents may not write FlowSchemas or PriorityLevelConfigurations, which can block other people's requests: {_ASK_SPONSOR}",
            ),
            build_validation(
                negate(
                    join_with_and(
                        build_resource_in_cel(_WEBHOOK_CONFIGURATIONS), "variables.agent", asked
                    )
                ),
                f"Agents may not create webhooks for {GROUP}, {' or '.join(_AUTH_API_GROUPS)}, or for all API groups: name the groups that it needs, or {_ASK_SPONSOR}",
            ),
            build_validation(
                negate(
                    join_with_and(
                        build_resource_in_cel(_WEBHOOK_CONFIGURATIONS),
                        "variables.agent",
                        _REMOVES_WEBHOOK,
                    )
                ),
                f"Agents may not delete webhook configurations or remove webhooks from them, since the history cannot record that: {_ASK_SPONSOR}",
            ),
            build_validation(
                negate(join_with_and(ours, "variables.agent")),
                f"Agents may not create, change or delete Reviewers, AgentIdentities or ProtectedEnvironments: {_ASK_SPONSOR}",
            ),
            build_validation(
                negate(
                    join_with_and(permissions, _build_is_countersign_rbac_cel(), "variables.agent")
                ),
                f"Agents may not change Countersign's roles and their bindings: {_ASK_SPONSOR}",
            ),
            build_validation(
                negate(
                    join_with_and(
                        'request.resource.group == "apiregistration.k8s.io"', "variables.agent"
                    )
                ),
                f"Agents may not write APIServices, which can redirect any API to another server: {_ASK_SPONSOR}",
            ),
        ],
        variables=[
            build_variable("name", build_object_name_cel()),
            build_variable(
                "role", '(object == null ? oldObject : object).?roleRef.name.orValue("")'
            ),
        ],
    )
    return build_validating_policy(cluster_config, NAME, spec)


def _build_is_countersign_rbac_cel() -> str:
    """Return CEL that matches Countersign's roles and bindings.

    It also matches bindings to those roles, and roles that aggregate into them.
    """
    return join_with_or(
        _build_is_countersign_name_cel("variables.name"),
        _build_is_countersign_name_cel("variables.role"),
        _render_aggregation_label_cel("object"),
        _render_aggregation_label_cel("oldObject"),
    )


def _build_is_countersign_name_cel(name: str) -> str:
    return f'{name} == "countersign" || {name}.startsWith("countersign-")'


def _render_aggregation_label_cel(object_variable: str) -> str:
    return f'{object_variable} != null && {object_variable}.metadata.?labels.orValue({{}}).exists(key, key.startsWith("{GROUP}/aggregate-"))'


def _build_countersign_namespace_policy(
    cluster_config: ClusterConfig, agent_shards: Sequence[AgentShard]
) -> list[AdmissionObject]:
    ours = [cluster_config.namespace, get_history_namespace(cluster_config.namespace)]
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": {
            **build_match_constraints(
                ResourceRule("*", ["*/*"], ["*"], "Namespaced"),
                ResourceRule("", NAMESPACES, ["CREATE", "UPDATE", "DELETE"]),
            ),
            "namespaceSelector": build_namespace_name_selector(ours),
        },
        # For a Namespace, the API server sets `request.namespace` to the object's own name.
        "matchConditions": [
            build_named_match_condition(
                "in-our-namespace", f'request.?namespace.orValue("") in {quote_string_list(ours)}'
            )
        ],
        "variables": build_is_agent_cel_variables(agent_shards),
        "validations": [
            build_validation(
                "!variables.agent",
                f"Agents may not change Countersign's own namespace or anything in it: {_ASK_SPONSOR}",
            ),
            *build_undo_data_validations(cluster_config),
        ],
    }
    return build_validating_policy(cluster_config, INSIDE_POLICY, spec)
