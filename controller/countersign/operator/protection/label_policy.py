"""Stores the MutatingAdmissionPolicy that sets our labels, before the other admission objects.

An API server may serve MutatingAdmissionPolicy and still reject ours, as AKS Automatic does for
policies that name nodes or volumes. Then the mutating webhook sets the labels instead. If the API
server rejects that too, objects get no labels, and a condition says so.
"""

import logging
from collections.abc import Callable, Sequence
from typing import Final

from countersign.decision.snapshot import Snapshot
from countersign.kube.api import ApiError, Clock
from countersign.operator.protection.apply import AdmissionObjectWriter
from countersign.operator.protection.fallback import RETRY_SECONDS
from countersign.operator.reports import Condition, StatusReport
from countersign.operator.status import StatusWriter
from countersign.policies.objects import AdmissionObject

_log: Final = logging.getLogger(__name__)

_RETRY: Final = 60.0  # seconds before retrying a label policy that the API server rejected
_LABELS_SET: Final = "LabelsSet"


class LabelPolicyWriter:
    def __init__(self, writer: AdmissionObjectWriter, clock: Clock) -> None:
        self._writer = writer
        self._clock = clock
        self._rejected: Sequence[AdmissionObject] = ()
        self._retry_at = 0.0
        self._failing_since: float | None = None

    async def try_create_mutating_label_policy(
        self, admission_objects: Sequence[AdmissionObject]
    ) -> bool:
        """Writes the MutatingAdmissionPolicy among `admission_objects`, and its binding.

        Returns whether they set the labels. The last of `admission_objects` is the webhook
        configuration. A rejected policy is sent again when it changes, or after a minute.
        """
        mutation = [
            each for each in admission_objects if each.kind.startswith("MutatingAdmissionPolicy")
        ]
        if mutation == self._rejected and self._clock.monotonic() < self._retry_at:
            return False
        try:
            await self._writer.apply_in_advance(mutation, admission_objects[-1])
        except ApiError as error:
            if self._may_keep_stored_policy(mutation, error):
                return True
            if not self._rejected:
                _log.warning(
                    "the webhook sets the labels, since our policy was not stored: %s", error
                )
            self._rejected, self._retry_at = mutation, self._clock.monotonic() + _RETRY
            return False
        self._rejected = ()
        self._failing_since = None
        return True

    def _may_keep_stored_policy(self, mutation: Sequence[AdmissionObject], error: ApiError) -> bool:
        """Whether to keep relying on the stored policy, although its update has failed.

        A busy API server is no reason to replace a policy that works, so transient errors are
        tolerated for RETRY_SECONDS.
        """
        now = self._clock.monotonic()
        if self._failing_since is None:
            self._failing_since = now
        is_stored = all(self._writer.exists(each) for each in mutation)
        return error.is_transient and is_stored and now < self._failing_since + RETRY_SECONDS


class LabellingStatusReconciler:
    """Reports in the environment `default` that objects get no labels.

    The condition is absent while they do.
    """

    def __init__(self, statuses: StatusWriter, get_error: Callable[[], ApiError | None]) -> None:
        self._statuses = statuses
        self._get_error = get_error

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Reports on the default environment if objects may not get labels. Raises ApiError."""
        if snapshot.default_environment is None:
            return
        meta = snapshot.default_environment.meta
        report = StatusReport("protectedenvironments", meta, (), removed=(_LABELS_SET,))
        if error := self._get_error():
            message = (
                "Objects may not get Countersign's labels, so deleting own work can require approval. Everything else is protected as usual. "
                f"If your provider lets you, allow the MutatingWebhookConfiguration countersign-label. The API server says: {error}"
            )
            condition = Condition(_LABELS_SET, holds=False, reason="NotWritten", message=message)
            report = StatusReport("protectedenvironments", meta, (condition,))
        await self._statuses.write_status(report)
