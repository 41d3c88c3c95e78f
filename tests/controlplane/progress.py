"""Prints one line for each step, with its duration. The line updates live on a terminal, and every
15 seconds if the output is a file.
"""

import shutil
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TextIO

WIDTH = 50


def format_step_line(title: str, seconds: float, note: str = "") -> str:
    return f"  {title:<{WIDTH}} {seconds:6.1f} s{f'  {note}' if note else ''}"


class Step:
    """A running step. Its note is shown after the elapsed seconds until it ends."""

    note = "so far"


class Progress:
    """Writes the progress of steps to one stream. Steps cannot be nested."""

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
        """Shows the elapsed time while the step runs, and prints the title with the total when it
        ends.
        """
        running, begun = Step(), time.monotonic()
        ended = threading.Event()
        ticker = threading.Thread(
            target=self._print_elapsed_time, args=(title, begun, running, ended), daemon=True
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
                self.say(format_step_line(title, time.monotonic() - begun, note))

    def _print_elapsed_time(
        self, title: str, begun: float, running: Step, ended: threading.Event
    ) -> None:
        while not ended.wait(self._tick):
            text = format_step_line(title, time.monotonic() - begun, running.note)
            if self._terminal:
                # A line that wraps could not be overwritten.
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
