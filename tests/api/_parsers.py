"""The parser of each of our custom resources."""

from countersign.api.v1alpha1 import (
    parse_agent_identity,
    parse_approval,
    parse_change_request,
    parse_environment,
    parse_reviewer,
)

PARSERS = {
    "AgentIdentity": parse_agent_identity,
    "Reviewer": parse_reviewer,
    "ProtectedEnvironment": parse_environment,
    "ChangeRequest": parse_change_request,
    "Approval": parse_approval,
}
