"""Random lives until the time is up or one shows a fault.

`python -m tests.fuzz.decision SECONDS LIVES` is for planted.py.
"""

import sys
import time
import traceback
from typing import Final

from hypothesis import HealthCheck, Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from tests.fuzz import asking
from tests.fuzz.machine import Life

LIVES, STEPS = 25, 30
TELL_EVERY = 15.0
FOUND: Final = 3
"""The exit code: Python's own is 1 where a run itself fails."""

MUST_BE_SEEN: Final = (
    "Approved",
    "CoveredByNamespace",
    "Excepted",
    "NotHeld",
    "Pending",
    "Rejected",
    "WouldRefuse",
)
"""In a run of any length. A fuzzer that is never let through has shown nothing."""

ANY_LENGTH: Final = 20_000


def run(seconds: float, most: float = float("inf"), *, shrink: bool = True) -> tuple[int, str]:
    """How many lives, and the fault. Without `shrink`, not in its shortest story."""
    lives, begun = 0, time.monotonic()
    told = begun
    chosen = settings(
        max_examples=LIVES,
        stateful_step_count=STEPS,
        deadline=None,
        database=None,
        derandomize=False,  # Hypothesis repeats itself where it finds itself in a CI
        phases=(Phase.generate, Phase.shrink) if shrink else (Phase.generate,),
        suppress_health_check=list(HealthCheck),
    )
    while time.monotonic() < begun + seconds and lives < most:
        try:
            run_state_machine_as_test(Life, settings=chosen)
        except Exception:  # noqa: BLE001  # whatever a life ends with is the finding
            return lives, traceback.format_exc()
        lives += LIVES
        if time.monotonic() > told + TELL_EVERY:
            told = time.monotonic()
            print(
                f"  {told - begun:.0f} s: {lives} lives, {asking.seen.total()} decisions",
                file=sys.stderr,
                flush=True,
            )
    missing = [
        reason
        for reason in MUST_BE_SEEN
        if asking.seen.total() > ANY_LENGTH and not asking.seen[reason]
    ]
    return (
        lives,
        f"the lives never came to {', '.join(missing)}: they show less than they should"
        if missing
        else "",
    )


if __name__ == "__main__":
    _, fault = run(float(sys.argv[1]), float(sys.argv[2]), shrink=False)
    sys.exit(FOUND if fault else 0)
