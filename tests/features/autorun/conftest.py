import os
import tempfile

import pytest

from countersign.features.autorun import paths
from countersign.features.autorun import tool_identities as coverage


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """Isolates the tests from the host's home folder, environment variables, coding tools and
    company-managed settings.
    """
    for name in [name for name in os.environ if not name.startswith("PYTEST")]:
        monkeypatch.delenv(name)
    folder = tmp_path / "Zoë's home"
    folder.mkdir()
    monkeypatch.setenv("HOME", str(folder))
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    for module in (coverage, paths):
        monkeypatch.setattr(module, "MANAGED_DIR", tmp_path / "company")
    monkeypatch.chdir(folder)
    monkeypatch.setattr(
        coverage, "probe_kubeconfig_username", lambda _: "system:serviceaccount:agents:kiro"
    )
    return folder
