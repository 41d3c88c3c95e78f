"""How the demo speaks: titles, sentences, prompts and output, paced so that a person can follow."""

from __future__ import annotations

import os
import shutil
import textwrap
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TextIO

from tests.demo.person import Person
from tests.support.conversation import Ran

WIDTH = 100
PACE = 1.2
_BOLD, _DIM, _RED, _GREEN, _PLAIN = "\x1b[1m", "\x1b[2m", "\x1b[31m", "\x1b[32m", "\x1b[0m"


class Surprise(Exception):
    """Something differed from the story; the text says what."""


def expect(truth: bool, sentence: str) -> None:
    """
    Raises:
        Surprise
    """
    if not truth:
        raise Surprise(sentence)


def pace(environment: Mapping[str, str], *, terminal: bool) -> float:
    """Seconds between two sentences.

    PACE wins; without a terminal, or in CI, nobody is there to wait for.

    Raises:
        Surprise: PACE is not a number of seconds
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
class Stage:
    """`sleep` takes seconds."""

    out: TextIO
    pace: float
    colours: bool
    width: int = WIDTH
    sleep: Callable[[float], None] = time.sleep

    @classmethod
    def on(cls, out: TextIO) -> Stage:
        """
        Raises:
            Surprise
        """
        terminal = out.isatty()
        width = min(shutil.get_terminal_size((WIDTH, 0)).columns, WIDTH)
        return cls(
            out,
            pace(os.environ, terminal=terminal),
            terminal and "NO_COLOR" not in os.environ,
            width,
        )

    def title(self, number: int, of: int, text: str) -> None:
        head = f"── {number} of {of} · {text} "
        self._write(f"\n{self._in(_BOLD, head + '─' * max(2, self.width - len(head)))}\n")

    def say(self, text: str) -> None:
        self._write(
            "\n" + "".join(f"{self._in(_DIM, line)}\n" for line in textwrap.wrap(text, self.width))
        )
        # Long sentences take longer to read.
        self._wait(1 + len(text) / 60)

    def plain(self, text: str) -> None:
        self._write(f"{text}\n")

    def good(self, text: str) -> None:
        self.plain(self._in(_GREEN, text))

    def bad(self, text: str) -> None:
        self.plain(self._in(_RED, text))

    def types(
        self,
        person: Person,
        command: str,
        *,
        answers: Sequence[tuple[str, str]] = (),
        timeout: float = 120,
    ) -> Ran:
        """Shows the command at the person's prompt, runs it at a terminal, shows what came out.

        `answers`: (question, answer).

        Raises:
            Surprise: it did not end in time
        """
        first, *others = command.rstrip("\n").split("\n")
        self._write(
            "".join(
                [
                    f"\n{self._in(_BOLD, f'{person.name}$')} {first}\n",
                    *(f"> {line}\n" for line in others),
                ]
            )
        )
        self._wait(1)
        try:
            ran = person.run(command, answers=answers, terminal=True, timeout=timeout)
        except TimeoutError as error:
            raise Surprise(f"`{first}`: {error}") from error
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

    def _in(self, colour: str, text: str) -> str:
        return f"{colour}{text}{_PLAIN}" if self.colours else text

    def _wait(self, times: float) -> None:
        if self.pace:
            self.sleep(self.pace * times)
