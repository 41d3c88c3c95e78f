"""Reports break-glass: when it is announced, when it begins, while it lasts, and when it ends."""

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Final

from countersign.api.names import DEFAULT_ENVIRONMENT, GROUP
from countersign.api.types import BreakGlass, ProtectedEnvironment
from countersign.decision.emergency import (
    BREAK_GLASS_DURATION,
    describe_break_glass,
    is_break_glass_active,
)
from countersign.decision.snapshot import Snapshot
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import Clock
from countersign.kube.times import format_time, render_time
from countersign.operator.events import ApiEventRecorder
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import (
    Condition,
    Notification,
    append_log_record,
    build_environment_event,
)
from countersign.presentation.markup import escape_markup

_TITLES: Final[Mapping[str, str]] = {
    "GlassAnnounced": "Break-glass announced: people will soon need no approval",
    "GlassBroken": "Break-glass is active: people need no approval",
    "GlassWhole": "Break-glass has ended",
}
_CANCEL_COMMAND: Final = f"""kubectl patch protectedenvironments.{GROUP} {DEFAULT_ENVIRONMENT} --type=merge -p '{{"spec":{{"glass":null}}}}'"""


class BreakGlassReconciler:
    """Reports changes of the break-glass state between reconcile passes.

    After a restart, it reports the current state again.
    """

    def __init__(
        self,
        clock: Clock,
        log: DecisionLog,
        event_recorder: ApiEventRecorder,
        metrics: OperatorMetrics,
        notify_all: Callable[[Notification], object],
    ) -> None:
        """`notify_all` sends a notification to all addresses.

        All of them get it, since people have only minutes to object to break-glass.
        """
        self._clock = clock
        self._records = log
        self._event_recorder = event_recorder
        self._metrics = metrics
        self._notify_all = notify_all
        # What the previous pass saw: `spec.glass` of the environment `default`, and its state.
        self._previous_glass: BreakGlass | None = None
        self._was_broken = False

    async def reconcile(self, snapshot: Snapshot) -> None:
        default, now = snapshot.default_environment, self._clock.now()
        glass = default.glass if default is not None else None
        is_broken = is_break_glass_active(snapshot, now)
        self._metrics.set_break_glass(is_broken)
        is_ahead = glass is not None and now < glass.since
        if default is not None and is_ahead and glass != self._previous_glass:
            await self._report(snapshot, default, "GlassAnnounced")
        if default is not None and is_broken and not self._was_broken:
            await self._report(snapshot, default, "GlassBroken")
        if default is not None and self._was_broken and not is_broken:
            await self._report(snapshot, default, "GlassWhole")
        self._previous_glass = glass
        self._was_broken = is_broken

    async def _report(self, snapshot: Snapshot, default: ProtectedEnvironment, reason: str) -> None:
        """Write a decision log record, send a notification, and record an Event."""
        # Only an announcement ends with the command that cancels break-glass.
        how_to_cancel = [_CANCEL_COMMAND] if reason == "GlassAnnounced" else []
        # The log record has no fields for the start and the end of break-glass. Programs may parse
        # them from its sentence, so that uses RFC 3339 (`render_time`).
        logged = " ".join([_describe(reason, default.glass, render_time), *how_to_cancel])
        append_log_record(self._records, self._clock, glass={"state": reason, "what": logged})
        message = _describe(reason, default.glass, format_time)
        self._notify_all(
            Notification(
                f"{_TITLES[reason]} on {escape_markup(snapshot.cluster.name)}",
                "\n".join([escape_markup(message), *how_to_cancel]),
                tone="success" if reason == "GlassWhole" else "warning",
            )
        )
        sentence = " ".join([message, *how_to_cancel])
        await self._event_recorder.record_event(
            build_environment_event(DEFAULT_ENVIRONMENT, default.meta.uid, reason, sentence)
        )


def _describe(reason: str, glass: BreakGlass | None, write_time: Callable[[datetime], str]) -> str:
    if glass is None or reason == "GlassWhole":
        return "Break-glass has ended. Protected changes require approval again."
    sentence = f"{describe_break_glass(glass, write_time)}."
    if reason == "GlassAnnounced":
        return f"{sentence} To cancel it, run this before it begins:"
    return sentence


def build_break_glass_condition(
    default_environment: ProtectedEnvironment, now: datetime
) -> Condition:
    glass = default_environment.glass
    if glass is not None and now < glass.since:
        return Condition(
            "GlassBroken",
            holds=False,
            reason="Announced",
            message=f"{describe_break_glass(glass)}.",
        )
    if glass is not None and now < glass.since + BREAK_GLASS_DURATION:
        return Condition(
            "GlassBroken", holds=True, reason="Broken", message=f"{describe_break_glass(glass)}."
        )
    return Condition(
        "GlassBroken", holds=False, reason="Whole", message="Break-glass is not active."
    )
