"""The web UI's cache, which watches fill.

It holds a summary of each change request, more detail for open ones, and the passkeys that may
sign in.
"""

from collections.abc import Collection, Iterator, Sequence
from datetime import datetime
from functools import lru_cache
from typing import Final, NamedTuple

from countersign.api.outcomes import Outcome
from countersign.api.retention import Retention
from countersign.api.sentences import parse_rejecter
from countersign.api.v1alpha1 import parse_reviewer
from countersign.kube.document import JsonObject, get_alteration, get_list, get_name, get_string
from countersign.kube.times import parse_time, render_time
from countersign.presentation.change_requests import TRUNCATION_PATTERN, drop_superseded_requests
from countersign.presentation.details import format_status_message
from countersign.presentation.request_view import (
    ApprovalView,
    RequestView,
    parse_change_request_view,
)
from countersign.presentation.titles import format_title
from countersign.signatures.ssh_key import InvalidKeyError, PublicKey, parse_public_key

_MAX_CHANGE_LINES: Final = 2
"""How many lines of a change are cached for the inbox."""


class RequestSummary(NamedTuple):
    """The summary of one change request."""

    name: str
    created_at: datetime | None
    outcome: str
    state: str
    message: str
    what: str
    namespace: str
    asked_by: str
    """The names of the agents, or else the requester's username."""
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


class RegisteredPasskey(NamedTuple):
    """A passkey that a Reviewer has registered for the web UI's host."""

    reviewer: str
    name: str
    key: PublicKey
    not_after: str
    confirms: bool = False
    """Whether it is a confirming key, which only counts for the person's own changes."""
    last_signed: str = ""
    """When the person last signed, with any key. People check it before they renew a passkey."""


class RequestFilter(NamedTuple):
    """Which ended requests to show. An empty field matches all."""

    agent: str = ""
    person: str = ""
    """The requester, a sponsor of the agent, or a reviewer who approved or rejected."""
    namespace: str = ""
    day: str = ""
    """Such as 2026-11-22, in UTC."""

    def matches(
        self, request_summary: RequestSummary, username_aliases: Collection[str] = ()
    ) -> bool:
        """Returns whether the request passes this filter.

        `username_aliases` are the person's other names, in lower case.
        """
        reviewers = (*request_summary.approvers, parse_rejecter(request_summary.message))
        people = (request_summary.username, *request_summary.sponsors, *reviewers)
        return (
            self.agent.lower() in request_summary.asked_by.lower()
            and (
                not self.person
                or any(
                    self.person.lower() in each.lower() or each.lower() in username_aliases
                    for each in people
                )
            )
            and (not self.namespace or self.namespace.lower() == request_summary.namespace)
            and request_summary.created.startswith(self.day)
        )


