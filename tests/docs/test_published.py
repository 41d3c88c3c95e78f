"""Denials, alerts, Helm's notes and the plugin of installed versions link to the manual.

published.txt lists each link that an earlier version prints, and the headings that people may have
bookmarked. All of them must keep opening.
"""

from pathlib import Path

from tests.docs.pages import load_all_pages


def test_every_previously_published_docs_link_still_resolves() -> None:
    published = set(Path(__file__).with_name("published.txt").read_text().split())
    assert {"docs/breaking-glass.md", "docs/operations.md#countersignnoleader"} <= published
    there = {each.name for each in load_all_pages()}
    there |= {f"{each.name}#{anchor}" for each in load_all_pages() for anchor in each.anchors()}
    assert published - there == set(), 'keep it as <a id="ANCHOR"></a> above the new heading'
