"""Checks every two seconds that the API server answers this replica.

Without answers, the replica becomes unready.

Watches notice a dead connection too, but late: in a calm cluster they are silent for minutes, and
only a timeout ends them. The replica becomes unready after 15 seconds. This is longer than a
restart of the API server, which would otherwise make all replicas unready.
"""

import asyncio
from typing import Final

from countersign.kube.api import Api, ApiError, Clock

EVERY: Final = 2.0
SILENCE: Final = 15.0

_PATH: Final = "/version"  # everybody may read it, and it is cheap
_TIMEOUT: Final = 2.0


class ApiServerProbe:
    """`run` until cancelled; `ready` is for /readyz."""

    def __init__(self, api: Api, clock: Clock) -> None:
        self._api = api
        self._clock = clock
        self._heard = clock.monotonic()

    async def run(self) -> None:
        while True:
            await self.ask()
            await asyncio.sleep(EVERY)

    async def ask(self) -> None:
        try:
            await self._api.get(_PATH, timeout=_TIMEOUT)
        except ApiError as error:
            if error.status == 0:
                return
        self._heard = self._clock.monotonic()  # an error status is an answer too

    def ready(self) -> str:
        """Empty, or how long the API server has been silent."""
        silent = self._clock.monotonic() - self._heard
        return (
            ""
            if silent <= SILENCE
            else f"the API server has not answered this replica for {silent:.0f} s."
        )
