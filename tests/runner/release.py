"""`make test-release` runs every suite, and ends with one table.

A second run resumes: it leaves out the suites that have passed with the same files in the checkout.
`make test-release SUITES='chaos kind'` runs these suites, whatever their last result.
"""

import argparse
import hashlib
import json
import os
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
from tests.runner.results import OUTCOMES_VARIABLE
from tests.runner.suites import SUITES

FOLDER = ROOT / "build" / "release"
_MOST_LISTED = 20


@dataclass(frozen=True, slots=True)
class Result:
    """The last run of a suite. `source` is what `identify_source` returned when it began."""

    source: str
    passed: bool
    minutes: float


class Release:
    """Runs suites in a checkout, and stores the results and logs in a folder."""

    def __init__(self, checkout: Path, folder: Path, progress: Progress) -> None:
        self._checkout = checkout
        self._folder = folder
        self._progress = progress

    def run_suite(self, name: str, arguments: Sequence[str]) -> None:
        """An interrupted suite has no result, so the next run starts it again."""
        for kind in ("json", "outcomes", "reruns"):
            self._file(name, kind).unlink(missing_ok=True)
        source = identify_source(self._checkout)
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
                ["make", "--no-print-directory", "--keep-going", *arguments],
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
        result = Result(source, make.returncode == 0, (time.monotonic() - begun) / 60)
        write_json(self._file(name, "json"), asdict(result))
        if not result.passed:
            self._keep_cluster_logs(name, self._list_cluster_logs() - logs_before)
            self._progress.say(f"  {name} FAILED:\n{format_file_tail(log)}")

    def list_unfinished(self, names: Iterable[str]) -> list[str]:
        """Returns the suites that have not passed with the files that the checkout has now."""
        source = identify_source(self._checkout)
        return [name for name in names if _describe_result(self._load(name), source) != "passed"]

    def list_tests_that_never_ran(self, names: Iterable[str], tests: Iterable[str]) -> list[str]:
        """Returns the tests that each of these suites deselected or skipped."""
        ran = {
            test
            for name in names
            for outcome, test in self._read_outcomes(name)
            if outcome != "skipped"
        }
        return [test for test in tests if test not in ran]

    def count_reruns(self, names: Iterable[str]) -> int:
        return sum(len(reruns.read(self._file(name, "reruns"))) for name in names)

    def format_table(self, names: Iterable[str]) -> str:
        source = identify_source(self._checkout)
        rows = [("suite", "result", "tests", "reruns", "minutes")]
        for name in names:
            result = self._load(name)
            counts = Counter(outcome for outcome, _ in self._read_outcomes(name))
            tests = ", ".join(f"{count} {outcome}" for outcome, count in counts.most_common())
            minutes = f"{result.minutes:.1f}" if result else ""
            reran = str(self.count_reruns([name]))
            rows.append((name, _describe_result(result, source), tests, reran, minutes))
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        rows.insert(1, tuple("-" * width for width in widths))
        return "".join(f"| {' | '.join(map(str.ljust, row, widths))} |\n" for row in rows)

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


def _describe_result(result: Result | None, source: str) -> str:
    if result is None:
        return "not run"
    verdict = "passed" if result.passed else "FAILED"
    if result.source != source:
        return f"{verdict} at {result.source}"
    return verdict


def identify_source(checkout: Path) -> str:
    """Returns the commit, followed by a digest of the uncommitted changes if there are any."""

    def git(*arguments: str) -> bytes:
        return subprocess.check_output(["git", *arguments], cwd=checkout)

    commit = git("rev-parse", "--short=8", "HEAD").decode().strip()
    changes = git("diff", "--binary", "HEAD")
    for name in git("ls-files", "-z", "--others", "--exclude-standard").split(b"\0"):
        file = checkout / os.fsdecode(name)
        if file.is_file():
            changes += name + file.read_bytes()
    if not changes:
        return commit
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:6]}"


def collect_all_tests() -> list[str]:
    isolated = [sys.executable, "-I", "tests/runner/isolate.py", sys.executable]
    command = [*isolated, "-m", "pytest", "--collect-only", "--everywhere", "--quiet"]
    listed = subprocess.check_output(command, cwd=ROOT, text=True)
    return [line for line in listed.splitlines() if line.startswith("tests/") and "::" in line]


def run(
    release: Release, suites: Mapping[str, Sequence[str]], chosen: Sequence[str], progress: Progress
) -> list[str]:
    """Runs the chosen suites, or else the unfinished ones. Returns those that have not passed."""
    try:
        for name in chosen or release.list_unfinished(suites):
            release.run_suite(name, suites[name])
    finally:
        progress.say(f"\n{release.format_table(suites)}")
    return release.list_unfinished(chosen or suites)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.runner.release", description=__doc__)
    parser.add_argument("suites", nargs="*", help=f"some of {', '.join(SUITES)}")
    chosen: list[str] = parser.parse_args().suites
    if unknown := [name for name in chosen if name not in SUITES]:
        parser.error(f"there is no suite {unknown[0]}. The suites are: {', '.join(SUITES)}")
    progress = Progress()
    release = Release(ROOT, FOLDER, progress)
    with lock(FOLDER / "lock", lambda: progress.say("  waiting for another `make test-release`")):
        try:
            failed = run(release, SUITES, chosen, progress)
        except KeyboardInterrupt:
            progress.say("Interrupted. `make test-release` resumes.")
            return 130
    reran = f"reruns: {release.count_reruns(chosen or SUITES)}"
    if failed:
        progress.say(f"make test-release FAILED: {', '.join(failed)}; {reran}")
        return 1
    if left := release.list_unfinished(SUITES):
        progress.say(f"These suites passed, and a release needs {len(left)} more; {reran}")
        return 0
    if missed := release.list_tests_that_never_ran(SUITES, collect_all_tests()):
        progress.say("\n".join(missed[:_MOST_LISTED]))
        progress.say(
            f"make test-release FAILED: {len(missed)} tests ran in no suite. "
            f"The logs in {os.path.relpath(FOLDER)} say why each was skipped; {reran}"
        )
        return 1
    progress.say(f"make test-release passed, and every test ran; {reran}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
