"""docs/refused.md: each refusal that the code can say has one section, and each quote is what the
code says.

Not held: what reviewers are told of their signatures, and what settings are not accepted. Each of
these sentences names its own remedy.
"""

from __future__ import annotations

import inspect
import re

from countersign.decision import denial
from countersign.decision.response import Answer
from tests.docs.pages import page
from tests.docs.refusals import ANSWERS, INDEX, SAID, TO_REVIEWERS, says

_, *SECTIONS = re.split(r"^### ", page("docs/refused.md").text, flags=re.MULTILINE)
QUOTES = {
    heading: [*re.findall(r"^> (.+)$", text, re.MULTILINE), *INDEX.get(heading, ())]
    for heading, _, text in (section.partition("\n") for section in SECTIONS)
}
"""By heading."""
LEAST = 20
"""Characters of a quote's own: a shorter one could speak for refusals that nobody has written
about.
"""


def test_each_kind_of_answer_is_looked_at() -> None:
    made = {
        each
        for _, each in inspect.getmembers(denial, inspect.isfunction)
        if inspect.signature(each).return_annotation is Answer
    }
    assert {each.__name__ for each in made if not each.__name__.startswith("_")} == {
        *(each.__name__ for each in ANSWERS),
        "forbidden",
        "unknown",
    }


def test_each_refusal_has_one_section() -> None:
    found = {
        message: [
            name for name, quotes in QUOTES.items() if any(says(message, quote) for quote in quotes)
        ]
        for message in SAID
    }
    wrong = {
        message: names
        for message, names in found.items()
        if len(names) != 1 and (names or message not in TO_REVIEWERS)
    }
    assert wrong == {}, "add it to exactly one section of tests/docs/refusal_index.yaml"


def test_it_quotes_what_the_code_says() -> None:
    quotes = [(name, quote) for name, quotes in QUOTES.items() for quote in quotes]
    assert [each for each in quotes if not any(says(message, each[1]) for message in SAID)] == []
    assert [each for each in quotes if len(each[1].replace("…", "")) < LEAST] == []
