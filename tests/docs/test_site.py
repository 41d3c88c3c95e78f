"""What `make docs` makes a site of, checked without its packages: each page is in the navigation.
test_pages.py checks links and anchors.
"""

import re
import runpy

from tests.controlplane.paths import ROOT
from tests.docs.pages import pages

_SITE = runpy.run_path(str(ROOT / "docs/conf.py"))
_PAGES = {each.name.removesuffix(".md"): each.text for each in pages()}


def test_each_page_is_in_the_navigation() -> None:
    listed = {
        target
        for name, text in _PAGES.items()
        for section in _SITE["navigation"](name, text).values()
        for target in section
    }
    assert _PAGES.keys() - listed == {_SITE["root_doc"]}, "link to it from docs/README.md"


def test_a_link_to_an_invisible_anchor_leads_to_its_heading() -> None:
    text = (
        '# Title\n\n<a id="a"></a><a id="b"></a>\n\n## New name\n\n- <a id="c"></a>Item\n\n## Next'
    )
    resolved = [_SITE["resolve_anchor"](text, anchor) for anchor in ("a", "b", "c", "next")]
    assert resolved == ["new-name", "new-name", "new-name", "next"]


def test_its_packages_are_those_of_the_tests_where_both_have_one() -> None:
    """They are installed into the same environment."""
    locks = [
        (ROOT / name).read_text() for name in ("requirements-dev.lock", "requirements-docs.lock")
    ]
    tests, site = (dict(re.findall(r"^([\w.-]+)==([^\s;]+)", text, re.MULTILINE)) for text in locks)
    assert "sphinx" in site
    assert {
        name: version for name, version in site.items() if tests.get(name, version) != version
    } == {}
