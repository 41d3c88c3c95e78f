"""The two emergency states: lockdown and break-glass (docs/operations/break-glass.md).

Both are stored in the environment `default`.

With the Helm value `lockdownAfterTampering`, the operator starts a lockdown when somebody tampers
with our admission policies or webhook configuration. Agents are then denied the changes that an
environment in Enforce mode protects, approved or not. Lifting it requires approval, except during
break-glass.

Break-glass lets humans, never agents or machines, change protected objects without approval for an
hour. It must be announced in advance.
"""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Final

from countersign.api.names import DEFAULT_ENVIRONMENT
from countersign.api.types import BreakGlass, Lockdown, ProtectedEnvironment
from countersign.decision.identify import Actor, Human
from countersign.decision.request import UserInfo
from countersign.decision.snapshot import Snapshot
from countersign.kube.times import format_time, render_time

BREAK_GLASS_DURATION: Final = timedelta(hours=1)
_MAX_ADVANCE_NOTICE: Final = timedelta(days=1)
_LATEST_START: Final = datetime.max.replace(tzinfo=UTC) - BREAK_GLASS_DURATION
# The tolerated clock skew between the client that wrote a timestamp and Countersign
_CLOCK_SKEW: Final = timedelta(seconds=30)


def get_active_lockdown(snapshot: Snapshot) -> Lockdown | None:
    """The active lockdown. There is none without the environment `default`, which stores it."""
    default = snapshot.default_environment
    if default is None:
        return None
    return get_lockdown_unless_lifted(default)


def get_lockdown_unless_lifted(environment: ProtectedEnvironment) -> Lockdown | None:
    lockdown = environment.lockdown
    if lockdown is None or lockdown.incident == environment.lockdown_lifted:
        return None
    return lockdown


def is_break_glass_active(snapshot: Snapshot, now: datetime) -> bool:
    default = snapshot.default_environment
    if default is None or default.glass is None:
        return False
    glass = default.glass
    return glass.since <= now < glass.since + BREAK_GLASS_DURATION


def validate_break_glass(
    old: ProtectedEnvironment | None,
    new: ProtectedEnvironment,
    who: Actor,
    user: UserInfo,
    now: datetime,
    advance_notice: timedelta,
) -> tuple[str, ...]:
    """The errors in a break-glass announcement that this change makes; empty if it makes none."""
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
            "Only a human may use break-glass, so agents and ServiceAccounts may not set spec.glass. Ask a cluster administrator. Break-glass lets people make protected changes without approval in an emergency.",
        ),
        (
            glass.by == user.username,
            f"Set spec.glass.by to your own username, {user.username!r}. Countersign reports who used break-glass.",
        ),
        (
            now + advance_notice - _CLOCK_SKEW <= glass.since <= now + _MAX_ADVANCE_NOTICE,
            f"Break-glass must be announced {_format_minutes(advance_notice)} ahead, so that others can object. "
            f"Set spec.glass.from to {render_time(now + advance_notice)} or later, within a day.",
        ),
    )
    return tuple(sentence for holds, sentence in rules if not holds)


def describe_break_glass(
    break_glass: BreakGlass, write_time: Callable[[datetime], str] = format_time
) -> str:
    # Cap the start time to avoid a datetime overflow. Users may write any time, and the webhook
    # builds this sentence even for an announcement that it then denies as invalid.
    until = min(break_glass.since, _LATEST_START) + BREAK_GLASS_DURATION
    period = f"from {write_time(break_glass.since)} to {write_time(until)}"
    return f"{break_glass.by} lets all people (not agents) make protected changes without approval {period}. The reason given: {break_glass.why}"


def _format_minutes(duration: timedelta) -> str:
    seconds = int(duration.total_seconds())
    return f"{seconds // 60} minutes" if seconds % 60 == 0 else f"{seconds} seconds"
