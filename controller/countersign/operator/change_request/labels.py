"""Selects the labels of a target that reviewers see, and describes what agents changed in them."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from enum import IntEnum
from typing import Final, NamedTuple, Protocol

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.overlap import ObjectName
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


class AgentChange(NamedTuple):
    """An agent's write of any object in the namespace."""

    agent: str
    at: datetime
    deleted: ObjectName | None = None
    """Set if it deleted what somebody else had created, and nobody is known to have recreated."""


class AgentUpdates(NamedTuple):
    labels: Sequence[LabelWrite]
    """Oldest first."""
    last_agents: Mapping[str, str]
    """By UID, the agent that last updated any field of the object."""
    changes: Sequence[AgentChange] | None
    """None while the history is off."""


class LabelHistory(Protocol):
    async def __call__(self, namespace: str, uids: Sequence[str]) -> AgentUpdates:
        """The recorded updates of these objects by agents.

        `namespace`: the one that the objects are in, or are. Raises CountersignError.
        """


class _Priority(IntEnum):
    """The order in which reviewers see label changes: the lowest number comes first."""

    PRODUCTION_LABEL = 0
    """The write replaced or removed a label that marked the object as production."""
    UNREADABLE_UPDATE = 1
    OTHER_LABEL = 2


class _LabelChange(NamedTuple):
    priority: _Priority
    fields: Json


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
    object. Each label of an object is listed at most once, with its oldest write. A later write
    counts only if it replaced or removed a production label, and then goes before one that did not.

    `label_writes` must be oldest first. The result is sorted by `_Priority`.
    """
    live_by_uid = {get_uid(document): document for document in (target, namespace) if document}
    changes: dict[tuple[str, str], _LabelChange] = {}
    seen: set[tuple[str, str]] = set()
    for write in label_writes:
        live = live_by_uid[write.uid]
        label = (write.uid, write.key)
        is_oldest_write = label not in seen
        seen.add(label)

        current_value = get_string_map(live, "metadata", "labels").get(write.key)
        if write.key and current_value == write.old:
            continue  # The write was never stored, or it has been reverted.
        priority = _get_priority(write)
        if not is_oldest_write and priority is not _Priority.PRODUCTION_LABEL:
            continue
        if label not in changes or priority < changes[label].priority:
            fields = _render_label_change(write, current_value, on_namespace=live is namespace)
            changes[label] = _LabelChange(priority, fields)
    ordered = sorted(changes.values(), key=lambda change: change.priority)
    return [change.fields for change in ordered[:MAX_LABEL_CHANGES]]


def _get_priority(write: LabelWrite) -> _Priority:
    if write.old is not None and is_production_label(write.key, write.old):
        return _Priority.PRODUCTION_LABEL
    if not write.key:
        return _Priority.UNREADABLE_UPDATE
    return _Priority.OTHER_LABEL


def _render_label_change(
    write: LabelWrite, current_value: str | None, *, on_namespace: bool
) -> Json:
    """One entry of `labelChanges`. It lacks `old` if the label was added, and `new` if removed."""
    fields = {
        "agent": write.agent,
        "at": render_time(write.at),
        "onNamespace": on_namespace,
        "key": write.key,
        "old": write.old,
        "new": current_value,
    }
    return {name: value for name, value in fields.items() if value is not None}
