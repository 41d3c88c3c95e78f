"""`make conformance`, or `make conformance CONFORMANCE='standard/Agents hardened/Everyone'`, prints
a table, and fails if a spec no longer passes.
"""

import argparse
import shutil
import sys
from collections.abc import Sequence

from tests.conformance import table
from tests.conformance.installations import CONFIGURATIONS, USER, WITHOUT, start_configured_cluster
from tests.conformance.specs import ConformanceRun, run_specs
from tests.controlplane import binaries
from tests.controlplane.errors import HarnessError
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress

STATE = ROOT / ".cluster-conformance"
REPORTS = ROOT / "build" / "conformance"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.conformance", description=__doc__)
    parser.add_argument(
        "configurations",
        nargs="*",
        help=f"some of {', '.join(CONFIGURATIONS)}; left out: all. {WITHOUT} always runs.",
    )
    wanted: list[str] = parser.parse_args().configurations
    if unknown := [each for each in wanted if each not in CONFIGURATIONS]:
        parser.error(f"there is no configuration {', '.join(unknown)}")
    try:
        return compare_configurations(
            [each for each in CONFIGURATIONS if each == WITHOUT or not wanted or each in wanted],
            Progress(),
        )
    except HarnessError as error:
        print(f"\n{error}", file=sys.stderr)
        return 1


def compare_configurations(configurations: Sequence[str], progress: Progress) -> int:
    """Runs the specs in each configuration, and returns the exit code. Raises HarnessError."""
    binary = binaries.ensure_programs(binaries.CONFORMANCE_TESTS, progress)["e2e.test"]
    shutil.rmtree(REPORTS, ignore_errors=True)
    runs: list[ConformanceRun] = []
    for configuration in configurations:
        progress.say(f"== {configuration}")
        folder = REPORTS / configuration.replace("/", "-")
        with start_configured_cluster(configuration, Layout(STATE), progress) as cluster:
            with progress.step("the conformance specs"):
                runs.append(run_specs(configuration, binary, cluster.paths.user(USER), folder))
            shutil.copytree(cluster.paths.logs, folder / "logs", dirs_exist_ok=True)
        progress.say(f"  {len(runs[-1].passed)} passed, {len(runs[-1].failed)} failed")
    progress.say("\n" + table.format_runs_table(runs))
    (REPORTS / "table.md").write_text(table.format_runs_table(runs))
    complaints = table.find_regressions(runs)
    for complaint in complaints:
        progress.say(complaint)
    progress.say("make conformance " + (f"FAILED; see {REPORTS}" if complaints else "passed"))
    return 1 if complaints else 0


if __name__ == "__main__":
    sys.exit(main())
