"""`make test-release`, on a small checkout with a Makefile of its own."""

import io
import json
import os
import subprocess
import sys

import pytest
import yaml

from tests.controlplane.paths import ROOT
from tests.controlplane.progress import Progress
from tests.runner import parts
from tests.runner.membership import list_tests_without_suite
from tests.runner.release import Release, run
from tests.runner.suites import GATE, SCHEDULED, Suite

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
TWO = {"first": Suite("first", reads=("tests/first/",)), "second": Suite("second")}
PAGE = "## Install\n\n```sh\nhelm version\n```\n"


class Checkout:
    def __init__(self, folder):
        self.folder = folder
        self.root = folder / "checkout"
        self.root.mkdir()
        (folder / "results").mkdir()
        (self.root / "Makefile").write_text(MAKEFILE)
        (self.root / ".gitignore").write_text("build/\n")
        (self.root / "README.md").write_text(PAGE)
        self.commit()
        self.release = Release(self.root, folder / "results", TWO, Progress(quiet=True))

    def commit(self):
        identity = ["-c", "user.name=a", "-c", "user.email=a@example.com"]
        for arguments in (["init"], ["add", "."], [*identity, "commit", "-m", "a"]):
            subprocess.run(["git", *arguments], cwd=self.root, capture_output=True, check=True)

    def run(self, *chosen, gate=tuple(TWO)):
        """Returns the suites that ran, and those that failed."""
        (self.folder / "ran").write_text("")
        failed = run(self.release, gate, chosen, Progress(io.StringIO()))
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


@pytest.mark.parametrize(
    ("name", "text", "repeated"),
    [
        ("Makefile", f"{MAKEFILE}# changed", ["first", "second"]),
        ("untracked.py", "", ["first", "second"]),
        ("tests/other/helper.py", "", ["first", "second"]),
        ("tests/first/test_a.py", "", ["first", "second"]),
        ("tests/other/test_a.py", "", ["second"]),
        ("README.md", f"A new sentence.\n{PAGE}", ["second"]),
        ("README.md", PAGE.replace("helm", "kubectl"), ["first", "second"]),
        ("README.md", PAGE.replace("Install", "Upgrade"), ["first", "second"]),
    ],
    ids=["changed", "new", "helper", "own test", "other test", "prose", "command", "heading"],
)
def test_result_counts_until_a_file_that_the_suite_reads_changes(checkout, name, text, repeated):
    (checkout.folder / "repaired").touch()
    checkout.run()
    file = checkout.root / name
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    assert checkout.read_table()[1][1].startswith("passed at ")
    assert checkout.run() == (repeated, [])
    checkout.commit()
    assert checkout.run() == ([], [])


def test_scheduled_suite_runs_only_by_name_and_blocks_no_release(checkout):
    assert checkout.run("second", gate=["first"]) == (["second"], ["second"])
    assert checkout.run(gate=["first"]) == (["first"], [])


def test_logs_of_a_failed_suites_clusters_outlive_the_next_suite(checkout):
    checkout.run("first")
    for file in checkout.root.glob("build/logs-*/*.log"):
        os.utime(file, (0, 0))
    checkout.run("second", "first")
    results = checkout.folder / "results"
    kept = {str(file.relative_to(results)): file.read_text() for file in results.glob("*/*/*")}
    assert kept == {"second.failed/logs-local/operator.log": "second\n"}


def test_tests_that_no_suite_could_run_are_listed(checkout):
    checkout.run()
    assert checkout.release.list_skipped_tests(TWO) == ["c"]


def test_test_that_no_suite_selects_is_found_without_running_anything(tmp_path):
    (tmp_path / "Makefile").write_text("some:\n\t$(ISOLATE) false\n\t$(PYTEST) -k $(WORD)\n")
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests/test_a.py").write_text("def test_one(): 1 / 0\ndef test_two(): 1 / 0\n")
    tests = {"tests/test_a.py::test_one", "tests/test_a.py::test_two"}
    missed = list_tests_without_suite(tmp_path, tests, [Suite("some WORD=test_one")])
    assert missed == ["tests/test_a.py::test_two"]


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
    assert "with" not in jobs["test"]
    matrix = load_jobs("suites.yaml")["suite"]["strategy"]["matrix"]
    assert json.dumps(list(GATE)) in matrix["suite"]
    assert [name for name in jobs if not waits_for(jobs, name, "test")] == ["version", "test"]


def test_release_waits_for_every_end_to_end_part():
    for part in parts.END_TO_END:
        assert f"PART={part}" in GATE[f"e2e-{part}"].arguments.split()


def test_nightly_workflow_runs_the_other_suites():
    assert json.loads(load_jobs("nightly.yaml")["scheduled"]["with"]["suites"]) == list(SCHEDULED)


def test_release_workflow_publishes_only_after_it_has_installed_its_files():
    jobs = load_jobs("release.yaml")
    assert {"run": "make test-dist"} in jobs["dist"]["steps"]
    publishing = [name for name, job in jobs.items() if "write" in job["permissions"].values()]
    assert publishing
    assert [name for name in publishing if not waits_for(jobs, name, "dist")] == []


def test_nightly_job_on_kind_selects_only_tests_that_run_there():
    [step] = [each for each in load_jobs("nightly.yaml")["on-kind"]["steps"] if "env" in each]
    selection = step["env"]["TESTS"].split()
    collected = subprocess.check_output(
        [sys.executable, "-m", "pytest", "--collect-only", "--quiet", *selection],
        cwd=ROOT,
        env=os.environ | {"CLUSTER": "kind", "NIGHTLY": "all"},
        text=True,
    )
    assert [each for each in selection if each not in collected] == []
