"""The response to one admission request, with what the audit log and the decision log record."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum


class Reason(StrEnum):
    """The reason for a decision, as a metric label, an audit annotation and a field in the log."""

    NOT_GUARDED = "NotGuarded"  # Allowed: no rule covers this request
    # Allowed: protected, but no environment requires approval from this requester
    NOT_HELD = "NotHeld"
    EXCEPTED = "Excepted"  # Allowed: the environment exempts the requester in `spec.except`
    OWN_WORK = "OwnWork"  # Allowed: the requester recently created the object
    AUDIT = "WouldRefuse"  # Allowed: all environments that would deny it are in Audit mode
    APPROVED = "Approved"  # Allowed: reviewers have approved it
    # Allowed: the requester has confirmed their own change by touching their key
    CONFIRMED = "Confirmed"
    # Allowed: the deletion of the object's whole namespace is already approved
    COVERED = "CoveredByNamespace"
    ACCEPTED = "Accepted"  # Allowed: a valid Approval
    GLASS_BROKEN = "GlassBroken"  # Allowed: a person has activated break-glass
    UNCHECKED = "Unchecked"  # Allowed: a revocation on which Countersign could not decide
    PENDING = "Pending"  # Denied: waiting for approval
    REJECTED = "Rejected"  # Denied: a reviewer rejected it
    # Denied: this agent has another change request in the same namespace that is pending, or was
    # just rejected or withdrawn.
    AFTER_REFUSAL = "AfterRefusal"
    # Denied: the deletion is approved, but the operator has not yet retained the volumes for `undo`
    NOT_KEPT = "NotKept"
    # Denied: an agent would destroy something of other people's that the history cannot copy
    NO_COPY = "NoCopy"
    LIMITED = "Limited"  # Denied: too many change requests are open, so no new one was opened
    # Denied: a dry run that would require approval. No change request was created. It is allowed
    # with a warning for our custom resources, and for a machine's change of a namespace's labels.
    DRY_RUN = "DryRun"
    FORBIDDEN = "Forbidden"  # Denied: the request is never allowed, even with approval
    # Denied: agents are locked out after tampering with Countersign, until a person lifts the
    # lockdown
    LOCKED = "Locked"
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
    log_fields: Mapping[str, object] = field(default_factory=dict)
    """Additional fields for the decision log's record."""
