"""Reports on `retainVolumes: Always`, in conditions and metrics.

The reports say whether each environment's volumes are retained, and how many released disks are
retained and therefore still cost money.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from countersign.api.advance_retention import HOLD_POLICY, RELEASED_VOLUMES, VOLUMES_RETAINED
from countersign.api.names import DEFAULT_ENVIRONMENT
from countersign.api.quantity import parse_quantity_bytes
from countersign.api.retained_volumes import RETAIN, Volume
from countersign.api.status import read_conditions
from countersign.api.types import ProtectedEnvironment, RetainVolumes
from countersign.features.undo.volumes.status import summarize_volume_count_and_size
from countersign.kube.durations import render_duration
from countersign.kube.words import format_truncated_list
from countersign.operator.reports import Condition, StatusReport
from countersign.operator.status import StatusWriter

_MAX_NAMES_LISTED: Final = 3
_PLURAL: Final = "protectedenvironments"


class AdvanceRetentionReporter:
    """Writes the reports. `set_metrics` takes the number of released volumes, and their bytes."""

    def __init__(self, statuses: StatusWriter, set_metrics: Callable[[int, float], None]) -> None:
        self._statuses = statuses
        self._set_metrics = set_metrics

    async def report(
        self,
        environments: Sequence[ProtectedEnvironment],
        volumes: Mapping[str, Volume],
        unretained: Mapping[str, Mapping[str, str]],
        hold_failure: str,
    ) -> None:
        """Sets the metrics, and writes the conditions of each environment.

        `unretained` says, by environment and volume, why a volume is not retained. The reason is ""
        if the operator has yet to try. `hold_failure` says why the hold's trial has failed. Raises ApiError.
        """
        # A volume whose own policy is Retain would stay without us.
        released = [
            each
            for each in volumes.values()
            if each.advance and not each.has_bound_pvc and each.original_policy != RETAIN
        ]
        self._set_metrics(len(released), sum(parse_quantity_bytes(each.size) for each in released))
        for environment in environments:
            name = environment.meta.name
            conditions = []
            if environment.retain_volumes is RetainVolumes.ALWAYS:
                reasons = unretained.get(name, {})
                conditions.append(_build_retained_condition(environment, reasons, hold_failure))
            if released and name == DEFAULT_ENVIRONMENT:
                conditions.append(_build_released_condition(released))
            await self._write_conditions(environment, conditions)

    async def _write_conditions(
        self, environment: ProtectedEnvironment, conditions: list[Condition]
    ) -> None:
        """Writes these conditions and removes obsolete ones. With neither, it writes nothing."""
        meta = environment.meta
        stored = read_conditions(self._statuses.get_cached_status(_PLURAL, meta.name, meta.uid))
        wanted = {each.type for each in conditions}
        removed = tuple(
            each
            for each in (VOLUMES_RETAINED, RELEASED_VOLUMES)
            if each in stored and each not in wanted
        )
        if conditions or removed:
            await self._statuses.write_status(
                StatusReport(_PLURAL, meta, tuple(conditions), removed=removed)
            )


def _build_retained_condition(
    environment: ProtectedEnvironment, unretained: Mapping[str, str], hold_failure: str
) -> Condition:
    if not environment.keep_deleted:
        return Condition(
            VOLUMES_RETAINED,
            holds=False,
            reason="NoRetentionPeriod",
            message="retainVolumes is Always, but keepDeleted is 0s, "
            "so this environment retains no volumes. "
            "Set keepDeleted to a longer time.",
        )
    if hold_failure:
        return Condition(
            VOLUMES_RETAINED,
            holds=False,
            reason="HoldFailed",
            message="Deleting a PVC may delete its disk, "
            f"because the trial of the admission policy {HOLD_POLICY} has failed: {hold_failure}. "
            "The operator's log says if it cannot restore that policy.",
        )
    failures = sorted(f"{name} ({reason})" for name, reason in unretained.items() if reason)
    if failures:
        return Condition(
            VOLUMES_RETAINED,
            holds=False,
            reason="NotRetained",
            message="These volumes are not retained: "
            f"{format_truncated_list(failures, _MAX_NAMES_LISTED)}. "
            "Let that program leave the volume alone, or set its reclaim policy to Retain there. "
            "The operator tries again within an hour.",
        )
    if unretained:
        return Condition(
            VOLUMES_RETAINED,
            holds=None,
            reason="Retaining",
            message="The operator has not yet retained all bound volumes.",
        )
    return Condition(
        VOLUMES_RETAINED,
        holds=True,
        reason="Retained",
        message="The disks of bound volumes stay "
        f"for {render_duration(environment.keep_deleted)} after their PVCs are deleted.",
    )


def _build_released_condition(released: list[Volume]) -> Condition:
    summary = summarize_volume_count_and_size(released).volume_count_and_size
    return Condition(
        RELEASED_VOLUMES,
        holds=True,
        reason="Retained",
        message=f"Retained after their PVCs were deleted: {summary}. "
        "To list them, run: kubectl countersign undo",
    )
