"""`kubectl countersign` starts in less than 0.15 s, since it loads what takes long only where it
needs it.
"""

import subprocess
import sys

import pytest

from countersign.__main__ import _COMMANDS, _NAMES

SLOW = (
    "countersign.api.types",
    "cryptography",
    "dataclasses",
    "hashlib",
    "pydantic",
    "tempfile",
)


@pytest.mark.parametrize("command", ["list", "show", "approve", "undo", "discard"])
def test_the_commands_of_reviewers_load_nothing_slow(command):
    script = f"import sys, countersign.__main__, {_COMMANDS[command].partition(':')[0]}; print(*sorted(sys.modules.keys() & {{*{SLOW}}}))"
    assert (
        subprocess.run(
            [sys.executable, "-c", script], check=True, capture_output=True, text=True
        ).stdout
        == "\n"
    )


def test_the_overview_loads_no_command():
    script = "import sys; from countersign.__main__ import main; main(['--help']); print(*sorted(sys.modules))"
    last = subprocess.run(
        [sys.executable, "-c", script], check=True, capture_output=True, text=True
    ).stdout.splitlines()[-1]
    assert [
        name for name in last.split() if name in ("argparse", "countersign.cli.commands", *SLOW)
    ] == []


CLUSTER = (
    "aiohttp",
    "apprise",
    "fastapi",
    "httptools",
    "kopf",
    "kubernetes",
    "msgspec",
    "prometheus_client",
    "pydantic_settings",
    "uvicorn",
    "uvloop",
)
WITHOUT = f"""
import sys
sys.modules.update(dict.fromkeys({CLUSTER}))  # as if they were not installed
from countersign.__main__ import main
sys.exit(main(sys.argv[1:]))
"""


def plugin(*arguments):
    """As people install it, without the packages that a cluster's pods need."""
    return subprocess.run(
        [sys.executable, "-c", WITHOUT, *arguments],
        check=False,
        capture_output=True,
        text=True,
        env={"PATH": ""},
    )


@pytest.mark.parametrize("command", sorted({*_NAMES, *_COMMANDS, "log show", "log verify"}))
def test_every_command_explains_itself(command):
    done = plugin(*command.split(), "--help")
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.startswith("usage: ")


@pytest.mark.parametrize("command", ["webhook", "operator", "selftest"])
def test_packages_that_are_missing_are_named_with_their_remedy(command):
    cluster = {"COUNTERSIGN_API_SERVER": "https://127.0.0.1:1"}
    done = subprocess.run(
        [sys.executable, "-c", WITHOUT, command],
        check=False,
        capture_output=True,
        text=True,
        env=cluster,
    )
    assert done.returncode == 2
    assert done.stderr.endswith('In the checkout, run: pipx install --force ".[cluster]"\n')
    assert done.stderr.count("\n") == 1


def test_an_extra_argument_is_refused():
    done = plugin("webhook", "--port=1")
    assert (done.returncode, "unrecognized arguments: --port=1" in done.stderr) == (2, True)


@pytest.mark.parametrize(
    ("typed", "told"), [("aprove", " Did you mean approve?"), ("frobnicate", "")]
)
def test_a_misspelt_command_is_told_in_one_line(typed, told):
    done = plugin(typed)
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.endswith(
        f"There is no command '{typed}'.{told} See them all with: countersign --help\n"
    )
