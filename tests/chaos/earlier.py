"""Builds, from this repository's history, the last version whose webhook does not evaluate agent
rules.
"""

import subprocess
import sys
from functools import cache
from pathlib import Path

from tests.controlplane import chart
from tests.controlplane.cluster import Cluster
from tests.controlplane.errors import HarnessError, format_last_lines
from tests.controlplane.paths import ROOT

COMMIT = "588f86bd"
_FOLDER = ROOT / "build" / "chaos" / COMMIT
_BUILD = "from tests.controlplane import docker; print(docker.build_image(docker.image_tag()))"


@cache
def load_image(cluster: Cluster) -> str:
    """Builds and loads the image of `COMMIT`, and returns its tag. Raises HarnessError."""
    if not _FOLDER.exists():
        _run(ROOT, "git", "clone", "--quiet", "--no-checkout", ".", str(_FOLDER))
    _run(_FOLDER, "git", "checkout", "--quiet", COMMIT)
    image = _run(_FOLDER, sys.executable, "-c", _BUILD).split()[-1]
    cluster._backend._run_kind("load", "docker-image", "--name", cluster._backend._name, image)
    return image.partition(":")[2]


def install(cluster: Cluster) -> None:
    """Downgrades the cluster to `COMMIT`. Raises HarnessError."""
    layout = cluster.paths
    values = chart.merge_values(
        chart.load_installed_values(layout), {"image": {"tag": load_image(cluster)}}
    )
    arguments = (
        "upgrade",
        chart.RELEASE,
        _FOLDER / "charts" / "countersign",
        "--namespace",
        chart.NAMESPACE,
    )
    answer = chart.run_helm(layout.bin / "helm", layout, "admin", *arguments, values=values)
    if answer.returncode != 0:
        raise HarnessError(f"going back to {COMMIT} failed:\n{format_last_lines(answer.stderr)}")


def _run(folder: Path, *command: str) -> str:
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise HarnessError(f"{command[0]} failed in {folder}:\n{format_last_lines(done.stderr)}")
    return done.stdout
