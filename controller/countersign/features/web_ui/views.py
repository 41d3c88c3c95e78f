"""Selects what each page of the web UI shows."""

from base64 import b64encode
from collections.abc import Sequence
from datetime import datetime, timedelta
from functools import partial
from itertools import islice
from typing import Annotated, Any, Final, NamedTuple
from urllib.parse import urlencode

from fastapi.responses import HTMLResponse, Response
from pydantic import BaseModel, Field

from countersign.api.names import MAX_REQUESTS_PER_SIGNATURE
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.features.web_ui.cache import RequestFilter, RequestSummary, WebUiCache
from countersign.features.web_ui.rendering import create_jinja_environment
from countersign.features.web_ui.signing import (
    build_text_to_sign,
    build_webauthn_challenge_for_verdict,
)
from countersign.kube.api import Clock
from countersign.kube.document import JsonObject
from countersign.kube.durations import render_duration
from countersign.kube.times import parse_time
from countersign.kube.words import format_truncated_list
from countersign.presentation.batches import describe_batch, format_batch_title, group_into_batches
from countersign.presentation.change_requests import group_into_jobs, select_explained
from countersign.presentation.comments import describe_comments
from countersign.presentation.contents import (
    list_deleted_resources_for_table,
    may_namespace_contain_only_secrets,
)
from countersign.presentation.details import (
    describe_open_access,
    format_status_message,
    format_time_left,
    list_request_details,
)
from countersign.presentation.facts import (
    format_in_use_label,
    format_requester,
    list_key_facts_for_reviewer,
    quote_requester_reason,
)
from countersign.presentation.printable import sanitize_for_display
from countersign.presentation.recoverability import format_undo_deadline
from countersign.presentation.rejections import describe_rejection, find_covering_deletions
from countersign.presentation.request_view import RequestView, parse_change_request_view
from countersign.presentation.severity import (
    is_low_risk,
    must_reviewer_name_row,
    must_reviewer_type_target_name,
    sort_by_severity,
)
from countersign.presentation.summary import (
    list_warning_headlines,
    select_greatest_loss,
    summarize_effect_of_change,
)
from countersign.presentation.text import Line, drop_empty_facts
from countersign.presentation.timeline import build_timeline
from countersign.presentation.titles import format_job_title, format_title

_MAX_ROWS: Final = 100
_PASSKEY_WARNING_PERIOD: Final = timedelta(days=14)


class EndedRequestsQuery(BaseModel, str_strip_whitespace=True):
    """The query parameters of /happened, which filter the ended change requests."""

    agent: Annotated[str, Field(max_length=1024)] = ""
    person: Annotated[str, Field(max_length=1024)] = ""
    namespace: Annotated[str, Field(max_length=63)] = ""
    day: Annotated[str, Field(max_length=10)] = ""
    skip: Annotated[int, Field(ge=0, le=1_000_000)] = 0


