"""Verifies that agents' suspensions are in force, reports them, and removes those that have ended.

`ProtectionReconciler` writes the admission policy (policies/suspension.py). A dry run shows whether
the API server has loaded it. The condition `Suspended` records what was reported, so a restart
repeats nothing.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Final

from countersign.api import sentences
from countersign.api.names import API_ROOT, GROUP, VERSION
from countersign.api.outcomes import Outcome
from countersign.api.protected_kinds import IDENTITIES
from countersign.api.status import read_change_request_progress, read_condition, read_conditions
from countersign.api.status_types import StatusCondition
from countersign.api.suspension import (
    CONDITION,
    POLICY,
    REQUEST_CONDITION,
    describe_suspension,
    find_resumed_suspension_id,
    is_suspension_enforced,
)
from countersign.api.types import AgentIdentity, ChangeRequest, Meta, Suspension, Target
from countersign.decision.snapshot import Snapshot
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import ApiError, Clock, NotFoundError
from countersign.kube.times import render_time
from countersign.kube.words import format_truncated_list
from countersign.operator.events import ApiEventRecorder
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import (
    Condition,
    KubernetesEvent,
    Notification,
    StatusReport,
    append_log_record,
)
from countersign.operator.status import StatusWriter
from countersign.operator.webhook_probe import DryRunApi
from countersign.presentation.markup import escape_markup

POLL: Final = timedelta(seconds=0.2)
POLICY_LOAD_TIMEOUT: Final = 10.0
"""Seconds that the API server may take to load the policy.

