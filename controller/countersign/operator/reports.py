"""The types that the operator reports with.

They are conditions, status updates, Events, log records and notifications. The Protocol that sends
notifications is here too.
"""

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, Protocol

from countersign.api.names import GROUP, VERSION, WATCH_STOPPED
from countersign.api.types import Meta, Target
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import Clock
from countersign.kube.times import render_time_microseconds

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Condition:
    """One metav1.Condition."""

    type: str
    holds: bool | None
    """None stands for the condition status Unknown."""
    reason: str
    """One CamelCase word."""
    message: str


@dataclass(frozen=True, slots=True)
class StatusReport:
    """The desired status of one of our custom resources.

    `fields` are the status fields other than conditions and observedGeneration.
    """

    plural: str
    meta: Meta
    conditions: tuple[Condition, ...]
    fields: Mapping[str, Any] = field(default_factory=dict)
    removed: tuple[str, ...] = ()
    """The types of conditions to remove."""
    needs_same_version: bool = False
    """Whether it holds only for the object as `meta` shows it, and must not overwrite a later one."""


@dataclass(frozen=True, slots=True)
class KubernetesEvent:
    """A Kubernetes Event that the operator wants to record."""

    kind: str
    about: Target
    """The object that the Event belongs to."""
    reason: str
    message: str
    warning: bool = False


def build_environment_event(
    name: str, uid: str, reason: str, message: str, *, warning: bool = True
) -> KubernetesEvent:
    about = Target(GROUP, VERSION, "protectedenvironments", name, uid=uid)
    return KubernetesEvent("ProtectedEnvironment", about, reason, message, warning)


@dataclass(frozen=True, slots=True)
class Notification:
    """One plain-text notification. `needs_action` is true if somebody has to act on it."""

    title: str
    text: str
    needs_action: bool = False
    tone: Literal["success", "info", "warning"] = "info"
    """Services show it as a colour or a severity. One that needs action is always a warning."""

    @property
    def is_warning(self) -> bool:
        return self.needs_action or self.tone == "warning"


class NotificationSender(Protocol):
    """Sends notifications. Both methods block, for several seconds if a server is slow."""

    def check_url(self, url: str) -> str:
        """Returns why this URL cannot be used, or "" if it is valid."""

    def send(self, url: str, notification: Notification) -> str:
        """Returns why sending failed, or "" on success."""


def append_log_record(log: DecisionLog, clock: Clock, **parts: object) -> None:
    """Appends a record to the operator's own hash-chained log. A failure is logged, not raised."""
    try:
        log.append({"time": render_time_microseconds(clock.now()), **parts})
    except OSError:
        _log.exception("writing this record failed: %s", parts)


def withdraw_condition(kind: str, watch_fault: str) -> Condition:
    """A condition that is Unknown, because a watch has stopped."""
    return Condition(kind, None, WATCH_STOPPED, watch_fault)
