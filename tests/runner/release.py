"""`make test-release` runs the suites that a release waits for, and ends with one table.

A second run resumes: it leaves out each suite that has passed, unless a file that it reads has
changed. `make test-release SUITES='chaos kind'` runs any suites, whatever their last result.
"""

import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from tests.controlplane import reruns
from tests.controlplane.errors import format_file_tail
from tests.controlplane.files import lock, write_json
from tests.controlplane.paths import ROOT
from tests.controlplane.progress import Progress
from tests.runner.inputs import compute_digest
from tests.runner.results import OUTCOMES_VARIABLE
from tests.runner.suites import GATE, SUITES, Suite

FOLDER = ROOT / "build" / "release"


@dataclass(frozen=True, slots=True)
class Result:
    """The last run of a suite. `source` is the commit, and `inputs` the digest of what it read."""

    source: str
    passed: bool
    minutes: float
    inputs: str = ""


class Release:
    """Runs suites in a checkout, and stores the results and logs in a folder."""

    def __init__(
        self, checkout: Path, folder: Path, suites: Mapping[str, Suite], progress: Progress
    ) -> None:
        self._suites = suites
        self._checkout = checkout
        self._folder = folder
        self._progress = progress

    def run_suite(self, name: str) -> None:
        """An interrupted suite has no result, so the next run starts it again."""
        for kind in ("json", "outcomes", "reruns"):
            self._file(name, kind).unlink(missing_ok=True)
        suite = self._suites[name]
        describe = ["git", "describe", "--always", "--dirty", "--abbrev=8"]
        source = subprocess.check_output(describe, cwd=self._checkout, text=True).strip()
        inputs = compute_digest(self._checkout, suite)
        files = {
            OUTCOMES_VARIABLE: str(self._file(name, "outcomes")),
            reruns.VARIABLE: str(self._file(name, "reruns")),
        }
        log = self._file(name, "log")
        logs_before = self._list_cluster_logs()
        begun = time.monotonic()
        with self._progress.step(name) as step, log.open("wb") as output:
            step.note = f"see {os.path.relpath(log)}"
            # Not `run`: after Ctrl-C it would kill make, while the suite stops its clusters.
            make = subprocess.Popen(
                ["make", "--no-print-directory", "--keep-going", *shlex.split(suite.arguments)],
                cwd=self._checkout,
                env=os.environ | files,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
            )
            try:
                make.wait()
            except KeyboardInterrupt:
                make.wait()
                raise
        result = Result(source, make.returncode == 0, (time.monotonic() - begun) / 60, inputs)
        write_json(self._file(name, "json"), asdict(result))
        if not result.passed:
            self._keep_cluster_logs(name, self._list_cluster_logs() - logs_before)
            self._progress.say(f"  {name} FAILED:\n{format_file_tail(log)}")

    def list_unfinished(self, names: Iterable[str]) -> list[str]:
        """Returns the suites that have not passed with the files that they would read now."""
        return [name for name in names if self._describe_result(name) != "passed"]

    def list_skipped_tests(self, names: Iterable[str]) -> list[str]:
        """Returns the tests that one of these suites skipped, and that none of them ran."""
        outcomes = [each for name in names for each in self._read_outcomes(name)]
        ran = {test for outcome, test in outcomes if outcome != "skipped"}
        return sorted({test for _, test in outcomes} - ran)

    def count_reruns(self, names: Iterable[str]) -> int:
        return sum(len(reruns.read(self._file(name, "reruns"))) for name in names)

    def format_table(self, names: Iterable[str]) -> str:
        rows = [("suite", "result", "tests", "reruns", "minutes")]
        for name in names:
            result = self._load(name)
            counts = Counter(outcome for outcome, _ in self._read_outcomes(name))
            tests = ", ".join(f"{count} {outcome}" for outcome, count in counts.most_common())
            minutes = f"{result.minutes:.1f}" if result else ""
            reran = str(self.count_reruns([name]))
            rows.append((name, self._describe_result(name), tests, reran, minutes))
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        rows.insert(1, tuple("-" * width for width in widths))
        return "".join(
            f"| {' | '.join(map(str.ljust, row, widths, strict=True))} |\n" for row in rows
        )

    def _describe_result(self, name: str) -> str:
        result = self._load(name)
        if result is None:
            return "not run"
        verdict = "passed" if result.passed else "FAILED"
        if result.inputs != compute_digest(self._checkout, self._suites[name]):
            return f"{verdict} at {result.source}"
        return verdict

    def _list_cluster_logs(self) -> set[tuple[Path, int]]:
        """Returns each log that a suite has saved from its cluster, and when it was written."""
        files = self._checkout.glob("build/logs-*/*.log")
        return {(file, file.stat().st_mtime_ns) for file in files}

    def _keep_cluster_logs(self, name: str, logs: Iterable[tuple[Path, int]]) -> None:
        """Copies the logs of a failed suite's clusters, which the next suite would overwrite."""
        kept = self._file(name, "failed")
        shutil.rmtree(kept, ignore_errors=True)
        for file, _ in logs:
            folder = kept / file.parent.name
            folder.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, folder)

    def _file(self, name: str, kind: str) -> Path:
        return self._folder / f"{name}.{kind}"

    def _load(self, name: str) -> Result | None:
        file = self._file(name, "json")
        if not file.exists():
            return None
        return Result(**json.loads(file.read_text()))

    def _read_outcomes(self, name: str) -> list[list[str]]:
        file = self._file(name, "outcomes")
        if not file.exists():
            return []
        return [line.split(" ", 1) for line in file.read_text().splitlines()]


def run(
    release: Release, gate: Sequence[str], chosen: Sequence[str], progress: Progress
) -> list[str]:
    """Runs the chosen suites, or else the gate's unfinished ones. Returns those that have not passed."""
    try:
        for name in chosen or release.list_unfinished(gate):
            release.run_suite(name)
    finally:
        progress.say(f"\n{release.format_table(dict.fromkeys([*gate, *chosen]))}")
    return release.list_unfinished(chosen or gate)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.runner.release", description=__doc__)
    parser.add_argument("suites", nargs="*", help=f"some of {', '.join(SUITES)}")
    chosen: list[str] = parser.parse_args().suites
    if unknown := [name for name in chosen if name not in SUITES]:
        parser.error(f"there is no suite {unknown[0]}. The suites are: {', '.join(SUITES)}")
    progress = Progress()
    release = Release(ROOT, FOLDER, SUITES, progress)
    with lock(FOLDER / "lock", lambda: progress.say("  waiting for another `make test-release`")):
        try:
            failed = run(release, list(GATE), chosen, progress)
        except KeyboardInterrupt:
            progress.say("Interrupted. `make test-release` resumes.")
            return 130
    reran = f"reruns: {release.count_reruns(chosen or GATE)}"
    if failed:
        progress.say(f"make test-release FAILED: {', '.join(failed)}; {reran}")
        return 1
    if left := release.list_unfinished(GATE):
        progress.say(f"These suites passed, and a release needs {len(left)} more; {reran}")
        return 0
    skipped = release.list_skipped_tests(GATE)
    for test in skipped:
        progress.say(f"SKIPPED {test}")
    progress.say(f"make test-release passed; skipped tests: {len(skipped)}; {reran}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
