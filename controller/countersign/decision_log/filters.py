"""Selects the records of one agent, namespace, change request or period."""

from dataclasses import dataclass, field

from countersign.decision_log.collector_formats import parse_timestamp
from countersign.decision_log.periods import Period
from countersign.kube.document import JsonObject, get_list, get_mapping, get_string


@dataclass(frozen=True, slots=True)
class RecordFilter:
    """A record must match each field that is not empty."""

    agent: str = ""
    """The name of an AgentIdentity, or an agent's username."""
    namespace: str = ""
    change_request: str = ""
    """Its name, or a part of it."""
    period: Period = field(default_factory=Period)
    """It excludes its end, so that no record is in two consecutive periods."""

    def matches(self, record: JsonObject) -> bool:
        moment = parse_timestamp(get_string(record, "time"))  # An unreadable time hides nothing.
        if moment and not self.period.start <= moment < self.period.end:
            return False
        if self.agent and self.agent not in _list_agent_names(record):
            return False
        if self.namespace and self.namespace != _get_namespace(record):
            return False
        about = get_mapping(record, "withdrawal") or record
        return self.change_request in get_string(about, "changeRequest")


def _list_agent_names(record: JsonObject) -> list[str]:
    agents = get_list(record, "agents")
    if agents or record.get("kind") == "Agent":  # An unregistered agent has only its username.
        return [*agents, get_string(record, "user")]
    return [get_string(record, "suspension", "agent")]


def _get_namespace(record: JsonObject) -> str:
    # Records of the authorizer's denials have the field `access` instead of `target`.
    target = get_mapping(record, "target") or get_mapping(record, "access")
    if get_string(target, "resource") == "namespaces":
        return get_string(target, "name")
    return get_string(target, "namespace")
