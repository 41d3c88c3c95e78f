"""Finds the rejections that count, and the other requests that they reach.

A rejection is about the object, and not only about its request. So it also ends the requester's
overlapping requests (api/overlap.py), and for the cool-off no request opens that would destroy the
object (docs/reference/decision-rules.md, Rejections).

A *job* is a single request, or all requests of one Helm uninstallation.
"""

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from typing import NamedTuple

from countersign.api.overlap import Reach, merge_reaches
from countersign.api.types import Approval, ChangeRequest, ProtectedEnvironment
from countersign.decision.approvers import find_approvers
from countersign.decision.snapshot import Snapshot
from countersign.decision.votes import ApprovalRefused, compute_rejection_digest, get_creation_order


class Rejection(NamedTuple):
    """A rejection that counts, and the request that it names."""

    request: ChangeRequest
    approval: Approval
    at: datetime


def find_own_rejection(
    request: ChangeRequest,
    snapshot: Snapshot,
    now: datetime,
    environments: Iterable[ProtectedEnvironment] = (),
) -> tuple[Approval | None, dict[str, str]]:
    """The request's first rejection that counts, and why those before it do not.

    The webhook may not have seen a rejection (policies/revocations.py), so it is verified here. But
    once the webhook has noted it on the change request, or the operator has marked it as counted,
    it stays valid, whatever happens to the reviewer's keys.
    """
    invalid: dict[str, str] = {}
    for approval in sorted(snapshot.rejections.get(request.meta.name, ()), key=get_creation_order):
        if approval.counted or compute_rejection_digest(approval) == request.verified_rejection:
            return approval, invalid
        # These are found without the person or agent who is retrying now. So a rejection also holds
        # if its reviewer is that person, or that agent's sponsor.
        rejecters = find_approvers(request, snapshot, environments)
        try:
            rejecters.verify(approval, now)
        except ApprovalRefused as error:
            invalid[approval.meta.name] = str(error)
        else:
            return approval, invalid
    return None, invalid


def list_rejections(
    requester_key: str, since: datetime, snapshot: Snapshot, now: datetime
) -> list[Rejection]:
    """The rejections of this requester's requests, the latest first."""
    rejections = []
    for name in snapshot.rejections:
        request = snapshot.requests.get(name)
        if request is None or request.requester.key != requester_key:
            continue
        approval, _ = find_own_rejection(request, snapshot, now)
        if approval and (at := approval.meta.created or now) >= since:
            rejections.append(Rejection(request, approval, at))
    return sorted(rejections, key=lambda rejection: rejection.at, reverse=True)


def find_overlapping_rejection(
    request: ChangeRequest, snapshot: Snapshot, now: datetime
) -> Approval | None:
    """The first rejection of a job that overlaps the request's job, while that was open.

    Times have whole seconds, so a rejection also ends a request that follows in the same second.
    """
    job = snapshot.queues.list_job(request)
    unused = [each for each in job if not each.executed]
    if not unused or not snapshot.rejections:
        return None
    opened_at = min(each.meta.created or now for each in job)
    ended_at = max(each.expired_at or each.expires_at for each in unused)
    rejections = list_rejections(request.requester.key, opened_at, snapshot, now)
    while_open = [rejection for rejection in reversed(rejections) if rejection.at <= ended_at]
    if not while_open:
        return None
    reach = _find_reach_of_job(job)
    for rejection, rejected in _add_reach_of_jobs(while_open, snapshot):
        if rejected.overlaps(reach):
            return rejection.approval
    return None


def find_rejection_in_cool_off(
    reach: Reach, requester_key: str, cool_off: timedelta, snapshot: Snapshot, now: datetime
) -> Rejection | None:
    """The latest rejection whose cool-off has not passed, and whose object `reach` would destroy."""
    rejections = list_rejections(requester_key, now - cool_off, snapshot, now)
    for rejection, rejected in _add_reach_of_jobs(rejections, snapshot):
        if now < rejection.at + cool_off and reach.contains(rejected):
            return rejection
    return None


def is_withdrawn_by_sponsor(request: ChangeRequest, snapshot: Snapshot) -> bool:
    """Whether a sponsor has withdrawn its job, which lifts the restrictions that it causes."""
    job = snapshot.queues.list_job(request)
    return any(each.withdrawn_by not in ("", each.requester.username) for each in job)


def _add_reach_of_jobs(
    rejections: Iterable[Rejection], snapshot: Snapshot
) -> Iterator[tuple[Rejection, Reach]]:
    """Yields only one rejection of each job, since a large release may have hundreds."""
    seen = set()
    for rejection in rejections:
        job_key = rejection.request.uninstallation or rejection.request.meta.name
        if job_key not in seen:
            seen.add(job_key)
            yield rejection, _find_reach_of_job(snapshot.queues.list_job(rejection.request))


def _find_reach_of_job(job: Iterable[ChangeRequest]) -> Reach:
    return merge_reaches(request.reach for request in job)
