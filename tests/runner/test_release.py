"""`make test-release`, on a small checkout with a Makefile of its own."""

import io
import os
import subprocess

import pytest
import yaml

from tests.controlplane.paths import ROOT
from tests.controlplane.progress import Progress
from tests.runner.release import Release, run
from tests.runner.suites import SUITES

MAKEFILE = """
first:
\techo first >>../ran
\tprintf 'passed a\\nskipped b\\nskipped c\\n' >>$$OUTCOMES_FILE
\techo 'a port was taken' >>$$RERUNS_FILE
\tmkdir -p build/logs-kind build/logs-local
\techo first | tee build/logs-kind/operator.log >build/logs-local/operator.log
second:
\techo second >>../ran
\techo 'passed b' >>$$OUTCOMES_FILE
\tmkdir -p build/logs-local
\techo second >build/logs-local/operator.log
\ttest -e ../repaired
"""
TWO = {"first": ["first"], "second": ["second"]}


class Checkout:
    def __init__(self, folder):
        self.folder = folder
        self.root = folder / "checkout"
        self.root.mkdir()
        (folder / "results").mkdir()
        (self.root / "Makefile").write_text(MAKEFILE)
        (self.root / ".gitignore").write_text("build/\n")
        identity = ["-c", "user.name=a", "-c", "user.email=a@example.com"]
        for arguments in (["init"], ["add", "."], [*identity, "commit", "-m", "a"]):
            subprocess.run(["git", *arguments], cwd=self.root, capture_output=True, check=True)
        self.release = Release(self.root, folder / "results", Progress(quiet=True))

    def run(self, *chosen):
        """Returns the suites that ran, and those that failed."""
        (self.folder / "ran").write_text("")
        failed = run(self.release, TWO, chosen, Progress(io.StringIO()))
        return (self.folder / "ran").read_text().split(), failed

    def read_table(self):
        lines = self.release.format_table(TWO).splitlines()[2:]
        return [[cell.strip() for cell in line.split("|")[1:5]] for line in lines]


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


def test_second_run_repeats_only_what_has_not_passed(checkout):
    assert checkout.run() == (["first", "second"], ["second"])
    assert checkout.read_table() == [
        ["first", "passed", "2 skipped, 1 passed", "1"],
        ["second", "FAILED", "1 passed", "0"],
    ]
    (checkout.folder / "repaired").touch()
    assert checkout.run() == (["second"], [])
    assert checkout.run() == ([], [])
    assert checkout.run("first") == (["first"], [])


@pytest.mark.parametrize("name", ["Makefile", "untracked.py"])
def test_result_does_not_count_after_a_file_has_changed(checkout, name):
    checkout.run("first")
    with (checkout.root / name).open("a") as file:
        file.write("# changed\n")
    first, second = checkout.read_table()
    assert first[1].startswith("passed at ")
    assert second[1] == "not run"
    assert checkout.run()[0] == ["first", "second"]


def test_logs_of_a_failed_suites_clusters_outlive_the_next_suite(checkout):
    checkout.run("first")
    for file in checkout.root.glob("build/logs-*/*.log"):
        os.utime(file, (0, 0))
    checkout.run("second", "first")
    results = checkout.folder / "results"
    kept = {str(file.relative_to(results)): file.read_text() for file in results.glob("*/*/*")}
    assert kept == {"second.failed/logs-local/operator.log": "second\n"}


def test_tests_that_every_suite_skipped_or_deselected_are_found(checkout):
    checkout.run()
    assert checkout.release.list_tests_that_never_ran(TWO, ["a", "b", "c", "d"]) == ["c", "d"]


def load_jobs(name):
    return yaml.safe_load((ROOT / ".github/workflows" / name).read_text())["jobs"]


def waits_for(jobs, name, earlier):
    needs = jobs[name].get("needs", [])
    if isinstance(needs, str):
        needs = [needs]
    return earlier in needs or any(waits_for(jobs, each, earlier) for each in needs)


def test_release_workflow_waits_for_the_same_suites():
    jobs = load_jobs("release.yaml")
    assert jobs["test"]["uses"] == "./.github/workflows/suites.yaml"
    assert load_jobs("suites.yaml")["suite"]["strategy"]["matrix"]["suite"] == list(SUITES)
    assert [name for name in jobs if not waits_for(jobs, name, "test")] == ["version", "test"]


def test_release_workflow_publishes_only_after_it_has_installed_its_files():
    jobs = load_jobs("release.yaml")
    assert {"run": "make test-dist"} in jobs["dist"]["steps"]
    publishing = [name for name, job in jobs.items() if "write" in job["permissions"].values()]
    assert publishing
    assert [name for name in publishing if not waits_for(jobs, name, "dist")] == []
