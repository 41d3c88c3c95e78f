"""Writes the status of change requests: impact, losses, signatures, outcome. Deletes old ones.

The webhook reads only `Executed` in this status, which ends the round of a creation or update. Both
use `decision/quorum.py`, so they agree.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final

from countersign.api import sentences
from countersign.api.digests import digest_deleted, digest_written
from countersign.api.names import API_ROOT
from countersign.api.outcomes import Outcome, ReviewerVerdict
from countersign.api.protected_kinds import NAMESPACES
from countersign.api.retention import Retention
from countersign.api.status import (
    copy_impact,
    read_conditions,
    read_progress,
    read_retention,
    write_losses,
    write_retention,
)
from countersign.api.status_types import Cause
from countersign.api.types import Approval, ChangeRequest, Registration
from countersign.cache.views import LiveLook
from countersign.decision.open_requests import environments_now, why_not_needed
from countersign.decision.quorum import Standing, standing
from countersign.decision.registration import was_approved
from countersign.decision.snapshot import Snapshot
from countersign.kube.api import Api, Clock, NotFoundError
from countersign.kube.document import JsonObject, name_of, uid_of
from countersign.kube.errors import CountersignError, UnableError
from countersign.operator.change_request.history_condition import is_promised, store_condition
from countersign.operator.change_request.impact import ApiImpact
from countersign.operator.change_request.retainer import DataRetainer
from countersign.operator.change_request.status import (
    NOT_NEEDED,
    End,
    Seen,
    approval_reports,
    listed,
    notice_of,
    outcome_of,
    request_report,
    seen_in,
    signers,
)
from countersign.operator.events import ApiNotices
from countersign.operator.status import StatusBoard

_log = logging.getLogger(__name__)


_ENDED: Final = frozenset({Outcome.REJECTED, Outcome.EXECUTED, Outcome.EXPIRED})

# How often to read the target of a request that is not approved, or that we may not read.
_LOOK_EVERY: Final = timedelta(seconds=15)

_LOOK_EVERY_APPROVED: Final = timedelta(seconds=1)

# The status never shows this state: it lasts two seconds, and the reviewer waits for the outcome.
_PREPARING: Final = End(Outcome.PENDING, "")

_LIVE_TIMEOUT: Final = 5.0

_AT_ONCE: Final = 1.0  # the most seconds in one call; then the other reconcilers run

# The longest pause for a request without changes, since a key may expire.
_LEFT_ALONE: Final = timedelta(minutes=1)

# After so many requests, other tasks may run, so that the guards' loop never waits.
_BREATH: Final = 500

_LATELY: Final = 1000  # events on namespaces


@dataclass(frozen=True, slots=True)
class Cleanup:
    """The settings that say when an ended request is deleted."""

    cool_off: timedelta
    keep_ended: timedelta


@dataclass(frozen=True, slots=True)
class _Rest:
    """A request that needs no work now."""

    of: tuple[object, ...]
    """All that its state depends on."""
    until: datetime
    """While `of` is the same, the state cannot change before this time."""


class Lifecycle:
    def __init__(
        self,
        api: Api,
        clock: Clock,
        live: LiveLook,
        *,
        statuses: StatusBoard,
        impact: ApiImpact,
        kept: DataRetainer,
        notices: ApiNotices,
        cleanup: Cleanup,
    ) -> None:
        self._api = api
        self._clock = clock
        self._live = live
        self._statuses = statuses
        self._impact = impact
        self._kept = kept
        self._notices = notices
        self._cleanup = cleanup
        # By request: when its target was read, and whether that worked.
        self._looked: dict[str, tuple[datetime, bool]] = {}
        # By request: after a failure, the earliest time to count the impact again.
        self._count_again: dict[str, datetime] = {}
        # Digests of our settings, and when each was last seen, to recognise executed changes.
        self._written: dict[str, datetime] = {}
        # By the UID of a setting: the digests `old` that an update and a deletion would have now.
        self._current: dict[str, tuple[str, str]] = {}
        self._rests: dict[str, _Rest] = {}
        # Open deletions that the history should record, and whether their status says that it can.
        self._writable: dict[str, bool] = {}
        self._settings: Snapshot | None = None  # each change of a setting creates a new snapshot
        # Namespaces with an open request for an update, and the digests after that update.
        self._asked: Collection[tuple[str, str]] = ()
        self._lately: deque[tuple[tuple[str, str], datetime]] = deque(maxlen=_LATELY)

    def observe(self, event: str, document: JsonObject) -> None:
        """Take an event on one of our settings.

        It shows that a change was executed, even if somebody changes the setting again at once.
        """
        uid = uid_of(document)
        if event == "DELETED":
            self._current.pop(uid, None)
            return
        self._written[digest_written(document)] = self._clock.now()
        self._current[uid] = (
            digest_written(document, generation=True),
            digest_deleted(document, generation=True),
        )

    def observe_namespace(self, _event: str, document: JsonObject) -> None:
        """Take an event on a namespace.

        Only updates with an open request are remembered for long, since agents may write namespaces
        very often. The latest others wait in `_lately`: their request may not be known yet.
        """
        written, now = (name_of(document), digest_written(document)), self._clock.now()
        if written in self._asked:
            self._written[written[1]] = now
        else:
            self._lately.append((written, now))

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Process the requests whose state may have changed, for at most one second.

        Returns when to continue. Raises the last error at the end.
        """
        failed: CountersignError | None = None
        now = self._clock.now()
        oldest = min(
            (
                request.meta.created
                for request in snapshot.requests.values()
                if request.meta.created
            ),
            default=now,
        )
        self._written = {digest: seen for digest, seen in self._written.items() if seen >= oldest}
        self._asked = {
            (request.target.name, request.change.new)
            for request in snapshot.requests.values()
            if request.operation == "UPDATE" and request.target.kind == NAMESPACES
        }
        for (name, digest), seen in self._lately:
            if (name, digest) in self._asked:
                self._written[digest] = max(seen, self._written.get(digest, seen))
        if self._settings is not snapshot:
            self._settings, self._rests = snapshot, {}
        await self._notice_store(snapshot)
        began = self._clock.monotonic()
        for request, of in await self._due(snapshot, now):
            name = request.meta.name
            if self._clock.monotonic() - began > _AT_ONCE:
                return now
            try:
                self._rests[name] = _Rest(of, await self._one(request, snapshot, now))
            except CountersignError as error:
                _log.warning("the change request %s: %s", name, error)
                self._rests[name] = _Rest(of, now + _LOOK_EVERY_APPROVED)
                failed = error
        self._rests = {
            name: rest for name, rest in self._rests.items() if name in snapshot.requests
        }
        if failed is not None:
            raise failed
        return min((rest.until for rest in self._rests.values()), default=None)

    async def _notice_store(self, snapshot: Snapshot) -> None:
        """Process a request again if its status is wrong about the history."""
        self._writable = {
            name: said for name, said in self._writable.items() if name in snapshot.requests
        }
        if self._writable:
            is_writable = not await self._kept.store_fault()
            for name, said in self._writable.items():
                if said != is_writable:
                    self._rests.pop(name, None)

    async def _due(
        self, snapshot: Snapshot, now: datetime
    ) -> Sequence[tuple[ChangeRequest, tuple[object, ...]]]:
        """The requests to process, and what their state depends on.

        Changed requests come first, the newest in front: after a restart, thousands may be waiting.
        Then come the requests that have waited longest.
        """
        news, waiting = [], []
        for place, request in enumerate(reversed(tuple(snapshot.requests.values()))):
            if place % _BREATH == 0:
                await asyncio.sleep(0)
            rest, of = self._rests.get(request.meta.name), _state_depends_on(request, snapshot)
            if rest is None or rest.of != of:
                news.append((request, of))
            elif now >= rest.until:
                waiting.append((rest.until, request, of))
        return [
            *news,
            *((request, of) for _, request, of in sorted(waiting, key=lambda each: each[0])),
        ]

    async def _one(self, request: ChangeRequest, snapshot: Snapshot, now: datetime) -> datetime:
        """Process one request. Returns when to process it again if nothing changes."""
        before = self._statuses.current("changerequests", request.meta.name, request.meta.uid)
        progress = read_progress(before)
        outcome = progress.outcome
        may_wait_again = now < request.expires_at and any(
            each.reason == NOT_NEEDED for each in read_conditions(before).values()
        )
        if outcome in _ENDED and not may_wait_again:
            return await self._clean(request, snapshot, now) or now + _LEFT_ALONE
        why_not = self._why_not_needed(request, snapshot, now)
        if may_wait_again and why_not:
            return min(request.expires_at, now + _LEFT_ALONE)
        state = standing(request, snapshot, now, environments=environments_now(request, snapshot))
        seen = await self._look(request, state, snapshot, now)
        end = outcome_of(state, seen, request, signers(request, state, snapshot), why_not)
        for report in approval_reports(request, state, snapshot):
            await self._statuses.report(report)
        impact = (
            copy_impact(before)
            if progress.has_losses
            else await self._impact_of(request, snapshot, now)
        )
        counted = read_progress(impact)
        needs_store = (
            counted.has_retention
            and end.outcome not in _ENDED
            and self._kept.needs_store(request, snapshot)
        )
        fault = await self._kept.store_fault() if needs_store else ""
        conditions = store_condition(before, fault) if needs_store else ()
        if needs_store:
            self._writable[request.meta.name] = not fault
        else:
            self._writable.pop(request.meta.name, None)
        if request.operation == "DELETE" and end.outcome is not Outcome.PENDING:
            end, impact = await self._keep(
                request,
                state,
                end,
                impact,
                snapshot,
                was_approved=outcome == Outcome.APPROVED,
                promised=is_promised(conditions),
            )
        if needs_store:
            retention = self._kept.revised(
                request,
                snapshot,
                read_retention(impact),
                writable=not fault,
            )
            impact = {**impact, **write_retention(retention)}
        if end is _PREPARING:
            return now + _LOOK_EVERY_APPROVED / 4
        if not progress.has_review and counted.has_losses and end.outcome not in _ENDED:
            impact = {**impact, "review": await self._impact.review(request, snapshot, now)}
        report = request_report(request, state, end, impact)
        report = replace(report, conditions=(*report.conditions, *conditions))
        if await self._statuses.report(report) and outcome != end.outcome:
            await self._notices.tell(notice_of(request, end))
        watched = (
            request.operation == "DELETE"
            and request.target.kind == NAMESPACES
            and now - (request.meta.created or now) > _LOOK_EVERY
        )
        look_again = (
            _LOOK_EVERY_APPROVED
            if state.tally.quorum_at is not None
            else _LEFT_ALONE
            if watched
            else _LOOK_EVERY
        )
        return min(state.tally.usable_until or request.expires_at, now + look_again)

    def _why_not_needed(self, request: ChangeRequest, snapshot: Snapshot, now: datetime) -> str:
        """Why nobody has to sign the request now, or "". Always "" for a new request, since our
        view of the cluster may be older.
        """
        if request.meta.created is None or now - request.meta.created < _LOOK_EVERY:
            return ""
        if request.change.old not in self._current.get(request.target.uid, (request.change.old,)):
            return f"{request.target.name} has changed since the request, so running the command again creates a new change request"
        return why_not_needed(request, snapshot)

    async def _keep(
        self,
        request: ChangeRequest,
        state: Standing,
        end: End,
        impact: JsonObject,
        snapshot: Snapshot,
        *,
        was_approved: bool,
        promised: bool,
    ) -> tuple[End, JsonObject]:
        """Keep the data before the deletion counts as approved.

        Until then, the webhook refuses the deletion.
        """
        said, usable_until = read_retention(impact), state.tally.usable_until
        if end.outcome is Outcome.APPROVED and usable_until is not None:
            signed = signers(request, state, snapshot)
            try:
                said = await self._kept.keep(
                    request, signed, usable_until, snapshot, said, promised=promised
                )
                if not was_approved and not self._kept.is_ready(request, snapshot):
                    end = _PREPARING
            except CountersignError as error:
                _log.warning("keeping the data of %s failed: %s", request.target.name, error)
                if not was_approved:
                    end = End(
                        Outcome.PENDING,
                        sentences.render_retention_failure(listed(signed), str(error)),
                        cause=Cause.RETENTION_FAILED,
                    )
        elif self._kept.has(request):
            pass  # if nobody has made the deletion, the sentence goes with the data
        elif end.outcome in (Outcome.REJECTED, Outcome.EXPIRED):
            said = Retention()  # nobody has made the deletion
        elif not was_approved:  # the deletion was made before the operator could keep any volume
            said = Retention(
                lost=said.lost, covers_all_objects=said.covers_all_objects and not said.objects
            )
        is_written = said != Retention() or read_progress(impact).has_retention
        return end, {**impact, **(write_retention(said) if is_written else {})}

    async def _impact_of(
        self, request: ChangeRequest, snapshot: Snapshot, now: datetime
    ) -> JsonObject:
        """The fields of the status that `copy_impact` names, which are computed once.

        Empty if the cluster cannot be read now: then try again later.
        """
        if request.operation != "DELETE":
            return {"impact": {}, "losses": []}
        if now < self._count_again.get(request.meta.name, now):
            return {}
        try:
            impact = await self._impact.count(request.target)
            losses = await self._impact.losses(request.target)
            kept = await self._kept.planned(request, snapshot, losses)
        except CountersignError as error:
            self._count_again[request.meta.name] = now + _LOOK_EVERY
            _log.warning(
                "counting what the deletion of %s would destroy failed: %s",
                request.target.name,
                error,
            )
            return {}
        return {"impact": dict(impact), **write_losses(losses), **write_retention(kept)}

    async def _look(
        self, request: ChangeRequest, state: Standing, snapshot: Snapshot, now: datetime
    ) -> Seen:
        """Find out whether the change was executed.

        Watches show namespaces; other targets are read now and then.
        """
        written = self._written.get(request.change.new)
        if (
            written is not None
            and request.meta.created is not None
            and written >= request.meta.created
        ):
            return Seen(done=True)
        if not self._is_worth_a_look(request, state, snapshot, now):
            return Seen()
        self._looked[request.meta.name] = (now, True)
        try:
            live = await self._live.target(request.target, timeout=_LIVE_TIMEOUT)
        except UnableError as error:
            self._looked[request.meta.name] = (now, False)
            _log.warning("the target of %s: %s", request.meta.name, error)
            return Seen()
        return seen_in(live, request)

    def _is_worth_a_look(
        self, request: ChangeRequest, state: Standing, snapshot: Snapshot, now: datetime
    ) -> bool:
        if request.operation == "DELETE" and request.target.kind == NAMESPACES:
            namespace = snapshot.namespaces.get(request.target.name)
            return (
                namespace is None
                or namespace.meta.deleting
                or (namespace.meta.uid, namespace.digest)
                != (request.target.uid, request.change.old)
            )
        last, readable = self._looked.get(
            request.meta.name, (datetime.min.replace(tzinfo=now.tzinfo), True)
        )
        return now - last >= (
            _LOOK_EVERY_APPROVED if state.tally.quorum_at is not None and readable else _LOOK_EVERY
        )

    async def _clean(
        self, request: ChangeRequest, snapshot: Snapshot, now: datetime
    ) -> datetime | None:
        """Delete the request last, so that an interrupted cleanup resumes.

        Delete approvals before rejections: without its rejection, a fully signed request would
        count again.
        """
        approvals = snapshot.approvals.get(request.meta.name, ())
        until = cleanup_time(request, approvals, self._cleanup)
        if now < until:
            return until
        if keeps_registration_closed(request, snapshot):
            return None
        self._looked.pop(request.meta.name, None)
        self._count_again.pop(request.meta.name, None)
        for approval in sorted(approvals, key=lambda each: each.verdict is ReviewerVerdict.REJECT):
            await self._delete("approvals", approval.meta.name, approval.meta.uid)
        await self._delete("changerequests", request.meta.name, request.meta.uid)
        _log.info(
            "deleted the change request %s, which had ended, and its %d approvals",
            request.meta.name,
            len(approvals),
        )
        return None

    async def _delete(self, plural: str, name: str, uid: str) -> None:
        try:
            await self._api.delete(f"{API_ROOT}/{plural}/{name}", uid=uid)
        except NotFoundError:
            return


def _state_depends_on(request: ChangeRequest, snapshot: Snapshot) -> tuple[object, ...]:
    """Everything that the state of a request depends on, apart from the settings and the time."""
    namespace = request.target.namespace or request.target.name
    return request, snapshot.approvals.get(request.meta.name), snapshot.namespaces.get(namespace)


def keeps_registration_closed(request: ChangeRequest, snapshot: Snapshot) -> bool:
    """Whether this request proves that registration was closed, for as long as `default` does not
    say so itself. Registration never opens again.
    """
    default = snapshot.default
    if default is not None and default.registration is Registration.CLOSED:
        return False
    first = min(
        (name for name, each in snapshot.requests.items() if was_approved(each, snapshot)),
        default="",
    )
    return request.meta.name == first


def cleanup_time(
    request: ChangeRequest, approvals: Iterable[Approval], cleanup: Cleanup
) -> datetime:
    """When the request may be deleted: `keep_ended` after its expiry, and after the pause that
    follows a rejection.
    """
    ends = [request.expires_at]
    ends += [
        a.meta.created + cleanup.cool_off
        for a in approvals
        if a.verdict is ReviewerVerdict.REJECT and a.meta.created is not None
    ]
    return max(ends) + cleanup.keep_ended
