"""Limits how many change requests may be pending at once.

The limits protect reviewers and the cluster from floods
(docs/reference/decision-rules.md, Limits on pending requests).

Agents may create ServiceAccounts, so there are three limits: per requester, per AgentIdentity
across all of its usernames, and for the whole cluster.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from countersign.api.types import ChangeRequest, Requester
from countersign.decision.open_requests import explain_why_approval_is_no_longer_needed
from countersign.decision.queues import (
    CLUSTER_QUEUE_KEY,
    QueueKey,
    build_identity_queue_key,
    build_requester_queue_key,
    list_queue_keys,
)
from countersign.decision.quorum import RequestPhase, evaluate_change_request
from countersign.decision.snapshot import Snapshot

_IDENTITY_FACTOR: Final = 5
_CLUSTER_FACTOR: Final = 50
_OBSOLETE_FACTOR: Final = 10
"""Requests that no longer need approval count only towards a limit this many times as high.

They take no reviewer's time, but they still take space in etcd.
"""


@dataclass(frozen=True, slots=True)
class PendingRequestLimits:
    """How many change requests may be pending at once.

    `requester` is the configured limit per requester; the other limits are multiples of it.
    """

    requester: int

    @property
    def per_identity(self) -> int:
        return self.requester * _IDENTITY_FACTOR

    @property
    def per_cluster(self) -> int:
        return self.requester * _CLUSTER_FACTOR


@dataclass(frozen=True, slots=True)
class ReachedLimit:
    """A limit that was reached, and the change requests that fill it."""

    scope: str
    """Whose requests the limit counts. It completes the message "20 change requests of …"."""
    max_requests: int
    waiting: tuple[ChangeRequest, ...]
    """The pending change requests that count towards this limit, sorted by expiry."""


def find_reached_pending_request_limit(
    requester: Requester,
    limits: PendingRequestLimits,
    snapshot: Snapshot,
    uncached_requests: Iterable[ChangeRequest],
    now: datetime,
    *,
    deleted_uids: Collection[str] = (),
) -> ReachedLimit | None:
    """The first limit that one more request by this requester would exceed.

    `uncached_requests` are open requests that the snapshot does not have yet. `deleted_uids`
    identify targets that are known to be deleted.
    """
    uncached = [request for request in uncached_requests if now < request.expires_at]
    for scope, max_requests, queue in _list_limits(requester, limits):
        unexpired = snapshot.queues.list_unexpired(queue, now)
        unexpired += [each for each in uncached if queue in list_queue_keys(each.requester)]
        # Counting exactly how many change requests are pending means verifying signatures, which is
        # slow, so do it only when the unexpired requests reach the limit.
        if len(unexpired) < max_requests:
            continue
        pending = [each for each in unexpired if _is_pending(each, snapshot, now)]
        pending.sort(key=lambda each: each.expires_at)
        needed = [each for each in pending if not _is_obsolete(each, snapshot, deleted_uids)]
        if len(needed) >= max_requests:
            return ReachedLimit(scope, max_requests, tuple(needed))
        max_with_obsolete = max_requests * _OBSOLETE_FACTOR
        if len(pending) >= max_with_obsolete:
            return ReachedLimit(scope, max_with_obsolete, tuple(pending))
    return None


def _list_limits(
    requester: Requester, limits: PendingRequestLimits
) -> Iterator[tuple[str, int, QueueKey]]:
    """Yield the scope, the maximum and the queue of each limit that applies to the requester."""
    yield "this requester", limits.requester, build_requester_queue_key(requester.key)
    for name in requester.agents:
        yield f"the AgentIdentity {name}", limits.per_identity, build_identity_queue_key(name)
    yield "all requesters together", limits.per_cluster, CLUSTER_QUEUE_KEY


def _is_obsolete(request: ChangeRequest, snapshot: Snapshot, deleted_uids: Collection[str]) -> bool:
    """Whether nobody has to review the change request any more."""
    if request.target.uid in deleted_uids:
        return True
    if request.withdrawn_by or request.expiry_reason:
        return True
    return bool(explain_why_approval_is_no_longer_needed(request, snapshot))


def _is_pending(request: ChangeRequest, snapshot: Snapshot, now: datetime) -> bool:
    """Whether the change request counts as pending.

    To save time, one without any Approval is not evaluated. If it has ended, `_is_obsolete`
    discounts it.
    """
    if request.meta.name not in snapshot.approvals:
        return True
    return evaluate_change_request(request, snapshot, now).phase is RequestPhase.PENDING
