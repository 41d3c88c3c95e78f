"""Notifies each reviewer of every Approval that was signed in their name.

Somebody else may have their key, or may have shown them another text.

The time of the last one is in the Reviewer's status, so that teams see who no longer approves
anything.
"""

from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

from countersign.api.outcomes import ReviewerVerdict
from countersign.api.types import Approval
from countersign.api.v1alpha1.approval import parse_approval
from countersign.decision.quorum import count_approvals
from countersign.decision.snapshot import Snapshot
from countersign.features.notifications.messages import build_key_was_used_notification
from countersign.features.notifications.outbox import Outbox
from countersign.features.notifications.recipients import Recipients
from countersign.kube.api import ApiError, Clock
from countersign.kube.document import JsonObject
from countersign.kube.errors import MalformedObjectError
from countersign.kube.times import render_time
from countersign.operator.reports import StatusReport
from countersign.operator.status import StatusWriter

_MAX_APPROVAL_AGE: Final = timedelta(minutes=5)
"""Older Approvals cause no notification, so a new leader repeats only the most recent ones."""


class ApprovalNotificationReconciler:
    """Puts a notification for each new Approval into the outbox.

    `RequestNotificationReconciler` flushes the outbox.
    """

    def __init__(
        self,
        clock: Clock,
        statuses: StatusWriter,
        outbox: Outbox,
        get_recipients: Callable[[], Recipients],
    ) -> None:
        self._clock, self._statuses, self._outbox, self._get_recipients = (
            clock,
            statuses,
            outbox,
            get_recipients,
        )
        self._new: dict[str, str] = {}

    def handle_approval_event(self, event: str, document: JsonObject) -> None:
        """Remember a new Approval from a watch event."""
        if event == "ADDED":
            with suppress(MalformedObjectError):  # ignore an Approval that cannot be parsed
                approval = parse_approval(document)
                self._new[approval.meta.name] = approval.change_request

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Notifies the reviewer of each new Approval, and updates their `status.lastSigned`.

        It tries all Approvals, and then raises the last ApiError, if there was one.
        """
        now = self._clock.now()
        new = self._new
        self._new = {}
        failed: ApiError | None = None
        for name, request_name in new.items():
            approval = _find_approval_to_report(name, request_name, snapshot, now)
            if approval is None:
                continue
            reviewer = snapshot.reviewers.get(approval.reviewer)
            usernames = [approval.reviewer, *(reviewer.usernames if reviewer else ())]
            if addresses := self._get_recipients().find_user_addresses(usernames, ()):
                request = snapshot.requests[request_name]
                host = snapshot.web_ui.host if snapshot.web_ui else ""
                notification = build_key_was_used_notification(approval, request, host)
                self._outbox.enqueue(f"approval {name}", notification, addresses, now)
            if reviewer is not None:
                fields = {"lastSigned": render_time(approval.meta.created or now)}
                try:
                    await self._statuses.write_status(
                        StatusReport("reviewers", reviewer.meta, (), fields)
                    )
                except ApiError as error:
                    failed = error
        if failed is not None:
            raise failed


def _find_approval_to_report(
    name: str, request_name: str, snapshot: Snapshot, now: datetime
) -> Approval | None:
    """Returns the Approval with this name, or None if its reviewer should not be notified.

    That is so if it or its request is gone, if it is too old, or if it is a rejection other than
    the one that counts.
    """
    approvals = snapshot.approvals.get(request_name, ())
    approval = next((approval for approval in approvals if approval.meta.name == name), None)
    if approval is None or request_name not in snapshot.requests:
        return None
    created = approval.meta.created or now
    if now - created > _MAX_APPROVAL_AGE:
        return None
    if approval.verdict is ReviewerVerdict.REJECT:
        # The webhook may not have seen it, so anybody may have written the reviewer's name.
        tally = count_approvals(snapshot.requests[request_name], snapshot, now=now)
        if approval is not tally.rejection:
            return None
    return approval
