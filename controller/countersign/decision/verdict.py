"""The result of a decision: `AllowVerdict`, or one type for each kind of denial.

To add a kind of denial, subclass `DenyVerdict` and add the class to `Denial`. mypy then names each
`match` that lacks a case for it.
"""

from dataclasses import dataclass, field
from datetime import datetime

from countersign.api.types import ChangeRequest, Lockdown
from countersign.decision.coverage import Environments
from countersign.decision.quorum import RequestState
from countersign.decision.response import Reason


@dataclass(frozen=True, slots=True)
class AllowVerdict:
    """Allow the request. If it comes from `decide_admission`, a live read must confirm it."""

    reason: Reason
    environments: Environments = ()
    """For the logs: the environments to which `reason` applies."""
    change_request: ChangeRequest | None = None
    """The approved or confirmed change request that allows the change, if any.

    With the reason `DRY_RUN`, it is the act's latest change request, which is pending or has ended.
    """
    state: RequestState | None = None


@dataclass(frozen=True, slots=True)
class DenyVerdict:
    """What the logs record about a denial.

    The decision returns only the subclasses. The webhook uses this class itself to log a denial
    whose message it has already built.
    """

    reason: Reason
    environments: Environments = ()
    change_request: ChangeRequest | None = None
    state: RequestState | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Forbidden(DenyVerdict):
    """No approval can allow the change. `sentence` tells the requester why."""

    reason: Reason = field(default=Reason.FORBIDDEN, init=False)
    sentence: str


@dataclass(frozen=True, slots=True, kw_only=True)
class LockedDown(DenyVerdict):
    """The requester is an agent, and the cluster is in a lockdown."""

    reason: Reason = field(default=Reason.LOCKED, init=False)
    lockdown: Lockdown


@dataclass(frozen=True, slots=True, kw_only=True)
class Rejected(DenyVerdict):
    """A reviewer has rejected the change or a part of it, and the cool-off has not passed."""

    reason: Reason = field(default=Reason.REJECTED, init=False)
    change_request: ChangeRequest
    state: RequestState
    until: datetime
    """The end of the cool-off."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AwaitingApproval(DenyVerdict):
    """The change request is open, and lacks approvals."""

    reason: Reason = field(default=Reason.PENDING, init=False)
    change_request: ChangeRequest
    state: RequestState


@dataclass(frozen=True, slots=True, kw_only=True)
class NeedsChangeRequest(DenyVerdict):
    """The change requires approval, and the webhook has to open a change request for it.

    `change_request` is that of the previous round, if there was one.
    """

    reason: Reason = field(default=Reason.PENDING, init=False)

    @property
    def next_round(self) -> int:
        if self.change_request is None:
            return 1
        return self.change_request.round + 1


type Unapproved = AwaitingApproval | NeedsChangeRequest
"""The denials that an approval would lift."""

type Denial = Forbidden | LockedDown | Rejected | Unapproved
type Verdict = AllowVerdict | Denial