class _Inbox(NamedTuple):
    """The pending requests as one reviewer sees them, the most severe first.

    In `mine`, the changes that the reviewer can confirm as their own come before all others.
    """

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
    """Renders the pages of the web UI.

    `viewer`, which the templates call `me`, is the Reviewer who is signed in, or "" for read-only
    access.
    """

    def __init__(self, cache: WebUiCache, clock: Clock, host: str, cool_off: timedelta) -> None:
        self._cache, self._clock = cache, clock
        self._cool_off = cool_off
        self._pending: Sequence[RequestView] = ()
        self._by_severity: Sequence[RequestView] = ()
        self._inboxes: dict[str, _Inbox] = {}
        self._templates = create_jinja_environment(host)

    def render_template(self, template: str, status: int = 200, **parts: Any) -> Response:
        """Renders one template as an HTML response.

        Without `me` in `parts`, the visitor is not signed in, and does not learn the cluster's
        name.
        """
        may_read = "me" in parts
        cluster = self._cache.cluster if may_read else ""
        page = self._templates.get_template(template)
        return HTMLResponse(page.render(may_read=may_read, cluster=cluster, **parts), status)

    def find_requests_in_same_batch(self, viewer: str, request_name: str, search: str) -> list[str]:
        """The names in the batch that contains this request; only its own if there is none."""
        batches = (
            [each.name for each in batch] for batch in self._get_inbox(viewer, search).batches
        )
        return next((names for names in batches if request_name in names), [request_name])

    def find_rest_of_release(self, request: RequestView) -> list[str]:
        """The other open requests of its Helm uninstallation, as many as one signature covers."""
        if not (request.uninstallation and request.is_open):
            return []
        names = [
            other.name
            for other in self._cache.list_open_requests()
            if other.uninstallation == request.uninstallation and other.name != request.name
        ]
        return names[: MAX_REQUESTS_PER_SIGNATURE - 1]

    def _get_inbox(self, viewer: str, search: str) -> _Inbox:
        pending = self._cache.list_pending_requests()
        if pending is not self._pending:
            self._pending = pending
            oldest_first = sorted(pending, key=lambda each: each.expires_at)
            self._by_severity = sort_by_severity(oldest_first, self._clock.now())
            self._inboxes.clear()
        if viewer not in self._inboxes:
            self._inboxes[viewer] = _build_inbox(viewer, self._by_severity)
        mine, batches, others = self._inboxes[viewer]
        matching = (_filter_requests_by_search(batch, search) for batch in batches)
        return _Inbox(
            _filter_requests_by_search(mine, search),
            [each for each in matching if each[1:]],
            _filter_requests_by_search(others, search),
        )

    def render_inbox(self, viewer: str, search: str = "") -> Response:
        now, inbox = self._clock.now(), self._get_inbox(viewer, search)
        query = f"?{urlencode({'search': search})}" if search else ""
        soon = now + _PASSKEY_WARNING_PERIOD
        return self.render_template(
            "inbox.html",
            me=viewer,
            search=search,
            expiring=[
                passkey
                for passkey in self._cache.list_valid_passkeys(now, viewer)
                if viewer and passkey.not_after and parse_time(passkey.not_after) < soon
            ],
            mine=_build_inbox_table_rows(inbox.mine, now),
            others=_build_inbox_table_rows(inbox.others, now),
            open_access=[
                (request, describe_open_access(request))
                for request in _filter_requests_by_search(self._cache.list_open_access(), search)
            ],
            batches=[
                {"title": format_batch_title(batch), "address": f"/together/{batch[0].name}{query}"}
                for batch in inbox.batches[:_MAX_ROWS]
            ],
        )

    def render_change_request_page(
        self, viewer: str, change_requests: Sequence[JsonObject]
    ) -> Response:
        """Renders the page on which the viewer reviews one request, or a batch.

        Raises CountersignError if a statement is forged.
        """
        now = self._clock.now()
        requests = list(map(parse_change_request_view, change_requests))
        first = requests[0]
        release = first.uninstallation if first.is_open else None
        is_batch = len(requests) > 1 or release is not None
        outcomes = {request.outcome for request in requests}
        is_pending = outcomes == {Outcome.PENDING}
        has_approved = all(viewer in request.approvers for request in requests)
        # The requests of a release may belong to environments with different reviewers.
        is_eligible = bool(viewer) and any(request.is_eligible(viewer) for request in requests)
        can_review = is_eligible and self._has_reviewing_passkey(viewer, now)
        verdicts = _list_offered_verdicts(
            viewer, requests, can_review=can_review, has_approved=has_approved
        )
        approved = self._cache.list_approved_requests()
        message = format_status_message(max(requests, key=lambda request: request.is_pending))
        if is_batch:
            template = "batch.html"
            values = _build_batch_template_values(
                sort_by_severity(requests, now) if release else requests, now
            )
        else:
            template = "request.html"
            values = self._build_request_template_values(first, now)
        return self.render_template(
            template,
            **values,
            me=viewer,
            release=release,
            names=[request.name for request in requests],
            names_to_type={
                request.name for request in requests if _needs_name(request, requests, now)
            },
            # page.js polls /states, and refreshes a single request's page when this changes.
            # A batch's page ignores it, so the first request is enough.
            version=first.resource_version,
            text=build_text_to_sign(change_requests, as_list=is_batch),
            challenges=_encode_challenges(change_requests, verdicts, as_list=is_batch),
            describe_rejection=partial(
                describe_rejection, open_requests=self._cache.list_open_requests()
            ),
            message="" if is_pending and not has_approved else message,
            has_approved=has_approved and Outcome.REJECTED not in outcomes,
            is_eligible=is_eligible,
            remaining=format_truncated_list(first.remaining_reviewers),
            covering=[
                (request, other)
                for request in requests
                for other in find_covering_deletions(request, approved)
            ],
            is_pending=is_pending,
            is_open_access=all(request.is_open_access for request in requests),
            cool_off=render_duration(self._cool_off),
        )

    def _has_reviewing_passkey(self, viewer: str, now: datetime) -> bool:
        """Whether the viewer has a valid passkey that does not only confirm their own changes."""
        return any(not passkey.confirms for passkey in self._cache.list_valid_passkeys(now, viewer))

    def _build_request_template_values(self, request: RequestView, now: datetime) -> dict[str, Any]:
        others = self._cache.list_requests_by_user(request.requester.username, request.name)
        return {
            "title": format_title(request),
            "request": request,
            "usage": format_in_use_label(request),
            "facts": drop_empty_facts(
                *list_key_facts_for_reviewer(request, now), describe_comments(request.approvals)
            ),
            "resources": list_deleted_resources_for_table(request),
            "details": list_request_details(request, (entry.state for entry in others), now),
            "timeline": build_timeline(request, now),
            "successors": [
                other
                for other in self._cache.list_pending_requests()
                if other.act == request.act and other.round > request.round
            ],
        }

    def build_request_states(self, viewer: str, names: Sequence[str]) -> JsonObject:
        """Returns the state of each request that still exists.

        The state has the page's version, the message, whether this reviewer's approval counts,
        whether the request is pending without it, and whether it can still be rejected.
        """
        states = {}
        for entry in filter(None, map(self._cache.get_change_request_summary, names)):
            states[entry.name] = {
                "version": entry.version,
                "message": sanitize_for_display(_describe_state(entry, viewer)),
                "counts": viewer in entry.approvers,
                "waits": entry.outcome == Outcome.PENDING and viewer not in entry.approvers,
                "open": entry.outcome in (Outcome.PENDING, Outcome.APPROVED),
            }
        return states

    def render_history(self, viewer: str, query: EndedRequestsQuery) -> Response:
        found = self._cache.list_ended_requests(
            RequestFilter(query.agent, query.person, query.namespace, query.day)
        )
        entries = list(islice(found, query.skip, query.skip + _MAX_ROWS + 1))
        return self.render_template(
            "history.html",
            me=viewer,
            entries=entries[:_MAX_ROWS],
            wanted=query,
            more=len(entries) > _MAX_ROWS,
            step=_MAX_ROWS,
            deadline=partial(format_undo_deadline, now=self._clock.now()),
        )


