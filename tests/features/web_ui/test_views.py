"""What the pages of the web UI tell a reviewer about the approvals that are missing."""

import pytest

from countersign.api.types import Requester, Target
from countersign.features.web_ui.cache import WebUiCache
from countersign.features.web_ui.views import PageRenderer
from tests.features.web_ui._documents import HOST, build_request_document, build_reviewer_document
from tests.support.objects import HOUR, NOW
from tests.support.world import InMemoryCluster, ManualClock


@pytest.fixture
def document():
    """The request lacks only Sam's approval, although Bob is eligible too."""
    document = build_request_document("delete-payments")
    document["status"] |= {
        "eligibleReviewers": ["bob.smith", "sam"],
        "remainingReviewers": ["sam"],
        "shortfalls": [{"environment": "pci", "missing": 1, "teams": ["security"]}],
    }
    return document


@pytest.fixture
def pages(document):
    cache = WebUiCache(HOST)
    cache.handle_reviewer_event("MODIFIED", build_reviewer_document())
    cache.handle_request_event("MODIFIED", document)
    return PageRenderer(cache, ManualClock(InMemoryCluster(NOW)), HOST, HOUR)


def test_inbox_asks_only_the_reviewers_whose_approval_would_help(pages):
    assert b"<h2>Waiting for you" in pages.render_inbox("sam").body
    assert b"<h2>Waiting for other reviewers" in pages.render_inbox("bob.smith").body


def test_request_without_a_status_waits_for_the_viewer_who_can_then_decide(document):
    del document["status"]
    cache = WebUiCache(HOST)
    cache.handle_reviewer_event("MODIFIED", build_reviewer_document())
    cache.handle_request_event("MODIFIED", document)
    pages = PageRenderer(cache, ManualClock(InMemoryCluster(NOW)), HOST, HOUR)
    inbox = pages.render_inbox("bob.smith").body
    assert b"<h2>Waiting for you" in inbox
    assert b"other reviewers" not in inbox
    assert b'value="Approve"' in pages.render_change_request_page("bob.smith", [document]).body


def test_request_names_the_missing_team_and_still_lets_others_decide(pages, document):
    page = pages.render_change_request_page("bob.smith", [document]).body
    assert b"Environment pci lacks 1 approval from team security." in page
    assert b'value="Reject"' in page
    assert b'value="Approve"' in page


def test_sponsor_is_referred_to_the_reviewers_whose_approval_would_help(pages, document):
    assert b"Who can approve: sam." in pages.render_change_request_page("alice", [document]).body


def test_page_links_the_approved_request_that_would_still_delete_the_object():
    pvc = Target("", "v1", "persistentvolumeclaims", "orders", "payments", "uid")
    rejected = build_request_document("delete-orders", "Rejected", target=pvc)
    cache = WebUiCache(HOST)
    pages = PageRenderer(cache, ManualClock(InMemoryCluster(NOW)), HOST, HOUR)
    for outcome in ("Pending", "Approved", "Rejected"):
        other = build_request_document(
            "delete-payments", outcome, requester=Requester("erin", "erin")
        )
        cache.handle_request_event("MODIFIED", other)
        page = pages.render_change_request_page("bob.smith", [rejected]).body
        assert (b'href="/requests/delete-payments"' in page) == (outcome == "Approved")
    assert cache.list_open_access() == []