After that, the suspension is reported as not in force.
"""

_IDENTITIES: Final = "agentidentities"
_OPEN_OUTCOMES: Final = (None, Outcome.PENDING, Outcome.APPROVED)
_MAX_LISTED_NAMES: Final = 10


class SuspensionReconciler:
    """Reconciles the suspensions of AgentIdentities.

    `notify` sends a notification about a topic to all addresses.
    """

    def __init__(
        self,
        api: DryRunApi,
        clock: Clock,
        *,
        statuses: StatusWriter,
        log: DecisionLog,
        event_recorder: ApiEventRecorder,
        metrics: OperatorMetrics,
        notify: Callable[[str, Notification], object],
    ) -> None:
        self._api = api
        self._clock = clock
        self._statuses = statuses
        self._records = log
        self._event_recorder = event_recorder
        self._metrics = metrics
        self._notify = notify
        self._waiting: dict[tuple[str, str], float] = {}
        """Since when an identity's suspension should have begun or ended (monotonic seconds)."""
        self._announced: dict[tuple[str, str], list[str]] = {}
        """The agents in the latest notification, by the suspension's ID and what happened."""
        self._latest: dict[str, tuple[str, str]] = {}
        """Each agent's latest announcement, since a concurrent write can drop its condition."""
        self._seen: set[str] | None = None
        """The agents that this process has seen with a suspension."""

    async def reconcile(self, snapshot: Snapshot) -> datetime | None:
        """Checks and reports each suspension.

        Returns when to check again while one is still loading. Raises ApiError.
        """
        concerned = self._find_identities_with_suspension(snapshot)
        # Update the change requests' conditions first: once an agent's suspension is removed, the
        # operator would no longer find the change requests that mention it.
        await self._mark_requests_of_suspended_agents(
            snapshot, {each.meta.name: each for each in concerned}
        )
        in_force: dict[str, bool] = {}
        waited, self._waiting = self._waiting, {}
        for identity in concerned:
            suspension = identity.suspension or identity.ended_suspension
            is_loaded = suspension is not None and await self._is_suspension_enforced(
                identity, suspension
            )
            if identity.suspension:
                in_force[identity.meta.name] = is_loaded
            # Report once the API server enforces a current suspension, or no longer an ended one.
            if suspension is None or is_loaded == bool(identity.suspension):
                await self._report_suspension_started_or_ended(identity, snapshot.cluster.name)
                continue
            key = (identity.meta.uid, suspension.id)
            self._waiting[key] = waited.get(key, self._clock.monotonic())
            if identity.suspension and self._has_policy_load_timed_out(self._waiting[key]):
                await self._write_suspended_condition(
                    identity,
                    _build_suspension_unenforced_condition(suspension),
                    snapshot.cluster.name,
                )
        self._metrics.set_suspended_agents(in_force)
        if not concerned:
            self._announced.clear()
            self._latest.clear()
        is_soon = not all(map(self._has_policy_load_timed_out, self._waiting.values()))
        return self._clock.now() + POLL if is_soon else None

    def _find_identities_with_suspension(self, snapshot: Snapshot) -> list[AgentIdentity]:
        """The AgentIdentities that have a suspension, or the condition `Suspended`.

        Reading a condition is slow, so only the first pass reads those of all identities.
        """
        found = [
            each
            for name, each in snapshot.identities.items()
            if each.suspension
            or each.ended_suspension
            or (
                (self._seen is None or name in self._seen)
                and self._get_suspended_condition(each.meta).status
            )
        ]
        self._seen = {*(self._seen or ()), *(each.meta.name for each in found)}
        self._seen &= snapshot.identities.keys()
        return sorted(found, key=lambda each: each.meta.name)

    def _has_policy_load_timed_out(self, since: float) -> bool:
        return self._clock.monotonic() - since >= POLICY_LOAD_TIMEOUT

    def _get_suspended_condition(self, meta: Meta) -> StatusCondition:
        return read_condition(
            self._statuses.get_cached_status(_IDENTITIES, meta.name, meta.uid), CONDITION
        )

    async def _is_suspension_enforced(
        self, identity: AgentIdentity, suspension: Suspension
    ) -> bool:
        """Whether the API server enforces this suspension. Raises ApiError.

        Once loaded, the suspension policy denies a dry run on the AgentIdentity's status, and names
        the suspension's ID in its message. So that denial means yes, and a success means no.
        """
        name = identity.meta.name
        try:
            await self._api.collect_dry_run_warnings(f"{API_ROOT}/{_IDENTITIES}/{name}/status")
        except NotFoundError:
            return False
        except ApiError as error:
            if not (proofs := sentences.parse_suspension_ids_from_denials(str(error))):
                raise
            return proofs.get(name) == suspension.id
        return False

    async def _report_suspension_started_or_ended(
        self, identity: AgentIdentity, cluster_name: str
    ) -> None:
        """Reports that an AgentIdentity's suspension has started or ended.

        Call it once the API server enforces the suspension, or has stopped enforcing one that
        ended.
        """
        if identity.suspension is not None:
            await self._write_suspended_condition(
                identity, _build_suspended_condition(identity.suspension), cluster_name
            )
            return
        ended, was_reported = (
            identity.ended_suspension,
            bool(self._get_suspended_condition(identity.meta).status),
        )
        # If the agent has no ended suspension either, only its Suspended condition is left.
        fields = {"enforcedSuspension": None, **({"suspension": None} if ended else {})}
        report = StatusReport(_IDENTITIES, identity.meta, (), fields, removed=(CONDITION,))
        if await self._statuses.write_status(report) and ended:
            if not was_reported:
                self._log_suspension(identity, ended, "NotInForce")
            sentence = f"The agent was resumed, and can write again. It had been suspended {describe_suspension(ended)}."
            await self._announce_suspension_state(
                identity, ended, "Resumed", sentence, cluster_name
            )

    async def _write_suspended_condition(
        self, identity: AgentIdentity, condition: Condition, cluster_name: str
    ) -> None:
        assert identity.suspension is not None
        meta = identity.meta
        status = self._statuses.get_cached_status(_IDENTITIES, meta.name, meta.uid)
        if condition.holds:
            is_new = not is_suspension_enforced(status, identity.suspension)
        else:  # Only the message says which suspension is not in force.
            is_new = read_condition(status, CONDITION).message != condition.message
        enforced = identity.suspension.id if condition.holds else None
        report = StatusReport(_IDENTITIES, meta, (condition,), {"enforcedSuspension": enforced})
        if await self._statuses.write_status(report) and is_new:
            await self._announce_suspension_state(
                identity, identity.suspension, condition.reason, condition.message, cluster_name
            )

    async def _announce_suspension_state(
        self,
        identity: AgentIdentity,
        suspension: Suspension,
        state: str,
        message: str,
        cluster: str,
    ) -> None:
        """Writes a decision log record, an Event and a notification.

        Agents that were suspended by one command share a notification.
        """
        meta = identity.meta
        if self._latest.get(meta.name) == (suspension.id, state):
            return
        self._latest[meta.name] = (suspension.id, state)
        self._log_suspension(identity, suspension, state)
        names = self._announced.setdefault((suspension.id, state), [])
        if meta.name not in names:
            names.append(meta.name)
        self._notify(
            f"suspension {suspension.id} {state}",
            _build_suspension_notification(state, names, message, cluster),
        )
        about = Target(GROUP, VERSION, _IDENTITIES, meta.name, uid=meta.uid)
        await self._event_recorder.record_event(
            KubernetesEvent("AgentIdentity", about, state, message, warning=state != "Resumed")
        )

    def _log_suspension(self, identity: AgentIdentity, suspension: Suspension, state: str) -> None:
        written = {
            "state": state,
            "agent": identity.meta.name,
            "id": suspension.id,
            "by": suspension.by,
            "since": render_time(suspension.since),
            "reason": suspension.reason,
        }
        append_log_record(self._records, self._clock, suspension=written)

    async def _mark_requests_of_suspended_agents(
        self, snapshot: Snapshot, identities: Mapping[str, AgentIdentity]
    ) -> None:
        """Sets a condition on open change requests, so that reviewers see an agent's suspension.

        The requests of a suspended agent get it, and so do those that would resume one. The
        condition is removed once the suspension or the request has ended.
        """
        for request in tuple(snapshot.requests.values()) if identities else ():
            names = request.requester.agents
            if request.target.kind == IDENTITIES:
                names = (request.target.name,)
            agents = [identities[name] for name in names if name in identities]
            if not agents:
                continue
            meta = request.meta
            status = self._statuses.get_cached_status("changerequests", meta.name, meta.uid)
            is_marked = REQUEST_CONDITION in read_conditions(status)
            wanted = (
                _build_change_request_conditions(request, agents)
                if read_change_request_progress(status).outcome in _OPEN_OUTCOMES
                else ()
            )
            if wanted or is_marked:
                removed = () if wanted else (REQUEST_CONDITION,)
                await self._statuses.write_status(
                    StatusReport("changerequests", meta, wanted, removed=removed)
                )


