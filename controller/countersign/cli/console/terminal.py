"""Prints text to the user's terminal, and prompts for input.

Untrusted text, such as an agent's reason, cannot colour, hide or overwrite other text.
"""

import io
import os
import shutil
import sys
import textwrap
import unicodedata
from collections.abc import Iterable, Sequence
from contextlib import AbstractContextManager
from typing import NamedTuple, TextIO

from countersign.cli.console.progress import ProgressLine
from countersign.kube.errors import CountersignError
from countersign.presentation.printable import sanitize_for_display, sanitize_line


class NoTerminalError(CountersignError):
    """The program must ask a question, but there is no terminal."""


class StyledText(NamedTuple):  # a NamedTuple, because importing dataclasses would take 20 ms
    """Text with a terminal style, given as an SGR code (ECMA-48, 8.3.117)."""

    text: str
    code: int


Part = str | StyledText


def style_bold(text: str) -> StyledText:
    return StyledText(text, 1)


def style_dim(text: str) -> StyledText:
    return StyledText(text, 2)


def style_red(text: str) -> StyledText:
    return StyledText(text, 31)


def style_green(text: str) -> StyledText:
    return StyledText(text, 32)


def style_yellow(text: str) -> StyledText:
    return StyledText(text, 33)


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

    def print_line(self, *parts: Part) -> None:
        """Prints the parts as one line. A line feed in untrusted text cannot start another."""
        self.print_lines(*map(_replace_line_feeds, parts))

    def print_lines(self, *parts: Part) -> None:
        """Prints parts that may have line feeds, such as a manifest or an error with its remedy.

        It adds a newline, and flushes, since the program may block afterwards.
        """
        with self._progress.hide():
            self._out.write("".join(map(self._render_styled_text, parts)) + "\n")
            self._out.flush()

    def print_table(self, titles: Sequence[str], rows: Sequence[Sequence[Part]]) -> None:
        """Print a table in kubectl's format. Untrusted text in a cell cannot start a new line."""
        lines = [[_collapse_to_one_line(cell) for cell in line] for line in (titles, *rows)]
        widths = [
            max(len(_get_plain_text(line[column])) for line in lines)
            for column in range(len(titles))
        ]
        for line in lines:
            cells = [
                self._render_styled_text(cell) + " " * (width - len(_get_plain_text(cell)))
                for cell, width in zip(line, widths, strict=True)
            ]
            with self._progress.hide():
                self._out.write("   ".join(cells).rstrip() + "\n")

    def print_titled_rows(self, rows: Iterable[tuple[str, Sequence[Part]]]) -> None:
        """Print rows that each have a title and lines.

        Long lines are wrapped inside their column, so that untrusted text cannot imitate a row.
        """
        given = [(title, lines) for title, lines in rows if lines]
        indent = max((len(title) for title, _ in given), default=0) + 3
        for title, lines in given:
            for part in lines:
                for line in self._wrap_to_width(_get_plain_text(part), indent):
                    styled = StyledText(line, part.code) if isinstance(part, StyledText) else line
                    self.print_line(style_dim(title.ljust(indent)), styled)
                    title = ""  # noqa: PLW2901  # show the title only next to the first line

    def _wrap_to_width(self, text: str, indent: int) -> list[str]:
        text = sanitize_for_display(" ".join(text.split()))
        if not self._out.isatty():
            return [text]
        columns = (
            2 if any(unicodedata.east_asian_width(character) in "WF" for character in text) else 1
        )
        return textwrap.wrap(
            text, max(self.width - indent, 20) // columns, break_on_hyphens=False
        ) or [text]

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

    def _render_styled_text(self, text_part: Part) -> str:
        text = sanitize_for_display(_get_plain_text(text_part))
        return (
            f"\x1b[{text_part.code}m{text}\x1b[0m"
            if self._colour and isinstance(text_part, StyledText)
            else text
        )


def _replace_encoding_errors(stream: TextIO) -> TextIO:
    """Make the stream replace characters that its encoding lacks with question marks.

    Otherwise Python would raise an error, for example when writing to a pipe on Windows.
    """
    if isinstance(stream, io.TextIOWrapper) and stream.errors != "replace":
        stream.reconfigure(errors="replace")
    return stream


def _get_plain_text(text_part: Part) -> str:
    return text_part.text if isinstance(text_part, StyledText) else text_part


def _replace_line_feeds(text_part: Part) -> Part:
    line = sanitize_line(_get_plain_text(text_part))
    return StyledText(line, text_part.code) if isinstance(text_part, StyledText) else line


def _collapse_to_one_line(text_part: Part) -> Part:
    line = " ".join(_get_plain_text(text_part).split())
    return StyledText(line, text_part.code) if isinstance(text_part, StyledText) else line
