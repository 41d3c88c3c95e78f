"""The two implementations of `Clock`: this machine's time, and the API server's."""

import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta

from countersign.kube.api import Clock


class SystemClock:
    def now(self) -> datetime:
        return datetime.now(UTC)  # noqa: TID251  # the only call that may read the system time

    def monotonic(self) -> float:
        return time.monotonic()


class ServerClock:
    """The API server's time, derived from its last response.

    It dates what reviewers sign, and decides whether a certificate is valid.
    """

    def __init__(
        self, clock: Clock, ahead: Callable[[], timedelta], tolerance: timedelta = timedelta()
    ) -> None:
        """`ahead` returns how far `clock` is ahead of the API server, to about a second.

        Within `tolerance`, `clock` is not corrected, so that the time does not jump.
        """
        self._tolerance = tolerance
        self._clock = clock
        self._ahead = ahead

    def now(self) -> datetime:
        ahead = self._ahead()
        return self._clock.now() - (ahead if abs(ahead) > self._tolerance else timedelta())

    def monotonic(self) -> float:
        return self._clock.monotonic()
