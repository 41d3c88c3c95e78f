"""Gets the files of released versions from this repository's history."""

import subprocess
from pathlib import Path
from typing import Final

import pytest

from tests.controlplane.paths import ROOT

LATEST: Final = "b6d63ec8"
"""The release whose upgrade and rollback every run tests.

After you change it, run `python -m tests.compatibility.samples` and
`python -m tests.compatibility.results`. Then delete the previous release's `values/defaults.yaml`.
"""


def unpack(commit: str, folder: Path) -> Path:
    """Writes the commit's `controller` and `charts` into the folder, and returns the folder.

    Skips the test if the checkout lacks the commit.
    """
    lookup = ["git", "cat-file", "-e", f"{commit}^{{commit}}"]
    if subprocess.run(lookup, cwd=ROOT, capture_output=True, check=False).returncode:
        pytest.skip(f"this checkout lacks the commit {commit}: git fetch --unshallow")
    archive = subprocess.check_output(["git", "archive", commit, "controller", "charts"], cwd=ROOT)
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder
