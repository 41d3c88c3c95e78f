"""Writes the change request of a refusal.

Several replicas may try, but each act and round gets only one (docs/rules.md, The act).
"""

import asyncio
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Final, Protocol

from countersign.api.types import (
    ChangeRequest,
    Losses,
    Meta,
    Requester,
    Target,
)
from countersign.cache.views import LiveLook
from countersign.decision.decide import Facts, Withhold, operation_of
from countersign.decision.identify import Agent, Human, Machine
from countersign.decision.limits import Bounds, Full, reached
from countersign.decision.votes import borrows_unregistered_login
from countersign.kube.document import text, uid_of
from countersign.kube.errors import UnableError
from countersign.signatures.statement import act_of, lost_lines, names_of, render


class Requests(Protocol):
    async def create(self, request: ChangeRequest, *, timeout: float) -> bool:
        """False if the name is taken.

        Raises UnableError, and another CountersignError if the request can never be written.
        """

    async def get(self, name: str, *, timeout: float) -> ChangeRequest | None:
        """Raises UnableError."""


_LOOKS: Final = 20  # targets that are read at the same time

_LOOK_EVERY: Final = timedelta(seconds=15)  # the shortest time between two reads of the same target

_NEVER: Final = datetime.min.replace(tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class Opened:
    """`created` is False when the same request existed already."""

    request: ChangeRequest
    created: bool


class Opening:
    """`remember`: the longest time until the watches show a new request.

    Until then, this object remembers it.
    """

    def __init__(
        self, requests: Requests, *, ttl: timedelta, bounds: Bounds, remember: timedelta
    ) -> None:
        self._requests = requests
        self._ttl = ttl
        self._bounds = bounds
        self._remember = remember
        # By act and round; with requests that are being written.
        self._recent: dict[tuple[str, int], tuple[datetime, ChangeRequest]] = {}
        self._looked: dict[str, datetime] = {}  # by the target's UID: when it was last read
        self._gone: set[str] = set()  # UIDs of deleted targets; a UID never comes back

    def full(self, facts: Facts, verdict: Withhold) -> Full | None:
        """The limit that one more ChangeRequest would exceed.

        None if another replica has already opened this one.
        """
        self._forget(facts)
        own = facts.act.digest, verdict.next_round
        if _is_shown(own, facts):
            return None  # another replica has opened it since the verdict, so it adds nothing
        unseen = [request for key, (_, request) in self._recent.items() if key != own]
        return reached(
            _requester(facts.who), self._bounds, facts.snapshot, unseen, facts.now, gone=self._gone
        )

    async def recount(
        self, full: Full, facts: Facts, verdict: Withhold, live: LiveLook, *, timeout: float
    ) -> Full | None:
        """Check the limit again without requests whose targets are gone, since nobody has to decide
        on them.
        """
        known = {request.target.uid for request in facts.snapshot.requests.values()}
        self._looked = {uid: at for uid, at in self._looked.items() if uid in known}
        self._gone &= known
        last = {
            request.target: self._looked.get(request.target.uid, _NEVER)
            for request in full.waiting
            if request.target.uid
        }
        due = sorted(
            (target for target, at in last.items() if abs(facts.now - at) >= _LOOK_EVERY),
            key=last.__getitem__,
        )[:_LOOKS]
        # Set at once, so that concurrent requests do not look too.
        self._looked |= dict.fromkeys((target.uid for target in due), facts.now)
        gone = await asyncio.gather(*(_is_gone(target, live, timeout) for target in due))
        self._gone |= {target.uid for target, is_gone in zip(due, gone, strict=True) if is_gone}
        return self.full(facts, verdict)

    async def find(
        self, facts: Facts, verdict: Withhold, *, timeout: float
    ) -> ChangeRequest | None:
        """The request of the verdict's next round, if another replica has opened it and memory does
        not have it yet. Raises UnableError.
        """
        draft = draft_request(facts, verdict, Losses(), self._ttl)
        for name in names_of(draft):
            existing = await self._requests.get(name, timeout=timeout)
            if existing is None or _is_same(existing, draft):
                return existing
        return None

    async def open(
        self, facts: Facts, verdict: Withhold, losses: Losses, *, timeout: float
    ) -> Opened | Full:
        """Write the request of the verdict's next round. Raises UnableError."""
        # Check again, directly before writing: other requests may have been opened since.
        if full := self.full(facts, verdict):
            return full
        draft = draft_request(facts, verdict, losses, self._ttl)
        key, ours = (facts.act.digest, draft.round), (facts.now, draft)
        self._recent.setdefault(key, ours)
        try:
            opened = await self._write(draft, timeout)
        # Also if the deadline cancels us: a request that was not written must not count towards the
        # limit.
        except BaseException:
            # Otherwise another review is writing the same request, or has written it.
            if self._recent.get(key) is ours:
                self._recent.pop(key)
            raise
        self._recent[key] = (facts.now, opened.request)
        return opened

    async def _write(self, draft: ChangeRequest, timeout: float) -> Opened:
        for name in names_of(draft):
            named = replace(draft, meta=Meta(name=name))
            if await self._requests.create(named, timeout=timeout):
                return Opened(named, created=True)
            existing = await self._requests.get(name, timeout=timeout)
            if existing is not None and _is_same(existing, draft):
                return Opened(existing, created=False)
        raise UnableError("All possible names for the change request are in use.")

    def _forget(self, facts: Facts) -> None:
        """Forget the requests that memory has now, and those from too long ago.

        A time in the future means that the clock was set back: forget these too.
        """
        self._recent = {
            key: (at, request)
            for key, (at, request) in self._recent.items()
            if timedelta() <= facts.now - at <= self._remember and not _is_shown(key, facts)
        }


def _is_shown(key: tuple[str, int], facts: Facts) -> bool:
    """Whether memory has the request of that act and round."""
    act, number = key
    return any(each.round == number for each in facts.snapshot.rounds.get(act, ()))


async def _is_gone(target: Target, live: LiveLook, timeout: float) -> bool:
    """Whether the target no longer exists, or is being deleted."""
    try:
        found = await live.target(target, timeout=timeout)
    except UnableError:
        return False
    return uid_of(found) != target.uid or bool(text(found, "metadata", "deletionTimestamp"))


def _is_same(existing: ChangeRequest, draft: ChangeRequest) -> bool:
    return act_of(existing) == act_of(draft) and existing.round == draft.round


def draft_request(facts: Facts, verdict: Withhold, losses: Losses, ttl: timedelta) -> ChangeRequest:
    """The request of a verdict's next round, without a name.

    Its statement is made from all other fields.
    """
    who, change = facts.who, facts.act.change
    losses = Losses() if facts.stop else losses
    draft = ChangeRequest(
        meta=Meta(name=""),
        cluster=facts.snapshot.cluster,
        operation=operation_of(facts.change),
        target=facts.change.target,
        change=replace(change, lines=lost_lines(losses.claims)) if losses.claims else change,
        losses=losses,
        requester=_requester(who),
        environments=tuple(sorted(environment.meta.name for environment in verdict.held)),
        required=required_signatures(facts, verdict),
        round=verdict.next_round,
        expires_at=(facts.now + ttl).replace(microsecond=0),
        sponsor_logins=_sponsor_logins(facts),
    )
    return replace(draft, statement=render(draft))


def required_signatures(facts: Facts, verdict: Withhold) -> int:
    """The largest number that any environment requires, plus one for an unregistered human, their
    agent, and a machine (invariant 3).
    """
    most = max((environment.approvals.required for environment in verdict.held), default=1)
    match facts.who:
        case Human(reviewer="") | Machine():
            return most + 1
        case Human() | Agent():
            return most + borrows_unregistered_login(_requester(facts.who), facts.snapshot)


def _sponsor_logins(facts: Facts) -> tuple[str, ...]:
    """An identity names a sponsor by a username, or by their Reviewer."""
    people, sponsors = (
        facts.snapshot.reviewers,
        facts.who.sponsors if isinstance(facts.who, Agent) else (),
    )
    return tuple(
        login
        for name in sponsors
        for login in (people[name].usernames if name in people else (name,))
    )


def _requester(who: Agent | Human | Machine) -> Requester:
    match who:
        case Agent(username=username, key=key, identities=identities, sponsors=sponsors):
            return Requester(username, key, identities, sponsors)
        case Human(username=username) | Machine(username=username):
            return Requester(username, who.key)
