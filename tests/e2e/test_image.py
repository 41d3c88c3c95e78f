"""Checks the container image: what it contains, what it omits, and which user it runs as."""

import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.controlplane import docker, pki
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.files import write_atomically
from tests.controlplane.paths import ROOT

pytestmark = pytest.mark.kind_only(reason="asks Docker about the image that pods run")

MEGABYTES_AT_MOST = 180
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
# File names of shells, compilers, download tools and package managers.
UNWELCOME = {
    *("sh", "bash", "dash", "ash", "busybox", "zsh", "env", "perl"),
    *("cc", "gcc", "g++", "cpp", "clang", "tcc", "as", "ld", "make", "go", "rustc"),
    *("apt", "apt-get", "dpkg", "pip", "pip3", "curl", "wget", "git", "su", "mount"),
}
# The Debian packages of some libraries.
DEBIAN_PACKAGES = {"libc.so.6": "libc6", "libssl.so.3": "libssl3", "libgcc_s.so.1": "libgcc-s1"}
# Files that Docker adds to every container.
OF_DOCKER = (
    ".dockerenv",
    "dev",
    "proc",
    "sys",
    "etc/hostname",
    "etc/hosts",
    "etc/resolv.conf",
    "etc/mtab",
)


@pytest.fixture(scope="module")
def image() -> str:
    return docker.build_image(docker.compute_image_tag())


def test_pods_run_the_built_image(cluster: Cluster, image: str) -> None:
    pods = cluster.api.list(path("pods", namespace="countersign"))
    assert {container["image"] for pod in pods for container in pod["spec"]["containers"]} == {
        image
    }


@pytest.fixture(scope="module")
def inspected(image: str) -> dict[str, Any]:
    [described] = json.loads(docker.run("image", "inspect", image).stdout)
    return dict(described)


@pytest.fixture(scope="module")
def files(image: str) -> Iterator[list[tarfile.TarInfo]]:
    container = docker.run("container", "create", image).stdout.strip()
    exported = subprocess.run(
        ["docker", "container", "export", container], capture_output=True, check=True
    ).stdout
    with tarfile.open(fileobj=io.BytesIO(exported)) as archive:
        yield [file for file in archive.getmembers() if not file.name.startswith(OF_DOCKER)]
    docker.run("container", "rm", container)


def test_image_is_within_the_size_limit(files: list[tarfile.TarInfo]) -> None:
    """Docker's own `Size` can count each layer twice: compressed, and unpacked."""
    assert 0 < sum(file.size for file in files) / 1e6 <= MEGABYTES_AT_MOST


def test_image_runs_countersign_as_a_non_root_user(inspected: dict[str, Any]) -> None:
    assert inspected["Config"]["User"] == "65532:65532"
    assert inspected["Config"]["Entrypoint"] == ["python3", "-m", "countersign"]


def test_image_has_oci_labels(inspected: dict[str, Any]) -> None:
    labels = {
        name.removeprefix("org.opencontainers.image."): value
        for name, value in inspected["Config"]["Labels"].items()
    }
    assert labels["title"] == "countersign"
    assert labels["version"] == PROJECT["version"]
    assert labels["licenses"] == PROJECT["license"]
    assert {"description", "revision", "base.name"} <= set(labels)


def test_python_is_the_only_executable_in_the_image(files: list[tarfile.TarInfo]) -> None:
    assert not [
        file.name for file in files if Path(file.name).name in UNWELCOME and not file.isdir()
    ]
    programs = [
        file
        for file in files
        if file.isreg() and file.mode & 0o111 and ".so" not in Path(file.name).name
    ]
    beside_python = [
        file.name
        for file in programs
        if not file.name.startswith(("usr/bin/python3", "usr/local/bin/python3"))
    ]
    assert not beside_python


def test_image_files_are_root_owned_read_only_and_not_setuid(files: list[tarfile.TarInfo]) -> None:
    own = [file for file in files if not file.issym()]
    assert own
    assert not [file.name for file in own if file.mode & 0o7022 or (file.uid, file.gid) != (0, 0)]


