"""Tests for how the source of the control plane's binaries is chosen."""

import pytest

from tests.controlplane import binaries, conda, downloads
from tests.controlplane.errors import DownloadFailed
from tests.controlplane.progress import Progress

QUIET = Progress(quiet=True)


@pytest.fixture(autouse=True)
def offline(monkeypatch, tmp_path):
    """Provides an empty cache, no downloads and an empty PATH. Compiling is faked."""

    def download(names, _):
        if names:
            raise DownloadFailed("blocked")
        return {}

    monkeypatch.setenv("COUNTERSIGN_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("PATH", str(tmp_path))
    for name in ("KUBERNETES_BINARIES", "KUBERNETES_VERSION"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(downloads, "ensure_programs", download)
    monkeypatch.setattr(
        binaries, "_get_by_compiling", lambda names, _: dict.fromkeys(names, "compiled")
    )


def install_fake_conda_client(folder, name="micromamba", status=0):
    script = folder / name
    script.write_text(
        f'#!/bin/sh\necho "$@" >> {folder}/calls\n/bin/mkdir -p "$4"\nexit {status}\n'
    )
    script.chmod(0o755)
    return folder / "calls"


@pytest.mark.parametrize("client", ["micromamba", "mamba", "conda"])
def test_conda_forge_is_used_once_if_downloads_are_blocked(tmp_path, client):
    calls = install_fake_conda_client(tmp_path, client)
    for _ in range(2):
        found = binaries.ensure_programs(["etcd", "kind"], QUIET)
        assert found == {"etcd": conda.get_program_path("etcd"), "kind": "compiled"}
    [call] = calls.read_text().splitlines()
    assert "--override-channels --channel conda-forge kubernetes-server=1.34.3" in call


def test_programs_are_compiled_without_a_conda_client():
    assert binaries.ensure_programs(["etcd"], QUIET) == {"etcd": "compiled"}


def test_failed_conda_installation_is_not_treated_as_finished(tmp_path):
    install_fake_conda_client(tmp_path, status=1)
    assert binaries.ensure_programs(["etcd"], QUIET) == {"etcd": "compiled"}
    assert not conda.is_installed()


def test_explicit_kubernetes_version_never_comes_from_conda_forge(tmp_path, monkeypatch):
    install_fake_conda_client(tmp_path)
    monkeypatch.setenv("KUBERNETES_VERSION", "1.36")
    assert binaries.ensure_programs(["etcd"], QUIET) == {"etcd": "compiled"}


def test_conda_source_without_a_client_says_what_to_install(monkeypatch):
    monkeypatch.setenv("KUBERNETES_BINARIES", "conda")
    with pytest.raises(DownloadFailed, match="micromamba, mamba, conda must be on the PATH"):
        binaries.ensure_programs(["etcd"], QUIET)


@pytest.mark.parametrize(
    ("script", "is_used"),
    [
        ("echo kind v0.32.0 go1.26.0 linux/amd64", True),
        ("echo kind v1.0.0 go1.26.0 linux/amd64", True),
        ("echo kind v0.31.0 go1.25.5 linux/amd64", False),
        ("echo kind v0.9.0 go1.15.2 linux/amd64", False),
        ("echo kind v0.32.0-alpha+3f9a1c2e go1.25.5 linux/amd64", False),
        ("echo 'No version is set for the command kind' >&2; exit 126", False),
    ],
)
def test_kind_from_the_path_is_used_only_if_it_can_load_images_into_our_nodes(
    tmp_path, script, is_used
):
    kind = tmp_path / "kind"
    kind.write_text(f"#!/bin/sh\n{script}\n")
    kind.chmod(0o755)
    assert binaries.ensure_programs(["kind"], QUIET) == {"kind": kind if is_used else "compiled"}


def test_kind_from_the_path_is_ignored_if_it_cannot_start(tmp_path):
    (tmp_path / "kind").write_bytes(b"a program for another processor")
    (tmp_path / "kind").chmod(0o755)
    assert binaries.ensure_programs(["kind"], QUIET) == {"kind": "compiled"}
