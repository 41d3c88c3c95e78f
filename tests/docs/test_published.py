"""Alerts and refusals of installed versions link to the manual.

So each page and heading in published.txt keeps opening.
"""

from pathlib import Path

from tests.docs.pages import pages


def test_each_published_heading_still_opens() -> None:
    published = set(Path(__file__).with_name("published.txt").read_text().split())
    assert published
    there = {f"{each.name}#{anchor}" for each in pages() for anchor in each.anchors()}
    assert published - there == set(), 'keep it as <a id="ANCHOR"></a> above the new heading'