def test_image_includes_package_metadata_for_scanners(files: list[tarfile.TarInfo]) -> None:
    """Scanners find Debian packages in dpkg's status files, and Python packages in their metadata."""
    names = {file.name for file in files}
    # A base image may have its own OpenSSL in /usr/local, which is no Debian package.
    from_debian = {Path(name).name for name in names if not name.startswith(("usr/local/", "app/"))}
    packages = {DEBIAN_PACKAGES[library] for library in from_debian & DEBIAN_PACKAGES.keys()}
    assert "libc6" in packages
    assert {f"var/lib/dpkg/status.d/{package}" for package in packages} <= names
    locked = [
        line.partition("==")[0]
        for line in (ROOT / "requirements.lock").read_text().splitlines()
        if "==" in line and line[0].isalpha()
    ]
    known = {
        name.split("/")[1].partition("-")[0].lower().replace("_", "-")
        for name in names
        if name.endswith(".dist-info/METADATA")
    }
    platform = {"colorama"}  # The lock file needs this only on other platforms.
    assert {name.lower().replace("_", "-").replace(".", "-") for name in locked} - known <= platform


@pytest.mark.parametrize(
    ("argument", "shown"),
    [
        ("--version", PROJECT["version"]),
        ("--help", "countersign: no AI agent deletes an environment"),
    ],
)
def test_image_runs_as_any_uid_on_a_read_only_filesystem(
    image: str, argument: str, shown: str
) -> None:
    restricted = (
        "--read-only",
        "--user",
        "12345:0",
        "--cap-drop",
        "ALL",
        "--network",
        "none",
        "--security-opt",
        "no-new-privileges",
    )
    answer = docker.run("run", "--rm", *restricted, image, argument)
    assert answer.returncode == 0, answer.stderr
    assert answer.stdout.startswith(shown)


@pytest.mark.parametrize("process", ["webhook", "operator"])
def test_image_can_start_the_webhook_and_the_operator(image: str, process: str) -> None:
    answer = docker.run("run", "--rm", "--read-only", image, process)
    assert answer.returncode == 2
    assert "COUNTERSIGN_API_SERVER" in answer.stderr


def run_python(image: str, options: list[str], *arguments: str) -> str:
    restricted = ("--read-only", "--network", "none", "--entrypoint", "python3")
    answer = docker.run("run", "--rm", *restricted, *options, image, *arguments)
    assert answer.returncode == 0, answer.stderr
    return answer.stdout


def test_image_trusts_public_certificate_authorities(image: str) -> None:
    script = "import ssl; print(ssl.create_default_context().get_ca_certs())"
    assert "ISRG Root X1" in run_python(image, [], "-c", script)


def send_mail(image: str, folder: Path, mode: str, ca_path: str, *options: str) -> dict[str, Any]:
    """The certificate of the mail server's CA is mounted at `ca_path`."""
    authority = pki.Authority.load_or_make(folder / "ca.crt", folder / "ca.key")
    server = authority.server([], ["127.0.0.1"])
    write_atomically(folder / "server.pem", server.certificate + server.key, mode=0o644)
    mounts = [f"--volume={folder}/server.pem:/server.pem", f"--volume={folder}/ca.crt:{ca_path}"]
    script = (ROOT / "tests/image/send_mail.py").read_text()
    return json.loads(run_python(image, [*mounts, *options], "-c", script, mode, "/server.pem"))


@pytest.mark.parametrize("mode", ["starttls", "ssl"])
def test_mail_reaches_a_server_with_a_public_ca(image: str, tmp_path: Path, mode: str) -> None:
    """No public CA signs for a test, so the test's CA takes their place in certifi's bundle."""
    sent = send_mail(image, tmp_path, mode, "/app/certifi/cacert.pem")
    assert sent["error"] == ""
    [mail] = sent["mails"]
    assert "To: bob@example.com" in mail


def test_mail_reaches_a_server_with_a_private_ca_only_if_that_is_configured(
    image: str, tmp_path: Path
) -> None:
    untrusted = send_mail(image, tmp_path, "starttls", "/ca.crt")
    assert untrusted["error"]
    assert not untrusted["mails"]
    assert send_mail(image, tmp_path, "starttls", "/ca.crt", "--env=SSL_CERT_FILE=/ca.crt")["mails"]


def test_image_build_fails_on_a_dependency_hash_mismatch(tmp_path: Path) -> None:
    lock = (ROOT / "requirements.lock").read_text()
    [begin] = [number for number, line in enumerate(lock.splitlines()) if line.startswith("idna==")]
    name, first, *_ = lock.splitlines()[begin:]
    (tmp_path / "deploy").mkdir()
    shutil.copy(ROOT / "deploy/build-image", tmp_path / "deploy")
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    digest = first.partition("sha256:")[2].split()[0]
    (tmp_path / "requirements.lock").write_text(f"{name}\n    --hash=sha256:{'0' * len(digest)}\n")
    environment = {**os.environ, "PYTHON": sys.executable}
    build = subprocess.run(
        [tmp_path / "deploy/build-image", "countersign:never"],
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert build.returncode != 0
    assert "DO NOT MATCH THE HASHES" in build.stderr