def _build_suspended_condition(suspension: Suspension) -> Condition:
    message = f"Suspended {describe_suspension(suspension)}. The API server denies its writes."
    return Condition(CONDITION, holds=True, reason="Suspended", message=message)


def _build_suspension_unenforced_condition(suspension: Suspension) -> Condition:
    message = (
        f"Suspended {describe_suspension(suspension)}, but it can still write: the API server does not enforce the policy {POLICY}. "
        "Read the operator's log, and delete the agent's role bindings."
    )
    return Condition(CONDITION, holds=False, reason="NotInForce", message=message)


def _build_change_request_conditions(
    request: ChangeRequest, agents: Collection[AgentIdentity]
) -> tuple[Condition, ...]:
    for agent in agents:
        if agent.suspension is None:
            continue
        name = agent.meta.name
        message = f"The agent {name} was suspended {describe_suspension(agent.suspension)}."
        if name in request.requester.agents:
            message += " It cannot use an approval until it is resumed."
        elif find_resumed_suspension_id(request.change.lines) != agent.suspension.id:
            continue  # The request changes the AgentIdentity, but does not end this suspension.
        return (Condition(REQUEST_CONDITION, holds=True, reason="Suspended", message=message),)
    return ()


def _build_suspension_notification(
    state: str, names: Sequence[str], message: str, cluster: str
) -> Notification:
    what = {"Suspended": "suspended", "Resumed": "resumed", "NotInForce": "NOT YET STOPPED"}[state]
    agents = (
        f"Agent{'s' if len(names) > 1 else ''} {format_truncated_list(names, _MAX_LISTED_NAMES)}"
    )
    return Notification(
        f"{escape_markup(agents)} {what} on {escape_markup(cluster)}",
        escape_markup(message),
        needs_action=state == "NotInForce",
        tone="success" if state == "Resumed" else "warning",
    )
