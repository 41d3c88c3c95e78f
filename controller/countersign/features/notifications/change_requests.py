"""Sends people messages about change requests.

People who can sign learn that a request waits. Later, these people and the agent's sponsors learn
how it ended. The condition `Told` lists who got a message. The operator writes it after sending, so
after a change of the leader some people may get the last message twice.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from countersign.api.names import ANNOTATION_REASON, GROUP
from countersign.api.outcomes import Outcome
from countersign.api.status import read_condition, read_progress
from countersign.api.types import ChangeRequest, Reviewer
from countersign.decision.open_requests import environments_now
from countersign.decision.quorum import tally
from countersign.decision.snapshot import Snapshot
from countersign.features.notifications.messages import news_of, unconfirmed
from countersign.features.notifications.outbox import Delivery, Outbox
from countersign.features.notifications.recipients import Address, AddressBook
from countersign.kube.api import Clock
from countersign.kube.document import JsonObject, name_of, strings
from countersign.kube.times import parse_time
from countersign.kube.words import listed
from countersign.operator.reports import Condition, Report
from countersign.operator.status import StatusBoard

CONDITION: Final = "Told"
_NAMED: Final = 10
_ALONE_FOR: Final = timedelta(minutes=10)
"""How long people have to confirm their own changes before somebody hears of it.

An agent with their login may wait for a tired finger.
"""
_OVERDUE: Final = timedelta(hours=1)
"""After this time without success, the request's status says who has no message yet."""
_NEWS_FOR: Final = timedelta(minutes=5)
"""People who never heard of a request only get a message about its end if that was so recently.

So a new address gets no old messages.
"""


@dataclass(frozen=True, slots=True)
class _Telling:
    stage: str
    delivery: Delivery
    without_address: tuple[str, ...]


