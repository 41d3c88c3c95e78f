"""Every attack stands in the threat model below the answer that its test proves, and the threat
model names nothing that is not there.
"""

from __future__ import annotations

import re

from tests.controlplane.paths import ROOT
from tests.docs.pages import page
from tests.docs.reference import attacks
from tests.jailbreak._attack import Profile

_SECTION = re.compile(r"^### (.+)$", re.MULTILINE)
_NUMBERS = re.compile(r"\| ([\d, ]+) \|$", re.MULTILINE)


def shown() -> list[tuple[str, int]]:
    """Each number of an attack, with the heading above it."""
    _, *parts = _SECTION.split(page("docs/threat-model.md").text)
    sections = zip(parts[::2], parts[1::2], strict=True)
    return [
        (heading, int(number))
        for heading, text in sections
        for cell in _NUMBERS.findall(text)
        for number in cell.split(",")
    ]


def proven() -> list[tuple[str, int]]:
    """The same, as the tests declare it."""
    return [
        (
            each.answer.capitalize()
            + ("" if each.profile is Profile.STANDARD else f", {each.profile}"),
            each.number,
        )
        for each in attacks().values()
    ]


def test_the_threat_model_names_each_attack_once_and_no_other() -> None:
    assert sorted(shown()) == sorted(proven())


def test_what_is_told_exists() -> None:
    """Metrics and reasons of Events that the pages on security name."""
    code = "".join(file.read_text() for file in (ROOT / "controller/countersign").rglob("*.py"))
    for name in ("SECURITY.md", "docs/breaking-glass.md", "docs/threat-model.md", "docs/limits.md"):
        named = {
            text
            for text in page(name).inline_code()
            if re.fullmatch(r"countersign_[a-z_]+|Glass[A-Z][a-z]+", text)
        }
        assert {text for text in named if f'"{text}"' not in code} == set(), name
