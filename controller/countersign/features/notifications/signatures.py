"""Tells each reviewer of each signature in their name.

Somebody else may have their key, or have shown them another text.

The time of the last one stands in their status, so that teams see who no longer signs.
"""

from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from typing import Final

from countersign.api.v1alpha1.approval import parse_approval
from countersign.decision.snapshot import Snapshot
from countersign.features.notifications.messages import signed_in_your_name
from countersign.features.notifications.outbox import Outbox
from countersign.features.notifications.recipients import AddressBook
from countersign.kube.api import ApiError, Clock
from countersign.kube.document import JsonObject
from countersign.kube.errors import WireError
from countersign.kube.times import render_time
from countersign.operator.reports import Report
from countersign.operator.status import StatusBoard

_NEWS_FOR: Final = timedelta(minutes=5)
"""A new leader repeats what is younger, and nothing else."""


class SignaturesTold:
    """Puts the messages into the outbox, which `PeopleTold` sends."""

    def __init__(
        self, clock: Clock, statuses: StatusBoard, outbox: Outbox, book: Callable[[], AddressBook]
    ) -> None:
        self._clock, self._statuses, self._outbox, self._book = clock, statuses, outbox, book
        self._new: dict[str, str] = {}

    def observe(self, event: str, document: JsonObject) -> None:
        """Take an event on an Approval."""
        if event == "ADDED":
            with suppress(WireError):  # an unreadable Approval counts for nothing
                approval = parse_approval(document)
                self._new[approval.meta.name] = approval.change_request

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Raises the last ApiError at the end."""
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
                or now - (approval.meta.created or now) > _NEWS_FOR
            ):
                continue
            reviewer = snapshot.reviewers.get(approval.reviewer)
            if addresses := self._book().of_users(
                [approval.reviewer, *(reviewer.usernames if reviewer else ())], ()
            ):
                page = snapshot.page.host if snapshot.page else ""
                self._outbox.put(
                    f"approval {name}",
                    signed_in_your_name(approval, snapshot.requests[request], page),
                    addresses,
                    now,
                )
            if reviewer is not None:
                fields = {"lastSigned": render_time(approval.meta.created or now)}
                try:
                    await self._statuses.report(Report("reviewers", reviewer.meta, (), fields))
                except ApiError as error:
                    failed = error
        if failed is not None:
            raise failed
