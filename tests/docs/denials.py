"""Writes the denial messages into the sections of docs/reference/denials-explained.md."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from tests.docs.markdown import escape, fill_sections
from tests.docs.pages import make_anchor
from tests.docs.refusals import INDEX, SAID, contains_quote
from tests.support.source import UNKNOWN

PAGE = "docs/reference/denials-explained.md"
_MIN_SHARED_OPENING = 40
"""How many characters two messages must begin with, for one to be shown as a form of the other."""


def render_denials_page() -> str:
    blocks = {}
    for heading, quotes in INDEX.items():
        messages = (said for quote in quotes for said in SAID if contains_quote(said, quote))
        lines = _format_list(map(format_message, messages))
        blocks[f"messages of {make_anchor(heading)}"] = "\n".join(f"> {line}" for line in lines)
    return fill_sections(PAGE, blocks)


def find_headings(message: str) -> list[str]:
    """The sections that list a message. There should be exactly one."""
    return [
        heading
        for heading, quotes in INDEX.items()
        if any(contains_quote(message, quote) for quote in quotes)
    ]


def format_message(message: str) -> str:
    """A policy's message may be a CEL expression, which begins with its fixed text."""
    if message.startswith('"'):
        return message.split('"')[1].rstrip() + f" {UNKNOWN}"
    return message


def split_sentences(message: str) -> list[str]:
    """Also splits between the opening of an outage's denial and its cause."""
    return re.split(r"(?<=\.) +|\s*\n\s*|(?<=changed nothing:) | (?=Retry; )", message)


def _format_list(messages: Iterable[str]) -> Iterator[str]:
    """Yields a Markdown list. Messages that begin alike are nested under the first of them."""
    groups: list[list[list[str]]] = []
    for sentences in map(split_sentences, messages):
        for group in groups:
            shared = sentences[: _count_shared(group[0], sentences)]
            if len(" ".join(shared)) >= _MIN_SHARED_OPENING:
                group.append(sentences)
                break
        else:
            groups.append([sentences])
    shown: set[str] = set()
    for first, *others in groups:
        yield f"- {escape(_drop_shown_ending(first, shown))}"
        shown.update(first)
        for sentences in others:
            if not shown.issuperset(sentences):
                yield f"  - {escape(_shorten(sentences, shown))}"
                shown.update(sentences)


def _count_shared(one: Sequence[str], other: Sequence[str]) -> int:
    """Returns how many sentences both begin with."""
    differing = (index for index, (a, b) in enumerate(zip(one, other, strict=False)) if a != b)
    return next(differing, min(len(one), len(other)))


def _drop_shown_ending(sentences: Sequence[str], shown: set[str]) -> str:
    """The messages of one section often end with the same advice."""
    last = max((index for index, each in enumerate(sentences) if each not in shown), default=0)
    return " ".join(sentences[: last + 1])


def _shorten(sentences: Sequence[str], shown: set[str]) -> str:
    """Replaces the sentences that are already shown with an ellipsis, except at the end."""
    last = max(index for index, sentence in enumerate(sentences) if sentence not in shown)
    text = " ".join(UNKNOWN if each in shown else each for each in sentences[: last + 1])
    return re.sub(f"{UNKNOWN}(?: {UNKNOWN})+", UNKNOWN, text)
