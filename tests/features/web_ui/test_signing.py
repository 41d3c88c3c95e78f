"""What the web UI answers after a reviewer approves or rejects a request."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from countersign.api.outcomes import ReviewerVerdict
from countersign.features.web_ui.cache import WebUiCache
from countersign.features.web_ui.signing import (
    ApprovalSubmitter,
    SigningError,
    build_webauthn_challenge_for_verdict,
)
from countersign.kube.api import ApiError
from countersign.kube.clock import SystemClock
from countersign.signatures.passkey import PasskeyAssertion
from tests.features.web_ui._documents import (
    HOST,
    PHONE,
    build_request_document,
    build_reviewer_document,
)

BOB = [{"reviewer": "bob.smith", "at": "2026-11-22T12:01:00Z"}]
CAROL = [{"reviewer": "carol", "at": "2026-11-22T12:01:00Z"}]


class FakeApprovalApi:
    """A fake API server with one change request. Shortly after an Approval is created, the request
    changes to `then`, as if the operator had written it.
    """

    def __init__(self, cache, now, then):
        self.cache, self.now, self.then = cache, now, then
        cache.handle_request_event("MODIFIED", now)

    async def get(self, _path):
        return self.now

    async def create(self, _path, _approval):
        asyncio.get_running_loop().call_later(
            0.15, self.cache.handle_request_event, "MODIFIED", self.then
        )


@pytest.mark.parametrize(
    ("verdict", "before", "after"),
    [
        (
            ReviewerVerdict.REJECT,
            build_request_document("a", "Approved", CAROL),
            build_request_document("a", "Rejected", CAROL),
        ),
        (
            ReviewerVerdict.REJECT,
            build_request_document("a"),
            build_request_document("a", "Rejected"),
        ),
        (
            ReviewerVerdict.APPROVE,
            build_request_document("a"),
            build_request_document("a", "Approved", BOB),
        ),
        (
            ReviewerVerdict.APPROVE,
            build_request_document("a"),
            build_request_document("a", "Pending", BOB),
        ),
        (
            ReviewerVerdict.APPROVE,
            build_request_document("a"),
            build_request_document("a", "Executed", CAROL),
        ),
    ],
)
async def test_response_shows_the_request_status_after_an_approval_or_rejection(
    verdict, before, after
):
    assert (
        await submit_verdict_as_bob(FakeApprovalApi(WebUiCache(HOST), before, after), verdict)
        == after["status"]["message"]
    )


async def submit_verdict_as_bob(cluster, verdict):
    """Submits Bob's signed verdict, and returns the message that he sees."""
    cluster.cache.handle_reviewer_event(
        "MODIFIED", build_reviewer_document(until=SystemClock().now().replace(year=2099))
    )
    touched = PasskeyAssertion(
        *PHONE.build_webauthn_assertion(
            build_webauthn_challenge_for_verdict([cluster.now], verdict)
        )
    )
    return await ApprovalSubmitter(cluster, cluster.cache, SystemClock()).submit_approvals(
        "bob.smith", ["a"], verdict, "", touched
    )


async def test_webhook_denial_is_shown_without_the_api_servers_prefix(monkeypatch):
    """Somebody else rejected the request while this reviewer had it open."""
    refused = 'admission webhook "approvals.kube-countersign.dev" denied the request: The change request a has ended.'
    cluster = FakeApprovalApi(
        WebUiCache(HOST), build_request_document("a"), build_request_document("a")
    )
    monkeypatch.setattr(cluster, "create", AsyncMock(side_effect=ApiError(403, refused)))
    with pytest.raises(SigningError, match=r"^The change request a has ended\.$"):
        await submit_verdict_as_bob(cluster, ReviewerVerdict.APPROVE)
