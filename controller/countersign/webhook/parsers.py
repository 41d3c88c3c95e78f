"""Implements `ResourceParsers`, which parses our custom resources in an AdmissionReview.

It also finds the AgentIdentities that do not fit into the compiled CEL expressions.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from countersign.api import v1alpha1 as wire
from countersign.api.types import AgentIdentity, Approval, ProtectedEnvironment, Reviewer
from countersign.kube.document import JsonObject
from countersign.policies.shards import split_identities_into_cel_shards

_CONFIG_PARSERS: Final[
    Mapping[str, Callable[[JsonObject], AgentIdentity | Reviewer | ProtectedEnvironment]]
] = {
    "agentidentities": wire.parse_agent_identity,
    "reviewers": wire.parse_reviewer,
    "protectedenvironments": wire.parse_environment,
}


class SchemaResourceParsers:
    def parse_config_resource(
        self, resource: str, document: JsonObject
    ) -> AgentIdentity | Reviewer | ProtectedEnvironment:
        return _CONFIG_PARSERS[resource](document)

    def parse_approval(self, document: JsonObject) -> Approval:
        return wire.parse_approval(document)

    def find_identities_over_cel_size_limit(
        self, identities: Iterable[AgentIdentity]
    ) -> tuple[str, ...]:
        return split_identities_into_cel_shards(tuple(identities)).left_out
