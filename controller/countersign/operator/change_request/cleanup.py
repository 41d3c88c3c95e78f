"""Deletes ended change requests and their Approvals once they are old enough."""

import logging
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

from countersign.api.names import API_ROOT
from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Approval, ChangeRequest, Registration
from countersign.decision.registration import has_enough_approvers
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Api, NotFoundError

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class CleanupSettings:
    """The settings that say when an ended request is deleted."""

    cool_off: timedelta
    keep_ended: timedelta


class RequestCleaner:
    def __init__(self, api: Api, settings: CleanupSettings) -> None:
        self._api = api
        self._settings = settings

    async def delete_if_due(
        self, request: ChangeRequest, snapshot: Snapshot, now: datetime
    ) -> datetime | None:
        """Delete an ended request and its Approvals, or return when they will be old enough.

        The request goes last, so that an interrupted cleanup resumes. Approving Approvals go before
        rejections: without its rejection, a request with a quorum would count again.
        """
        approvals = snapshot.approvals.get(request.meta.name, ())
        until = compute_cleanup_time(request, approvals, self._settings)
        if now < until:
            return until
        if proves_initial_reviewer_setup_ended(request, snapshot):
            return None
        for approval in sorted(approvals, key=lambda each: each.verdict is ReviewerVerdict.REJECT):
            await self._delete_if_exists("approvals", approval.meta.name, approval.meta.uid)
        await self._delete_if_exists("changerequests", request.meta.name, request.meta.uid)
        _log.info(
            "deleted the change request %s, which had ended, and its %d approvals",
            request.meta.name,
            len(approvals),
        )
        return None

    async def _delete_if_exists(self, plural: str, name: str, uid: str) -> None:
        try:
            await self._api.delete(f"{API_ROOT}/{plural}/{name}", uid=uid)
        except NotFoundError:
            return


def proves_initial_reviewer_setup_ended(request: ChangeRequest, snapshot: Snapshot) -> bool:
    """Returns whether this request must be kept as proof that reviewer registration is closed.

    Registration never reopens, so the proof is needed until the environment `default` says that it
    is closed.
    """
    default = snapshot.default_environment
    if default is not None and default.registration is Registration.CLOSED:
        return False
    # One approved request is proof enough, so keep the one whose name sorts first.
    first = min(
        (name for name, each in snapshot.requests.items() if has_enough_approvers(each, snapshot)),
        default="",
    )
    return request.meta.name == first


def compute_cleanup_time(
    request: ChangeRequest, approvals: Iterable[Approval], cleanup_settings: CleanupSettings
) -> datetime:
    """Returns when the request may be deleted.

    That is `keep_ended` after its expiry, or after the end of a rejection's cool-off if that is
    later.
    """
    ends = [request.expires_at]
    ends += [
        a.meta.created + cleanup_settings.cool_off
        for a in approvals
        if a.verdict is ReviewerVerdict.REJECT and a.meta.created is not None
    ]
    return max(ends) + cleanup_settings.keep_ended
