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

    def __init__(self, clock: Clock, ahead: Callable[[], timedelta]) -> None:
        """`ahead` returns how far `clock` is ahead of the API server."""
        self._clock = clock
        self._ahead = ahead

    def now(self) -> datetime:
        return self._clock.now() - self._ahead()

    def monotonic(self) -> float:
        return self._clock.monotonic()
