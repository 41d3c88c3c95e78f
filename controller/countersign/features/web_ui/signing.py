"""Turns one passkey signature into Approvals.

The webhook checks each of them, and the operator counts them.
"""

import asyncio
import logging
import re
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from countersign.api.names import API_ROOT
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.decision.votes import get_ssh_signature_namespace
from countersign.features.web_ui.cache import WebUiCache
from countersign.features.web_ui.session import build_signature_if_passkey_matches
from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.document import JsonObject, get_name
from countersign.kube.errors import CountersignError
from countersign.presentation.approvals import (
    add_name_suffix,
    build_approval,
    explain_approval_denial,
    render_verified_text_to_sign,
)
from countersign.presentation.change_requests import group_into_jobs
from countersign.presentation.production import may_be_production
from countersign.presentation.request_view import parse_change_request_view
from countersign.signatures.passkey import PasskeyAssertion
from countersign.signatures.ssh_signature import build_sshsig_payload
from countersign.signatures.statement_list import format_checksum_line, render_checksum_list_to_sign

_log = logging.getLogger(__name__)

_COUNT_TIMEOUT: Final = 5.0
"""How many seconds to wait at most for the operator to count a new Approval."""
_POLL: Final = 0.1
_MAX_CONCURRENT_CALLS: Final = 8
_VALID_NAME: Final = re.compile(r"[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?")


class SigningError(CountersignError):
    """Signing failed. The message is for the reviewer."""


def build_text_to_sign(requests: Sequence[JsonObject], *, as_list: bool = False) -> str:
    """The exact text that the reviewer signs: the statement of one request, or a list.

    Raises CountersignError if a statement is forged.
    """
    return _build_text_to_sign_and_checksum_lines(requests, as_list=as_list)[0]


def _build_text_to_sign_and_checksum_lines(
    requests: Sequence[JsonObject], *, as_list: bool = False
) -> tuple[str, Sequence[str]]:
    """Returns the text to sign and, if it is a list, its lines, which each Approval must carry.

    The text is a list if there are several requests, or if `as_list` is set.
    """
    statements = [render_verified_text_to_sign(request) for request in requests]
    if len(requests) == 1 and not as_list:
        return statements[0], ()
    lines = [
        format_checksum_line(get_name(request), statement.encode("ascii"))
        for request, statement in zip(requests, statements, strict=True)
    ]
    return render_checksum_list_to_sign(lines), lines


def build_webauthn_challenge_for_verdict(
    requests: Sequence[JsonObject], verdict: ReviewerVerdict, *, as_list: bool = False
) -> bytes:
    """The WebAuthn challenge that a passkey signs to give this verdict on these requests."""
    text, lines = _build_text_to_sign_and_checksum_lines(requests, as_list=as_list)
    return build_sshsig_payload(
        text.encode("ascii"),
        get_ssh_signature_namespace(verdict, covers_several_requests=bool(lines)),
    )


def _check_requests_can_be_batched(change_requests: Sequence[JsonObject]) -> None:
    """Raises SigningError if a target may be production, unless all belong to one Helm release.

    The operator may have read a target's labels after the page was opened.
    """
    requests = list(map(parse_change_request_view, change_requests))
    if requests[0].uninstallation and len(group_into_jobs(requests)) == 1:
        return
    for request in requests:
        if may_be_production(request):
            raise SigningError(
                f"Nothing was approved: {request.target.full_name} looks like production or has unverified labels, so it cannot be part of a batch. "
                "Deselect it, and review it separately."
            )


