"""Waiting for something to become true, with an error that says what it was waiting for."""

import time
from collections.abc import Callable

from tests.controlplane.errors import StartFailed


def until(
    condition: Callable[[], bool],
    what: str,
    *,
    timeout: float = 30,
    pause: float = 0.1,
    explain: Callable[[], str] = lambda: "",
    give_up: Callable[[], bool] = lambda: False,
) -> None:
    """Polls until `condition` holds.

    Raises:
        StartFailed: after `timeout` seconds, or as soon as `give_up` holds; `explain` adds what is
        known.
    """
    deadline = time.monotonic() + timeout
    while not condition():
        if give_up():
            raise StartFailed(f"{what}: it ended\n{explain()}".rstrip())
        if time.monotonic() > deadline:
            raise StartFailed(f"{what}: not within {timeout:.0f} s\n{explain()}".rstrip())
        time.sleep(pause)


def until_nothing(
    obstacle: Callable[[], str], what: str, *, timeout: float = 30, pause: float = 0.1
) -> None:
    """Until nothing stands in the way; else the error names the last obstacle."""
    last = ""

    def free() -> bool:
        nonlocal last
        last = obstacle()
        return not last

    until(free, what, timeout=timeout, pause=pause, explain=lambda: f"    {last}")


def refused(ask, what: str) -> None:
    """Until a dry run says no: the operator compiles a new environment or identity, and the API
    server takes that up.
    """
    until_nothing(
        lambda: f"let through: {answer}" if (answer := ask()).ok and not answer.would_wait else "",
        f"{what} was to be refused",
    )


def allowed(ask, what: str) -> None:
    until_nothing(
        lambda: "" if (answer := ask()).ok and not answer.would_wait else str(answer),
        f"{what} was to be let through",
    )
