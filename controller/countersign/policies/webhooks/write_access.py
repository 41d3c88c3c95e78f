"""The webhook entries for all writes by agents in the environments that have `agentWrites`.

They use the environments' own selectors, so they cover a new namespace without the operator. Each
shard of agents has its own entries, so that nobody else's write ever leaves the API server.
"""

from collections.abc import Iterator, Sequence
from dataclasses import astuple
from typing import Final

from countersign.api.names import OUTAGE_HINT_PATH, WRITE_ACCESS_PATH
from countersign.api.types import ProtectedEnvironment
from countersign.decision.write_access import EXEMPT_KINDS, TOKEN_SUBRESOURCE
from countersign.decision.write_access_selectors import list_enforced_selectors
from countersign.kube.cel import cel
from countersign.kube.document import Json
from countersign.policies.objects import (
    NAMESPACES,
    ClusterConfig,
    ResourceRule,
    build_client_config,
    build_named_match_condition,
    build_namespace_selector,
)
from countersign.policies.shards import AgentShard
from countersign.policies.webhooks.entry import build_webhook_entry

_RULES: Final = (
    ResourceRule("*", ["*/*"], ["*"], "Namespaced"),
    ResourceRule("", NAMESPACES, ["UPDATE", "DELETE"], "Cluster"),
)
_EXEMPT: Final = [f"{kind.group}/{kind.resource}" for kind in EXEMPT_KINDS]


def build_write_access_webhooks(
    cluster_config: ClusterConfig,
    agent_shards: Sequence[AgentShard],
    environments: Sequence[ProtectedEnvironment],
) -> Iterator[Json]:
    client = build_client_config(cluster_config, WRITE_ACCESS_PATH + OUTAGE_HINT_PATH)
    for number, requirements in enumerate(list_enforced_selectors(environments)):
        selector = build_namespace_selector(sorted(requirements, key=astuple))
        for index, shard in enumerate(agent_shards):
            writes = cel(t"""
                {shard.match_except_controllers_cel:cel}
                && (!request.?dryRun.orValue(false) || request.?subResource.orValue("") == {TOKEN_SUBRESOURCE})
                && !(request.resource.group + "/" + request.resource.resource in {_EXEMPT})
            """)
            condition = build_named_match_condition("an-agent-writes", writes)
            name = f"agents-access-{number}-{index}"
            entry = build_webhook_entry(cluster_config, name, _RULES, [condition])
            yield entry | {"clientConfig": client, "namespaceSelector": selector}
