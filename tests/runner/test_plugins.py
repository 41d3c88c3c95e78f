"""Runs small test files under this project's configuration: what fails must end as a failure."""

import os
import subprocess
import sys

import pytest

from tests.controlplane.paths import ROOT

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


def run_pytest(tmp_path, source, *options):
    file = tmp_path / "e2e" / "test_sample.py"
    file.parent.mkdir()
    file.write_text(source)
    command = [sys.executable, "-m", "pytest", "-c", ROOT / "pyproject.toml", "--rootdir", tmp_path]
    return subprocess.run(
        [*command, "-p", "tests.conftest", file, *options],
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
