"""Turns one touch of a passkey into Approvals.

The webhook checks each of them, and the operator counts them.
"""

import asyncio
import logging
import re
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final, TypeVar

from countersign.api.names import API_ROOT
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.decision.votes import signature_namespace
from countersign.features.web_ui.cache import Book
from countersign.features.web_ui.session import signature_of
from countersign.kube.api import Api, ApiError, Clock, ConflictError, NotFoundError
from countersign.kube.document import JsonObject, name_of
from countersign.kube.errors import CountersignError
from countersign.presentation.approvals import (
    approval_of,
    statement_of,
    under_another_name,
    why_refused,
)
from countersign.presentation.production import find_production_signs
from countersign.presentation.request_view import read_request
from countersign.signatures.passkey import Answer
from countersign.signatures.ssh_signature import wrap
from countersign.signatures.statement_list import line_of, render_list

T = TypeVar("T")

_log = logging.getLogger(__name__)

_COUNTING: Final = 5.0
"""The most seconds to wait until the operator has counted a signature."""
_POLL: Final = 0.1
_AT_ONCE: Final = 8
_NAME: Final = re.compile(r"[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?")


class SigningError(CountersignError):
    """A sentence for the person who signed."""


def to_sign(requests: Sequence[JsonObject]) -> str:
    """The exact text: the statement of one request, or a list of several.

    Raises CountersignError if a statement is forged.
    """
    return _text(requests)[0]


def _text(requests: Sequence[JsonObject], *, as_list: bool = False) -> tuple[str, Sequence[str]]:
    """The text, and the lines that each Approval must carry if there are several requests."""
    statements = [statement_of(request) for request in requests]
    if len(requests) == 1 and not as_list:
        return statements[0], ()
    lines = [
        line_of(name_of(request), statement.encode("ascii"))
        for request, statement in zip(requests, statements, strict=True)
    ]
    return render_list(lines), lines


def challenge(requests: Sequence[JsonObject], verdict: ReviewerVerdict) -> bytes:
    """What the passkey signs."""
    return wrap(
        to_sign(requests).encode("ascii"), signature_namespace(verdict, together=len(requests) > 1)
    )


def _check_batch(documents: Sequence[JsonObject]) -> None:
    """Raises SigningError. The operator may have read a target's labels after the page was opened."""
    for request in map(read_request, documents):
        if find_production_signs(request):
            raise SigningError(
                f"Nothing was approved: {request.target.full_name} looks like production, so it cannot be part of a batch. "
                "Deselect it, and review it separately."
            )


class Desk:
    def __init__(self, api: Api, book: Book, clock: Clock) -> None:
        self._api, self._book, self._clock = api, book, clock

    async def read(self, names: Sequence[str]) -> Sequence[JsonObject]:
        """The change requests as they are now. Raises SigningError if one is gone, and ApiError."""
        if not all(map(_NAME.fullmatch, names)):  # it becomes a part of a path
            raise SigningError("This is not a valid name of a change request. Check the address.")
        try:
            return await _at_once(
                [partial(self._api.get, f"{API_ROOT}/changerequests/{name}") for name in names]
            )
        except NotFoundError:
            raise SigningError(
                "This change request does not exist. Check the address; ended requests are deleted after some days."
            ) from None

    async def sign(
        self,
        reviewer: str,
        names: Sequence[str],
        verdict: ReviewerVerdict,
        comment: str,
        answer: Answer,
        *,
        as_list: bool = False,
    ) -> str:
        """Sign for all of them.

        Returns what happens next, in a sentence. Raises SigningError and ApiError.

        `as_list`: the passkey has signed a list, even if the person has left out all requests but
        one.
        """
        documents = await self.read(names)
        if (as_list or names[1:]) and verdict is not ReviewerVerdict.REJECT:
            _check_batch(documents)
        text, lines = _text(documents, as_list=as_list)
        confirms = verdict is ReviewerVerdict.CONFIRM
        passkeys = [
            passkey
            for passkey in self._book.passkeys(self._clock.now(), reviewer)
            if passkey.confirms == confirms
        ]
        signature = signature_of(
            passkeys,
            text.encode("ascii"),
            signature_namespace(verdict, together=bool(lines)),
            answer,
        )
        if not signature:
            raise SigningError(
                "Nothing was recorded, because the signature does not match: a request has changed, or the passkey is not yours. "
                "Reload the page, and review it again."
            )
        creations = [
            partial(self._create, name, reviewer, verdict, comment, signature, lines)
            for name in names
        ]
        faults = {
            name: fault
            for name, fault in zip(names, await _at_once(creations), strict=True)
            if fault
        }
        taken = [name for name in names if name not in faults]
        if not taken:
            raise SigningError(faults[names[0]])
        said = await self._what_next(reviewer, taken, verdict)
        if not faults:
            return said
        name, fault = next(iter(faults.items()))
        return f"Your review was recorded for {len(taken)} of {len(names)} requests. {said} Not recorded: {name}{', and others' * (len(faults) > 1)}. {fault}"

    async def _create(
        self,
        name: str,
        reviewer: str,
        verdict: ReviewerVerdict,
        comment: str,
        signature: str,
        lines: Sequence[str],
    ) -> str:
        """Why the Approval was refused; "" if it was taken."""
        approval = approval_of(name, reviewer, verdict, comment, signature, lines)
        try:
            try:
                await self._api.create(f"{API_ROOT}/approvals", approval)
            except ConflictError:
                await self._api.create(f"{API_ROOT}/approvals", under_another_name(approval))
        except ApiError as error:
            _log.warning("the Approval of %s for %s was not taken: %s", reviewer, name, error)
            return (
                why_refused(str(error))
                if error.status
                else "The cluster did not answer. If your review does not appear here soon, try again."
            )
        return ""

    async def _what_next(
        self, reviewer: str, names: Sequence[str], verdict: ReviewerVerdict
    ) -> str:
        end = self._clock.monotonic() + _COUNTING
        while (  # noqa: ASYNC110  # a moment, mostly
            not all(self._is_counted(name, reviewer, verdict) for name in names)
            and self._clock.monotonic() < end
        ):
            await asyncio.sleep(_POLL)
        counted = [
            entry
            for name in names
            if (entry := self._book.entry(name)) and self._is_counted(name, reviewer, verdict)
        ]
        # Of those with one outcome they differ in seconds.
        messages = {entry.outcome: entry.message for entry in counted}
        return (
            " ".join(messages.values())
            or "Your review is recorded, but the operator has not counted it yet. Check again in a moment."
        )

    def _is_counted(self, name: str, reviewer: str, verdict: ReviewerVerdict) -> bool:
        """An approved request can still be rejected. After its end nothing is counted."""
        entry = self._book.entry(name)
        if entry is None or entry.outcome not in (Outcome.PENDING, Outcome.APPROVED):
            return True
        if verdict is ReviewerVerdict.APPROVE:
            return reviewer in entry.approvers
        return verdict is ReviewerVerdict.CONFIRM and entry.outcome == Outcome.APPROVED


async def _at_once(calls: Sequence[Callable[[], Awaitable[T]]]) -> list[T]:
    free = asyncio.Semaphore(_AT_ONCE)

    async def one(call: Callable[[], Awaitable[T]]) -> T:
        async with free:
            return await call()

    return await asyncio.gather(*map(one, calls))
