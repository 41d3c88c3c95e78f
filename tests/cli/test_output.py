"""What a command does where its output cannot be written: the disk is full, or the reader has
enough.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.fake_kubectl import install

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

    install(tmp_path, monkeypatch, KUBECTL)
    return start


@pytest.mark.parametrize("command", COMMANDS)
def test_a_full_disk_is_told_in_one_line(start, command):
    with Path("/dev/full").open("w") as full:
        done = start(command, full)
    assert (done.returncode, done.stderr) == (
        1,
        "error: The output cannot be written: No space left on device\n",
    )


def test_an_error_that_cannot_be_written_is_still_an_exit_code(start):
    with Path("/dev/full").open("w") as full:
        assert start("approve nothing", full, full).returncode == 1


@pytest.mark.parametrize("command", COMMANDS)
def test_a_reader_that_has_enough_hears_nothing(start, command):
    theirs, ours = os.pipe()
    os.close(theirs)
    done = start(command, ours)
    os.close(ours)
    assert (done.returncode, done.stderr) == (1, "")
