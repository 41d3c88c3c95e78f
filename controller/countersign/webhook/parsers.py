"""The `Parsers` port: our own kinds from the JSON of a review."""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from countersign.api import v1alpha1 as wire
from countersign.api.types import AgentIdentity, Approval, ProtectedEnvironment, Reviewer
from countersign.kube.document import JsonObject
from countersign.policies.shards import deal

_SETTINGS: Final[
    Mapping[str, Callable[[JsonObject], AgentIdentity | Reviewer | ProtectedEnvironment]]
] = {
    "agentidentities": wire.parse_agent_identity,
    "reviewers": wire.parse_reviewer,
    "protectedenvironments": wire.parse_environment,
}


class WireParsers:
    def setting(
        self, resource: str, document: JsonObject
    ) -> AgentIdentity | Reviewer | ProtectedEnvironment:
        return _SETTINGS[resource](document)

    def approval(self, document: JsonObject) -> Approval:
        return wire.parse_approval(document)

    def without_room(self, identities: Iterable[AgentIdentity]) -> tuple[str, ...]:
        return deal(tuple(identities)).left_out
