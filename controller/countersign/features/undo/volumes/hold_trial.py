"""Tries whether the hold works (policies/volume_hold.py), by releasing a volume in a dry run."""

from collections.abc import Iterable
from typing import Final

from countersign.api.advance_retention import HOLD_POLICY
from countersign.api.retained_volumes import RETAIN, Volume, parse_volume
from countersign.kube.api import Api, ApiError, Clock

_INTERVAL: Final = 10.0  # seconds after a trial that has passed
_TIMEOUT: Final = 3.0
_RELEASE: Final = {"status": {"phase": "Released"}}


class HoldTrial:
    def __init__(self, api: Api, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        self._due = 0.0
        self.has_passed = False
        self.failure = ""
        """Why the last trial failed. It is "" if that has passed, and before the first."""

    async def repeat(self, volumes: Iterable[Volume]) -> None:
        """Tries the hold on one of the marked volumes, if that is due."""
        if self._clock.monotonic() < self._due:
            return
        marked = [volume for volume in volumes if volume.has_advance_label and volume.has_bound_pvc]
        if not marked:
            self.has_passed = False
            self.failure = ""
            return
        # Prefer a volume that depends on the hold.
        volume = min(marked, key=lambda volume: volume.policy == RETAIN)
        path = f"/api/v1/persistentvolumes/{volume.name}/status?dryRun=All"
        try:
            answer = await self._api.patch(path, _RELEASE, timeout=_TIMEOUT)
        except ApiError as error:
            if self.has_passed and not error.is_denial:
                return  # The volume is gone, or the API server is busy. That disproves nothing.
            self.failure = "" if error.denying_policy == HOLD_POLICY else str(error)
        else:
            if self.has_passed and parse_volume(answer).version != volume.version:
                return  # It may have been released meanwhile.
            self.failure = f"a dry run could release the volume {volume.name}"
        self.has_passed = not self.failure
        if self.has_passed:
            self._due = self._clock.monotonic() + _INTERVAL

    def holds(self, volume: Volume) -> bool:
        """Whether the hold would keep the volume's disk if its PVC were deleted now."""
        return self.has_passed and volume.is_retained_in_advance
