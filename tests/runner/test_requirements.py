"""On a machine that cannot run a target, make says so before it installs anything."""

import shutil
import subprocess
import sys

import pytest

from tests.controlplane.paths import ROOT


@pytest.fixture
def checkout(tmp_path):
    for name in ("Makefile", "pyproject.toml", "requirements-dev.lock", ".python-version"):
        shutil.copy(ROOT / name, tmp_path)
    return tmp_path


def write_program(file, script):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(f"#!/bin/sh\n{script}\n")
    file.chmod(0o755)


def run_make(checkout, system, arguments):
    write_program(checkout / "bin/uname", f"echo {system}")
    return subprocess.run(
        [shutil.which("make"), *arguments.split()],
        cwd=checkout,
        env={"PATH": str(checkout / "bin")},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.parametrize("arguments", ["demo", "venv up", "test CLUSTER=kind"])
def test_targets_that_need_linux_name_the_tutorial_on_a_mac(checkout, arguments):
    made = run_make(checkout, "Darwin", arguments)
    assert made.returncode != 0
    assert "docs/introduction/tutorial.md" in made.stderr


@pytest.mark.parametrize("arguments", ["venv", "demo CLUSTER=kind", "jailbreak KUBECONFIG=mine"])
def test_other_targets_start_on_a_mac(checkout, arguments):
    made = run_make(checkout, "Darwin", f"--dry-run {arguments}")
    assert made.returncode == 0, made.stderr


@pytest.mark.parametrize("minor", [13, 15])
@pytest.mark.parametrize("python", ["bin/python3", ".venv/bin/python"])
def test_python_without_our_wheels_is_rejected(checkout, python, minor):
    pretend = f"import ensurepip, sys, venv; sys.version_info = (3, {minor}, 0)"
    write_program(checkout / python, f'exec "{sys.executable}" -c "{pretend}; $2"')
    made = run_make(checkout, "Linux", "venv")
    assert made.returncode != 0
    assert "Python 3.14" in made.stderr
