"""Proves that suspensions are in force, reports them, and removes those that have ended.

`Protection` writes the policy (policies/suspension.py). A dry run shows whether the API server has
loaded it. The condition `Suspended` records what was reported, so a restart repeats nothing.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final

from countersign.api import sentences
from countersign.api.names import API_ROOT, GROUP, VERSION
from countersign.api.outcomes import Outcome
from countersign.api.status import read_condition, read_conditions, read_progress
from countersign.api.status_types import StatusCondition
from countersign.api.suspension import (
    CONDITION,
    POLICY,
    REQUEST_CONDITION,
    describe,
)
from countersign.api.types import AgentIdentity, Meta, Suspension, Target
from countersign.decision.snapshot import Snapshot
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import ApiError, Clock, NotFoundError
from countersign.kube.times import render_time
from countersign.kube.words import listed
from countersign.operator.events import ApiNotices
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition, News, Notice, Report, record
from countersign.operator.status import StatusBoard
from countersign.operator.webhook_probe import Rehearsing
from countersign.presentation.markup import harmless

POLL: Final = timedelta(seconds=0.2)
PATIENCE: Final = 10.0
"""Seconds for which the API server may need to load the policy. After them, it is a fault."""

_IDENTITIES: Final = "agentidentities"
_OPEN: Final = (None, Outcome.PENDING, Outcome.APPROVED)
_NAMED: Final = 10


class Suspensions:
    """`notify` sends news about a topic to all addresses."""

    def __init__(
        self,
        api: Rehearsing,
        clock: Clock,
        *,
        statuses: StatusBoard,
        log: DecisionLog,
        notices: ApiNotices,
        meter: OperatorMetrics,
        notify: Callable[[str, News], object],
    ) -> None:
        self._api = api
        self._clock = clock
        self._statuses = statuses
        self._records = log
        self._notices = notices
        self._meter = meter
        self._notify = notify
        self._waiting: dict[tuple[str, str], float] = {}
        """Since when an identity's suspension should have begun or ended (monotonic seconds)."""
        self._announced: dict[tuple[str, str], list[str]] = {}
        """The agents in the latest notification, by the suspension's ID and what happened."""
        self._latest: dict[str, tuple[str, str]] = {}
        """Each agent's latest announcement, since a concurrent write can drop its condition."""
        self._seen: set[str] | None = None
        """The agents that this process has seen suspended."""

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Raises ApiError."""
        concerned = self._concerned(snapshot)
        # First, since nothing would remember these requests once a suspension is removed.
        await self._mark_requests(snapshot, {each.meta.name: each for each in concerned})
        in_force: dict[str, bool] = {}
        waited, self._waiting = self._waiting, {}
        for identity in concerned:
            suspension = identity.suspension or identity.ended_suspension
            is_loaded = suspension is not None and await self._is_loaded(identity, suspension)
            if identity.suspension:
                in_force[identity.meta.name] = is_loaded
            if suspension is None or is_loaded == bool(identity.suspension):
                await self._settle(identity, snapshot.cluster.name)
                continue
            key = (identity.meta.uid, suspension.id)
            self._waiting[key] = waited.get(key, self._clock.monotonic())
            if identity.suspension and self._is_late(self._waiting[key]):
                await self._report(identity, _not_in_force(suspension), snapshot.cluster.name)
        self._meter.suspended(in_force)
        if not concerned:
            self._announced.clear()
            self._latest.clear()
        is_soon = not all(map(self._is_late, self._waiting.values()))
        return self._clock.now() + POLL if is_soon else None

    def _concerned(self, snapshot: Snapshot) -> list[AgentIdentity]:
        """The identities with a suspension, or with its condition.

        Reading a condition is slow, so only the first round reads those of all identities.
        """
        found = [
            each
            for name, each in snapshot.identities.items()
            if each.suspension
            or each.ended_suspension
            or ((self._seen is None or name in self._seen) and self._condition(each.meta).status)
        ]
        self._seen = {*(self._seen or ()), *(each.meta.name for each in found)}
        self._seen &= snapshot.identities.keys()
        return sorted(found, key=lambda each: each.meta.name)

    def _is_late(self, since: float) -> bool:
        return self._clock.monotonic() - since >= PATIENCE

    def _condition(self, meta: Meta) -> StatusCondition:
        return read_condition(self._statuses.current(_IDENTITIES, meta.name, meta.uid), CONDITION)

    async def _is_loaded(self, identity: AgentIdentity, suspension: Suspension) -> bool:
        """Whether the API server enforces this suspension. Raises ApiError."""
        name = identity.meta.name
        try:
            await self._api.dry_patch(f"{API_ROOT}/{_IDENTITIES}/{name}/status")
        except NotFoundError:
            return False
        except ApiError as error:
            if not (proofs := sentences.parse_suspension_proofs(str(error))):
                raise
            return proofs.get(name) == suspension.id
        return False

    async def _settle(self, identity: AgentIdentity, cluster: str) -> None:
        """Report an identity for which the API server does what it should."""
        if identity.suspension is not None:
            await self._report(identity, _in_force(identity.suspension), cluster)
            return
        ended, was_reported = identity.ended_suspension, bool(self._condition(identity.meta).status)
        # Without a suspension, the condition is left from before a rollback.
        fields = {"enforcedSuspension": None, **({"suspension": None} if ended else {})}
        report = Report(_IDENTITIES, identity.meta, (), fields, removed=(CONDITION,))
        if await self._statuses.report(report) and ended:
            if not was_reported:
                self._record(identity, ended, "NotInForce")
            sentence = f"The agent was resumed, and can write again. It had been suspended {describe(ended)}."
            await self._announce(identity, ended, "Resumed", sentence, cluster)

    async def _report(self, identity: AgentIdentity, condition: Condition, cluster: str) -> None:
        assert identity.suspension is not None
        is_new = self._condition(identity.meta).message != condition.message
        enforced = identity.suspension.id if condition.holds else None
        report = Report(_IDENTITIES, identity.meta, (condition,), {"enforcedSuspension": enforced})
        if await self._statuses.report(report) and is_new:
            await self._announce(
                identity, identity.suspension, condition.reason, condition.message, cluster
            )

    async def _announce(
        self,
        identity: AgentIdentity,
        suspension: Suspension,
        state: str,
        sentence: str,
        cluster: str,
    ) -> None:
        """Write a record and an Event. Agents that one command named share a notification."""
        meta = identity.meta
        if self._latest.get(meta.name) == (suspension.id, state):
            return
        self._latest[meta.name] = (suspension.id, state)
        self._record(identity, suspension, state)
        names = self._announced.setdefault((suspension.id, state), [])
        if meta.name not in names:
            names.append(meta.name)
        self._notify(f"suspension {suspension.id} {state}", _news(state, names, sentence, cluster))
        about = Target(GROUP, VERSION, _IDENTITIES, meta.name, uid=meta.uid)
        await self._notices.tell(
            Notice("AgentIdentity", about, state, sentence, warning=state != "Resumed")
        )

    def _record(self, identity: AgentIdentity, suspension: Suspension, state: str) -> None:
        written = {
            "state": state,
            "agent": identity.meta.name,
            "id": suspension.id,
            "by": suspension.by,
            "since": render_time(suspension.since),
            "reason": suspension.reason,
        }
        record(self._records, self._clock, suspension=written)

    async def _mark_requests(
        self, snapshot: Snapshot, concerned: Mapping[str, AgentIdentity]
    ) -> None:
        """Keep the condition for reviewers on the open change requests of suspended agents."""
        for request in tuple(snapshot.requests.values()) if concerned else ():
            agents = [concerned[name] for name in request.requester.agents if name in concerned]
            if not agents:
                continue
            meta = request.meta
            status = self._statuses.current("changerequests", meta.name, meta.uid)
            is_marked = REQUEST_CONDITION in read_conditions(status)
            wanted = _for_reviewers(agents) if read_progress(status).outcome in _OPEN else ()
            if wanted or is_marked:
                removed = () if wanted else (REQUEST_CONDITION,)
                await self._statuses.report(Report("changerequests", meta, wanted, removed=removed))


def _in_force(suspension: Suspension) -> Condition:
    message = sentences.render_enforced_suspension(describe(suspension))
    return Condition(CONDITION, holds=True, reason="Suspended", message=message)


def _not_in_force(suspension: Suspension) -> Condition:
    message = (
        f"Suspended {describe(suspension)}, but it can still write: the API server does not enforce the policy {POLICY}. "
        "Read the operator's log, and delete the agent's role bindings."
    )
    return Condition(CONDITION, holds=False, reason="NotInForce", message=message)


def _for_reviewers(agents: Collection[AgentIdentity]) -> tuple[Condition, ...]:
    for agent in agents:
        if agent.suspension is not None:
            message = (
                f"The agent {agent.meta.name} was suspended {describe(agent.suspension)}. "
                "It cannot use an approval until it is resumed."
            )
            return (Condition(REQUEST_CONDITION, holds=True, reason="Suspended", message=message),)
    return ()


def _news(state: str, names: Sequence[str], sentence: str, cluster: str) -> News:
    what = {"Suspended": "suspended", "Resumed": "resumed", "NotInForce": "NOT YET STOPPED"}[state]
    agents = f"Agent{'s' if len(names) > 1 else ''} {listed(names, _NAMED)}"
    return News(
        f"{harmless(agents)} {what} on {harmless(cluster)}",
        harmless(sentence),
        waits=state == "NotInForce",
    )
