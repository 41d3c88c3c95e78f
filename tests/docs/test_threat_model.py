"""The threat model has a section for each answer that an attack's test proves, and names nothing
that is not there.
"""

from __future__ import annotations

import re

from tests.controlplane.paths import ROOT
from tests.docs.pages import page
from tests.docs.reference import RESULTS, attacks


def test_the_threat_model_explains_each_answer_and_no_other() -> None:
    proven = {RESULTS[each.answer, each.profile] for each in attacks().values()}
    assert set(re.findall(r"^### (.+)$", page("docs/threat-model.md").text, re.MULTILINE)) == proven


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
