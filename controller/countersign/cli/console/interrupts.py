"""Says what Ctrl-C does while a block of code runs."""

import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

EXIT_INTERRUPTED: Final = 130
_FINISHING: Final = b"\nFinishing the steps under way. To exit at once, press Ctrl-C again.\n"


@contextmanager
def on_interrupt(handler: Callable[[], None]) -> Iterator[None]:
    """In this block, Ctrl-C calls `handler` instead of raising KeyboardInterrupt.

    `handler` interrupts the main thread, which may hold a lock, so it must not wait for one.
    If Ctrl-C is ignored, as in a script's background job, it stays ignored. Outside the main
    thread, the block changes nothing.
    """
    previous = signal.getsignal(signal.SIGINT)
    if not callable(previous) or threading.current_thread() is not threading.main_thread():
        yield
        return
    signal.signal(signal.SIGINT, lambda _number, _frame: handler())
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, previous)


def offer_immediate_exit() -> None:
    """For a handler of Ctrl-C that lets work finish: says so, and makes a second Ctrl-C exit."""
    signal.signal(signal.SIGINT, lambda *_: sys.exit(EXIT_INTERRUPTED))
    # The handler may have interrupted a write to sys.stderr.
    with suppress(OSError):
        os.write(2, _FINISHING)


@contextmanager
def defer_interrupt() -> Iterator[None]:
    """In this block, Ctrl-C raises KeyboardInterrupt only at the end. A second one exits at once."""
    is_interrupted = False

    def note_interrupt() -> None:
        nonlocal is_interrupted
        is_interrupted = True
        offer_immediate_exit()

    with on_interrupt(note_interrupt):
        yield
    if is_interrupted:
        raise KeyboardInterrupt
