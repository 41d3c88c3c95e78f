"""Tests how deploy/build-image names an image, with a fake Docker that saves its build context and
a fake Python that installs nothing.
"""

import os
import shutil
import subprocess
from pathlib import Path

from tests.chart.rendering import VERSION
from tests.controlplane.paths import ROOT

DOCKER = """#!/bin/sh
case "$1 $2" in
    "version --format") echo amd64 ;;
    "build "*) cat > "$HERE/context" ;;
    "image inspect") cat "$HERE/context" ;;
    "image tag") echo "$4" >> "$HERE/tagged" ;;
esac
"""


def build(folder: Path, name: str) -> str:
    command = [folder / "deploy/build-image", name]
    environment = {
        **os.environ,
        "PATH": f"{folder}:{os.environ['PATH']}",
        "HERE": str(folder),
        "PYTHON": "true",
    }
    return subprocess.run(
        command, env=environment, capture_output=True, text=True, check=True
    ).stdout.strip()


def test_changed_source_gets_a_different_image_tag(tmp_path: Path) -> None:
    """Pods restart only when their image name changes, and nodes do not pull a name that they
    already have.
    """
    for name in ("deploy", "controller/countersign/decision"):
        shutil.copytree(ROOT / name, tmp_path / name)
    for name in ("pyproject.toml", "requirements.lock"):
        shutil.copy(ROOT / name, tmp_path)
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o755)
    repository = "registry.example.com:5000/countersign"
    first, again = build(tmp_path, repository), build(tmp_path, repository)
    with (tmp_path / "controller/countersign/decision/decide.py").open("a") as code:
        code.write("# changed\n")
    assert first == again != build(tmp_path, repository)
    assert first.startswith(f"{repository}:{VERSION}-")
    assert first in (tmp_path / "tagged").read_text()
    assert build(tmp_path, f"{repository}:mine") == f"{repository}:mine"
