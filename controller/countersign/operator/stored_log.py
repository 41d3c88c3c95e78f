"""Deletes the stored decision log's expired segments, and reports whether it is being stored."""

from datetime import datetime, timedelta
from http import HTTPStatus
from typing import Final

from countersign.api.log_segment import COLLECTION, LOG_STORED, RETENTION
from countersign.decision.snapshot import Snapshot
from countersign.decision_log.stored.ring import list_segment_metadata
from countersign.decision_log.stored.segment import Segment, parse_segment
from countersign.decision_log.stored.shares import Share
from countersign.kube.api import Api, ApiError, Clock
from countersign.kube.document import JsonObject, get_name
from countersign.kube.errors import MalformedObjectError
from countersign.operator.reports import Condition

_INTERVAL: Final = timedelta(hours=1)
_MAX_DELETIONS: Final = 50
"""For each share in one pass, so that the reconcilers after this one do not wait long."""


class LogExpiryReconciler:
    def __init__(self, api: Api, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        self._due: datetime | None = None

    async def reconcile(self, _: Snapshot) -> None:
        """Deletes the expired segments of the stored log. Raises ApiError."""
        now = self._clock.now()
        if self._due is not None and now < self._due:
            return
        self._due = now + _INTERVAL
        for share in Share:
            try:
                if await self._delete_expired(share, now) == _MAX_DELETIONS:
                    self._due = None
            except ApiError as error:
                # The CRD is not served yet, which the API server answers without a Status and so
                # not with a NotFoundError. Or a writer has just reused the oldest slot.
                if error.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT):
                    raise

    async def _delete_expired(self, share: Share, now: datetime) -> int:
        """Deletes up to _MAX_DELETIONS expired segments, and returns how many it has deleted.

        It begins with the oldest segment, so that the chain never has a gap.
        """
        documents = await list_segment_metadata(self._api, share)
        if not documents:
            return 0
        newest = await self._read(documents[-1])
        overwritten = newest.overwritten if newest else 0
        deleted = 0
        for document in documents[:_MAX_DELETIONS]:
            segment = await self._read(document)
            if segment is None:
                continue
            # Delete a segment that would expire before the next pass, and one that is older than
            # an overwritten one, as is left after the ring has shrunk.
            if segment.number > overwritten and now + _INTERVAL - segment.since < RETENTION:
                break
            await self._api.delete(f"{COLLECTION}/{segment.name}", version=segment.version)
            deleted += 1
        return deleted

    async def _read(self, metadata: JsonObject) -> Segment | None:
        """Returns the segment, or None if it is damaged.

        A damaged segment stays as evidence until the ring reuses its slot.
        """
        document = await self._api.get(f"{COLLECTION}/{get_name(metadata)}")
        try:
            return parse_segment(document)
        except MalformedObjectError:
            return None


def build_log_stored_condition(*, enabled: bool, failure: str) -> Condition:
    """Builds the condition that says whether the decision log is being stored.

    `failure` says why the webhook or the operator cannot store its records, or is "".
    """
    if not enabled:
        message = "The decision log is not stored in the cluster, because the chart's value decisionLog.stored is false."
        return Condition(LOG_STORED, holds=None, reason="Disabled", message=message)
    if failure:
        message = f"The decision log is not being stored, so it is lost with the pods. Remove the cause: {failure}"
        return Condition(LOG_STORED, holds=False, reason="WritesFail", message=message)
    message = (
        "The decision log is stored in the cluster: no replica has reported a lasting failure."
    )
    return Condition(LOG_STORED, holds=True, reason="Stored", message=message)
