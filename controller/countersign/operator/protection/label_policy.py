"""Stores the MutatingAdmissionPolicy that sets our labels, before anything relies on it.

An API server may serve MutatingAdmissionPolicy and still reject ours, as AKS Automatic does for
policies that name nodes or volumes. Then the mutating webhook sets the labels instead.
"""

import logging
from collections.abc import Sequence
from typing import Final

from countersign.kube.api import ApiError, Clock
from countersign.operator.protection.apply import AdmissionObjectWriter
from countersign.policies.objects import AdmissionObject

_log: Final = logging.getLogger(__name__)

_RETRY: Final = 60.0  # seconds before retrying a label policy that the API server rejected


class LabelPolicyWriter:
    def __init__(self, writer: AdmissionObjectWriter, clock: Clock) -> None:
        self._writer = writer
        self._clock = clock
        self._rejected: Sequence[AdmissionObject] = ()
        self._retry_at = 0.0

    async def try_create_mutating_label_policy(
        self, admission_objects: Sequence[AdmissionObject]
    ) -> bool:
        """Write the MutatingAdmissionPolicy among `admission_objects` and its binding, and return
        whether the API server stored them.

        The last of `admission_objects` is the webhook configuration. A rejected policy is sent
        again when it changes, or after a minute.
        """
        mutation = [
            each for each in admission_objects if each.kind.startswith("MutatingAdmissionPolicy")
        ]
        if mutation == self._rejected and self._clock.monotonic() < self._retry_at:
            return False
        try:
            await self._writer.apply_objects_needed_by_webhook(mutation, admission_objects[-1])
        except ApiError as error:
            if not self._rejected:
                _log.warning(
                    "the webhook sets the labels, since our policy was not stored: %s", error
                )
            self._rejected, self._retry_at = mutation, self._clock.monotonic() + _RETRY
            return False
        self._rejected = ()
        return True
