"""Runs small test files under this project's configuration: what fails must end as a failure."""

import os
import subprocess
import sys

import pytest

from tests.controlplane.paths import ROOT
from tests.runner import parts

WRONG_ONCE = """
from types import SimpleNamespace
from tests.controlplane import waiting

runs = []

def test_it(monkeypatch):
    monkeypatch.setitem(waiting.until_no_obstacle.__kwdefaults__, "timeout", 0)
    runs.append(1)
    waiting.until_denied(lambda: SimpleNamespace(ok=len(runs) == 1, would_wait=False), "a deletion")
"""
WAITS_FOR_A_CHILD = """
import os, subprocess

def test_it():
    with subprocess.Popen(["cat"], stdin=os.pipe()[0], stdout=subprocess.PIPE) as child:
        child.stdout.read()
"""
HANGS_IN_TEARDOWN_AFTER_A_FAILURE = """
import threading, pytest

@pytest.fixture
def stuck():
    yield
    threading.Event().wait()

def test_it(stuck):
    assert False
"""
SWALLOWS_THE_TIMEOUT = """
import contextlib, threading

def test_it():
    while True:
        with contextlib.suppress(BaseException):
            threading.Event().wait()
"""
RESTARTS = """
import pytest
from tests.controlplane import reruns

@pytest.mark.xdist_group("group")
@pytest.mark.parametrize("user", ["bob@example.com"])
def test_it(user):
    reruns.record("the port was taken")

def test_skipped():
    pytest.skip("no program")
"""
FAKE_CLUSTER = """
import pytest
from tests.runner import containment

@pytest.fixture(scope="session")
def cluster(request):
    running = {"is_whole": True}
    def check(file):
        assert running["is_whole"]
    request.config.stash[containment.CHECK] = check
    yield running
    del request.config.stash[containment.CHECK]
"""
BREAKS = "def test_it(cluster): cluster['is_whole'] = False"
BREAKS_AND_REPAIRS = f"""
import pytest

@pytest.fixture(scope="module", autouse=True)
def repair(cluster):
    yield
    cluster["is_whole"] = True

{BREAKS}
"""
NEEDS_A_WHOLE_CLUSTER = "def test_it(cluster): assert cluster['is_whole']"
PASSES = "def test_it(): pass"
ONE_IS_NIGHTLY = f"{PASSES}\nimport pytest\n@pytest.mark.nightly\ndef test_rare(): pass"


def run_pytest(tmp_path, source, *options, **other_files):
    folder = tmp_path / "e2e"
    folder.mkdir()
    for name, text in {"test_sample": source, **other_files}.items():
        (folder / f"{name}.py").write_text(text)
    command = [sys.executable, "-m", "pytest", "-c", ROOT / "pyproject.toml", "--rootdir", tmp_path]
    return subprocess.run(
        [*command, "-p", "tests.conftest", folder, *options],
        cwd=ROOT,
        env={"PATH": os.environ["PATH"], "OUTCOMES_FILE": str(tmp_path / "outcomes")},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=50,
        check=False,
    )


def test_deletion_that_is_wrongly_allowed_once_fails_the_run(tmp_path):
    ran = run_pytest(tmp_path, WRONG_ONCE)
    assert ran.returncode == 1
    assert "a deletion was to be refused" in ran.stdout
    assert ran.stdout.splitlines()[-1] == "reruns: 0"


@pytest.mark.parametrize(
    ("source", "place"),
    [
        (WAITS_FOR_A_CHILD, "child.stdout.read()"),
        (HANGS_IN_TEARDOWN_AFTER_A_FAILURE, "threading.Event().wait()"),
        (SWALLOWS_THE_TIMEOUT, 'test_sample.py", line 7 in test_it'),
    ],
    ids=["in Popen's exit", "in a teardown", "although interrupted"],
)
def test_hanging_test_ends_with_a_failure_and_its_stack(tmp_path, source, place):
    ran = run_pytest(tmp_path, source, "--timeout=1")
    assert ran.returncode == 1
    assert place in ran.stdout


def test_reruns_and_outcomes_of_workers_are_reported(tmp_path):
    ran = run_pytest(tmp_path, RESTARTS, "-n", "1", "--dist", "loadgroup")
    assert ran.stdout.splitlines()[-2:] == ["RERUN the port was taken", "reruns: 1"]
    assert sorted((tmp_path / "outcomes").read_text().splitlines()) == [
        "passed e2e/test_sample.py::test_it[bob@example.com]",
        "skipped e2e/test_sample.py::test_skipped",
    ]


def test_file_that_breaks_the_shared_cluster_fails_alone(tmp_path):
    ran = run_pytest(
        tmp_path,
        BREAKS,
        conftest=FAKE_CLUSTER,
        test_second=NEEDS_A_WHOLE_CLUSTER,
        test_third=BREAKS_AND_REPAIRS,
        test_very_last=BREAKS,
    )
    assert "test_sample.py left the shared cluster broken" in ran.stdout
    outcomes = (tmp_path / "outcomes").read_text().splitlines()
    assert [line for line in outcomes if not line.startswith("passed")] == [
        "failed e2e/test_sample.py::test_it",
        "failed e2e/test_very_last.py::test_it",
    ]


@pytest.mark.parametrize(
    ("part", "tests"),
    [
        ("main", ["upgrade.py::test_it", "history.py::test_it", "sample.py::test_it"]),
        ("installation", ["install.py::test_it", "install.py::test_rare"]),
        ("undo", ["history.py::test_rare"]),
        ("rest", ["sample.py::test_rare"]),
    ],
)
def test_part_runs_only_its_tests_and_the_longest_file_first(tmp_path, part, tests):
    options = ["-n", "1", "--dist", "loadgroup", "--no-loadscope-reorder", "--durations=1"]
    ran = run_pytest(
        tmp_path,
        ONE_IS_NIGHTLY,
        f"--part={part}",
        *options,
        test_history=ONE_IS_NIGHTLY,
        test_install=ONE_IS_NIGHTLY,
        test_upgrade=PASSES,
    )
    outcomes = (tmp_path / "outcomes").read_text().splitlines()
    assert outcomes == [f"passed e2e/test_{test}" for test in tests]
    assert "s e2e/test_" in ran.stdout.partition("slowest files")[2]


def test_parts_name_only_files_that_exist():
    patterns = list(parts.SLOW_UNIT_TESTS)
    for names in (*parts.OWN_CLUSTER.values(), *parts.NIGHTLY_TESTS.values(), parts.LONGEST):
        patterns += [f"tests/e2e/{name}.py" for name in names]
    assert [pattern for pattern in patterns if not any(ROOT.glob(pattern))] == []
