"""The webhook configuration: which requests the API server sends to the webhook (invariants 8 and
9).

Every entry fails closed, except those for environments in Audit mode. An entry's rules select the
kinds. Its matchConditions, compiled from AgentIdentities and ProtectedEnvironments, select the
requesters. Nobody else's requests leave the API server.
"""

from collections.abc import Sequence

from countersign.api.types import ProtectedEnvironment
from countersign.kube.document import Json
from countersign.policies.objects import Guard, Site, configuration
from countersign.policies.shards import Shard
from countersign.policies.webhook_split import split
from countersign.policies.webhooks.agents import build_agent_entries
from countersign.policies.webhooks.custom_resources import build_custom_resource_entries
from countersign.policies.webhooks.non_agents import build_non_agent_entries


def webhook_configuration(
    site: Site,
    shards: Sequence[Shard],
    environments: Sequence[ProtectedEnvironment],
    rules: Sequence[Json],
) -> Guard:
    """The ValidatingWebhookConfiguration `countersign`. `rules`: the agent rules' entries."""
    entries = [
        *build_agent_entries(site, shards, environments),
        *rules,
        *build_non_agent_entries(site, shards, environments),
        *build_custom_resource_entries(site, environments),
    ]
    return configuration(
        site, list(split(entries, site.namespace)) if site.split_webhooks else entries
    )
