"""Selects what each page of the web UI shows."""

from base64 import b64encode
from collections.abc import Sequence
from datetime import datetime
from functools import partial
from itertools import islice
from typing import Annotated, Any, Final, NamedTuple
from urllib.parse import urlencode

from fastapi.responses import HTMLResponse, Response
from pydantic import BaseModel, Field

from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.features.web_ui.cache import RequestFilter, WebUiCache
from countersign.features.web_ui.rendering import create_environment
from countersign.features.web_ui.signing import build_text_to_sign, build_verdict_challenge
from countersign.kube.api import Clock
from countersign.kube.document import JsonObject
from countersign.presentation.batches import describe_batch, format_batch_title, group_into_batches
from countersign.presentation.change_requests import join_truncated
from countersign.presentation.contents import list_resource_rows, may_hold_only_secrets
from countersign.presentation.details import format_status_message, format_time_left, list_details
from countersign.presentation.facts import (
    format_requester,
    label_usage,
    list_key_facts,
    quote_reason,
)
from countersign.presentation.printable import sanitize_for_display
from countersign.presentation.recoverability import format_deadline
from countersign.presentation.request_view import RequestView, read_request
from countersign.presentation.severity import is_routine, requires_typed_name, sort_by_severity
from countersign.presentation.summary import list_flags, summarize_effect
from countersign.presentation.text import Line
from countersign.presentation.timeline import build_timeline
from countersign.presentation.titles import format_title

_MAX_ROWS: Final = 100


class EndedRequestsQuery(BaseModel):
    """The query parameters of /happened, which filter the ended change requests."""

    agent: Annotated[str, Field(max_length=1024)] = ""
    person: Annotated[str, Field(max_length=1024)] = ""
    namespace: Annotated[str, Field(max_length=63)] = ""
    day: Annotated[str, Field(max_length=10)] = ""
    skip: Annotated[int, Field(ge=0, le=1_000_000)] = 0


class _Inbox(NamedTuple):
    """The pending requests as one reviewer sees them, the most severe first."""

    mine: Sequence[RequestView]
    batches: Sequence[Sequence[RequestView]]
    others: Sequence[RequestView]


class _InboxRow(NamedTuple):
    request: RequestView
    title: str
    usage: str
    flags: Sequence[str]
    effect: Line
    reason: str
    time_left: str


