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
from countersign.kube.cel import cel
from countersign.policies.matching import OBJECT_NAME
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
    build_validating_policy,
    build_validation,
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
    aggregation_prefix = f"{GROUP}/aggregate-"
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
                '!(request.resource.group == "flowcontrol.apiserver.k8s.io" && variables.agent)',
                f"Agents may not write FlowSchemas or PriorityLevelConfigurations, which can block other people's requests: {_ASK_SPONSOR}",
            ),
            build_validation(
                cel(t"""
                    !(request.resource.resource in {_WEBHOOK_CONFIGURATIONS}
                      && variables.agent
                      && object != null
                      && object.?webhooks.orValue([]).exists(hook, hook.?rules.orValue([]).exists(rule,
                        rule.?apiGroups.orValue([]).exists(group, group in {[GROUP, *_AUTH_API_GROUPS, "*"]}))))
                """),
                f"Agents may not create webhooks for {GROUP}, {' or '.join(_AUTH_API_GROUPS)}, or for all API groups: name the groups that it needs, or {_ASK_SPONSOR}",
            ),
            build_validation(
                cel(t"""
                    !(request.resource.resource in {_WEBHOOK_CONFIGURATIONS}
                      && variables.agent
                      && oldObject != null
                      && oldObject.?webhooks.orValue([]).exists(old,
                        object == null || !object.?webhooks.orValue([]).exists(new, new.name == old.name)))
                """),
                f"Agents may not delete webhook configurations or remove webhooks from them, since the history cannot record that: {_ASK_SPONSOR}",
            ),
            build_validation(
                cel(t"!(request.resource.group == {GROUP} && variables.agent)"),
                f"Agents may not create, change or delete Reviewers, AgentIdentities or ProtectedEnvironments: {_ASK_SPONSOR}",
            ),
            build_validation(
                cel(t"""
                    // Our roles and bindings, bindings to those roles, and roles that aggregate into them.
                    !(request.resource.group == {RBAC}
                      && (variables.name == "countersign" || variables.name.startsWith("countersign-")
                        || variables.role == "countersign" || variables.role.startsWith("countersign-")
                        || object != null && object.metadata.?labels.orValue({{}}).exists(key, key.startsWith({aggregation_prefix}))
                        || oldObject != null && oldObject.metadata.?labels.orValue({{}}).exists(key, key.startsWith({aggregation_prefix})))
                      && variables.agent)
                """),
                f"Agents may not change Countersign's roles and their bindings: {_ASK_SPONSOR}",
            ),
            build_validation(
                '!(request.resource.group == "apiregistration.k8s.io" && variables.agent)',
                f"Agents may not write APIServices, which can redirect any API to another server: {_ASK_SPONSOR}",
            ),
        ],
    )
    spec["variables"] |= {
        "name": OBJECT_NAME,
        "role": '(object == null ? oldObject : object).?roleRef.name.orValue("")',
    }
    return build_validating_policy(cluster_config, NAME, spec)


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
                "in-our-namespace", cel(t'request.?namespace.orValue("") in {ours}')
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
