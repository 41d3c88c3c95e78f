"""One line per step, with its seconds: live on a terminal, every 15 seconds where the output is a
file.
"""

import shutil
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TextIO

WIDTH = 50


def line(title: str, seconds: float, note: str = "") -> str:
    return f"  {title:<{WIDTH}} {seconds:6.1f} s{f'  {note}' if note else ''}"


class Step:
    """A step that runs. Its note stands behind the seconds until it ends."""

    note = "so far"


class Progress:
    """Writes steps to one stream. Steps do not nest."""

    def __init__(self, stream: TextIO | None = None, *, quiet: bool = False) -> None:
        self._stream = stream or sys.stdout
        self._quiet = quiet
        self._terminal = self._stream.isatty()
        self._tick = 1.0 if self._terminal else 15.0

    def say(self, text: str) -> None:
        if not self._quiet:
            print(text, file=self._stream, flush=True)

    @contextmanager
    def step(self, title: str) -> Iterator[Step]:
        """Prints the title with its seconds when it ends; while it runs, ticks."""
        running, begun = Step(), time.monotonic()
        ended = threading.Event()
        ticker = threading.Thread(
            target=self._ticks, args=(title, begun, running, ended), daemon=True
        )
        if not self._quiet:
            ticker.start()
        note = "failed"
        try:
            yield running
            note = ""
        finally:
            ended.set()
            if not self._quiet:
                ticker.join()
                self._clear()
                self.say(line(title, time.monotonic() - begun, note))

    def _ticks(self, title: str, begun: float, running: Step, ended: threading.Event) -> None:
        while not ended.wait(self._tick):
            text = line(title, time.monotonic() - begun, running.note)
            if self._terminal:
                # A line that wraps could not be written over.
                print(
                    f"\r\x1b[K{text[: shutil.get_terminal_size().columns - 1]}",
                    end="",
                    file=self._stream,
                    flush=True,
                )
            else:
                print(text, file=self._stream, flush=True)

    def _clear(self) -> None:
        if self._terminal:
            print("\r\x1b[K", end="", file=self._stream, flush=True)
