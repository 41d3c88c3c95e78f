"""Says what Ctrl-C does while a block of code runs."""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

EXIT_INTERRUPTED: Final = 130


@contextmanager
def on_interrupt(handler: Callable[[], None]) -> Iterator[None]:
    """`handler` runs in the main thread, wherever that is, so it must not wait for a lock.

    If Ctrl-C is ignored, as in a script's background job, it stays ignored.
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
