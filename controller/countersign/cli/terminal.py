"""Shows text to a person, and asks questions.

Text from strangers, such as an agent's reason, cannot colour, hide or overwrite other text.
"""

import io
import os
import shutil
import sys
import textwrap
import unicodedata
from collections.abc import Iterable, Sequence
from typing import NamedTuple, TextIO

from countersign.kube.errors import CountersignError
from countersign.presentation.printable import printable


class NoTerminalError(CountersignError):
    """The program must ask a question, but there is no terminal."""


class Styled(NamedTuple):  # dataclasses would take 20 ms to load
    """Text in a style: its SGR code (ECMA-48, 8.3.117)."""

    text: str
    code: int


Part = str | Styled


def bold(text: str) -> Styled:
    return Styled(text, 1)


def dim(text: str) -> Styled:
    return Styled(text, 2)


def red(text: str) -> Styled:
    return Styled(text, 31)


def green(text: str) -> Styled:
    return Styled(text, 32)


def yellow(text: str) -> Styled:
    return Styled(text, 33)


def write_document(text: str) -> None:
    """Output for programs: always UTF-8, as kubectl writes it."""
    sys.stdout.flush()
    sys.stdout.buffer.write(text.encode())
    sys.stdout.buffer.flush()


def complain(error: CountersignError) -> None:
    """Print an error to stderr. It may contain text from a stranger's webhook or policy."""
    sys.stdout.flush()  # or it would overtake what was printed before
    # kubectl's errors may begin with it.
    sys.stderr.write(f"error: {printable(str(error).removeprefix('error: '))}\n")


class Terminal:
    """Colour only on a terminal, and not where NO_COLOR is set (https://no-color.org)."""

    def __init__(self, out: TextIO | None = None, typed: TextIO | None = None) -> None:
        self._out = _lenient(sys.stdout if out is None else out)
        self._typed = sys.stdin if typed is None else typed
        self._colour = (
            self._out.isatty()
            and not os.environ.get("NO_COLOR")
            and os.environ.get("TERM") != "dumb"
        )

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

    def say(self, *parts: Part) -> None:
        """One line, or several, at once: the program may wait after them."""
        self._out.write("".join(map(self._shown, parts)) + "\n")
        self._out.flush()

    def table(self, titles: Sequence[str], rows: Sequence[Sequence[Part]]) -> None:
        """Print a table in kubectl's form. Text from strangers never starts a new line."""
        lines = [[_in_one_line(cell) for cell in line] for line in (titles, *rows)]
        widths = [max(len(_text(line[column])) for line in lines) for column in range(len(titles))]
        for line in lines:
            cells = [
                self._shown(cell) + " " * (width - len(_text(cell)))
                for cell, width in zip(line, widths, strict=True)
            ]
            self._out.write("   ".join(cells).rstrip() + "\n")

    def facts(self, rows: Iterable[tuple[str, Sequence[Part]]]) -> None:
        """Print rows with a title and lines.

        Long lines are wrapped inside their column, so that text from strangers cannot look like one
        of our rows.
        """
        given = [(title, lines) for title, lines in rows if lines]
        indent = max((len(title) for title, _ in given), default=0) + 3
        for title, lines in given:
            for part in lines:
                for line in self._wrapped(_text(part), indent):
                    shown = Styled(line, part.code) if isinstance(part, Styled) else line
                    self.say(dim(title.ljust(indent)), shown)
                    title = ""  # noqa: PLW2901  # it stands beside the first line alone

    def _wrapped(self, text: str, indent: int) -> list[str]:
        text = printable(" ".join(text.split()))
        if not self._out.isatty():
            return [text]
        columns = (
            2 if any(unicodedata.east_asian_width(character) in "WF" for character in text) else 1
        )
        return textwrap.wrap(
            text, max(self.width - indent, 20) // columns, break_on_hyphens=False
        ) or [text]

    def clear(self) -> None:
        if self._out.isatty():
            self._out.write("\x1b[H\x1b[2J")

    def ask(self, question: str) -> str:
        """What a person types, without white space around it.

        Raises NoTerminalError if nobody can answer.
        """
        if not (self._typed.isatty() and self._out.isatty()):
            raise NoTerminalError(
                "This command asks a person for confirmation, so it needs an interactive terminal. Run it in one."
            )
        self._out.write(self._shown(question))
        self._out.flush()
        line = _lenient(self._typed).readline()
        if not line:
            self._out.write("\n")
            raise NoTerminalError(
                "The input ended before the question was answered. Run the command again in an interactive terminal."
            )
        return line.strip()

    def _shown(self, part: Part) -> str:
        text = printable(_text(part))
        return (
            f"\x1b[{part.code}m{text}\x1b[0m" if self._colour and isinstance(part, Styled) else text
        )


def _lenient(stream: TextIO) -> TextIO:
    """Replace characters that the code page lacks by question marks.

    Otherwise Python would end the program, for example on Windows with a pipe.
    """
    if isinstance(stream, io.TextIOWrapper) and stream.errors != "replace":
        stream.reconfigure(errors="replace")
    return stream


def _text(part: Part) -> str:
    return part.text if isinstance(part, Styled) else part


def _in_one_line(part: Part) -> Part:
    line = " ".join(_text(part).split())
    return Styled(line, part.code) if isinstance(part, Styled) else line
