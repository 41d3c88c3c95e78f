"""Downloads the official release binaries of the programs that binaries.py compiles, in the same
versions. Each is verified against its digest in this file.
"""

import hashlib
import platform
import shutil
import tarfile
from collections.abc import Collection
from pathlib import Path, PurePosixPath

import httpx

from tests.controlplane import cache
from tests.controlplane.errors import DownloadFailed, HarnessError
from tests.controlplane.files import lock
from tests.controlplane.progress import Progress, Step

ARCHITECTURES = {("Linux", "x86_64"): "amd64", ("Linux", "aarch64"): "arm64"}
# A short connect timeout lets a machine without internet access start compiling soon. A slow server
# may take its time, but a stalled one times out.
TIMEOUT = httpx.Timeout(15, connect=3)
_CUT_OFF = (httpx.ReadError, httpx.RemoteProtocolError)
_KUBERNETES = "https://dl.k8s.io/release/v1.36.3/bin/linux/{architecture}"


# The URL of each program's official Linux release, as a plain binary or a `.tar.gz`. The slowest to
# compile comes first, because the rest is compiled once a download fails.
RELEASES = {
    "kube-apiserver": f"{_KUBERNETES}/kube-apiserver",
    "kube-controller-manager": f"{_KUBERNETES}/kube-controller-manager",
    "kubectl": f"{_KUBERNETES}/kubectl",
    "etcd": "https://github.com/etcd-io/etcd/releases/download/v3.6.8/etcd-v3.6.8-linux-{architecture}.tar.gz",
    "helm": "https://get.helm.sh/helm-v4.2.4-linux-{architecture}.tar.gz",
    "kind": "https://github.com/kubernetes-sigs/kind/releases/download/v0.33.0/kind-linux-{architecture}",
}
# The SHA-256 of each downloaded file.
DIGESTS = {
    ("kube-apiserver", "amd64"): "1f217d397234a6d065da663c6e086fdb02c0f0de97a0758ff3e6f3956f4ef8ab",
    ("kube-apiserver", "arm64"): "16001b9d35d23634c361a1e2b7b0fc7abe186984af697ef7a869c8c8cded78b7",
    (
        "kube-controller-manager",
        "amd64",
    ): "7edfe976d5a06c7a702d653e914095f4a732a04bb2139115b6a6eba6a9b781c7",
    (
        "kube-controller-manager",
        "arm64",
    ): "27868a5c822824945b93f2d8a724a5dcd99affc68b47230ae766bff8795bbb84",
    ("kubectl", "amd64"): "ebbd080e7c2e275093b55915722043257eb24004363e20acb3c4d71919f88336",
    ("kubectl", "arm64"): "3d86f24401c41ae5a46ac50eef8865fe891d3647d324a0836f6c63757a126e62",
    ("etcd", "amd64"): "cf9cfe91a4856cb90eed9c99e6aee4b708db2c7888b88a6f116281f04b0ea693",
    ("etcd", "arm64"): "438f56a700d17ce761510a3e63e6fa5c1d587b2dd4d7a22c179c09a649366760",
    ("helm", "amd64"): "c306b46f719b0a4da32d0f78ee21bf90ce8d602f15b22ab753f0674d1670a7f3",
    ("helm", "arm64"): "564de2191b881e9f71b5606b25345821ea1682f06ab90499d3ab22b530176da1",
    ("kind", "amd64"): "aee6151561422756b764a4ae28e7f44cda5af5a9eead3cc9985112b1de8d8e0d",
    ("kind", "arm64"): "20022bee6cfcd5086cb7234d218e3454e6090022f2a8f55d1fa7fcf42c3867a2",
}


def get_download_path(name: str) -> Path | None:
    """Returns the program's path in the download cache, or None if it has no release for this
    platform.
    """
    architecture = ARCHITECTURES.get((platform.system(), platform.machine()))
    if architecture is None or name not in RELEASES:
        return None
    return cache.get_cache_folder() / "downloads" / DIGESTS[name, architecture][:16] / name


def ensure_programs(names: Collection[str], progress: Progress) -> dict[str, Path]:
    """Returns the paths of the named programs, and downloads those that are not cached yet.

    Raises: DownloadFailed: a download failed; the earlier ones stay in the cache.
    """
    found: dict[str, Path] = {}
    for name in sorted(names, key=[*RELEASES, *names].index):
        finished = get_download_path(name)
        if finished is None:
            raise DownloadFailed(
                f"{name} is not released for {platform.system()} on {platform.machine()}"
            )
        if not finished.exists():
            cache.require_space(finished.parent)
            with lock(
                finished.parent,
                lambda: progress.say("  waiting for another process that downloads it"),
            ):
                if not finished.exists():
                    _download(name, finished, progress)
        found[name] = finished
    return found


def _download(name: str, finished: Path, progress: Progress) -> None:
    architecture = ARCHITECTURES[platform.system(), platform.machine()]
    url, expected = RELEASES[name].format(architecture=architecture), DIGESTS[name, architecture]
    received = finished.with_name("unfinished")
    try:
        with progress.step(f"downloading {name}") as step:
            try:
                actual = _download_to_file(url, received, step)
            except _CUT_OFF:
                actual = _download_to_file(url, received, step)
            if actual != expected:
                raise HarnessError(
                    f"{url} is not the {name} that was released, and was deleted: its SHA-256 is {actual}, not {expected}. "
                    "Something on the way may have answered instead, such as a proxy or a login page. "
                    "Try another network, or compile it: KUBERNETES_BINARIES=build."
                )
            if url.endswith(".tar.gz"):
                _extract_program(received, name)
            received.chmod(0o755)
            received.replace(finished)
    # httpx does not support this proxy type, or lacks a package for it.
    except (httpx.HTTPError, ImportError, ValueError) as error:
        raise DownloadFailed(
            f"{url} cannot be downloaded: {str(error) or type(error).__name__}"
        ) from error
    finally:
        received.unlink(missing_ok=True)


def _download_to_file(url: str, file: Path, step: Step) -> str:
    """Downloads the URL into the file, and returns its SHA-256. It uses the proxy from the
    environment, if one is set.
    """
    digest = hashlib.sha256()
    # Disable compression, because the digests are those of the published bytes.
    headers = {"Accept-Encoding": "identity"}
    with (
        httpx.stream("GET", url, headers=headers, follow_redirects=True, timeout=TIMEOUT) as answer,
        file.open("wb") as output,
    ):
        if not answer.is_success:
            raise DownloadFailed(
                f"{url} cannot be downloaded: {answer.status_code} {answer.reason_phrase}"
            )
        size = int(answer.headers.get("Content-Length", 0))
        for part in answer.iter_raw():
            digest.update(part)
            output.write(part)
            step.note = f"{answer.num_bytes_downloaded / 1e6:.0f} of {size / 1e6:.0f} MB"
    return digest.hexdigest()


def _extract_program(archive: Path, name: str) -> None:
    """Replaces the archive with the program of that name that it contains."""
    program = archive.with_name("unpacked")
    with tarfile.open(archive) as members, program.open("wb") as output:
        member = next(
            member
            for member in members
            if member.isfile() and PurePosixPath(member.name).name == name
        )
        content = members.extractfile(member)
        assert content is not None, "a file has content"
        shutil.copyfileobj(content, output)
    program.replace(archive)
