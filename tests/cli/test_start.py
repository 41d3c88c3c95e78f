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
    "yaml",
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
IMPORT_MAIN = f"""
import sys
sys.modules.update(dict.fromkeys({CLUSTER}))  # as if they were not installed
from countersign.__main__ import main
"""
WITHOUT = f"{IMPORT_MAIN}sys.exit(main(sys.argv[1:]))"
HELP_OF_EACH = f"""{IMPORT_MAIN}
for command in sys.argv[1:]:
    try:
        sys.exit(main([*command.split(), "--help"]))
    except SystemExit as stopped:
        assert stopped.code == 0, command
"""


def run_plugin(*arguments, script=WITHOUT):
    """Runs the plugin as users install it, without the packages that only the cluster's pods need."""
    return subprocess.run(
        [sys.executable, "-c", script, *arguments],
        check=False,
        capture_output=True,
        text=True,
        env={"PATH": ""},
    )


def test_every_command_prints_help_without_the_server_side_python_packages():
    commands = sorted({*_NAMES, *_COMMANDS, "log show", "log verify", "log deletions"})
    done = run_plugin(*commands, script=HELP_OF_EACH)
    assert (done.returncode, done.stderr) == (0, "")
    assert f"\n{done.stdout}".count("\nusage: ") == len(commands)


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
