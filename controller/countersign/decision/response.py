"""The response to one admission request, with what the audit log and the decision log record."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum


class Reason(StrEnum):
    """The reason for a decision, as a metric label, an audit annotation and a field in the log."""

    NOT_GUARDED = "NotGuarded"  # Allowed: not a protected change, and no agent rule denies it
    # Allowed: protected, but no environment requires approval from this requester
    NOT_HELD = "NotHeld"
    EXCEPTED = "Excepted"  # Allowed: the environment exempts the requester in `spec.except`
    OWN_WORK = "OwnWork"  # Allowed: the requester recently created what is deleted or stopped
    AUDIT = "WouldRefuse"  # Allowed: all environments that would deny it are in Audit mode
    APPROVED = "Approved"  # Allowed: reviewers have approved it
    # Allowed: the requester has confirmed their own change by touching their key
    CONFIRMED = "Confirmed"
    # Allowed: this requester's deletion of the object's whole namespace is approved or confirmed
    COVERED = "CoveredByNamespace"
    # Allowed: the agent has write access to the namespace. Nobody has reviewed this write, and
    # another check may deny it.
    HAS_ACCESS = "HasAccess"
    ACCEPTED = "Accepted"  # Allowed: a valid Approval
    GLASS_BROKEN = "GlassBroken"  # Allowed: a person has sent the request during break-glass
    UNCHECKED = "Unchecked"  # Allowed: a revocation on which Countersign could not decide
    PENDING = "Pending"  # Denied: waiting for approval
    REJECTED = "Rejected"  # Denied: a reviewer rejected it
    # Denied: a follow-up denial (decision/follow_up.py). This agent has another change request that
    # is pending, or that was recently rejected, or withdrawn by the agent.
    AFTER_REFUSAL = "AfterRefusal"
    # Denied: the deletion is approved or is own work, but its volumes are not retained yet, or the
    # history cannot record it now
    NOT_KEPT = "NotKept"
    # Denied: an agent would destroy something of other people's that the history cannot copy
    NO_COPY = "NoCopy"
    LIMITED = "Limited"  # Denied: too many change requests are open, so no new one was opened
    # Denied: a dry run that would require approval. No change request was created. It is allowed
    # with a warning for our custom resources, and for a machine's change of a namespace's labels.
    DRY_RUN = "DryRun"
    FORBIDDEN = "Forbidden"  # Denied: no approval can allow the request
    # Denied: an agent's protected change during a lockdown, which begins when somebody tampers with
    # Countersign
    LOCKED = "Locked"
    # Denied: one of our custom resources is invalid, such as an Approval that would not count, or
    # the change request that this change would need
    INVALID = "Invalid"
    NO_TARGET = "NoTarget"  # Denied: nobody can approve it, as the target is gone or terminating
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
    """Each reason and message of status.details.causes. They are not sent with the code 422."""
    warnings: tuple[str, ...] = ()
    audit: Mapping[str, str] = field(default_factory=dict)
    """Audit annotations."""
    log_fields: Mapping[str, object] = field(default_factory=dict)
    """Additional fields for the decision log's record."""
