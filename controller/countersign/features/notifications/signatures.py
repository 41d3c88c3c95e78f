"""Notifies each reviewer of every Approval that was signed in their name.

Somebody else may have their key, or may have shown them another text.

The time of the last one is in the Reviewer's status, so that teams see who no longer approves
anything.
"""

from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from typing import Final

from countersign.api.outcomes import ReviewerVerdict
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
        now, new = self._clock.now(), self._new
        self._new = {}
        failed: ApiError | None = None
        for name, request in new.items():
            approval = next(
                (each for each in snapshot.approvals.get(request, ()) if each.meta.name == name),
                None,
            )
            if (
                approval is None
                or request not in snapshot.requests
                or now - (approval.meta.created or now) > _MAX_APPROVAL_AGE
            ):
                continue
            if approval.verdict is ReviewerVerdict.REJECT:
                # The webhook may not have seen it, so anybody may have written the reviewer's name.
                tally = count_approvals(snapshot.requests[request], snapshot, now=now)
                if approval is not tally.rejection:
                    continue
            reviewer = snapshot.reviewers.get(approval.reviewer)
            if addresses := self._get_recipients().find_user_addresses(
                [approval.reviewer, *(reviewer.usernames if reviewer else ())], ()
            ):
                page = snapshot.web_ui.host if snapshot.web_ui else ""
                self._outbox.enqueue(
                    f"approval {name}",
                    build_key_was_used_notification(approval, snapshot.requests[request], page),
                    addresses,
                    now,
                )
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
