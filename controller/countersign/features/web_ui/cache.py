"""What the page knows from its watches: each change request in a few words, those that wait in
more, and who may sign in.
"""

from collections.abc import Collection, Iterator, Sequence
from datetime import datetime
from functools import lru_cache
from typing import Final, NamedTuple, TypeVar

from countersign.api.outcomes import Outcome
from countersign.api.retention import Retention
from countersign.kube.document import JsonObject, items, name_of, text
from countersign.kube.times import parse_time, render_time
from countersign.presentation.change_requests import LEFT_OUT, select_latest_rounds
from countersign.presentation.details import format_status_message
from countersign.presentation.request_view import ApprovalView, RequestView, read_request
from countersign.presentation.titles import format_title
from countersign.signatures.ssh_key import KeyRefused, PublicKey, parse_public_key

T = TypeVar("T")

_SHOWN_LINES: Final = 2
"""Of a change, in the inbox."""


class Entry(NamedTuple):
    """One change request."""

    name: str
    created_at: datetime | None
    outcome: str
    state: str
    message: str
    what: str
    namespace: str
    asked_by: str
    """The agents, or the username."""
    username: str
    sponsors: tuple[str, ...]
    approvals: tuple[ApprovalView, ...]
    version: str
    retention: Retention

    @property
    def approvers(self) -> list[str]:
        return [approval.reviewer for approval in self.approvals]

    @property
    def created(self) -> str:
        return render_time(self.created_at) if self.created_at else ""


class Passkey(NamedTuple):
    """A passkey that a Reviewer has registered for this page."""

    reviewer: str
    name: str
    key: PublicKey
    not_after: str
    confirms: bool = False
    """It only counts for the person's own changes."""
    last_signed: str = ""
    """When the person last signed, with any key. People check it before they renew a passkey."""


class Filter(NamedTuple):
    """Which ended requests to show. An empty field matches all."""

    agent: str = ""
    person: str = ""
    """Who asked, runs the agent, or signed."""
    namespace: str = ""
    day: str = ""
    """Such as 2026-11-22, in UTC."""

    def matches(self, entry: Entry, aliases: Collection[str] = ()) -> bool:
        """`aliases`: the other names of the person, in small letters."""
        people = (entry.username, *entry.sponsors, *entry.approvers)
        return (
            self.agent.lower() in entry.asked_by.lower()
            and (
                not self.person
                or any(
                    self.person.lower() in each.lower() or each.lower() in aliases
                    for each in people
                )
            )
            and (not self.namespace or self.namespace == entry.namespace)
            and entry.created.startswith(self.day)
        )


class Book:
    """Not thread-safe: one event loop."""

    def __init__(self, host: str, cluster: str = "") -> None:
        self._host = host
        self.cluster = cluster
        """The cluster's name. If none is configured, it is taken from the first request."""
        self._entries: dict[str, Entry] = {}
        self._waiting: dict[str, RequestView] = {}
        self._passkeys: dict[str, tuple[Passkey, ...]] = {}
        self._names: dict[str, frozenset[str]] = {}
        self._latest: Sequence[RequestView] | None = None

    def take_request(self, event: str, document: JsonObject) -> None:
        name = name_of(document)
        self._latest = None
        self._waiting.pop(name, None)
        self._entries.pop(name, None)  # so that the latest change comes last
        if event == "DELETED":
            return
        request = read_request(document)
        self.cluster = self.cluster or request.cluster
        self._entries[name] = _create_entry(request)
        if request.is_pending:
            self._waiting[name] = _trim_for_inbox(request)

    def take_reviewer(self, event: str, document: JsonObject) -> None:
        name = name_of(document)
        self._passkeys.pop(name, None)
        self._names.pop(name, None)
        if event != "DELETED":
            self._passkeys[name] = tuple(self._of(name, document))
            self._names[name] = frozenset(
                map(str.lower, (name, *items(document, "spec", "usernames")))
            )

    def _of(self, reviewer: str, document: JsonObject) -> Iterator[Passkey]:
        for field in ("keys", "confirmingKeys"):
            for key in items(document, "spec", field):
                try:
                    public = parse_public_key(text(key, "publicKey"))
                except KeyRefused:
                    continue
                if public.site == self._host:
                    yield Passkey(
                        reviewer,
                        text(key, "name"),
                        public,
                        text(key, "notAfter"),
                        field == "confirmingKeys",
                        text(document, "status", "lastSigned"),
                    )

    def passkeys(self, now: datetime, reviewer: str = "") -> Iterator[Passkey]:
        """Those that count now: of one Reviewer, or of all."""
        for each in [self._passkeys.get(reviewer, ())] if reviewer else self._passkeys.values():
            yield from (key for key in each if not key.not_after or now < parse_time(key.not_after))

    def all_passkeys(self) -> Sequence[Passkey]:
        """Expired ones too, in the order in which they end."""
        return sorted(
            (key for keys in self._passkeys.values() for key in keys), key=lambda key: key.not_after
        )

    def entry(self, name: str) -> Entry | None:
        return self._entries.get(name)

    def waiting(self) -> Sequence[RequestView]:
        """The requests that people can sign, each in its latest round.

        The same list as before if nothing has changed.
        """
        if self._latest is None:
            self._latest = select_latest_rounds(self._waiting.values())
        return self._latest

    def ended(self, wanted: Filter) -> Iterator[Entry]:
        """Those on which people have decided, or that expired. The newest come first."""
        newest = sorted(
            self._entries.values(),
            key=lambda entry: entry.created_at.timestamp() if entry.created_at else 0,
            reverse=True,
        )
        aliases = next(
            (names for names in self._names.values() if wanted.person.lower() in names),
            frozenset[str](),
        )
        return (
            entry
            for entry in newest
            if entry.outcome != Outcome.PENDING and wanted.matches(entry, aliases)
        )

    def asked_before(self, username: str, but: str) -> Iterator[Entry]:
        return (
            entry
            for entry in self._entries.values()
            if entry.username == username and entry.name != but
        )


def _create_entry(request: RequestView) -> Entry:
    target, requester = request.target, request.requester
    return Entry(
        name=request.name,
        created_at=request.created_at,
        outcome=_one(request.outcome),
        state=_one(request.state),
        message=format_status_message(request),
        what=format_title(request),
        namespace=_one(target.name if target.is_namespace else target.namespace),
        asked_by=_one(requester.short_name),
        username=_one(requester.username),
        sponsors=_one(requester.sponsors),
        approvals=request.approvals,
        version=request.resource_version,
        retention=_one(request.retention),
    )


def _trim_for_inbox(request: RequestView) -> RequestView:
    """The statement and the reviewers' names take most of a request's memory.

    For a Countersign resource, every line decides whether it can be part of a batch.
    """
    lines = request.change_lines
    if not request.target.is_countersign_resource:
        lines = (*lines[:_SHOWN_LINES], *filter(LEFT_OUT.search, lines[_SHOWN_LINES:]))
    return request._replace(
        statement="", change_lines=lines, eligible_reviewers=_one(request.eligible_reviewers)
    )


@lru_cache(maxsize=4096)
def _one(value: T) -> T:
    """The first of equal values: they are stored once."""
    return value
