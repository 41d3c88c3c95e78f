"""Markdown for the generated pages."""

import re
from collections.abc import Iterable, Mapping

from tests.docs.pages import load_page, replace_between

GENERATED = "<!-- Written by `make generate`: do not edit. -->"


def escape(text: str) -> str:
    """Text for one line or table cell.

    Outside of backticks, Markdown would take `*` for emphasis and `<` for a tag.
    """
    return re.sub(
        r"(`[^`]*`)|[*<]", lambda found: found[1] or "\\" + found[0], " ".join(text.split())
    ).replace("|", "\\|")


def format_table(header: Iterable[str], rows: Iterable[Iterable[str]]) -> str:
    titles = list(header)
    lines = (f"| {' | '.join(cells)} |" for cells in rows)
    return "\n".join([f"| {' | '.join(titles)} |", "|---" * len(titles) + "|", *lines])


def fill_sections(name: str, sections: Mapping[str, str]) -> str:
    """A hand-written page, with new text between the markers of each generated section.

    Raises:
        ValueError: the page lacks the markers of a section
    """
    text = load_page(name).text
    for section, content in sections.items():
        begin = f"<!-- {section}: written by `make generate`, do not edit -->\n"
        text = replace_between(text, begin, f"\n{content}\n\n", f"<!-- end of {section} -->\n")
    return text
