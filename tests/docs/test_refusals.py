"""Checks that every denial message has exactly one section in docs/reference/denials-explained.md,
and that every excerpt in refusal_index.yaml matches the code.

Of the validation errors for our custom resources, this covers only examples. Each of those names
its own remedy.
"""

import ast
import inspect
import re

from countersign.decision import denial
from countersign.decision.response import AdmissionAnswer
from tests.docs.denials import PAGE, extract_opening, find_headings
from tests.docs.markdown import escape
from tests.docs.pages import load_page
from tests.docs.refusals import ANSWERS, INDEX, SAID, contains_quote

_, *_PARTS = re.split(r"^### (.+)$", load_page(PAGE).text, flags=re.MULTILINE)
SECTIONS = dict(zip(_PARTS[::2], _PARTS[1::2], strict=True))
"""The page's text, by section heading."""
HEADINGS = {message: find_headings(message) for message in SAID}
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


def list_literals(module):
    """Yields a module's string literals and the fixed parts of its f-strings, but no docstrings."""
    nodes = list(ast.walk(ast.parse(inspect.getsource(module))))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        match node:
            case ast.Constant(value=str() as text) if node not in docstrings:
                yield text


def test_every_branch_of_a_denial_function_has_an_example_message() -> None:
    """One example for each function would miss the words of its other branches."""
    warnings = (text for answers in ANSWERS.values() for each in answers for text in each.warnings)
    shown = "\n".join((*SAID, *warnings))
    # These only name the operation, such as "Not created".
    labels = {
        *denial._NOT_DONE_BY_OPERATION.values(),
        *denial._NOT_DONE_BY_VERB.values(),
        *denial._NOT_DONE_BY_VERB,
    }
    phrases = {text for text in list_literals(denial) if " " in text.strip()} - labels
    assert {text for text in phrases if text not in shown} == set(), (
        "add an example to ANSWERS in tests/docs/refusals.py"
    )


def test_every_denial_message_has_exactly_one_docs_section() -> None:
    wrong = {message: names for message, names in HEADINGS.items() if len(names) != 1}
    assert wrong == {}, "add it to exactly one section of tests/docs/refusal_index.yaml"


def test_page_and_index_have_the_same_sections() -> None:
    assert list(SECTIONS) == list(INDEX)


def test_search_for_a_denials_first_sentence_finds_only_its_section() -> None:
    for message, headings in HEADINGS.items():
        opening = escape(extract_opening(message))
        found = [heading for heading, text in SECTIONS.items() if opening in text]
        assert found == headings, opening


def test_page_for_programs_has_every_outcome_and_cause() -> None:
    page = load_page("docs/agents/handle-denials.md")
    causes = {cause for answers in ANSWERS.values() for each in answers for cause in each.causes}
    outcomes = {value for name, value in causes if name == "outcome"}
    table = page.section("Which denials to retry").text
    assert set(re.findall(r"(?m)^\| `(\w+)` \|", table)) - {"outcome"} == outcomes
    assert {name for name, _ in causes} <= set(page.inline_code())


def test_every_quoted_denial_matches_a_message_in_the_code() -> None:
    quotes = [(name, quote) for name, quotes in INDEX.items() for quote in quotes]
    assert [
        each for each in quotes if not any(contains_quote(message, each[1]) for message in SAID)
    ] == []
    assert [each for each in quotes if len(each[1].replace("…", "")) < LEAST] == []


def test_page_quotes_denials_only_in_generated_blocks() -> None:
    """A quote that is written by hand could differ from the code."""
    by_hand = re.sub(r"(?s)<!-- [^\n]*written by.*?<!-- end of ", "", load_page(PAGE).text)
    assert re.findall(r"^>.*", by_hand, re.MULTILINE) == []
