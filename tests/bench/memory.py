"""Measures how much API server memory it costs to register agents one by one, compared with a
control plane without Countersign.
"""

import os
import re
import sys
import time
from pathlib import Path
from statistics import median
from unittest.mock import patch

from tests.bench.bystanders import BenchControlPlane, start_control_plane
from tests.bench.measuring import peak_megabytes, report_figure
from tests.controlplane import people
from tests.controlplane.api import path
from tests.controlplane.progress import Progress

AGENTS = 45
MOST = 450  # MiB


# Use the value of real clusters; the test control plane collects garbage less often.
@patch.dict(os.environ, GOGC="100")
def main() -> int:
    progress = Progress(sys.stderr)
    with (
        start_control_plane("bare", progress) as bare,
        start_control_plane("countersign", progress, agents=0) as ours,
    ):
        for each in (bare, ours):
            _read_heap_megabytes(each)
            # Reset the peak memory counter.
            Path(f"/proc/{each.process}/clear_refs").write_text("5")
        with progress.step(f"registering {AGENTS} agents, one a second"):
            for number in range(AGENTS):
                subjects = [people.service_account("ci", f"bot-{number}")]
                ours.person.create(
                    path("agentidentities"), people.identity(f"bot-{number}", subjects, ["alice"])
                )
                time.sleep(1)
            time.sleep(5)
        found = {
            each.name: (
                peak_megabytes(each.process),
                median(_read_heap_megabytes(each) for _ in range(5)),
            )
            for each in (bare, ours)
        }
    print(
        f"\nThe API server while {AGENTS} agents are registered by name\n\n  MiB            the most   live heap afterwards"
    )
    for name, (peak, heap) in found.items():
        print(f"  {name:<12} {peak:>10.0f} {heap:>22.0f}")
    print(f"  more live heap: {found['countersign'][1] - found['bare'][1]:.0f} MiB")
    report_figure("the most", found["countersign"][0], MOST, "MiB")
    return 0


def _read_heap_megabytes(of: BenchControlPlane) -> float:
    """Returns the API server's heap size after a forced garbage collection."""
    profile = of.person.request("GET", "/debug/pprof/heap", None, {"gc": "1", "debug": "1"}).message
    return int(re.findall(r"# HeapAlloc = (\d+)", profile)[0]) / 2**20
