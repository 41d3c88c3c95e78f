"""Text with emphasis, which the terminal, the web UI and notifications each render in their way."""

from collections.abc import Sequence
from typing import NamedTuple


class Alert(str):
    """A few words in red.

    They mark what is irreversible, in use, production or hidden from the reviewer, and what grants
    access or removes protection.
    """

    __slots__ = ()


class Caution(str):
    """A warning in yellow, which only the terminal shows."""

    __slots__ = ()


class Success(str):
    __slots__ = ()


class Strong(str):
    __slots__ = ()


class Code(str):
    """Text that the requester could have written, such as a label."""

    __slots__ = ()


class Muted(str):
    __slots__ = ()


type Line = tuple[str, ...]
"""Parts that are joined without spaces."""


class Fact(NamedTuple):
    title: str
    lines: Sequence[Line]

    @property
    def text(self) -> str:
        return " ".join("".join(line) for line in self.lines)

    @property
    def sentence(self) -> str:
        return f"{self.title}: {self.text}"


def drop_empty_facts(*facts: Fact) -> list[Fact]:
    return [fact for fact in facts if fact.lines]


def make_titled_fact(title: str, *texts: str) -> Fact:
    """One line for each text that is not empty."""
    return Fact(title, [(text,) for text in texts if text])


def truncate(text: str, max_length: int) -> str:
    return text if len(text) <= max_length else f"{text[: max_length - 3]}..."
