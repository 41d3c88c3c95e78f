"""What the page knows from its watches: each change request in a few words, those that wait in
more, and who may sign in.
"""

from collections.abc import Collection, Iterator, Sequence
from datetime import datetime
from functools import lru_cache
from typing import Final, NamedTuple, TypeVar

from countersign.api.names import GROUP
from countersign.api.outcomes import Outcome
from countersign.kube.document import JsonObject, items, mapping, name_of, text
from countersign.kube.times import parse_time
from countersign.presentation.change_requests import (
    asker_of,
    change_of,
    latest_rounds,
    message_of,
    outcome_of,
)
from countersign.signatures.ssh_key import KeyRefused, PublicKey, parse_public_key

T = TypeVar("T")

# Of a change: a list shows a request only if it has one. Of our own settings all lines count
# (`fits_a_list`).
_SHOWN_LINES: Final = 2


class Entry(NamedTuple):
    """One change request."""

    name: str
    created: str
    outcome: str
    message: str
    what: str
    namespace: str
    asked_by: str
    """The agents, or the username."""
    username: str
    sponsors: tuple[str, ...]
    signed: tuple[tuple[str, str], ...]
    """For each signature that counts: who, and when."""
    version: str
    kept: str
    """The sentence in the status."""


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
        people = (entry.username, *entry.sponsors, *(who for who, _ in entry.signed))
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

    def __init__(self, host: str) -> None:
        self._host = host
        self._entries: dict[str, Entry] = {}
        self._waiting: dict[str, JsonObject] = {}
        self._passkeys: dict[str, tuple[Passkey, ...]] = {}
        self._names: dict[str, frozenset[str]] = {}
        self._latest: Sequence[JsonObject] | None = None

    def take_request(self, event: str, document: JsonObject) -> None:
        name = name_of(document)
        self._latest = None
        self._waiting.pop(name, None)
        self._entries.pop(name, None)  # so that the latest change comes last
        if event == "DELETED":
            return
        self._entries[name] = entry = _entry(document)
        if entry.outcome == Outcome.PENDING:
            self._waiting[name] = _short(document)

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

    def waiting(self) -> Sequence[JsonObject]:
        """The requests that people can sign, each in its latest round.

        The same list as before if nothing has changed.
        """
        if self._latest is None:
            self._latest = list(latest_rounds(list(self._waiting.values())).values())
        return self._latest

    def ended(self, wanted: Filter) -> Iterator[Entry]:
        """Those on which people have decided, or that expired. The newest come first."""
        newest = sorted(self._entries.values(), key=lambda entry: entry.created, reverse=True)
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


def _entry(document: JsonObject) -> Entry:
    spec, requester = mapping(document, "spec"), mapping(document, "spec", "requester")
    username = _one(text(requester, "username"))
    return Entry(
        name=name_of(document),
        created=text(document, "metadata", "creationTimestamp"),
        outcome=_one(outcome_of(document)),
        message=message_of(document),
        what=change_of(document),
        namespace=_one(_namespace(mapping(spec, "target"))),
        asked_by=_one(asker_of(document)),
        username=username,
        sponsors=_one(tuple(items(requester, "sponsors"))),
        signed=tuple(
            (_one(text(each, "reviewer")), text(each, "at"))
            for each in items(document, "status", "approvals")
        ),
        version=text(document, "metadata", "resourceVersion"),
        kept=_one(text(document, "status", "kept")),
    )


def _namespace(target: JsonObject) -> str:
    is_namespace = (text(target, "group"), text(target, "resource")) == ("", "namespaces")
    return text(target, "name") if is_namespace else text(target, "namespace")


def _short(document: JsonObject) -> JsonObject:
    """What a list needs of a request that waits.

    Its statement and its names of people are most of it, and these are the same for many.
    """
    spec, status = mapping(document, "spec"), mapping(document, "status")
    lines = items(spec, "change", "lines")
    change = {
        **mapping(spec, "change"),
        "lines": lines if text(spec, "target", "group") == GROUP else lines[:_SHOWN_LINES],
    }
    able = _one(tuple(items(status, "eligibleReviewers")))
    return {
        "metadata": {
            "name": name_of(document),
            "annotations": mapping(document, "metadata", "annotations"),
        },
        "spec": {
            **{key: value for key, value in spec.items() if key != "statement"},
            "change": change,
        },
        "status": {
            **{key: value for key, value in status.items() if key != "conditions"},
            "eligibleReviewers": able,
        },
    }


@lru_cache(maxsize=4096)
def _one(value: T) -> T:
    """The first of equal values: they are stored once."""
    return value
