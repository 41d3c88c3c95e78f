"""Checks that apprise accepts the example URLs in docs/administration/notify-reviewers.md."""

import re

import pytest

from countersign.features.notifications.apprise import AppriseSender
from tests.docs.pages import load_page

ADDRESSES = [
    url
    for url in re.findall(
        r"[a-z]+://[^\s'`)]+", load_page("docs/administration/notify-reviewers.md").text
    )
    if not url.startswith(("https://", "http://"))
]


# apprise imports `imghdr` on Python versions that still include it.
@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
def test_example_notification_urls_are_valid() -> None:
    assert len(ADDRESSES) == 3
    assert [url for url in ADDRESSES if AppriseSender().check_url(url)] == []
