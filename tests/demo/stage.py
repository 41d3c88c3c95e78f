"""Prints the demo's titles, narration, prompts and output, at a pace that a viewer can follow."""

import os
import shutil
import textwrap
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TextIO

from tests.support.conversation import TerminalResult
from tests.support.person import ShellUser

WIDTH = 100
PACE = 1.2
_BOLD, _DIM, _RED, _GREEN, _PLAIN = "\x1b[1m", "\x1b[2m", "\x1b[31m", "\x1b[32m", "\x1b[0m"


class UnexpectedResultError(Exception):
    """A demo step had an unexpected result. The message says what differed."""


def expect(truth: bool, sentence: str) -> None:
    """Raises: UnexpectedResultError"""
    if not truth:
        raise UnexpectedResultError(sentence)


def read_pace(environment: Mapping[str, str], *, terminal: bool) -> float:
    """Returns the seconds between two sentences.

    PACE takes precedence. Otherwise there is no pause without a terminal or in CI, because nobody
    is watching.

    Raises: UnexpectedResultError: PACE is not a number of seconds.
    """
    text = environment.get("PACE", "")
    if not text:
        return PACE if terminal and not environment.get("CI") else 0.0
    try:
        seconds = float(text)
    except ValueError:
        seconds = -1.0
    expect(
        0 <= seconds <= 60, f"PACE={text!r}: give the seconds between two sentences, from 0 to 60"
    )
    return seconds


@dataclass(frozen=True, slots=True)
class DemoScreen:
    """Prints the demo. `sleep` takes a duration in seconds."""

    out: TextIO
    pace: float
    colours: bool
    width: int = WIDTH
    sleep: Callable[[float], None] = time.sleep

    @classmethod
    def on(cls, out: TextIO) -> DemoScreen:
        """Raises: UnexpectedResultError"""
        terminal = out.isatty()
        width = min(shutil.get_terminal_size((WIDTH, 0)).columns, WIDTH)
        return cls(
            out,
            read_pace(os.environ, terminal=terminal),
            terminal and "NO_COLOR" not in os.environ,
            width,
        )

    def title(self, number: int, of: int, text: str) -> None:
        head = f"── {number} of {of} · {text} "
        self._write(f"\n{self._colorize(_BOLD, head + '─' * max(2, self.width - len(head)))}\n")

    def say(self, text: str) -> None:
        self._write(
            "\n"
            + "".join(f"{self._colorize(_DIM, line)}\n" for line in textwrap.wrap(text, self.width))
        )
        # Long sentences take longer to read.
        self._wait(1 + len(text) / 60)

    def plain(self, text: str) -> None:
        self._write(f"{text}\n")

    def print_success(self, text: str) -> None:
        self.plain(self._colorize(_GREEN, text))

    def print_failure(self, text: str) -> None:
        self.plain(self._colorize(_RED, text))

    def type_command(
        self,
        person: ShellUser,
        command: str,
        *,
        answers: Sequence[tuple[str, str]] = (),
        timeout: float = 120,
    ) -> TerminalResult:
        """Shows the command at the user's prompt, runs it in a terminal, and shows its output.

        `answers` holds (question, answer) pairs.

        Raises: UnexpectedResultError: the command timed out.
        """
        first, *others = command.rstrip("\n").split("\n")
        self._write(
            "".join(
                [
                    f"\n{self._colorize(_BOLD, f'{person.name}$')} {first}\n",
                    *(f"> {line}\n" for line in others),
                ]
            )
        )
        self._wait(1)
        try:
            ran = person.run(command, answers=answers, terminal=True, timeout=timeout)
        except TimeoutError as error:
            raise UnexpectedResultError(f"`{first}`: {error}") from error
        rest = ran.text
        for question, answer in answers:
            before, asked, after = rest.partition(question)
            if asked:
                self._write(before + asked)
                self._wait(4)
                self._write(f"{answer}\n")
                rest = after.removeprefix(answer).removeprefix("\n")
        self._write(rest)
        self._wait(1 + min(len(rest), 800) / 160)
        return ran

    def _write(self, text: str) -> None:
        self.out.write(text)
        self.out.flush()

    def _colorize(self, colour: str, text: str) -> str:
        return f"{colour}{text}{_PLAIN}" if self.colours else text

    def _wait(self, times: float) -> None:
        if self.pace:
            self.sleep(self.pace * times)
