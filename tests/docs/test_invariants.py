"""A comment cites an invariant of docs/architecture.md by a few of its words, in quotes."""

import re

from tests.controlplane.paths import ROOT

_CITATION = re.compile(r'invariants?[\s#]+(\d+|"[^"]+"(?:\s+and\s+"[^"]+")*)')


def _list_citations():
    for folder in ("controller", "tests"):
        for file in sorted((ROOT / folder).rglob("*.py")):
            for cited in _CITATION.findall(file.read_text().lower()):
                yield str(file.relative_to(ROOT)), " ".join(cited.replace("#", "").split())


def test_no_comment_cites_an_invariant_by_number():
    assert [(file, cited) for file, cited in _list_citations() if cited.isdigit()] == []


def test_manual_has_each_cited_invariant():
    page = (ROOT / "docs/architecture.md").read_text()
    section = page.partition("\n## Invariants\n")[2].partition("\n## ")[0]
    words = re.sub(r"[\[\]*]", "", section).lower()
    for file, cited in _list_citations():
        for name in re.findall(r'"([^"]+)"', cited):
            assert name in words, f"{file} cites {name!r}"
