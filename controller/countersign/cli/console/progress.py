"""Shows what a slow command is doing.

At a terminal it is one line, which is redrawn, and erased before any other output. In a pipe it is
a plain line now and then. A quick command shows nothing.
"""

import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Event, RLock, Thread
from typing import Final, TextIO

_FIRST_DELAY: Final = 2.0  # in seconds, like the next two
_REDRAW_INTERVAL: Final = 0.2
_PIPE_INTERVAL: Final = 10.0
_ERASE: Final = "\r\x1b[K"


class ProgressLine:
    """Any thread may set `text`.

    It is written only when it has changed, so that it does not cover the prompt of a login program.
    """

    def __init__(self, out: TextIO, *, can_redraw: bool) -> None:
        self.text = ""
        self._out = out
        self._can_redraw = can_redraw
        self._shown = ""
        self._due = time.monotonic() + _FIRST_DELAY
        self._lock = RLock()

    @contextmanager
    def keep_updating(self) -> Iterator[None]:
        has_ended = Event()

        def update_until_end() -> None:
            with suppress(OSError):  # The command's own output reports a closed pipe.
                while not has_ended.wait(_REDRAW_INTERVAL):
                    self.update(time.monotonic())

        Thread(target=update_until_end, daemon=True).start()
        try:
            yield
        finally:
            has_ended.set()
            with self.hide():
                self.text = ""

    @contextmanager
    def hide(self) -> Iterator[None]:
        """Hides the progress line during a block that prints or asks something else."""
        with self._lock:
            if self._can_redraw and self._shown:
                self._out.write(_ERASE)
                self._out.flush()
                self._shown = ""
            yield

    def update(self, now: float) -> None:
        with self._lock:
            text = self.text
            if now < self._due or text == self._shown:
                return
            if self._can_redraw:
                # A line that wraps could not be erased.
                self._out.write(_ERASE + text[: shutil.get_terminal_size().columns - 1])
            elif text:
                self._out.write(f"{text}\n")
                self._due = now + _PIPE_INTERVAL
            self._out.flush()
            self._shown = text
