"""Checks, without the packages that `make docs` needs, that every page is in the site's navigation.
test_pages.py checks links and anchors.
"""

import re
import runpy
from collections import Counter

from tests.controlplane.paths import ROOT
from tests.docs.pages import load_all_pages

_SITE = runpy.run_path(str(ROOT / "docs/conf.py"))
_PAGES = {each.name.removesuffix(".md"): each.text for each in load_all_pages()}


def test_each_page_is_in_the_navigation() -> None:
    listed = {
        target
        for name, text in _PAGES.items()
        for section in _SITE["navigation"](name, text).values()
        for target in section
    }
    assert _PAGES.keys() - listed == {_SITE["root_doc"]}, "link to it from docs/README.md"


def test_lock_files_pin_shared_packages_identically() -> None:
    """These lock files are installed into the same virtual environment."""
    pins = {
        pin
        for group in ("dev", "docs", "audit")
        for pin in re.findall(
            r"^([\w.-]+)==([^\s;]+)",
            (ROOT / f"requirements-{group}.lock").read_text(),
            re.MULTILINE,
        )
    }
    versions = Counter(name for name, _ in pins)
    assert {"pytest", "sphinx", "pip-audit"} <= versions.keys()
    assert [name for name, count in versions.items() if count > 1] == []
