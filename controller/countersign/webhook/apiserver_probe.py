"""Checks every two seconds that the API server responds to this replica.

After 15 seconds without a response, the replica becomes unready. That is longer than an API server
restart, which would otherwise make all replicas unready.

Watches also detect a dead connection, but too late: in a quiet cluster they receive nothing for
minutes, and only a timeout ends them.
"""

import asyncio
from typing import Final

from countersign.kube.api import Api, ApiError, Clock

PROBE_INTERVAL: Final = 2.0
MAX_SILENCE: Final = 15.0

_PATH: Final = "/version"  # every client may read this path, and it is cheap
_TIMEOUT: Final = 2.0


class ApiServerProbe:
    """Probes the API server while `run` is running, and reports the result to /readyz."""

    def __init__(self, api: Api, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        self._last_contact = clock.monotonic()

    async def run(self) -> None:
        while True:
            await self.probe_once()
            await asyncio.sleep(PROBE_INTERVAL)

    async def probe_once(self) -> None:
        try:
            await self._api.get(_PATH, timeout=_TIMEOUT)
        except ApiError as error:
            if error.status == 0:
                return
        # an HTTP error also shows that the API server is reachable
        self._last_contact = self._clock.monotonic()

    def ready(self) -> str:
        """Returns "" if the replica is ready, or else how long the API server has not responded."""
        silent = self._clock.monotonic() - self._last_contact
        return (
            ""
            if silent <= MAX_SILENCE
            else f"the API server has not answered this replica for {silent:.0f} s."
        )
