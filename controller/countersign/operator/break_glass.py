"""Reports broken glass: when it is announced, when it begins, while it lasts, and when it ends."""

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Final

from countersign.api.names import DEFAULT_ENVIRONMENT, GROUP
from countersign.api.types import Glass, ProtectedEnvironment
from countersign.decision.emergency import GLASS_LASTS, describe, glass_is_broken
from countersign.decision.snapshot import Snapshot
from countersign.decision_log.record import DecisionLog
from countersign.kube.api import Clock
from countersign.operator.events import ApiNotices
from countersign.operator.metrics import OperatorMetrics
from countersign.operator.reports import Condition, News, environment_notice, record
from countersign.presentation.markup import harmless

_TITLES: Final[Mapping[str, str]] = {
    "GlassAnnounced": "Break-glass announced: people will soon need no approval",
    "GlassBroken": "Break-glass is active: people need no approval",
    "GlassWhole": "Break-glass has ended",
}
_OBJECTING: Final = f"""kubectl patch protectedenvironments.{GROUP} {DEFAULT_ENVIRONMENT} --type=merge -p '{{"spec":{{"glass":null}}}}'"""


class GlassWatch:
    """Compares each round with the previous one. A new process reports what it finds."""

    def __init__(
        self,
        clock: Clock,
        log: DecisionLog,
        notices: ApiNotices,
        meter: OperatorMetrics,
        everybody: Callable[[News], object],
    ) -> None:
        """`everybody` sends a message to all addresses, since people have only minutes to
        object.
        """
        self._clock = clock
        self._records = log
        self._notices = notices
        self._meter = meter
        self._everybody = everybody
        self._announced: Glass | None = None
        self._is_broken = False

    async def reconcile(self, snapshot: Snapshot) -> None:
        default, now = snapshot.default, self._clock.now()
        glass = default.glass if default is not None else None
        is_broken = glass_is_broken(snapshot, now)
        self._meter.glass(is_broken)
        is_ahead = glass is not None and now < glass.since
        if default is not None and glass is not None and is_ahead and glass != self._announced:
            await self._tell(
                snapshot,
                default,
                "GlassAnnounced",
                f"{describe(glass)}. To cancel it, run this before it begins:",
                _OBJECTING,
            )
        if default is not None and glass is not None and is_broken and not self._is_broken:
            await self._tell(snapshot, default, "GlassBroken", f"{describe(glass)}.")
        if default is not None and self._is_broken and not is_broken:
            await self._tell(
                snapshot,
                default,
                "GlassWhole",
                "Break-glass has ended. Protected changes require approval again.",
            )
        self._announced, self._is_broken = glass, is_broken

    async def _tell(
        self,
        snapshot: Snapshot,
        default: ProtectedEnvironment,
        reason: str,
        words: str,
        *command: str,
    ) -> None:
        sentence = " ".join([words, *command])
        record(self._records, self._clock, glass={"state": reason, "what": sentence})
        self._everybody(
            News(
                f"{_TITLES[reason]} on {harmless(snapshot.cluster.name)}",
                "\n".join([harmless(words), *command]),
            )
        )
        await self._notices.tell(
            environment_notice(DEFAULT_ENVIRONMENT, default.meta.uid, reason, sentence)
        )


def glass_condition(default: ProtectedEnvironment, now: datetime) -> Condition:
    glass = default.glass
    if glass is not None and now < glass.since:
        return Condition(
            "GlassBroken", holds=False, reason="Announced", message=f"{describe(glass)}."
        )
    if glass is not None and now < glass.since + GLASS_LASTS:
        return Condition("GlassBroken", holds=True, reason="Broken", message=f"{describe(glass)}.")
    return Condition(
        "GlassBroken", holds=False, reason="Whole", message="Break-glass is not active."
    )
