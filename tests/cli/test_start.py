"""Tests that `kubectl countersign` imports slow modules only when it needs them, so that it starts
in less than 0.15 seconds.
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
def test_reviewer_commands_import_no_slow_modules(command):
    script = f"import sys, countersign.__main__, {_COMMANDS[command].partition(':')[0]}; print(*sorted(sys.modules.keys() & {{*{SLOW}}}))"
    assert (
        subprocess.run(
            [sys.executable, "-c", script], check=True, capture_output=True, text=True
        ).stdout
        == "\n"
    )


def test_top_level_help_imports_no_command_module():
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


def run_plugin(*arguments):
    """Runs the plugin as users install it, without the packages that only the cluster's pods need."""
    return subprocess.run(
        [sys.executable, "-c", WITHOUT, *arguments],
        check=False,
        capture_output=True,
        text=True,
        env={"PATH": ""},
    )


@pytest.mark.parametrize("command", sorted({*_NAMES, *_COMMANDS, "log show", "log verify"}))
def test_every_command_prints_help_without_the_server_side_python_packages(command):
    done = run_plugin(*command.split(), "--help")
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.startswith("usage: ")


@pytest.mark.parametrize("command", ["webhook", "operator", "selftest"])
def test_missing_server_side_python_packages_are_reported_with_the_install_command(command):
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


def test_unknown_argument_is_rejected():
    done = run_plugin("webhook", "--port=1")
    assert (done.returncode, "unrecognized arguments: --port=1" in done.stderr) == (2, True)


@pytest.mark.parametrize(
    ("typed", "told"), [("aprove", " Did you mean approve?"), ("frobnicate", "")]
)
def test_misspelt_command_is_reported_in_one_line(typed, told):
    done = run_plugin(typed)
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.endswith(
        f"There is no command '{typed}'.{told} See them all with: countersign --help\n"
    )
