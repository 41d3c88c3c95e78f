"""How many change requests may wait at once.

The limits protect reviewers and the cluster from floods (docs/rules.md, Limits).

There are three limits, since agents may create ServiceAccounts: for one requester, for one agent
identity under all of its names, and for everybody.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from countersign.api.names import OUTDATED
from countersign.api.types import ChangeRequest, Requester
from countersign.decision.open_requests import why_not_needed
from countersign.decision.queues import EVERYBODY, of_identity, of_requester, queues_of
from countersign.decision.quorum import Phase, standing
from countersign.decision.snapshot import Snapshot

_IDENTITY: Final = 5
_EVERYBODY: Final = 50
_GONE: Final = 10
"""Requests that nobody has to sign any more have their own limit, ten times as high, so that nobody
can fill the cluster with them.
"""


@dataclass(frozen=True, slots=True)
class Bounds:
    """`requester` is configured by the team; the other limits are multiples of it."""

    requester: int

    @property
    def identity(self) -> int:
        return self.requester * _IDENTITY

    @property
    def everybody(self) -> int:
        return self.requester * _EVERYBODY


@dataclass(frozen=True, slots=True)
class Full:
    """A limit that was reached."""

    whose: str
    """Completes "20 change requests of …"."""
    most: int
    waiting: tuple[ChangeRequest, ...]
    """Sorted by expiry."""


def reached(
    requester: Requester,
    bounds: Bounds,
    snapshot: Snapshot,
    unseen: Iterable[ChangeRequest],
    now: datetime,
    *,
    gone: Collection[str] = (),
) -> Full | None:
    """The first limit that one more request by this requester would exceed.

    `unseen`: open requests that the snapshot does not have yet. `gone`: the UIDs of targets that
    are known to be deleted.
    """
    more = [
        (request, queues_of(request.requester)) for request in unseen if now < request.expires_at
    ]
    groups = (
        ("this requester", bounds.requester, of_requester(requester.key)),
        *(
            (f"the AgentIdentity {name}", bounds.identity, of_identity(name))
            for name in requester.agents
        ),
        ("all requesters together", bounds.everybody, EVERYBODY),
    )
    for whose, most, queue in groups:
        opened = snapshot.queues.open(queue, now) + [
            request for request, queues in more if queue in queues
        ]
        # The exact count verifies signatures, which is slow: do it only near the limit.
        if len(opened) < most:
            continue
        waiting = sorted(
            (request for request in opened if _is_waiting(request, snapshot, now)),
            key=lambda request: request.expires_at,
        )
        there = [
            request
            for request in waiting
            if not (
                request.target.uid in gone
                or _has_ended(request)
                or why_not_needed(request, snapshot)
            )
        ]
        for bound, counted in ((most, there), (most * _GONE, waiting)):
            if len(counted) >= bound:
                return Full(whose, bound, tuple(counted))
    return None


def _has_ended(request: ChangeRequest) -> bool:
    return bool(request.withdrawn_by) or request.expired_as == OUTDATED


def _is_waiting(request: ChangeRequest, snapshot: Snapshot, now: datetime) -> bool:
    """Whether people still have to decide on it."""
    return (
        request.meta.name not in snapshot.approvals
        or standing(request, snapshot, now).phase is Phase.PENDING
    )
