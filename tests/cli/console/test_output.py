"""Tests for commands whose output cannot be written, because the disk is full or the pipe is
closed.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.fake_kubectl import install_kubectl_script

KUBECTL = """\
case "$*" in
  *whoami*) echo '{"status": {"userInfo": {"username": "bob"}}}' ;;
  *"-o json"*) echo '{"items": []}' ;;
  *) echo one ;;
esac"""
COMMANDS = [
    "--help",
    "--version",
    "approve --help",
    "log --help",
    "list",
    "-o name",
    "report",
    "doctor",
]


@pytest.fixture
def start(tmp_path, monkeypatch):
    def start(command, out, err=subprocess.PIPE):
        return subprocess.run(
            [sys.executable, "-m", "countersign", *command.split()],
            env={"PATH": f"{tmp_path}:/usr/bin:/bin", "HOME": str(tmp_path)},
            stdout=out,
            stderr=err,
            text=True,
            check=False,
        )

    install_kubectl_script(tmp_path, monkeypatch, KUBECTL)
    return start


@pytest.mark.parametrize("command", COMMANDS)
def test_full_disk_is_reported_in_one_line(start, command):
    with Path("/dev/full").open("w") as full:
        done = start(command, full)
    assert (done.returncode, done.stderr) == (
        1,
        "error: The output cannot be written: No space left on device\n",
    )


def test_exit_code_is_1_even_if_the_error_cannot_be_written(start):
    with Path("/dev/full").open("w") as full:
        assert start("approve nothing", full, full).returncode == 1


@pytest.mark.parametrize("command", COMMANDS)
def test_closed_pipe_exits_with_1_and_prints_nothing(start, command):
    theirs, ours = os.pipe()
    os.close(theirs)
    done = start(command, ours)
    os.close(ours)
    assert (done.returncode, done.stderr) == (1, "")