def _list_offered_verdicts(
    viewer: str, requests: Sequence[RequestView], *, can_review: bool, has_approved: bool
) -> list[ReviewerVerdict]:
    """Returns the verdicts for which the page has a button, in the order of the buttons."""
    outcomes = {request.outcome for request in requests}
    is_any_pending = Outcome.PENDING in outcomes
    verdicts = []
    if can_review and (is_any_pending or Outcome.APPROVED in outcomes):
        verdicts.append(ReviewerVerdict.REJECT)
    if can_review and is_any_pending and not has_approved:
        verdicts.append(ReviewerVerdict.APPROVE)
    if is_any_pending and all(request.awaits_self_confirmation_by(viewer) for request in requests):
        verdicts.append(ReviewerVerdict.CONFIRM)
    return verdicts


def _encode_challenges(
    change_requests: Sequence[JsonObject], verdicts: Sequence[ReviewerVerdict], *, as_list: bool
) -> dict[str, str]:
    """Returns what the passkey signs for each verdict, in base64."""
    challenges = {}
    for verdict in verdicts:
        challenge = build_webauthn_challenge_for_verdict(change_requests, verdict, as_list=as_list)
        challenges[verdict.value] = b64encode(challenge).decode("ascii")
    return challenges


def _build_batch_template_values(requests: Sequence[RequestView], now: datetime) -> dict[str, Any]:
    batch = describe_batch(requests, now)
    routine = {request.name for request in requests if is_low_risk(request, now)}
    above = []
    for fact in batch.shared:
        lines = [line for line in fact.lines if line not in batch.caveats]
        if lines:
            above.append(fact._replace(lines=lines))
    return {"title": batch.title, "batch": batch, "above": above, "routine": routine}


