"""Checks that the threat model has a section for every outcome of the attack tests, and names
nothing that does not exist.
"""

from __future__ import annotations

import re

from tests.controlplane.paths import ROOT
from tests.docs.pages import load_page
from tests.docs.reference import RESULTS, load_attacks


def test_threat_model_sections_match_the_attack_outcomes() -> None:
    proven = {RESULTS[each.answer, each.profile] for each in load_attacks().values()}
    assert (
        set(
            re.findall(r"^### (.+)$", load_page("docs/security/threat-model.md").text, re.MULTILINE)
        )
        == proven
    )


def test_metrics_and_event_reasons_in_security_docs_exist() -> None:
    """The metrics and Event reasons that the security pages name must appear in the code."""
    code = "".join(file.read_text() for file in (ROOT / "controller/countersign").rglob("*.py"))
    for name in (
        "SECURITY.md",
        "docs/operations/break-glass.md",
        "docs/security/threat-model.md",
        "docs/introduction/limits.md",
    ):
        named = {
            text
            for text in load_page(name).inline_code()
            if re.fullmatch(r"countersign_[a-z_]+|Glass[A-Z][a-z]+", text)
        }
        assert {text for text in named if f'"{text}"' not in code} == set(), name
