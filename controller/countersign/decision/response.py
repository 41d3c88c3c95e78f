"""The answer to one review: for the API server, the requester, the audit log and the decision
log.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum


class Reason(StrEnum):
    """Why, as a word for machines: a metric label, a cause in the refusal, a field in the log."""

    NOT_GUARDED = "NotGuarded"  # allow: no rule covers this request
    NOT_HELD = "NotHeld"  # allow: guarded, but no environment holds this requester back
    EXCEPTED = "Excepted"  # allow: the requester stands in `except`
    OWN_WORK = "OwnWork"  # allow: the requester's own fresh namespace
    AUDIT = "WouldRefuse"  # allow: all environments that would refuse it are in Audit mode
    APPROVED = "Approved"  # allow: approved
    CONFIRMED = "Confirmed"  # allow: the person who asked has confirmed it by a touch
    COVERED = "CoveredByNamespace"  # allow: an approved deletion of the namespace covers it
    ACCEPTED = "Accepted"  # allow: an object of ours that is well formed
    GLASS_BROKEN = "GlassBroken"  # allow: a human has broken the glass
    PENDING = "Pending"  # refuse: waiting for signatures
    REJECTED = "Rejected"  # refuse: a reviewer said no
    # refuse: another request of this agent waits there, or has just been rejected or withdrawn.
    AFTER_REFUSAL = "AfterRefusal"
    NOT_KEPT = "NotKept"  # refuse: approved, but the operator has not kept its volumes yet
    LIMITED = "Limited"  # refuse: too many open change requests; this one was not opened
    # refuse, or allow for settings: a dry run that would need signatures; no change request was
    # written.
    DRY_RUN = "DryRun"
    FORBIDDEN = "Forbidden"  # refuse: no signature can allow this
    LOCKED = "Locked"  # refuse: locked down after tampering, until a human lifts it
    # refuse: an object of ours that is not well formed, or a signature that does not count.
    INVALID = "Invalid"
    NO_TARGET = "NoTarget"  # refuse: the target does not exist, so nobody can approve it
    UNKNOWN = "UnknownRequest"  # refuse: a request we do not understand
    UNABLE = "Unable"  # refuse: we could not decide


@dataclass(frozen=True, slots=True)
class Answer:
    allowed: bool
    reason: Reason
    message: str = ""
    code: int = 403
    """The HTTP status of a refusal."""
    causes: tuple[tuple[str, str], ...] = ()
    """For details.causes."""
    warnings: tuple[str, ...] = ()
    audit: Mapping[str, str] = field(default_factory=dict)
    """Audit annotations."""
    chain: Mapping[str, object] = field(default_factory=dict)
    """Further fields of the decision record."""
