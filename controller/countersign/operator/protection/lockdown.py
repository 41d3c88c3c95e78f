"""After a guard was restored: reports it everywhere, and locks agents down if the team chose that.

Reports go to the log, the operator's own chained records (stdout), a metric, and an Event on the
guard.
"""

import asyncio
import logging
from collections.abc import Callable
from dataclasses import asdict, replace
from typing import Final

from countersign.api.names import DEFAULT_ENVIRONMENT, GROUP, VERSION
from countersign.api.types import Lockdown, ProtectedEnvironment, Target
from countersign.decision.emergency import unlifted
from countersign.decision.snapshot import Snapshot
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import Api, ApiError, Clock
from countersign.kube.document import text
from countersign.operator.events import ApiNotices
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.protection.diff import Repair
from countersign.operator.reports import Condition, Notice, record

_STATUS: Final = f"/apis/{GROUP}/{VERSION}/protectedenvironments/{DEFAULT_ENVIRONMENT}/status"
_TAKEN_OUT: Final = "the lockdown %s is NOT IN FORCE: a mutating policy or webhook of somebody takes it out of the status of the environment default; remove that"

_log = logging.getLogger(__name__)


class Tampering:
    """`number` creates the number of a new incident."""

    def __init__(
        self,
        api: Api,
        clock: Clock,
        *,
        log: DecisionLog,
        notices: ApiNotices,
        meter: OperatorMetrics,
        number: Callable[[], str],
        lockdown: bool,
    ) -> None:
        self._api = api
        self._clock = clock
        self._records = log
        self._notices = notices
        self._meter = meter
        self._number = number
        self._locks = lockdown
        self._locking: Lockdown | None = None
        self._tasks: set[asyncio.Task[None]] = set()

    def repaired(self, repair: Repair) -> None:
        """Take a repair; what needs the API server is done by itself afterwards."""
        self._meter.repaired(repair.name, repair.what.value)
        # In a lockdown, whatever else happens belongs to its incident: people lift that one alone.
        incident = self._locking.incident if self._locking else self._number()
        if self._locks and self._locking is None:
            self._locking = Lockdown(
                incident,
                self._clock.now().replace(microsecond=0),
                repair.guard,
                repair.sentence[:1000],
            )
        record(self._records, self._clock, incident=incident, repair=asdict(repair))
        task = asyncio.create_task(self._follow(incident, repair))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _follow(self, incident: str, repair: Repair) -> None:
        """Starts the lockdown before anything else."""
        await self._lock(None)
        about = Target(
            group="admissionregistration.k8s.io",
            version="v1",
            resource=repair.collection,
            name=repair.name,
        )
        message = f"{repair.sentence} Incident {incident}."
        await self._notices.tell(Notice(repair.kind, about, "GuardRepaired", message, warning=True))

    # ── the environment `default` ─────────────────────────────────────────────────────────────────

    async def reconcile(self, snapshot: Snapshot) -> None:
        """A lockdown lasts until somebody lifts it, even if the object with its status was
        deleted.
        """
        default = snapshot.default
        current = unlifted(default) if default is not None else None
        self._locking = current or self._locking
        if self._locking is not None and default is not None:
            if _is_lifted_by_creation(default, self._locking):
                self._locking = replace(self._locking, incident=self._number())
            if default.lockdown_lifted == self._locking.incident:
                _log.warning("the lockdown %s is lifted", self._locking.incident)
                record(self._records, self._clock, lockdownLifted=self._locking.incident)
                self._locking = None
            elif current is None:
                await self._lock(default)
        self._meter.locked(self._locking is not None)

    async def _lock(self, default: ProtectedEnvironment | None) -> None:
        lockdown = self._locking
        if lockdown is None:
            return
        written = {**asdict(lockdown), "since": lockdown.since.strftime("%Y-%m-%dT%H:%M:%SZ")}
        uid = {"metadata": {"uid": default.meta.uid}} if default is not None else {}
        try:
            answer = await self._api.patch(_STATUS, {**uid, "status": {"lockdown": written}})
        except ApiError as error:
            _log.error("the lockdown %s is not in force yet: %s", lockdown.incident, error)
            return
        if text(answer, "status", "lockdown", "incident") != lockdown.incident:
            _log.error(_TAKEN_OUT, lockdown.incident)
            record(self._records, self._clock, lockdownTakenOut=written)
            return
        _log.error(
            "LOCKED DOWN: no guarded change of an agent passes until people lift incident %s",
            lockdown.incident,
        )
        record(self._records, self._clock, lockdown=written)


def _is_lifted_by_creation(default: ProtectedEnvironment, lockdown: Lockdown) -> bool:
    """Whether somebody deleted `default` and created it again with the incident's number.

    Nobody had to sign for that, so it lifts nothing.
    """
    created = default.meta.created
    is_anew = default.lockdown is None and created is not None and created >= lockdown.since
    return is_anew and default.lockdown_lifted == lockdown.incident


def lockdown_condition(default: ProtectedEnvironment) -> Condition:
    lockdown = unlifted(default)
    if lockdown is None:
        return Condition(
            "LockedDown",
            holds=False,
            reason="NotLocked",
            message="There is no lockdown: agents can make approved changes.",
        )
    message = (
        f"{lockdown.what} All protected changes by agents are denied, even approved ones. "
        f"Investigate, then end the lockdown by setting spec.lockdownLifted: {lockdown.incident}, which requires approval."
    )
    return Condition("LockedDown", holds=True, reason="Tampered", message=message)