class PageRenderer:
    """`me` is the Reviewer who is signed in, or "" for read-only access."""

    def __init__(self, cache: WebUiCache, clock: Clock, host: str) -> None:
        self._cache, self._clock = cache, clock
        self._pending: Sequence[RequestView] = ()
        self._by_severity: Sequence[RequestView] = ()
        self._inboxes: dict[str, _Inbox] = {}
        self._templates = create_environment(host)

    def render_template(self, template: str, status: int = 200, **parts: Any) -> Response:
        """Without `me`, the visitor is a stranger, who does not learn the cluster's name."""
        may_read = "me" in parts
        cluster = self._cache.cluster if may_read else ""
        page = self._templates.get_template(template)
        return HTMLResponse(page.render(may_read=may_read, cluster=cluster, **parts), status)

    def find_batch(self, me: str, name: str, search: str) -> list[str]:
        """The names in the batch that contains this request; only its own if there is none."""
        batches = ([each.name for each in batch] for batch in self._get_inbox(me, search).batches)
        return next((names for names in batches if name in names), [name])

    def _get_inbox(self, me: str, search: str) -> _Inbox:
        pending = self._cache.list_pending_requests()
        if pending is not self._pending:
            self._pending = pending
            oldest_first = sorted(pending, key=lambda each: each.expires_at)
            self._by_severity = sort_by_severity(oldest_first, self._clock.now())
            self._inboxes.clear()
        if me not in self._inboxes:
            self._inboxes[me] = _build_inbox(me, self._by_severity)
        mine, batches, others = self._inboxes[me]
        matching = (_search(batch, search) for batch in batches)
        return _Inbox(
            _search(mine, search), [each for each in matching if each[1:]], _search(others, search)
        )

    def render_inbox(self, me: str, search: str = "") -> Response:
        now, inbox = self._clock.now(), self._get_inbox(me, search)
        query = f"?{urlencode({'search': search})}" if search else ""
        return self.render_template(
            "inbox.html",
            me=me,
            search=search,
            mine=_list_rows(inbox.mine, now),
            others=_list_rows(inbox.others, now),
            batches=[
                {"title": format_batch_title(batch), "address": f"/together/{batch[0].name}{query}"}
                for batch in inbox.batches[:_MAX_ROWS]
            ],
        )

    def render_review(self, me: str, documents: Sequence[JsonObject]) -> Response:
        """One request, or a batch. Raises CountersignError if a statement is forged."""
        now, requests = self._clock.now(), list(map(read_request, documents))
        first, outcomes = requests[0], {each.outcome for each in requests}
        has_approved = all(me in each.approvers for each in requests)
        is_eligible = bool(me) and all(each.is_eligible(me) for each in requests)
        is_own = all(each.awaits_confirmation_by(me) for each in requests)
        can_sign = is_eligible and any(
            not key.confirms for key in self._cache.list_valid_passkeys(now, me)
        )
        verdicts = {
            ReviewerVerdict.REJECT: can_sign and outcomes & {Outcome.PENDING, Outcome.APPROVED},
            ReviewerVerdict.APPROVE: can_sign and Outcome.PENDING in outcomes and not has_approved,
            ReviewerVerdict.CONFIRM: is_own and Outcome.PENDING in outcomes,
        }
        is_pending = outcomes == {Outcome.PENDING}
        parts: dict[str, Any]
        if requests[1:]:
            batch = describe_batch(requests, now)
            routine = {each.name for each in requests if is_routine(each, now)}
            template = "batch.html"
            parts = {"title": batch.title, "batch": batch, "routine": routine}
        else:
            template, parts = "request.html", self._describe_request(first, now)
        return self.render_template(
            template,
            **parts,
            me=me,
            names=[each.name for each in requests],
            names_to_type={each.name for each in requests if _asks_for_name(each, now)},
            version=first.resource_version,
            text=build_text_to_sign(documents),
            challenges={
                verdict.value: b64encode(build_verdict_challenge(documents, verdict)).decode(
                    "ascii"
                )
                for verdict, is_offered in verdicts.items()
                if is_offered
            },
            message="" if is_pending and not has_approved else format_status_message(first),
            is_eligible=is_eligible,
            eligible=join_truncated(first.eligible_reviewers or ()),
            is_pending=is_pending,
        )

    def _describe_request(self, request: RequestView, now: datetime) -> dict[str, Any]:
        others = self._cache.list_requests_by_user(request.requester.username, request.name)
        return {
            "title": format_title(request),
            "request": request,
            "usage": label_usage(request),
            "facts": list_key_facts(request, now),
            "resources": list_resource_rows(request),
            "details": list_details(request, (entry.state for entry in others), now),
            "timeline": build_timeline(request, now),
        }

    def build_request_states(self, me: str, names: Sequence[str]) -> JsonObject:
        """For each request that still exists: its resourceVersion, its message, and whether this
        reviewer can still approve it or reject it.
        """
        return {
            entry.name: {
                "version": entry.version,
                "message": sanitize_for_display(entry.message),
                "waits": entry.outcome == Outcome.PENDING and me not in entry.approvers,
                "open": entry.outcome in (Outcome.PENDING, Outcome.APPROVED),
            }
            for entry in filter(None, map(self._cache.get_summary, names))
        }

    def render_history(self, me: str, wanted: EndedRequestsQuery) -> Response:
        found = self._cache.list_ended_requests(
            RequestFilter(wanted.agent, wanted.person, wanted.namespace, wanted.day)
        )
        entries = list(islice(found, wanted.skip, wanted.skip + _MAX_ROWS + 1))
        return self.render_template(
            "history.html",
            me=me,
            entries=entries[:_MAX_ROWS],
            wanted=wanted,
            more=len(entries) > _MAX_ROWS,
            step=_MAX_ROWS,
            deadline=partial(format_deadline, now=self._clock.now()),
        )


def _asks_for_name(request: RequestView, now: datetime) -> bool:
    """One tap is easier than a typed command, so the web UI also asks for a namespace that only
    looks empty.
    """
    return requires_typed_name(request, now) or may_hold_only_secrets(request)


def _build_inbox(me: str, by_severity: Sequence[RequestView]) -> _Inbox:
    own: list[RequestView] = []
    mine: list[RequestView] = []
    others: list[RequestView] = []
    for request in by_severity:
        if request.awaits_confirmation_by(me):
            own.append(request)
        else:
            (mine if me and request.awaits_approval_by(me) else others).append(request)
    batches = [*group_into_batches(own), *group_into_batches(mine)]
    places = {request.name: place for place, request in enumerate(by_severity)}
    ordered = [sorted(batch, key=lambda each: places[each.name]) for batch in batches]
    return _Inbox([*own, *mine], ordered, others)


def _list_rows(requests: Sequence[RequestView], now: datetime) -> dict[str, Any]:
    rows = [
        _InboxRow(
            request,
            format_title(request),
            label_usage(request),
            list_flags(request, now),
            summarize_effect(request, now),
            quote_reason(request),
            format_time_left(request, now),
        )
        for request in requests[:_MAX_ROWS]
    ]
    return {"rows": rows, "total": len(requests)}


def _search(requests: Sequence[RequestView], search: str) -> Sequence[RequestView]:
    """Those that have each word of the search in their name, title, requester or reason."""
    words = search.casefold().split()

    def matches(request: RequestView) -> bool:
        fields = (request.name, format_title(request), format_requester(request), request.reason)
        text = " ".join((*fields, request.requester.username)).casefold()
        return all(word in text for word in words)

    return list(filter(matches, requests)) if words else requests
