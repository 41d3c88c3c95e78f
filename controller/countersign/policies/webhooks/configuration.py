"""The webhook configuration: which requests the API server sends to the webhook (invariants 8 and
9).

Every entry fails closed, except those for environments in Audit mode. An entry's rules select the
kinds. Its matchConditions, compiled from AgentIdentities and ProtectedEnvironments, select the
requesters. Nobody else's requests leave the API server.
"""

from collections.abc import Sequence

from countersign.api.types import ProtectedEnvironment
from countersign.kube.document import Json
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    build_validating_configuration,
)
from countersign.policies.shards import AgentShard
from countersign.policies.webhook_split import split_webhook_entries
from countersign.policies.webhooks.agents import build_agent_entries
from countersign.policies.webhooks.custom_resources import build_custom_resource_entries
from countersign.policies.webhooks.non_agents import build_non_agent_entries


def build_webhook_configuration(
    cluster_config: ClusterConfig,
    shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
    agent_rule_entries: Sequence[Json],
) -> AdmissionObject:
    """The ValidatingWebhookConfiguration `countersign`. `agent_rule_entries`: the agent rules' entries."""
    entries = [
        *build_agent_entries(cluster_config, shards, environments),
        *agent_rule_entries,
        *build_non_agent_entries(cluster_config, shards, environments),
        *build_custom_resource_entries(cluster_config, environments),
    ]
    return build_validating_configuration(
        cluster_config,
        list(split_webhook_entries(entries, cluster_config.namespace))
        if cluster_config.split_webhooks
        else entries,
    )