class ApprovalSubmitter:
    def __init__(self, api: Api, cache: WebUiCache, clock: Clock) -> None:
        self._api, self._cache, self._clock = api, cache, clock

    async def fetch_requests(self, names: Sequence[str]) -> Sequence[JsonObject]:
        """Reads the change requests from the API server.

        Raises SigningError if a name is invalid or a request does not exist, and ApiError if a read
        fails for another reason.
        """
        # validate the change request names, since each becomes part of an API path
        if not all(map(_VALID_NAME.fullmatch, names)):
            raise SigningError("This is not a valid name of a change request. Check the address.")
        try:
            return await _gather_with_limit(
                [partial(self._api.get, f"{API_ROOT}/changerequests/{name}") for name in names]
            )
        except NotFoundError:
            raise SigningError(
                "This change request does not exist. Check the address; ended requests are deleted after some days."
            ) from None

    async def submit_approvals(
        self,
        reviewer: str,
        names: Sequence[str],
        verdict: ReviewerVerdict,
        comment: str,
        assertion: PasskeyAssertion,
        *,
        as_list: bool = False,
    ) -> str:
        """Verify the passkey's signature, and create an Approval for each named request.

        Return a message that says what happens next. Raises SigningError and ApiError.

        `as_list` means that the passkey signed a list, even if the reviewer has left out all
        requests but one.
        """
        documents = await self.fetch_requests(names)
        if (as_list or names[1:]) and verdict is not ReviewerVerdict.REJECT:
            _check_requests_can_be_batched(documents)
        text, lines = _build_text_to_sign_and_checksum_lines(documents, as_list=as_list)
        confirms = verdict is ReviewerVerdict.CONFIRM
        passkeys = [
            passkey
            for passkey in self._cache.list_valid_passkeys(self._clock.now(), reviewer)
            if passkey.confirms == confirms
        ]
        signature = build_signature_if_passkey_matches(
            passkeys,
            text.encode("ascii"),
            get_ssh_signature_namespace(verdict, covers_several_requests=bool(lines)),
            assertion,
        )
        if not signature:
            raise SigningError(
                "Nothing was recorded, because the signature does not match: a request has changed, or the passkey is not yours. "
                "Reload the page, and review it again."
            )
        creations = [
            partial(self._create_approval, name, reviewer, verdict, comment, signature, lines)
            for name in names
        ]
        faults = {
            name: fault
            for name, fault in zip(names, await _gather_with_limit(creations), strict=True)
            if fault
        }
        accepted = [name for name in names if name not in faults]
        if not accepted:
            raise SigningError(faults[names[0]])
        message = await self._wait_for_outcome_message(reviewer, accepted, verdict)
        if not faults:
            return message
        name, fault = next(iter(faults.items()))
        others = ", and others" if len(faults) > 1 else ""
        return f"Your review was recorded for {len(accepted)} of {len(names)} requests. {message} Not recorded: {name}{others}. {fault}"

    async def _create_approval(
        self,
        request_name: str,
        reviewer: str,
        verdict: ReviewerVerdict,
        comment: str,
        signature: str,
        checksum_lines: Sequence[str],
    ) -> str:
        """Create one Approval. Return why it was denied, or "" if it was created."""
        approval = build_approval(
            request_name, reviewer, verdict, comment, signature, checksum_lines
        )
        try:
            try:
                await self._api.create(f"{API_ROOT}/approvals", approval)
            except ConflictError:
                await self._api.create(f"{API_ROOT}/approvals", add_name_suffix(approval))
        except ApiError as error:
            _log.warning(
                "the Approval of %s for %s was not taken: %s", reviewer, request_name, error
            )
            return (
                explain_approval_denial(str(error))
                if error.status
                else "The cluster did not answer. If your review does not appear here soon, try again."
            )
        return ""

    async def _wait_for_outcome_message(
        self, reviewer: str, names: Sequence[str], verdict: ReviewerVerdict
    ) -> str:
        end = self._clock.monotonic() + _COUNT_TIMEOUT
        while (  # noqa: ASYNC110  # polling is fine, since the operator usually counts the approval very quickly
            not all(self._has_operator_counted_verdict(name, reviewer, verdict) for name in names)
            and self._clock.monotonic() < end
        ):
            await asyncio.sleep(_POLL)
        counted = [
            entry
            for name in names
            if (entry := self._cache.get_change_request_summary(name))
            and self._has_operator_counted_verdict(name, reviewer, verdict)
        ]
        # Show one status message per outcome, since the messages of change requests with the same
        # outcome differ only by a few seconds in their times.
        messages = {entry.outcome: entry.message for entry in counted}
        return (
            " ".join(messages.values())
            or "Your review is recorded, but the operator has not counted it yet. Check again in a moment."
        )

    def _has_operator_counted_verdict(
        self, request_name: str, reviewer: str, verdict: ReviewerVerdict
    ) -> bool:
        """Whether the operator has counted the reviewer's verdict.

        An approved request can still be rejected. Once a request has ended, there is nothing to
        wait for.
        """
        entry = self._cache.get_change_request_summary(request_name)
        if entry is None or entry.outcome not in (Outcome.PENDING, Outcome.APPROVED):
            return True
        if verdict is ReviewerVerdict.APPROVE:
            return reviewer in entry.approvers
        return verdict is ReviewerVerdict.CONFIRM and entry.outcome == Outcome.APPROVED


async def _gather_with_limit[T](calls: Sequence[Callable[[], Awaitable[T]]]) -> list[T]:
    semaphore = asyncio.Semaphore(_MAX_CONCURRENT_CALLS)

    async def call_with_limit(call: Callable[[], Awaitable[T]]) -> T:
        async with semaphore:
            return await call()

    return await asyncio.gather(*map(call_with_limit, calls))
