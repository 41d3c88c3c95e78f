"""Polling helpers whose timeout errors say what they were waiting for."""

import time
from collections.abc import Callable

from tests.controlplane.errors import WaitFailed


def until(
    condition: Callable[[], bool],
    what: str,
    *,
    timeout: float = 30,
    pause: float = 0.1,
    explain: Callable[[], str] = lambda: "",
    give_up: Callable[[], bool] = lambda: False,
) -> None:
    """Polls until `condition` is true.

    Raises: WaitFailed: after `timeout` seconds, or as soon as `give_up` is true. `explain` adds
    details to the message.
    """
    deadline = time.monotonic() + timeout
    while True:
        # Only a check that begins after the deadline is the last: a check may itself be slow.
        is_last_check = time.monotonic() > deadline
        if condition():
            return
        if give_up():
            raise WaitFailed(f"{what}: it ended\n{explain()}".rstrip())
        if is_last_check:
            raise WaitFailed(f"{what}: not within {timeout:.0f} s\n{explain()}".rstrip())
        time.sleep(pause)


def until_no_obstacle(
    obstacle: Callable[[], str], what: str, *, timeout: float = 30, pause: float = 0.1
) -> None:
    """Polls until `obstacle` returns an empty string. On timeout, the error names the last
    obstacle.
    """
    last = ""

    def free() -> bool:
        nonlocal last
        last = obstacle()
        return not last

    until(free, what, timeout=timeout, pause=pause, explain=lambda: f"    {last}")


def until_denied(ask, what: str) -> None:
    """Waits until a dry run is denied. The operator must first compile a new environment or
    identity, and the API server must load the result.
    """
    until_no_obstacle(
        lambda: f"let through: {answer}" if (answer := ask()).ok and not answer.would_wait else "",
        f"{what} was to be refused",
    )


def until_allowed(ask, what: str) -> None:
    until_no_obstacle(
        lambda: "" if (answer := ask()).ok and not answer.would_wait else str(answer),
        f"{what} was to be let through",
    )