class WebUiCache:
    """Caches change requests and reviewers' passkeys.

    It is not thread-safe, so use it from one event loop.
    """

    def __init__(self, host: str, cluster: str = "") -> None:
        self._host = host
        self.cluster = cluster
        """The cluster's name. If none is configured, it is taken from the first request."""
        self._entries: dict[str, RequestSummary] = {}
        self._waiting: dict[str, RequestView] = {}
        self._approved: dict[str, RequestView] = {}
        self._passkeys: dict[str, tuple[RegisteredPasskey, ...]] = {}
        self._names: dict[str, frozenset[str]] = {}
        self._latest: Sequence[RequestView] | None = None

    def handle_request_event(self, event: str, document: JsonObject) -> None:
        name = get_name(document)
        self._latest = None
        self._waiting.pop(name, None)
        self._approved.pop(name, None)
        # remove and re-insert the request, so that the dict stays ordered by last change
        self._entries.pop(name, None)
        if event == "DELETED" or get_alteration(document):
            return
        request = parse_change_request_view(document)
        self.cluster = self.cluster or request.cluster
        self._entries[name] = _build_request_summary(request)
        if request.is_pending:
            self._waiting[name] = _drop_fields_not_shown_in_inbox(request)
        elif request.outcome == Outcome.APPROVED:
            self._approved[name] = _drop_fields_not_shown_in_inbox(request)

    def handle_reviewer_event(self, event: str, document: JsonObject) -> None:
        name = get_name(document)
        self._passkeys.pop(name, None)
        self._names.pop(name, None)
        if event != "DELETED" and not get_alteration(document):
            parse_reviewer(document)  # It raises for an invalid Reviewer, who must not sign in.
            self._passkeys[name] = tuple(self._parse_passkeys(name, document))
            self._names[name] = frozenset(
                map(str.lower, (name, *get_list(document, "spec", "usernames")))
            )

    def _parse_passkeys(self, reviewer: str, document: JsonObject) -> Iterator[RegisteredPasskey]:
        for field in ("keys", "confirmingKeys"):
            for key in get_list(document, "spec", field):
                try:
                    public = parse_public_key(get_string(key, "publicKey"))
                except InvalidKeyError:
                    continue
                if public.site == self._host:
                    yield RegisteredPasskey(
                        reviewer,
                        get_string(key, "name"),
                        public,
                        get_string(key, "notAfter"),
                        field == "confirmingKeys",
                        get_string(document, "status", "lastSigned"),
                    )

    def list_valid_passkeys(self, now: datetime, reviewer: str = "") -> Iterator[RegisteredPasskey]:
        """The passkeys that have not expired, of one Reviewer or of all."""
        for each in [self._passkeys.get(reviewer, ())] if reviewer else self._passkeys.values():
            yield from (key for key in each if not key.not_after or now < parse_time(key.not_after))

    def list_all_passkeys(self) -> Sequence[RegisteredPasskey]:
        """All passkeys, including expired ones, sorted by expiry."""
        return sorted(
            (key for keys in self._passkeys.values() for key in keys), key=lambda key: key.not_after
        )

    def get_change_request_summary(self, name: str) -> RequestSummary | None:
        return self._entries.get(name)

    def list_pending_requests(self) -> Sequence[RequestView]:
        """The change requests that reviewers can approve, each in its latest round.

        It returns the same list object until something changes.
        """
        if self._latest is None:
            self._latest = drop_superseded_requests(self._waiting.values())
        return self._latest

    def list_open_requests(self) -> Sequence[RequestView]:
        return [*self.list_pending_requests(), *self.list_approved_requests()]

    def list_approved_requests(self) -> Sequence[RequestView]:
        return sorted(self._approved.values(), key=lambda request: request.name)

    def list_open_access(self) -> Sequence[RequestView]:
        return [request for request in self.list_approved_requests() if request.is_open_access]

    def list_ended_requests(self, request_filter: RequestFilter) -> Iterator[RequestSummary]:
        """The requests that reviewers have decided on, or that expired, the newest first."""
        newest = sorted(
            self._entries.values(),
            key=lambda entry: entry.created_at.timestamp() if entry.created_at else 0,
            reverse=True,
        )
        aliases = next(
            (names for names in self._names.values() if request_filter.person.lower() in names),
            frozenset[str](),
        )
        return (
            entry
            for entry in newest
            if entry.outcome != Outcome.PENDING and request_filter.matches(entry, aliases)
        )

    def list_requests_by_user(self, username: str, excluding: str) -> Iterator[RequestSummary]:
        return (
            entry
            for entry in self._entries.values()
            if entry.username == username and entry.name != excluding
        )


def _build_request_summary(request: RequestView) -> RequestSummary:
    target, requester = request.target, request.requester
    return RequestSummary(
        name=request.name,
        created_at=request.created_at,
        outcome=_intern_value(request.outcome),
        state=_intern_value(request.state),
        message=format_status_message(request),
        what=format_title(request),
        namespace=_intern_value(target.name if target.is_namespace else target.namespace),
        asked_by=_intern_value(requester.short_name),
        username=_intern_value(requester.username),
        sponsors=_intern_value(requester.sponsors),
        approvals=request.approvals,
        version=request.resource_version,
        retention=_intern_value(request.retention),
    )


def _drop_fields_not_shown_in_inbox(request: RequestView) -> RequestView:
    """Returns the request without the statement and most lines of the change, to save memory.

    The statement and the reviewers' names take most of a request's memory, so requests share equal
    lists of names. For a Countersign resource all lines stay, because each decides whether the
    request can be part of a batch.
    """
    lines = request.change_lines
    if not request.target.is_countersign_resource:
        lines = (
            *lines[:_MAX_CHANGE_LINES],
            *filter(TRUNCATION_PATTERN.search, lines[_MAX_CHANGE_LINES:]),
        )
    return request._replace(
        statement="",
        change_lines=lines,
        eligible_reviewers=_intern_value(request.eligible_reviewers),
        remaining_reviewers=_intern_value(request.remaining_reviewers),
    )


@lru_cache(maxsize=4096)
def _intern_value[T](value: T) -> T:
    """Return one shared instance for equal values, to save memory."""
    return value
