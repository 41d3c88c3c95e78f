"""Two emergency states, both stored in the environment `default`: lockdown and broken glass
(docs/breaking-glass.md).

After tampering, a lockdown refuses all guarded changes by agents, approved or not, until a second
human lifts it. Broken glass lets humans, never agents or machines, change guarded objects without
signatures for an hour. It is announced `ahead` of time.
"""

from datetime import UTC, datetime, timedelta
from typing import Final

from countersign.api.names import DEFAULT_ENVIRONMENT
from countersign.api.types import Glass, Lockdown, ProtectedEnvironment
from countersign.decision.identify import Actor, Human
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.times import render_time

GLASS_LASTS: Final = timedelta(hours=1)
_LONGEST_AHEAD: Final = timedelta(days=1)
_LATEST: Final = datetime.max.replace(tzinfo=UTC) - GLASS_LASTS
_SLACK: Final = timedelta(seconds=30)  # allowed difference between the writer's clock and ours


def lockdown_in(snapshot: Snapshot) -> Lockdown | None:
    """The active lockdown. Without `default` there is none, since nobody could lift it."""
    return unlifted(snapshot.default) if snapshot.default is not None else None


def unlifted(environment: ProtectedEnvironment) -> Lockdown | None:
    lockdown = environment.lockdown
    return (
        lockdown
        if lockdown is not None and lockdown.incident != environment.lockdown_lifted
        else None
    )


def glass_is_broken(snapshot: Snapshot, now: datetime) -> bool:
    glass = snapshot.default.glass if snapshot.default is not None else None
    return glass is not None and glass.since <= now < glass.since + GLASS_LASTS


def glass_faults(
    old: ProtectedEnvironment | None,
    new: ProtectedEnvironment,
    who: Actor,
    user: UserInfo,
    now: datetime,
    ahead: timedelta,
) -> tuple[str, ...]:
    """The faults of an announcement in this change; empty when there is no announcement."""
    glass = new.glass
    if glass is None or (old is not None and glass == old.glass):
        return ()
    rules = (
        (
            new.meta.name == DEFAULT_ENVIRONMENT,
            f"Only the ProtectedEnvironment {DEFAULT_ENVIRONMENT!r} may have spec.glass. Remove the field from this one.",
        ),
        (
            isinstance(who, Human),
            "Only a human may use break-glass, so agents and ServiceAccounts may not set spec.glass. Ask a cluster administrator.",
        ),
        (
            glass.by == user.username,
            f"Set spec.glass.by to your own username, {user.username!r}. Countersign reports who used break-glass.",
        ),
        (
            now + ahead - _SLACK <= glass.since <= now + _LONGEST_AHEAD,
            f"Break-glass must be announced {_minutes(ahead)} ahead, so that others can object. "
            f"Set spec.glass.from to {render_time(now + ahead)} or later, within a day.",
        ),
    )
    return tuple(sentence for holds, sentence in rules if not holds)


def describe(glass: Glass) -> str:
    # People may write any time, and this sentence is also part of the warning about it.
    until = min(glass.since, _LATEST) + GLASS_LASTS
    period = f"from {render_time(glass.since)} to {render_time(until)}"
    return f"{glass.by} lets all people (not agents) make protected changes without approval {period}. The reason given: {glass.why}"


def _minutes(span: timedelta) -> str:
    seconds = int(span.total_seconds())
    return f"{seconds // 60} minutes" if seconds % 60 == 0 else f"{seconds} seconds"
