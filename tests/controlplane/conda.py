"""Installs the control plane from conda-forge, for machines that cannot reach the official
downloads.
"""

import hashlib
import shutil
import subprocess
from collections.abc import Collection
from pathlib import Path

from tests.controlplane import cache
from tests.controlplane.errors import DownloadFailed, format_file_tail
from tests.controlplane.files import lock
from tests.controlplane.progress import Progress

PACKAGES = (
    "kubernetes-server=1.34.3",
    "kubernetes-client=1.34.3",
    "etcd=3.4.16",
    "kubernetes-helm=4.2.0",
)
PROGRAMS = frozenset({"etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm"})
_CLIENTS = ("micromamba", "mamba", "conda")


def find_conda_client() -> str | None:
    return next(filter(None, map(shutil.which, _CLIENTS)), None)


def get_program_path(name: str) -> Path:
    return _get_prefix() / "bin" / name


def is_installed() -> bool:
    return _get_installed_marker().exists()


def ensure_programs(names: Collection[str], progress: Progress) -> dict[str, Path]:
    """Returns the paths of the named programs, which are installed into the cache once.

    Raises: DownloadFailed
    """
    if names and not is_installed():
        cache.require_space(cache.get_cache_folder())
        with lock(
            _get_prefix().with_suffix(".lock"),
            lambda: progress.say("  waiting for another process that installs from conda-forge"),
        ):
            if not is_installed():
                _install(progress)
    return {name: get_program_path(name) for name in names}


def _install(progress: Progress) -> None:
    if (program := find_conda_client()) is None:
        raise DownloadFailed(
            f"To install from conda-forge, one of {', '.join(_CLIENTS)} must be on the PATH. "
            "Install one, or unset KUBERNETES_BINARIES."
        )
    # Remove the remains of an interrupted installation.
    shutil.rmtree(_get_prefix(), ignore_errors=True)
    log = _get_prefix().with_suffix(".log")
    command = [program, "create", "--yes", "--prefix", _get_prefix()]
    command += ["--override-channels", "--channel", "conda-forge", *PACKAGES]
    with progress.step("installing from conda-forge (once)"), log.open("wb") as output:
        ran = subprocess.run(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False
        )
        if ran.returncode != 0:
            raise DownloadFailed(
                f"{Path(program).name} could not install {' '.join(PACKAGES)}:\n{format_file_tail(log)}"
            )
    _get_installed_marker().touch()


def _get_prefix() -> Path:
    return (
        cache.get_cache_folder()
        / f"conda-{hashlib.sha256(repr(PACKAGES).encode()).hexdigest()[:16]}"
    )


def _get_installed_marker() -> Path:
    return _get_prefix() / "installed"
