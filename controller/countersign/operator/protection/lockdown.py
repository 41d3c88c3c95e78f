"""Reports tampering after an admission object was restored.

It also starts a lockdown of agents, if that is enabled.

Reports go to the log, the operator's hash-chained records (stdout), a metric, and an Event on the
restored object.
"""

import asyncio
import logging
from collections.abc import Callable
from dataclasses import asdict, replace
from typing import Final

from countersign.api.names import DEFAULT_ENVIRONMENT, GROUP, VERSION
from countersign.api.status import read_latest_lockdown_id
from countersign.api.types import Lockdown, ProtectedEnvironment, Target
from countersign.decision.emergency import get_lockdown_unless_lifted
from countersign.decision.snapshot import Snapshot
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import Api, ApiError, Clock
from countersign.kube.document import get_mapping
from countersign.operator.events import ApiEventRecorder
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.protection.diff import Repair
from countersign.operator.reports import Condition, KubernetesEvent, append_log_record

_DEFAULT_STATUS_PATH: Final = (
    f"/apis/{GROUP}/{VERSION}/protectedenvironments/{DEFAULT_ENVIRONMENT}/status"
)
_LOCKDOWN_REMOVED_MESSAGE: Final = "the lockdown %s is NOT IN FORCE: a mutating policy or webhook of somebody takes it out of the status of the environment default; remove that"

_log = logging.getLogger(__name__)


class LockdownReconciler:
    """Reports tampering and maintains the lockdown.

    `new_incident_id` generates an incident's ID.
    """

    def __init__(
        self,
        api: Api,
        clock: Clock,
        *,
        log: DecisionLog,
        event_recorder: ApiEventRecorder,
        metrics: OperatorMetrics,
        new_incident_id: Callable[[], str],
        lockdown: bool,
    ) -> None:
        self._api = api
        self._clock = clock
        self._records = log
        self._event_recorder = event_recorder
        self._metrics = metrics
        self._new_incident_id = new_incident_id
        self._lockdown_enabled = lockdown
        self._active_lockdown: Lockdown | None = None
        self._tasks: set[asyncio.Task[None]] = set()

    def report_tampering_repair(self, repair: Repair) -> None:
        """Record a repair. The calls to the API server are made afterwards in a background task."""
        self._metrics.count_tampering_repair(repair.name, repair.what.value)
        # Further tampering during a lockdown does not start a second lockdown, so people only have
        # to lift one.
        incident = (
            self._active_lockdown.incident if self._active_lockdown else self._new_incident_id()
        )
        if self._lockdown_enabled and self._active_lockdown is None:
            self._active_lockdown = Lockdown(
                incident,
                self._clock.now().replace(microsecond=0),
                repair.kind_and_name,
                repair.event_message[:1000],
            )
        append_log_record(self._records, self._clock, incident=incident, repair=asdict(repair))
        task = asyncio.create_task(self._lock_down_and_emit_event(incident, repair))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _lock_down_and_emit_event(self, tampering_id: str, repair: Repair) -> None:
        """Start the lockdown first, if it is enabled, and then emit the Event."""
        await self._write_lockdown_status(None)
        about = Target(
            group="admissionregistration.k8s.io",
            version="v1",
            resource=repair.collection,
            name=repair.name,
        )
        message = f"{repair.event_message} Incident {tampering_id}."
        await self._event_recorder.record_event(
            KubernetesEvent(repair.kind, about, "GuardRepaired", message, warning=True)
        )

    # ── The lockdown in the status of the `default` environment

    async def reconcile(self, snapshot: Snapshot) -> None:
        """Keeps a lockdown in the status of the environment `default` until somebody lifts it.

        The lockdown lasts even if that environment was deleted.
        """
        default = snapshot.default_environment
        current = get_lockdown_unless_lifted(default) if default is not None else None
        self._active_lockdown = current or self._active_lockdown
        if self._active_lockdown is not None and default is not None:
            if _was_lockdown_lifted_by_recreation(default, self._active_lockdown):
                # Continue under a new ID, which spec.lockdownLifted does not name.
                self._active_lockdown = replace(
                    self._active_lockdown, incident=self._new_incident_id()
                )
            if default.lockdown_lifted == self._active_lockdown.incident:
                _log.warning("the lockdown %s is lifted", self._active_lockdown.incident)
                append_log_record(
                    self._records, self._clock, lockdownLifted=self._active_lockdown.incident
                )
                self._active_lockdown = None
            elif current is None:
                await self._write_lockdown_status(default)
        self._metrics.set_lockdown(self._active_lockdown is not None)

    async def _write_lockdown_status(
        self, default_environment: ProtectedEnvironment | None
    ) -> None:
        lockdown = self._active_lockdown
        if lockdown is None:
            return
        written = {**asdict(lockdown), "since": lockdown.since.strftime("%Y-%m-%dT%H:%M:%SZ")}
        uid = (
            {"metadata": {"uid": default_environment.meta.uid}}
            if default_environment is not None
            else {}
        )
        try:
            answer = await self._api.patch(
                _DEFAULT_STATUS_PATH, {**uid, "status": {"lockdown": written}}
            )
        except ApiError as error:
            _log.error("the lockdown %s is not in force yet: %s", lockdown.incident, error)
            return
        if read_latest_lockdown_id(get_mapping(answer, "status")) != lockdown.incident:
            _log.error(_LOCKDOWN_REMOVED_MESSAGE, lockdown.incident)
            append_log_record(self._records, self._clock, lockdownTakenOut=written)
            return
        _log.error(
            "LOCKED DOWN: no guarded change of an agent passes until people lift incident %s",
            lockdown.incident,
        )
        append_log_record(self._records, self._clock, lockdown=written)


def _was_lockdown_lifted_by_recreation(
    default_environment: ProtectedEnvironment, lockdown: Lockdown
) -> bool:
    """Returns whether `default` was recreated with the incident's ID in spec.lockdownLifted.

    Deleting and recreating that environment needed no approval, so it must not lift the lockdown.
    """
    created = default_environment.meta.created
    is_anew = (
        default_environment.lockdown is None and created is not None and created >= lockdown.since
    )
    return is_anew and default_environment.lockdown_lifted == lockdown.incident


def build_lockdown_condition(default_environment: ProtectedEnvironment) -> Condition:
    lockdown = get_lockdown_unless_lifted(default_environment)
    if lockdown is None:
        return Condition(
            "LockedDown",
            holds=False,
            reason="NotLocked",
            message="There is no lockdown: agents can make approved changes.",
        )
    message = (
        f"{lockdown.what} All protected changes by agents are denied, even approved ones. "
        f"Investigate, then end the lockdown by setting spec.lockdownLifted: {lockdown.incident}, which requires approval. That field is in the ProtectedEnvironment named default."
    )
    return Condition("LockedDown", holds=True, reason="Tampered", message=message)
