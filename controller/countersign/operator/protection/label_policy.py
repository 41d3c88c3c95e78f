"""Stores the mutating policy for labels before anything relies on it.

An API server may serve MutatingAdmissionPolicy and still reject ours, as AKS Automatic does for
policies that name nodes or volumes. Then the labelling webhook takes its place.
"""

import logging
from collections.abc import Sequence
from typing import Final

from countersign.kube.api import ApiError, Clock
from countersign.operator.protection.apply import GuardWriter
from countersign.policies.objects import Guard

_log: Final = logging.getLogger(__name__)

_RETRY: Final = 60.0  # seconds


class LabelPolicy:
    def __init__(self, writer: GuardWriter, clock: Clock) -> None:
        self._writer = writer
        self._clock = clock
        self._rejected: Sequence[Guard] = ()
        self._retry_at = 0.0

    async def store(self, guards: Sequence[Guard]) -> bool:
        """Whether the mutating policy among `guards` and its binding are stored as they should be.

        The last of `guards` is the webhook configuration. A rejected policy is sent again when it changes, or after a minute.
        """
        mutation = [each for each in guards if each.kind.startswith("MutatingAdmissionPolicy")]
        if mutation == self._rejected and self._clock.monotonic() < self._retry_at:
            return False
        try:
            await self._writer.store_first(mutation, guards[-1])
        except ApiError as error:
            if not self._rejected:
                _log.warning(
                    "the webhook sets the labels, since our policy was not stored: %s", error
                )
            self._rejected, self._retry_at = mutation, self._clock.monotonic() + _RETRY
            return False
        self._rejected = ()
        return True
