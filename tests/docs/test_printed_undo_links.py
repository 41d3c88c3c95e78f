"""Installed versions print links to these headings, so the manual must keep them."""

import pytest

from tests.docs.pages import load_page


@pytest.mark.parametrize(
    "link",
    [
        "installation/upgrade.md#uninstall",
        "introduction/limits.md#gitops-tools",
        "operations/undo.md#let-people-on-call-undo",
        "operations/undo.md#record-every-deletion",
        "operations/undo.md#retain-volumes-always",
        "reference/change-history.md#deletions-that-are-always-recorded",
        "reference/change-history.md#objects-of-a-deleted-crd",
        "reference/change-history.md#retained-volumes",
        "reference/change-history.md#where-entries-are-stored",
        "reference/restoring.md#retained-volumes",
    ],
)
def test_printed_link_leads_to_a_heading(link: str) -> None:
    page, anchor = link.split("#")
    assert anchor in load_page(f"docs/{page}").anchors()
