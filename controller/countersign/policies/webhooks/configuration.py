"""The webhook configuration: which requests the API server sends to the webhook.

Every entry fails closed (invariant "fail closed"), except those for revocations, for removals that
are only logged, for environments in Audit mode, and for agents that scale Deployments in
kube-system. Kubernetes' own deletions match none (invariant "built-in controllers").

An entry's rules select the kinds. Its matchConditions, compiled from AgentIdentities and
ProtectedEnvironments, select the requesters. Nobody else's requests leave the API server.
"""

from collections.abc import Sequence

from countersign.api.types import ProtectedEnvironment
from countersign.kube.document import Json
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    build_validating_webhook_configuration,
)
from countersign.policies.shards import AgentShard
from countersign.policies.webhook_split import split_webhooks_by_namespace_selector
from countersign.policies.webhooks.agents import build_webhooks_for_agents
from countersign.policies.webhooks.custom_resources import build_custom_resource_webhooks
from countersign.policies.webhooks.non_agents import build_webhooks_for_non_agents
from countersign.policies.webhooks.write_access import build_write_access_webhooks


def build_webhook_configuration(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
    agent_rule_webhooks: Sequence[Json],
) -> AdmissionObject:
    """Build the ValidatingWebhookConfiguration `countersign`.

    `agent_rule_webhooks` are the entries for the agent rules.
    """
    entries = [
        *build_webhooks_for_agents(cluster_config, agent_shards, environments),
        *agent_rule_webhooks,
        *build_write_access_webhooks(cluster_config, agent_shards, environments),
        *build_webhooks_for_non_agents(cluster_config, agent_shards, environments),
        *build_custom_resource_webhooks(cluster_config, agent_shards, environments),
    ]
    return build_validating_webhook_configuration(
        cluster_config,
        list(split_webhooks_by_namespace_selector(entries, cluster_config.namespace))
        if cluster_config.split_webhooks
        else entries,
    )
