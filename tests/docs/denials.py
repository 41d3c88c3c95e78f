"""Writes the first sentence of each denial into docs/reference/denials-explained.md."""

import re

from tests.docs.markdown import escape, fill_sections
from tests.docs.pages import make_anchor
from tests.docs.refusals import INDEX, SAID, contains_quote
from tests.support.source import UNKNOWN

PAGE = "docs/reference/denials-explained.md"
_NOT_ALLOWED = re.compile(r"\ANOT ALLOWED\. .*?\. ")
"""Many sections' messages have this before them. The page says so once."""


def render_denials_page() -> str:
    blocks = {}
    for heading, quotes in INDEX.items():
        messages = (said for quote in quotes for said in SAID if contains_quote(said, quote))
        openings = dict.fromkeys(map(extract_opening, messages))
        lines = (f"> - {escape(opening)}" for opening in openings)
        blocks[f"messages of {make_anchor(heading)}"] = "\n".join(lines)
    return fill_sections(PAGE, blocks)


def find_headings(message: str) -> list[str]:
    """The sections that list a message. There should be exactly one."""
    return [
        heading
        for heading, quotes in INDEX.items()
        if any(contains_quote(message, quote) for quote in quotes)
    ]


def extract_opening(message: str) -> str:
    """Returns the first sentence. For an outage, it ends before the cause."""
    if message.startswith('"'):  # A policy's CEL expression, which begins with its fixed text
        message = message.split('"')[1].rstrip() + f" {UNKNOWN}"
    message = _NOT_ALLOWED.sub("", message)
    return re.split(r"(?<=\.) |\n|(?<=changed nothing):", message)[0]
