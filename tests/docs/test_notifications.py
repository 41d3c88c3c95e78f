"""docs/notifications.md names addresses that apprise understands."""

import re

import pytest

from countersign.features.notifications.apprise import ApprisePost
from tests.docs.pages import page

ADDRESSES = [
    url
    for url in re.findall(r"[a-z]+://[^\s'`)]+", page("docs/notifications.md").text)
    if not url.startswith(("https://", "http://"))
]


# apprise imports it where there still is one.
@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
def test_each_address_is_one() -> None:
    assert len(ADDRESSES) == 3
    assert [url for url in ADDRESSES if ApprisePost().fault(url)] == []