class PeopleTold:
    """Runs after `Lifecycle`, whose status it reads."""

    def __init__(
        self, clock: Clock, statuses: StatusBoard, outbox: Outbox, book: Callable[[], AddressBook]
    ) -> None:
        self._clock = clock
        self._statuses = statuses
        self._outbox = outbox
        self._book = book
        self._tellings: dict[str, _Telling] = {}
        self._reasons: dict[str, str] = {}
        self._changed: set[str] = set()
        self._last_book: AddressBook | None = None

    def observe(self, event: str, document: JsonObject) -> None:
        """Take an event on a change request: the agent's reason is an annotation."""
        name = name_of(document)
        self._reasons.pop(name, None)
        self._changed.add(name)
        if event != "DELETED" and (
            reason := strings(document, "metadata", "annotations").get(ANNOTATION_REASON)
        ):
            self._reasons[name] = reason

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Raises ApiError."""
        now, book = self._clock.now(), self._book()
        changed = (
            snapshot.requests.keys()
            if book != self._last_book
            else self._changed & snapshot.requests.keys()
        )
        self._last_book, self._changed = book, set()
        if book.entries:
            for request in sorted(
                (snapshot.requests[name] for name in changed),
                key=lambda request: request.meta.created or now,
            ):
                self._tell(request, snapshot, book, now)
        self._outbox.flush(now)
        for name, telling in tuple(self._tellings.items()):
            if name in snapshot.requests and (
                not telling.delivery.left or now - telling.delivery.since >= _OVERDUE
            ):
                await self._statuses.report(
                    Report("changerequests", snapshot.requests[name].meta, (_condition(telling),))
                )
            if name not in snapshot.requests or not telling.delivery.left:
                del self._tellings[name]

    def _tell(
        self, request: ChangeRequest, snapshot: Snapshot, book: AddressBook, now: datetime
    ) -> None:
        """Send one message for each stage: to the people who can sign, and after the decision also
        to the requester and the sponsors.
        """
        name = request.meta.name
        status = self._statuses.current("changerequests", name, request.meta.uid)
        stage, before, telling = _stage(request, status), _told(status), self._tellings.get(name)
        if not stage or stage == before:
            return
        if not before and telling is None and not _is_news(status, now):
            return  # quickly, since a new leader looks at every request that the cluster keeps
        page = snapshot.page.host if snapshot.page else ""
        able, confirmer = _able(request, snapshot, now)
        waits = stage == Outcome.PENDING
        if confirmer and waits and now - (request.meta.created or now) < _ALONE_FOR:
            self._changed.add(name)  # look again in the next round
            return
        news = (
            unconfirmed(request, page)
            if confirmer and waits
            else news_of(request, status, self._reasons.get(name, ""), now, page)
        )
        if telling is not None and telling.stage == stage:
            # Send the newest text, since the agent may have added its reason.
            telling.delivery.news = news
            return
        has_heard = bool(before) or (
            telling is not None and not self._outbox.withdraw(telling.delivery)
        )
        if not (has_heard or _is_news(status, now)):
            self._tellings.pop(name, None)
            return
        addresses = {address for reviewer in able for address in book.of_reviewer(reviewer)}
        if not waits:
            addresses |= book.of_users(
                [request.requester.username, *request.requester.sponsors],
                snapshot.reviewers.values(),
            )
        without = tuple(
            reviewer.meta.name for reviewer in able if waits and not book.of_reviewer(reviewer)
        )
        self._tellings[name] = _Telling(
            stage, self._outbox.put(f"request {name}", news, addresses, now), without
        )


def _able(
    request: ChangeRequest, snapshot: Snapshot, now: datetime
) -> tuple[Sequence[Reviewer], bool]:
    """Everybody to tell, and whether the person who asked can confirm it alone.

    Then the others hear of it only if it is asked for again and again.
    """
    result = tally(request, snapshot, now=now, environments=environments_now(request, snapshot))
    names = (
        result.eligible
        if not result.confirmer
        else (result.confirmer, *(result.eligible if request.round > 1 else ()))
    )
    return [snapshot.reviewers[name] for name in names], bool(result.confirmer)


def _is_news(status: JsonObject, now: datetime) -> bool:
    """Whether people who have not heard of the request need a message: it waits, or people have
    just decided on it. An expired request is no news.
    """
    outcome = read_progress(status).outcome
    since = read_condition(status, "Settled").last_transition_time
    return outcome == Outcome.PENDING or (
        outcome != Outcome.EXPIRED and now - parse_time(since) <= _NEWS_FOR
    )


def _stage(request: ChangeRequest, status: JsonObject) -> str:
    """The outcome to tell people; "" if the operator has not processed the request yet.

    Only a deletion has a message of its own when it is made, which says how to undo it. One without
    `review` may have ended days ago, before an upgrade.
    """
    progress = read_progress(status)
    outcome = progress.outcome or ""
    has_own_message = (
        request.operation == "DELETE" and request.target.group != GROUP and progress.has_review
    )
    return Outcome.APPROVED if outcome == Outcome.EXECUTED and not has_own_message else outcome


def _told(status: JsonObject) -> str:
    return read_condition(status, CONDITION).reason


def _condition(telling: _Telling) -> Condition:
    delivery = telling.delivery
    sentences = (
        ("Notified", _names(delivery.reached)),
        (
            "Not notified, because sending failed (see the operator's log)",
            _names(delivery.failed | delivery.left),
        ),
        ("Not notified, because they have no notification address", telling.without_address),
    )
    message = " ".join(f"{what}: {listed(names, _NAMED)}." for what, names in sentences if names)
    holds = (
        bool(delivery.reached)
        and not delivery.failed
        and not delivery.left
        and not telling.without_address
    )
    return Condition(
        CONDITION,
        holds=holds,
        reason=telling.stage,
        message=message or "There was nobody to notify.",
    )


def _names(addresses: Iterable[Address]) -> tuple[str, ...]:
    return tuple(sorted({address.name for address in addresses}))
