"""The messages of the operator to people: conditions, status reports, Events and records; and the
Protocol that sends news.
"""

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

from countersign.api.names import GROUP, VERSION
from countersign.api.types import Meta, Target
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import Clock
from countersign.kube.times import rfc3339

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Condition:
    """One metav1.Condition."""

    type: str
    holds: bool | None
    """None is Unknown."""
    reason: str
    """One CamelCase word."""
    message: str


@dataclass(frozen=True, slots=True)
class Report:
    """The status that one object of ours should have; `fields` are those besides conditions and
    observedGeneration.
    """

    plural: str
    meta: Meta
    conditions: tuple[Condition, ...]
    fields: Mapping[str, Any] = field(default_factory=dict)
    removed: tuple[str, ...] = ()
    """The types of conditions to remove."""


@dataclass(frozen=True, slots=True)
class Notice:
    """One Event."""

    kind: str
    about: Target
    """The object that the Event belongs to."""
    reason: str
    message: str
    warning: bool = False


def environment_notice(
    name: str, uid: str, reason: str, message: str, *, warning: bool = True
) -> Notice:
    about = Target(GROUP, VERSION, "protectedenvironments", name, uid=uid)
    return Notice("ProtectedEnvironment", about, reason, message, warning)


@dataclass(frozen=True, slots=True)
class News:
    """One message for people, in plain text. `waits`: somebody has to act."""

    title: str
    text: str
    waits: bool = False


class Post(Protocol):
    """Both methods block, for some seconds if a server is slow."""

    def fault(self, url: str) -> str:
        """Why this address cannot be used; "" if it can."""

    def send(self, url: str, news: News) -> str:
        """Why it was not sent; "" if it was."""


def record(log: DecisionLog, clock: Clock, **parts: object) -> None:
    """Write to the operator's own chained log. A failure is only logged."""
    try:
        log.append({"time": rfc3339(clock.now()), **parts})
    except OSError:
        _log.exception("writing this record failed: %s", parts)
