"""Installs programs from conda-forge: Argo CD, and the control plane for machines that cannot reach
the official downloads.

Each set of packages has its own folder in the cache, which is named after their versions.
"""

import hashlib
import shutil
import subprocess
from collections.abc import Collection, Sequence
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
# The program argocd contains all of Argo CD's servers. Its repo server needs Helm 3.
ARGO_CD = ("argocd-cli=3.4.3", "redis-server=8.8.0", "kubernetes-helm=3.19.0")
PROGRAMS = frozenset({"etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm"})
_CLIENTS = ("micromamba", "mamba", "conda")


def find_conda_client() -> str | None:
    return next(filter(None, map(shutil.which, _CLIENTS)), None)


def get_program_path(name: str, packages: Sequence[str] = PACKAGES) -> Path:
    return _get_prefix(packages) / "bin" / name


def is_installed(packages: Sequence[str] = PACKAGES) -> bool:
    return _get_installed_marker(packages).exists()


def ensure_programs(
    names: Collection[str], progress: Progress, packages: Sequence[str] = PACKAGES
) -> dict[str, Path]:
    """Returns the paths of the named programs, which are installed into the cache once.

    Raises: DownloadFailed
    """
    if names and not is_installed(packages):
        cache.require_space(cache.get_cache_folder())
        with lock(
            _get_prefix(packages).with_suffix(".lock"),
            lambda: progress.say("  waiting for another process that installs from conda-forge"),
        ):
            if not is_installed(packages):
                _install(packages, progress)
    return {name: get_program_path(name, packages) for name in names}


def _install(packages: Sequence[str], progress: Progress) -> None:
    if (program := find_conda_client()) is None:
        raise DownloadFailed(
            f"To install from conda-forge, one of {', '.join(_CLIENTS)} must be on the PATH. "
            "Install one, or unset KUBERNETES_BINARIES."
        )
    prefix = _get_prefix(packages)
    # Remove the remains of an interrupted installation.
    shutil.rmtree(prefix, ignore_errors=True)
    log = prefix.with_suffix(".log")
    command = [program, "create", "--yes", "--prefix", prefix]
    command += ["--override-channels", "--channel", "conda-forge", *packages]
    with progress.step("installing from conda-forge (once)"), log.open("wb") as output:
        ran = subprocess.run(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False
        )
        if ran.returncode != 0:
            raise DownloadFailed(
                f"{Path(program).name} could not install {' '.join(packages)}:\n{format_file_tail(log)}"
            )
    _get_installed_marker(packages).touch()


def _get_prefix(packages: Sequence[str]) -> Path:
    digest = hashlib.sha256(repr(packages).encode()).hexdigest()
    return cache.get_cache_folder() / f"conda-{digest[:16]}"


def _get_installed_marker(packages: Sequence[str]) -> Path:
    return _get_prefix(packages) / "installed"
