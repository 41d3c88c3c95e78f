"""Says what Ctrl-C does while a block of code runs."""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

EXIT_INTERRUPTED: Final = 130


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
