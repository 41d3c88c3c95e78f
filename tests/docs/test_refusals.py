"""Checks that every denial message has exactly one section in docs/reference/denials-explained.md, and that every quote
there matches the code.

This does not cover the messages to reviewers about their signatures, or validation errors for our
custom resources. Each of those names its own remedy.
"""

from __future__ import annotations

import inspect
import re

from countersign.decision import denial
from countersign.decision.response import AdmissionAnswer
from tests.docs.pages import load_page
from tests.docs.refusals import ANSWERS, INDEX, SAID, TO_REVIEWERS, contains_quote

_, *SECTIONS = re.split(
    r"^### ", load_page("docs/reference/denials-explained.md").text, flags=re.MULTILINE
)
QUOTES = {
    heading: [*re.findall(r"^> (.+)$", text, re.MULTILINE), *INDEX.get(heading, ())]
    for heading, _, text in (section.partition("\n") for section in SECTIONS)
}
"""The quoted denial messages, by section heading."""
LEAST = 20
"""The minimum number of literal characters in a quote. A shorter quote could also match
undocumented denial messages.
"""


def test_every_denial_function_has_an_example_message() -> None:
    made = {
        each
        for _, each in inspect.getmembers(denial, inspect.isfunction)
        if inspect.signature(each).return_annotation is AdmissionAnswer
    }
    assert {each.__name__ for each in made if not each.__name__.startswith("_")} == {
        *(each.__name__ for each in ANSWERS),
        "deny_forbidden",
        "deny_unrecognized_request",
    }


def test_every_denial_message_has_exactly_one_docs_section() -> None:
    found = {
        message: [
            name
            for name, quotes in QUOTES.items()
            if any(contains_quote(message, quote) for quote in quotes)
        ]
        for message in SAID
    }
    wrong = {
        message: names
        for message, names in found.items()
        if len(names) != 1 and (names or message not in TO_REVIEWERS)
    }
    assert wrong == {}, "add it to exactly one section of tests/docs/refusal_index.yaml"


def test_every_quoted_denial_matches_a_message_in_the_code() -> None:
    quotes = [(name, quote) for name, quotes in QUOTES.items() for quote in quotes]
    assert [
        each for each in quotes if not any(contains_quote(message, each[1]) for message in SAID)
    ] == []
    assert [each for each in quotes if len(each[1].replace("…", "")) < LEAST] == []
