"""Runs random scenarios until the time is up or one reveals a bug.

planted.py calls `python -m tests.fuzz.decision SECONDS LIVES`.
"""

import sys
import time
import traceback
from typing import Final

from hypothesis import HealthCheck, Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from tests.fuzz import asking, operating
from tests.fuzz.machine import ClusterScenario

LIVES, STEPS = 25, 30
TELL_EVERY = 15.0
FOUND: Final = 3
"""The exit code for a finding. Python itself exits with 1 if the run crashes."""

MUST_BE_SEEN: Final = (
    "Approved",
    "CoveredByNamespace",
    "Excepted",
    "HasAccess",
    "NotHeld",
    "Pending",
    "Rejected",
    "WouldRefuse",
    "advice led to Approved",
    "advice led to HasAccess",
    "status Executed",
    "status Expired",
)
"""Answers that every sufficiently long run must produce. A fuzzer that never gets an allow has
proved nothing.
"""

ANY_LENGTH: Final = 20_000


def run(seconds: float, most: float = float("inf"), *, shrink: bool = True) -> tuple[int, str]:
    """Returns the number of scenarios and the failure. Without `shrink`, the failing scenario is
    not minimised.
    """
    lives, begun = 0, time.monotonic()
    told = begun
    chosen = settings(
        max_examples=LIVES,
        stateful_step_count=STEPS,
        deadline=None,
        database=None,
        derandomize=False,  # Otherwise Hypothesis uses a fixed seed when it detects CI.
        phases=(Phase.generate, Phase.shrink) if shrink else (Phase.generate,),
        suppress_health_check=list(HealthCheck),
    )
    while time.monotonic() < begun + seconds and lives < most:
        try:
            run_state_machine_as_test(ClusterScenario, settings=chosen)
        except Exception:  # noqa: BLE001  # Any exception from a scenario is a finding.
            return lives, traceback.format_exc()
        lives += LIVES
        if time.monotonic() > told + TELL_EVERY:
            told = time.monotonic()
            print(
                f"  {told - begun:.0f} s: {lives} lives, {asking.seen.total()} decisions",
                file=sys.stderr,
                flush=True,
            )
    seen = asking.seen + operating.reached
    missing = [
        reason for reason in MUST_BE_SEEN if asking.seen.total() > ANY_LENGTH and not seen[reason]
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
