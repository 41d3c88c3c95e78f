"""Where the suspension of an agent is stored, and the sentences about it (docs/suspend.md).

It is in the status of the AgentIdentity. So no GitOps sync overwrites it, writing it needs no
webhook, RBAC can grant it without the spec, and earlier versions ignore it.

An annotation ends it, since an approval cannot cover a status.
"""

import re
from typing import TYPE_CHECKING, Final

from countersign.api.names import GROUP
from countersign.kube.document import JsonObject, text
from countersign.kube.times import render_time

if TYPE_CHECKING:  # reviewers' commands start faster without dataclasses
    from countersign.api.types import Suspension

POLICY: Final = "countersign-suspended"

ANNOTATION_RESUMED: Final = f"suspension.{GROUP}/resumed"
"""On an AgentIdentity: the ID of the suspension that has ended.

Its prefix differs from that of our other annotations, which approvals leave out (digests.py).
"""

CONDITION: Final = "Suspended"
"""On an AgentIdentity, while it is suspended."""
REQUEST_CONDITION: Final = "AgentSuspended"
"""On the open change requests of a suspended agent."""

MAX_REASON: Final = 256

_PROOF: Final = re.compile(
    rf"\"([^\"]+)\" is forbidden: ValidatingAdmissionPolicy '{POLICY}' .*?: The suspension (\S+) is in force"
)


def is_suspended(identity: JsonObject) -> bool:
    written = text(identity, "status", "suspension", "id")
    return written not in ("", text(identity, "metadata", "annotations", ANNOTATION_RESUMED))


def describe(suspension: "Suspension") -> str:
    """One line that continues "suspended", such as `by bob at TIME: "reason"`."""
    reason = f': "{suspension.reason}"' if suspension.reason else ""
    words = f"by {suspension.by} at {render_time(suspension.since)}{reason}"
    return " ".join("".join(char if char.isprintable() else " " for char in words).split())


def proof_message(suspension: "Suspension") -> str:
    """The policy's answer to a dry run on the status of a suspended identity.

    Only an API server that has loaded the policy with this suspension gives it.
    """
    return f"The suspension {suspension.id} is in force."


def proofs_in(errors: str) -> dict[str, str]:
    """The suspension's ID for each identity, from the API server's answers to such dry runs."""
    return dict(_PROOF.findall(errors))