def _describe_state(request: RequestSummary, viewer: str) -> str:
    """The status message. That of a pending request does not say who has approved."""
    if viewer in request.approvers and request.outcome == Outcome.PENDING:
        return f"You approved. {request.message}"
    return request.message


def _needs_name(request: RequestView, on_page: Sequence[RequestView], now: datetime) -> bool:
    """Returns whether the reviewer must type the target's name to approve in the web UI.

    One tap is easier than a typed command, so the web UI also asks for the name of a namespace that
    may hold only Secrets.
    """
    if request.uninstallation:
        return request.is_pending and must_reviewer_name_row(request, on_page)
    if may_namespace_contain_only_secrets(request):
        return True
    return must_reviewer_type_target_name(request, now, in_batch=len(on_page) > 1)


def _build_inbox(viewer: str, requests_by_severity: Sequence[RequestView]) -> _Inbox:
    own: list[RequestView] = []
    mine: list[RequestView] = []
    others: list[RequestView] = []
    for job in group_into_jobs(requests_by_severity):
        if job[0].awaits_self_confirmation_by(viewer):
            own += job
        elif viewer and any(request.awaits_approval_by(viewer) for request in job):
            mine += job
        else:
            others += job
    batches = [*group_into_batches(own), *group_into_batches(mine)]
    places = {request.name: place for place, request in enumerate(requests_by_severity)}
    ordered = [sorted(batch, key=lambda each: places[each.name]) for batch in batches]
    return _Inbox([*own, *mine], ordered, others)


def _build_inbox_table_rows(requests: Sequence[RequestView], now: datetime) -> dict[str, Any]:
    """A row for each job. Its first request is its most severe one, and stands for the others."""
    jobs = group_into_jobs(requests)
    rows = [
        _InboxRow(
            job[0],
            format_job_title(job[0]),
            format_in_use_label(job[0]),
            list_warning_headlines(job, now),
            summarize_effect_of_change(select_greatest_loss(job, now), now),
            quote_requester_reason(select_explained(job)),
            format_time_left(job[0], now),
        )
        for job in jobs[:_MAX_ROWS]
    ]
    return {"rows": rows, "total": len(jobs)}


def _filter_requests_by_search(
    requests: Sequence[RequestView], search: str
) -> Sequence[RequestView]:
    """The jobs with a request that has each word in its name, titles, requester or reason."""
    words = search.casefold().split()
    if not words:
        return requests

    def matches_search_words(request: RequestView) -> bool:
        titles = (format_title(request), format_job_title(request))
        fields = (request.name, *titles, format_requester(request), request.reason)
        text = " ".join((*fields, request.requester.username)).casefold()
        return all(word in text for word in words)

    jobs = [job for job in group_into_jobs(requests) if any(map(matches_search_words, job))]
    return [request for job in jobs for request in job]
