"""Builds one entry of the webhook configuration, and the conditions that select requesters."""

from collections.abc import Sequence

from countersign.api.names import GROUP, LABEL_PROTECTED
from countersign.kube.cel import cel, negate
from countersign.kube.document import Json
from countersign.policies.matching import IS_BUILTIN_CONTROLLER
from countersign.policies.objects import (
    ClusterConfig,
    ResourceRule,
    build_agents_only_match_conditions,
    build_client_config,
    build_named_match_condition,
)
from countersign.policies.shards import AgentShard


def build_webhook_entry(
    cluster_config: ClusterConfig,
    name: str,
    rules: Sequence[ResourceRule],
    conditions: Sequence[Json],
    *,
    protection_levels: Sequence[str] = (),
    fail_open: bool = False,
) -> Json:
    """Build one entry of the validating webhook configuration.

    With `protection_levels`, the entry only matches namespaces whose protection label has one of
    these values. With `fail_open`, a request is allowed after a short timeout if the webhook does
    not answer.
    """
    selector = (
        {
            "matchExpressions": [
                {"key": LABEL_PROTECTED, "operator": "In", "values": list(protection_levels)}
            ]
        }
        if protection_levels
        else {}
    )
    return {
        "name": f"{name}.{GROUP}",
        "clientConfig": build_client_config(cluster_config),
        "rules": [rule.render() for rule in rules],
        "failurePolicy": "Ignore" if fail_open else "Fail",
        "matchPolicy": "Equivalent",
        "namespaceSelector": selector,
        "objectSelector": {},
        "sideEffects": "NoneOnDryRun",
        "timeoutSeconds": 3 if fail_open else 10,
        "admissionReviewVersions": ["v1"],
        "matchConditions": list(conditions),
    }


def exclude_builtin_controllers() -> Json:
    return build_named_match_condition(
        "not-a-built-in-controller", cel(t"!{IS_BUILTIN_CONTROLLER:cel}")
    )


def match_agents(agent_shards: Sequence[AgentShard]) -> list[Json]:
    """The match conditions for agents' requests.

    If the agents' names need several expressions, other requesters match too, and the webhook
    identifies the agents itself.
    """
    return build_agents_only_match_conditions(agent_shards) or [exclude_builtin_controllers()]


def exclude_agents(agent_shards: Sequence[AgentShard]) -> list[Json]:
    """The match conditions that leave out agents, who have entries of their own.

    If the agents' names need several expressions, agents match both entries. The webhook is then
    called twice, and denies both times.
    """
    return (
        [build_named_match_condition("not-an-agent", negate(agent_shards[0].match_cel))]
        if len(agent_shards) == 1
        else []
    )
