"""Prints text to the user's terminal, and prompts for input.

Untrusted text, such as an agent's reason, cannot colour, hide or overwrite other text.
"""

import io
import os
import re
import shutil
import sys
from contextlib import AbstractContextManager
from typing import Final, TextIO

from countersign.cli.console.progress import ProgressLine
from countersign.kube.errors import CountersignError
from countersign.presentation.printable import sanitize_for_display
from countersign.presentation.text import Alert, Caution, Muted, Strong, Success

_STYLES: Final[dict[type[str], int]] = {Strong: 1, Muted: 2, Alert: 31, Success: 32, Caution: 33}
"""The SGR code (ECMA-48, 8.3.117) for each kind of emphasis."""
_LINE_BREAK: Final = re.compile(r"\r?\n\s*")


class NoTerminalError(CountersignError):
    """The program must ask a question, but there is no terminal."""


def keep_emphasis(part: str, text: str) -> str:
    """Returns `text` with the emphasis of `part`."""
    return type(part)(text) if type(part) in _STYLES else text


def write_utf8_output(text: str) -> None:
    """Write machine-readable output to stdout, always as UTF-8, like kubectl."""
    sys.stdout.flush()
    sys.stdout.buffer.write(text.encode())
    sys.stdout.buffer.flush()


def print_error(error: CountersignError) -> None:
    """Prints an error to stderr.

    The error is sanitized, since it may contain text from a third-party webhook or policy.
    """
    # Remove the prefix first, since kubectl's errors may already begin with "error: ".
    sys.stderr.write(f"error: {sanitize_for_display(str(error).removeprefix('error: '))}\n")


class Terminal:
    """Prints to the user, and prompts for input.

    It uses colour only on a terminal, and only if NO_COLOR is not set (https://no-color.org) and
    TERM is not `dumb`.
    """

    def __init__(self, out: TextIO | None = None, typed: TextIO | None = None) -> None:
        self._out = _replace_encoding_errors(sys.stdout if out is None else out)
        self._typed = sys.stdin if typed is None else typed
        is_capable = self._out.isatty() and os.environ.get("TERM") != "dumb"
        self._colour = is_capable and not os.environ.get("NO_COLOR")
        self._progress = ProgressLine(self._out, can_redraw=is_capable)

    def show_progress(self) -> AbstractContextManager[None]:
        """In this block, the text of `set_progress` is shown if the command takes long."""
        return self._progress.keep_updating()

    def set_progress(self, text: str) -> None:
        """Sets the text that says what the command is doing now. "" hides the progress line."""
        self._progress.text = sanitize_for_display(text)

    @property
    def is_tty(self) -> bool:
        return self._out.isatty()

    @property
    def width(self) -> int:
        return shutil.get_terminal_size().columns

    def supports(self, characters: str) -> bool:
        """Whether the output's encoding has these characters."""
        try:
            characters.encode(self._out.encoding or "utf-8")
        except UnicodeEncodeError:
            return False
        return True

    def print_line(self, *parts: str) -> None:
        """Prints the parts as one line. A line break, as in a quoted error, becomes a space."""
        self.print_lines(*(keep_emphasis(part, _LINE_BREAK.sub(" ", part)) for part in parts))

    def print_lines(self, *parts: str) -> None:
        """Prints parts that may have line feeds, such as a manifest or an error with its remedy.

        It adds a newline, and flushes, since the program may block afterwards.
        """
        with self._progress.hide():
            self._out.write("".join(map(self._render_styled_text, parts)) + "\n")
            self._out.flush()

    def clear_screen(self) -> None:
        if self._out.isatty():
            self._out.write("\x1b[H\x1b[2J")

    def prompt(self, question: str) -> str:
        """Ask the question, and return the user's answer without surrounding white space.

        Raises NoTerminalError if nobody can answer.
        """
        if not (self._typed.isatty() and self._out.isatty()):
            raise NoTerminalError(
                "This command asks a person for confirmation, so it needs an interactive terminal. Run it in one."
            )
        with self._progress.hide():
            self._out.write(self._render_styled_text(question))
            self._out.flush()
            line = _replace_encoding_errors(self._typed).readline()
        if not line:
            self._out.write("\n")
            raise NoTerminalError(
                "The input ended before the question was answered. Run the command again in an interactive terminal."
            )
        return line.strip()

    def _render_styled_text(self, part: str) -> str:
        text = sanitize_for_display(part)
        if self._colour and type(part) in _STYLES:
            return f"\x1b[{_STYLES[type(part)]}m{text}\x1b[0m"
        return text


def _replace_encoding_errors(stream: TextIO) -> TextIO:
    """Make the stream replace characters that its encoding lacks with question marks.

    Otherwise Python would raise an error, for example when writing to a pipe on Windows.
    """
    if isinstance(stream, io.TextIOWrapper) and stream.errors != "replace":
        stream.reconfigure(errors="replace")
    return stream
