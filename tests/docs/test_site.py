"""Checks, without the packages that `make docs` needs, that every page is in the site's navigation.
test_pages.py checks links and anchors.
"""

import re
import runpy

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


def test_docs_and_dev_lock_files_pin_shared_packages_identically() -> None:
    """Both lock files are installed into the same virtual environment."""
    locks = [
        (ROOT / name).read_text() for name in ("requirements-dev.lock", "requirements-docs.lock")
    ]
    tests, site = (dict(re.findall(r"^([\w.-]+)==([^\s;]+)", text, re.MULTILINE)) for text in locks)
    assert "sphinx" in site
    assert {
        name: version for name, version in site.items() if tests.get(name, version) != version
    } == {}
