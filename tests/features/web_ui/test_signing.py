"""What the page answers to somebody who has signed."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.features.web_ui.cache import Book
from countersign.features.web_ui.signing import Desk, SigningError, challenge
from countersign.kube.api import ApiError
from countersign.kube.clock import SystemClock
from countersign.signatures.passkey import Answer
from tests.features.web_ui._documents import HOST, PHONE, document, reviewer

BOB = [{"reviewer": "bob.smith", "at": "2026-11-22T12:01:00Z"}]
CAROL = [{"reviewer": "carol", "at": "2026-11-22T12:01:00Z"}]


class Cluster:
    """Has one change request. A moment after the Approval, the operator writes `then`."""

    def __init__(self, book, now, then):
        self.book, self.now, self.then = book, now, then
        book.take_request("MODIFIED", now)

    async def get(self, _path):
        return self.now

    async def create(self, _path, _approval):
        asyncio.get_running_loop().call_later(0.15, self.book.take_request, "MODIFIED", self.then)


@pytest.mark.parametrize(
    ("verdict", "before", "after"),
    [
        (
            ReviewerVerdict.REJECT,
            document("a", "Approved", CAROL),
            document("a", "Rejected", CAROL),
        ),
        (ReviewerVerdict.REJECT, document("a"), document("a", "Rejected")),
        (ReviewerVerdict.APPROVE, document("a"), document("a", "Approved", BOB)),
        (ReviewerVerdict.APPROVE, document("a"), document("a", "Pending", BOB)),
        (ReviewerVerdict.APPROVE, document("a"), document("a", "Executed", CAROL)),
    ],
)
async def test_the_answer_tells_the_state_after_the_signature(verdict, before, after):
    assert await signed(Cluster(Book(HOST), before, after), verdict) == after["status"]["message"]


async def signed(cluster, verdict):
    """What bob reads when he signs."""
    cluster.book.take_reviewer("MODIFIED", reviewer(until=SystemClock().now().replace(year=2099)))
    touched = Answer(*PHONE.answer(challenge([cluster.now], verdict)))
    return await Desk(cluster, cluster.book, SystemClock()).sign(
        "bob.smith", ["a"], verdict, "", touched
    )


async def test_a_refusal_begins_with_its_reason(monkeypatch):
    """Somebody else has rejected it while the page was open."""
    refused = 'admission webhook "approvals.kube-countersign.dev" denied the request: The change request a has ended.'
    cluster = Cluster(Book(HOST), document("a"), document("a"))
    monkeypatch.setattr(cluster, "create", AsyncMock(side_effect=ApiError(403, refused)))
    with pytest.raises(SigningError, match=r"^The change request a has ended\.$"):
        await signed(cluster, ReviewerVerdict.APPROVE)
