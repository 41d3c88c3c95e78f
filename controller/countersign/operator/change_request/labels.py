"""Selects the labels of a target that reviewers see, and describes what agents changed in them."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Final, NamedTuple, Protocol

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.types import Target
from countersign.kube.document import Json, JsonObject, get_list, get_string_map, get_uid
from countersign.kube.times import render_time
from countersign.presentation.production import is_production_label, select_user_labels

MAX_LABELS: Final = 16
MAX_LABEL_CHANGES: Final = 8
_MAX_AGENT_LENGTH: Final = 63


class LabelWrite(NamedTuple):
    """An agent's update of a label. Without `key`: updates whose fields could not be read."""

    uid: str
    agent: str
    at: datetime
    key: str = ""
    old: str | None = None
    """The value before the update; None if the label was absent."""


class AgentUpdates(NamedTuple):
    labels: Sequence[LabelWrite]
    """Oldest first."""
    last_agents: Mapping[str, str]
    """By UID, the agent that last updated any field of the object."""


class LabelHistory(Protocol):
    async def __call__(self, namespace: str, uids: Sequence[str]) -> AgentUpdates:
        """The recorded updates of these objects by agents.

        `namespace`: the one that the objects are in, or are. Raises CountersignError.
        """


def select_labels_to_show_reviewers(document: JsonObject) -> dict[str, str]:
    """Production labels come first, so that an agent cannot hide one behind many others."""
    labels = select_user_labels(get_string_map(document, "metadata", "labels"))
    ordered = sorted(labels.items(), key=lambda label: (not is_production_label(*label), label))
    return dict(ordered[:MAX_LABELS])


def describe_last_writer(target: Target, live: JsonObject, last_agents: Mapping[str, str]) -> Json:
    """The field `modifiedBy`, if the history knows it better than the agent label.

    An update does not change that label on a custom resource, or on an object with an owner.
    """
    agent = last_agents.get(get_uid(live))
    has_owner = get_list(live, "metadata", "ownerReferences")
    if agent and (target.group not in BUILT_IN_GROUPS or has_owner):
        return {"modifiedBy": agent[:_MAX_AGENT_LENGTH]}
    return {}


def describe_label_changes(
    label_writes: Iterable[LabelWrite], target: JsonObject | None, namespace: JsonObject | None
) -> list[Json]:
    """The field `labelChanges`: labels that differ from what they were before an agent's update.

    The history also has attempts that were never stored, so each write is compared with the live
    object. The removal of a production label comes first.
    """
    live: Mapping[str, JsonObject] = {get_uid(each): each for each in (target, namespace) if each}
    changes: dict[tuple[str, str], tuple[int, Json]] = {}
    seen: set[tuple[str, str]] = set()
    for write in label_writes:
        new = get_string_map(live[write.uid], "metadata", "labels").get(write.key)
        was_production = write.old is not None and is_production_label(write.key, write.old)
        is_first = (write.uid, write.key) not in seen
        seen.add((write.uid, write.key))
        if (write.key and new == write.old) or not (is_first or was_production):
            continue
        priority = 0 if was_production else 2 if write.key else 1
        known = changes.get((write.uid, write.key))
        if known is None or priority < known[0]:
            fields = {
                "agent": write.agent,
                "at": render_time(write.at),
                "onNamespace": live[write.uid] is namespace,
                "key": write.key,
                "old": write.old,
                "new": new,
            }
            present = {name: value for name, value in fields.items() if value is not None}
            changes[write.uid, write.key] = (priority, present)
    ordered = sorted(changes.values(), key=lambda change: change[0])
    return [fields for _, fields in ordered[:MAX_LABEL_CHANGES]]
