"""`make bench`: what a decision costs the webhook, what an agent waits for a refusal, how soon
something new is in force, what everybody else pays, and how long a restore takes.

`python -m tests.bench PART...` runs single parts. Without names it runs all but `large-cluster`,
`tamper`, `history`, `history-capacity`, `history-memory`, `volumes`, `deletions`, `stored-log`,
`write-access`, `sync`, `approvals-memory`, `accident` and `accident-memory`.
It fails only on a wrong answer, or on a ratio to a baseline from the same run. The last three parts
also fail above the chart's memory limit.
Copy the figures into the tables of docs/reference/performance.md and tests/README.md.

Whatever is compared is measured turn about in one run, so that a machine that gets busy disturbs
all alike. CPU time is disturbed least.
"""

import os
import platform
import re
import sys
from collections.abc import Sequence
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from tests.bench import (
    accident,
    approvals,
    at_rest,
    bystanders,
    deletions,
    history,
    history_capacity,
    in_force,
    large,
    listing,
    memory,
    refusals,
    restore,
    roster,
    stored_log,
    tamper,
    volumes,
    write_access,
)
from tests.bench.measuring import BenchError, Server, cpu_seconds, resident_megabytes, start_server
from tests.bench.reviews import SampleReview, build_sample_reviews
from tests.bench.world import ENVIRONMENTS, IDENTITIES
from tests.controlplane.errors import HarnessError

ROUNDS, REVIEWS = 9, 200
# These are slow.
_BY_NAME = (
    "large-cluster",
    "tamper",
    "history",
    "history-capacity",
    "history-memory",
    "volumes",
    "deletions",
    "stored-log",
    "write-access",
    "approvals-memory",
    "accident",
    "accident-memory",
    "sync",
)


def benchmark_decisions() -> int:
    """Measures the CPU time of one admission review over TLS. The baseline is the same server with
    an application that evaluates nothing.
    """
    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        ours, floor = (
            stack.enter_context(start_server(name, folder)) for name in ("countersign", "null")
        )
        print(
            f"\nOne review, with {IDENTITIES} identities and {ENVIRONMENTS} environments in memory\n\n  CPU in microseconds                 webhook   floor   times"
        )
        for review in build_sample_reviews():
            rounds = [
                (
                    _measure_cpu_microseconds(ours, review, review.expect),
                    _measure_cpu_microseconds(floor, review, ""),
                )
                for _ in range(ROUNDS)
            ]
            webhook, nothing = (median(found) for found in zip(*rounds, strict=True))
            print(f"  {review.title:<34} {webhook:>8.0f} {nothing:>7.0f} {webhook / nothing:>7.1f}")
        print(f"\n  The webhook holds {resident_megabytes(ours.process):.0f} MB.")
    return 0


def _measure_cpu_microseconds(asked: Server, review: SampleReview, expect: str) -> float:
    before = cpu_seconds(asked.process)
    for _ in range(REVIEWS):
        answer = asked.client.post(
            "/validate", content=review.body, headers={"content-type": "application/json"}
        ).text
        if expect not in answer:
            raise BenchError(
                f"{review.title}: another decision than this one is no result: {answer[:500]}"
            )
    return (cpu_seconds(asked.process) - before) / REVIEWS * 1e6


def _read_cpu_model() -> str:
    named = re.search(r"^model name\s*: (.+)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    return named[1] if named else platform.machine()


def main(names: Sequence[str]) -> int:
    known = {
        "decisions": benchmark_decisions,
        "refusals": refusals.main,
        "approvals": approvals.main,
        "in-force": in_force.main,
        "bystanders": bystanders.main,
        "memory": memory.main,
        "large-namespace": large.namespace_main,
        "at-rest": at_rest.main,
        "list": listing.main,
        "restore": restore.main,
        "large-cluster": large.cluster_main,
        "sync": roster.main,
        "tamper": tamper.main,
        "history": history.main,
        "history-capacity": history_capacity.capacity_main,
        "history-memory": history_capacity.memory_main,
        "volumes": volumes.main,
        "deletions": deletions.main,
        "stored-log": stored_log.main,
        "write-access": write_access.main,
        "approvals-memory": approvals.memory_main,
        "accident": accident.main,
        "accident-memory": history_capacity.accident_memory_main,
    }
    if unknown := [name for name in names if name not in known]:
        raise BenchError(f"there is no part {unknown[0]}. The parts are: {', '.join(known)}")
    print(
        f"{datetime.now(UTC):%Y-%m-%d}, {os.cpu_count()} processors ({_read_cpu_model()}), load before it began {os.getloadavg()[0]:.1f}"
    )
    return max([known[name]() for name in names or known if names or name not in _BY_NAME])


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except (BenchError, HarnessError) as error:
        sys.exit(f"The benchmark could not be run: {error}")
