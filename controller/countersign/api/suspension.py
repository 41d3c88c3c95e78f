"""Where an agent's suspension is stored, and the messages about it.

A suspension (docs/operations/suspend-an-agent.md) is stored in the status of the AgentIdentity.
That way no GitOps sync overwrites it, writing it needs no webhook, and RBAC can grant it without
access to the spec.

An annotation ends the suspension, since an approval cannot cover a status update.
"""

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from countersign.api import sentences
from countersign.api.names import GROUP
from countersign.api.status import read_condition
from countersign.kube.document import JsonObject, get_string
from countersign.kube.times import format_time

if TYPE_CHECKING:  # not importing dataclasses makes the reviewers' CLI commands start faster
    from countersign.api.types import Suspension

POLICY: Final = sentences.SUSPENSION_POLICY

ANNOTATION_RESUMED: Final = f"suspension.{GROUP}/resumed"
"""An annotation on an AgentIdentity with the ID of the suspension that has ended.

It has a different prefix from Countersign's other annotations, because approvals do not cover those
(digests.py).
"""

CONDITION: Final = "Suspended"
"""The condition type on an AgentIdentity while its agent is suspended."""
REQUEST_CONDITION: Final = "AgentSuspended"
"""The condition type on the open change requests of a suspended agent.

The change requests that would resume the agent have it too.
"""

MAX_REASON: Final = 256

# Matches `metadata.annotations."KEY": OLD -> "ID"`, a line of signatures/change_lines.py. OLD is
# JSON, in which quotes are escaped, so it cannot imitate the end of the line.
_RESUMING_LINE: Final = re.compile(
    rf'metadata\.annotations\."{re.escape(ANNOTATION_RESUMED)}": .* -> "([^"\\]+)"'
)


def find_resumed_suspension_id(change_lines: Iterable[str]) -> str:
    """The value to which these signed lines set `ANNOTATION_RESUMED`; "" if they set none."""
    for line in change_lines:
        if found := _RESUMING_LINE.fullmatch(line):
            return found[1]
    return ""


def is_suspended(identity: JsonObject) -> bool:
    written = get_string(identity, "status", "suspension", "id")
    return written not in ("", get_string(identity, "metadata", "annotations", ANNOTATION_RESUMED))


def describe_suspension(suspension: Suspension) -> str:
    """Return one line to follow the word "suspended", such as `by bob at TIME: "reason"`."""
    reason = f': "{suspension.reason}"' if suspension.reason else ""
    words = f"by {suspension.by} at {format_time(suspension.since)}{reason}"
    return " ".join("".join(char if char.isprintable() else " " for char in words).split())


def is_suspension_enforced(status: JsonObject, suspension: Suspension) -> bool:
    """Whether the operator's latest dry run has proven this suspension."""
    is_enforced = read_condition(status, CONDITION).status == "True"
    return is_enforced and get_string(status, "enforcedSuspension") == suspension.id
