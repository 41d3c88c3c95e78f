"""Make gets the Python that a target needs. On a machine that cannot run the target, it says so."""

import shutil
import subprocess
import sys

import pytest

from tests.controlplane.paths import ROOT

FILES = (
    ".python-version",
    "Makefile",
    "pyproject.toml",
    "requirements-dev.lock",
    "requirements.lock",
    "tests/runner/find-python",
    "tests/runner/make-venv",
)
TOOLS = ("cat", "cp", "flock", "ln", "mkdir", "readlink", "rm", "sed", "tail", "touch", "tr")
DEMO = "build/demo-venv/.installed-3.15,3.14"


@pytest.fixture
def checkout(tmp_path):
    """Its PATH is the folder `bin`, with no Python, and with a uv that cannot download one."""
    (tmp_path / "tests/runner").mkdir(parents=True)
    for name in FILES:
        shutil.copy(ROOT / name, tmp_path / name)
    write_program(tmp_path / "bin/uv", "echo uv is offline; exit 1")
    for name in TOOLS:
        (tmp_path / "bin" / name).symlink_to(shutil.which(name))
    return tmp_path


def write_program(file, script):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(f"#!/bin/sh\n{script}\n")
    file.chmod(0o755)


def write_python(file, version):
    """It runs `-c` as that version. Its virtual environments hold a link to it, and a uv that
    installs nothing.
    """
    pretend = f"import ensurepip, sys, venv; sys.version_info = ({version.replace('.', ', ')}, 0)"
    script = f"""
    if [ "$1" = -c ]; then
        exec "{sys.executable}" -c "{pretend}; sys._base_executable = '$0'\n$2"
    fi
    mkdir -p "$3/bin"
    ln -s "$0" "$3/bin/python"
    ln -s "{shutil.which("true")}" "$3/bin/uv"
    """
    write_program(file, script)


def write_installer(checkout, name):
    """It installs Python 3.14 where the real uv or conda would, and fails if that place is taken."""
    write_python(checkout / "download", "3.14")
    place = "$5/cpython-3.14.8-linux/bin" if name == "uv" else "$5/bin"
    script = f'[ ! -e "{place}" ] && mkdir -p "{place}" && cp download "{place}/python3"'
    write_program(checkout / "bin" / name, script)


def run_make(checkout, system, arguments):
    write_program(checkout / "bin/uname", f"echo {system}")
    return subprocess.run(
        [shutil.which("make"), *arguments.split()],
        cwd=checkout,
        env={"PATH": str(checkout / "bin"), "HOME": str(checkout)},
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


def install(checkout, target):
    """Returns the Python from which make has made the target's environment."""
    made = run_make(checkout, "Linux", target)
    assert made.returncode == 0, made.stderr
    venv = ".venv" if target == "venv" else "build/demo-venv"
    return str((checkout / venv / "bin/python").resolve(strict=True).relative_to(checkout))


def test_demo_prefers_3_15_and_the_tests_take_3_14(checkout):
    for version in ("3.14", "3.15"):
        write_python(checkout / f"bin/python{version}", version)
    assert install(checkout, DEMO) == "bin/python3.15"
    assert install(checkout, "venv") == "bin/python3.14"


@pytest.mark.parametrize("version", ["3.14", "3.15"])
def test_demo_takes_either_version(checkout, version):
    write_python(checkout / "bin/python3", version)
    assert install(checkout, DEMO) == "bin/python3"


def test_demo_finds_the_python_that_pyenv_hides_in_the_checkout(checkout):
    write_python(checkout / "pyenv/python3", "3.15")
    shim = f'[ ! -e .python-version ] && exec "{checkout}/pyenv/python3" "$@"'
    write_program(checkout / "bin/python3", shim)
    assert install(checkout, DEMO) == "pyenv/python3"


@pytest.mark.parametrize("installer", ["uv", "micromamba", "conda"])
def test_missing_python_is_installed_into_the_cache_once(checkout, installer):
    write_python(checkout / "bin/python3", "3.13")
    write_installer(checkout, installer)
    python = install(checkout, "venv")
    assert python.startswith(".cache/countersign/python-3.14/")
    (checkout / "download").unlink()
    assert install(checkout, DEMO) == python


def test_error_names_the_causes_and_the_remedy_if_python_cannot_be_installed(checkout):
    write_python(checkout / "bin/python3", "3.15")
    made = run_make(checkout, "Linux", "venv")
    assert made.returncode != 0
    assert "uv is offline" in made.stderr
    assert "none of micromamba" in made.stderr
    assert "put python3.14 on the PATH" in made.stderr


def test_interrupted_installation_of_python_starts_again(checkout):
    write_python(checkout / ".cache/countersign/python-3.14/bin/python3", "3.13")
    write_installer(checkout, "micromamba")
    install(checkout, "venv")


def test_interrupted_installation_of_packages_starts_again(checkout):
    write_python(checkout / "bin/python3", "3.14")
    install(checkout, "venv")
    (checkout / ".venv/.installed").unlink()
    (checkout / ".venv/bin/uv").unlink()
    # Not SIGINT, which a run in the background ignores.
    write_program(checkout / ".venv/bin/uv", "touch .venv/half-a-package; kill -TERM $PPID")
    assert run_make(checkout, "Linux", "venv").returncode != 0
    assert (checkout / ".venv/half-a-package").exists()
    install(checkout, "venv")
    assert not (checkout / ".venv/half-a-package").exists()


def test_environment_is_made_again_after_the_cache_was_emptied(checkout):
    write_installer(checkout, "micromamba")
    python = install(checkout, "venv")
    shutil.rmtree(checkout / ".cache")
    assert install(checkout, "venv") == python


@pytest.mark.parametrize("version", ["3.13", "3.15"])
def test_environment_without_our_wheels_is_rejected(checkout, version):
    write_python(checkout / ".venv/bin/python", version)
    made = run_make(checkout, "Linux", "venv")
    assert made.returncode != 0
    assert ".venv needs Python 3.14" in made.stderr


def test_demo_that_asks_for_3_15_rejects_an_environment_of_3_14(checkout):
    write_python(checkout / "bin/python3", "3.14")
    install(checkout, DEMO)
    made = run_make(checkout, "Linux", "demo DEMO_PYTHON=3.15")
    assert made.returncode != 0
    assert "build/demo-venv needs Python 3.15" in made.stderr
