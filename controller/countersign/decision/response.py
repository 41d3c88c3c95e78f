"""The response to one admission request: for the API server, the requester, the audit log and the
decision log.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum


class Reason(StrEnum):
    """The machine-readable reason for a decision: a metric label, a cause in the denial, and a
    field in the log.
    """

    NOT_GUARDED = "NotGuarded"  # Allowed: no rule covers this request
    # Allowed: protected, but no environment requires approval from this requester
    NOT_HELD = "NotHeld"
    EXCEPTED = "Excepted"  # Allowed: the requester is listed in `except`
    OWN_WORK = "OwnWork"  # Allowed: the requester recently created the target (own work)
    AUDIT = "WouldRefuse"  # Allowed: all environments that would deny it are in Audit mode
    APPROVED = "Approved"  # Allowed: reviewers have approved it
    CONFIRMED = "Confirmed"  # Allowed: the requester has confirmed it by touching their key
    COVERED = "CoveredByNamespace"  # Allowed: an approved deletion of the namespace covers it
    ACCEPTED = "Accepted"  # Allowed: a valid write to one of our custom resources
    GLASS_BROKEN = "GlassBroken"  # Allowed: a person has activated break-glass
    PENDING = "Pending"  # Denied: waiting for approval
    REJECTED = "Rejected"  # Denied: a reviewer rejected it
    # Denied: another request of this agent is pending in that namespace, or was just rejected or
    # withdrawn.
    AFTER_REFUSAL = "AfterRefusal"
    NOT_KEPT = "NotKept"  # Denied: approved, but the operator has not retained its volumes yet
    LIMITED = "Limited"  # Denied: too many open change requests, so none was opened for this one
    # Denied (allowed for our custom resources): a dry run that would require approval. No change
    # request was created.
    DRY_RUN = "DryRun"
    FORBIDDEN = "Forbidden"  # Denied: no approval can allow this
    LOCKED = "Locked"  # Denied: a lockdown after tampering is active until a person lifts it
    # Denied: one of our custom resources is invalid, or a signature does not count.
    INVALID = "Invalid"
    NO_TARGET = "NoTarget"  # Denied: the target does not exist, so nobody can approve it
    UNKNOWN = "UnknownRequest"  # Denied: Countersign cannot interpret the request
    UNABLE = "Unable"  # Denied: Countersign could not decide


@dataclass(frozen=True, slots=True)
class AdmissionAnswer:
    allowed: bool
    reason: Reason
    message: str = ""
    code: int = 403
    """The HTTP status code of a denial."""
    causes: tuple[tuple[str, str], ...] = ()
    """The entries of the response's status.details.causes."""
    warnings: tuple[str, ...] = ()
    audit: Mapping[str, str] = field(default_factory=dict)
    """Audit annotations."""
    chain: Mapping[str, object] = field(default_factory=dict)
    """Additional fields for the decision log's record."""
