"""Computes a digest of the code that runs in the cluster, so that the next `up` rolls out any
change.
"""

import hashlib
from collections.abc import Iterable
from pathlib import Path

from tests.controlplane.paths import ROOT

PACKAGE = "controller/countersign"
IMAGE_INPUTS = (
    PACKAGE,
    "deploy/Dockerfile",
    "deploy/build-image",
    "deploy/image",
    "pyproject.toml",
    "requirements.lock",
)


def list_source_files(names: Iterable[str]) -> list[Path]:
    """Returns all files under these paths of the checkout, except Python's bytecode."""
    found: list[Path] = []
    for name in names:
        place = ROOT / name
        found += (
            sorted(file for file in place.rglob("*") if file.is_file())
            if place.is_dir()
            else [place]
        )
    return [file for file in found if "__pycache__" not in file.parts and file.exists()]


def compute_source_digest(names: Iterable[str], *also: str) -> str:
    """Returns 12 hex digits that hash these files' names and contents, and the extra strings."""
    content = hashlib.sha256("\0".join(also).encode())
    for file in list_source_files(names):
        content.update(f"{file.relative_to(ROOT)}\0".encode())
        content.update(hashlib.sha256(file.read_bytes()).digest())
    return content.hexdigest()[:12]
