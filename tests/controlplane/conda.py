"""The control plane as conda-forge builds it, for machines that cannot reach the official downloads."""

import hashlib
import shutil
import subprocess
from collections.abc import Collection
from pathlib import Path

from tests.controlplane import cache
from tests.controlplane.errors import DownloadFailed, last_lines_of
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


def client() -> str | None:
    return next(filter(None, map(shutil.which, _CLIENTS)), None)


def place(name: str) -> Path:
    return _prefix() / "bin" / name


def is_installed() -> bool:
    return _finished().exists()


def ensure(names: Collection[str], progress: Progress) -> dict[str, Path]:
    """The named programs, installed once into the cache.

    Raises:
        DownloadFailed
    """
    if names and not is_installed():
        cache.require_space(cache.folder())
        with lock(
            _prefix().with_suffix(".lock"),
            lambda: progress.say("  waiting for another process that installs from conda-forge"),
        ):
            if not is_installed():
                _install(progress)
    return {name: place(name) for name in names}


def _install(progress: Progress) -> None:
    if (program := client()) is None:
        raise DownloadFailed(
            f"To install from conda-forge, one of {', '.join(_CLIENTS)} must be on the PATH. "
            "Install one, or unset KUBERNETES_BINARIES."
        )
    shutil.rmtree(_prefix(), ignore_errors=True)  # what an interrupted installation left
    log = _prefix().with_suffix(".log")
    command = [program, "create", "--yes", "--prefix", _prefix()]
    command += ["--override-channels", "--channel", "conda-forge", *PACKAGES]
    with progress.step("installing from conda-forge (once)"), log.open("wb") as output:
        ran = subprocess.run(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False
        )
        if ran.returncode != 0:
            raise DownloadFailed(
                f"{Path(program).name} could not install {' '.join(PACKAGES)}:\n{last_lines_of(log)}"
            )
    _finished().touch()


def _prefix() -> Path:
    return cache.folder() / f"conda-{hashlib.sha256(repr(PACKAGES).encode()).hexdigest()[:16]}"


def _finished() -> Path:
    return _prefix() / "installed"
