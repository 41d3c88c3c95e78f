"""Where the suspension of an agent is stored, and the sentences about it (docs/suspend.md).

It is in the status of the AgentIdentity. So no GitOps sync overwrites it, writing it needs no
webhook, RBAC can grant it without the spec, and earlier versions ignore it.

An annotation ends it, since an approval cannot cover a status.
"""

from typing import TYPE_CHECKING, Final

from countersign.api import sentences
from countersign.api.names import GROUP
from countersign.api.status import read_condition
from countersign.kube.document import JsonObject, text
from countersign.kube.times import render_time

if TYPE_CHECKING:  # reviewers' commands start faster without dataclasses
    from countersign.api.types import Suspension

POLICY: Final = sentences.SUSPENSION_POLICY

ANNOTATION_RESUMED: Final = f"suspension.{GROUP}/resumed"
"""On an AgentIdentity: the ID of the suspension that has ended.

Its prefix differs from that of our other annotations, which approvals leave out (digests.py).
"""

CONDITION: Final = "Suspended"
"""On an AgentIdentity, while it is suspended."""
REQUEST_CONDITION: Final = "AgentSuspended"
"""On the open change requests of a suspended agent."""

MAX_REASON: Final = 256


def is_suspended(identity: JsonObject) -> bool:
    written = text(identity, "status", "suspension", "id")
    return written not in ("", text(identity, "metadata", "annotations", ANNOTATION_RESUMED))


def describe(suspension: "Suspension") -> str:
    """One line that continues "suspended", such as `by bob at TIME: "reason"`."""
    reason = f': "{suspension.reason}"' if suspension.reason else ""
    words = f"by {suspension.by} at {render_time(suspension.since)}{reason}"
    return " ".join("".join(char if char.isprintable() else " " for char in words).split())


def is_suspension_enforced(status: JsonObject, suspension: "Suspension") -> bool:
    """Whether the operator's latest dry run has proven this suspension."""
    condition = read_condition(status, CONDITION)
    return condition.status == "True" and (
        text(status, "enforcedSuspension") == suspension.id
        or sentences.mentions_suspension(condition.message, describe(suspension))
    )
