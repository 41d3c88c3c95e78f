"""Where the control plane's programs come from."""

import pytest

from tests.controlplane import binaries, conda, downloads
from tests.controlplane.errors import DownloadFailed
from tests.controlplane.progress import Progress

QUIET = Progress(quiet=True)


@pytest.fixture(autouse=True)
def offline(monkeypatch, tmp_path):
    """An empty cache, no downloads, and nothing on the PATH. Compiling is only noted."""

    def download(names, _):
        if names:
            raise DownloadFailed("blocked")
        return {}

    monkeypatch.setenv("COUNTERSIGN_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("PATH", str(tmp_path))
    for name in ("KUBERNETES_BINARIES", "KUBERNETES_VERSION"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(downloads, "ensure", download)
    monkeypatch.setattr(binaries, "_compiled", lambda names, _: dict.fromkeys(names, "compiled"))


def install_client(folder, name="micromamba", status=0):
    script = folder / name
    script.write_text(
        f'#!/bin/sh\necho "$@" >> {folder}/calls\n/bin/mkdir -p "$4"\nexit {status}\n'
    )
    script.chmod(0o755)
    return folder / "calls"


@pytest.mark.parametrize("client", ["micromamba", "mamba", "conda"])
def test_conda_forge_is_used_once_if_downloads_are_blocked(tmp_path, client):
    calls = install_client(tmp_path, client)
    for _ in range(2):
        found = binaries.ensure(["etcd", "kind"], QUIET)
        assert found == {"etcd": conda.place("etcd"), "kind": "compiled"}
    [call] = calls.read_text().splitlines()
    assert "--override-channels --channel conda-forge kubernetes-server=1.34.3" in call


def test_programs_are_compiled_without_a_conda_client():
    assert binaries.ensure(["etcd"], QUIET) == {"etcd": "compiled"}


def test_failed_installation_is_not_taken_for_finished(tmp_path):
    install_client(tmp_path, status=1)
    assert binaries.ensure(["etcd"], QUIET) == {"etcd": "compiled"}
    assert not conda.is_installed()


def test_a_named_version_never_comes_from_conda_forge(tmp_path, monkeypatch):
    install_client(tmp_path)
    monkeypatch.setenv("KUBERNETES_VERSION", "1.36")
    assert binaries.ensure(["etcd"], QUIET) == {"etcd": "compiled"}


def test_choosing_conda_without_a_client_names_the_remedy(monkeypatch):
    monkeypatch.setenv("KUBERNETES_BINARIES", "conda")
    with pytest.raises(DownloadFailed, match="micromamba, mamba, conda must be on the PATH"):
        binaries.ensure(["etcd"], QUIET)
