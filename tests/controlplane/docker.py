"""The Docker commands that kind and our own image need."""

import hashlib
import os
import subprocess
import sys
from pathlib import Path

from tests.controlplane import source
from tests.controlplane.errors import HarnessError, format_last_lines
from tests.controlplane.paths import ROOT

REPOSITORY = "countersign"
TAG_PREFIX = "dev-"
BASE_VARIABLE = "PYTHON_BASE_IMAGE"


def run(*arguments: str | Path, timeout: float = 600) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["docker", *arguments],
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
        timeout=timeout,
        check=False,
    )


def require_docker() -> None:
    try:
        answer = run("version", "--format", "{{.Server.Version}}", timeout=30)
    except FileNotFoundError as error:
        raise HarnessError(
            "CLUSTER=kind needs Docker, which is not in the PATH; `make up` without CLUSTER=kind works without it"
        ) from error
    if answer.returncode != 0:
        raise HarnessError(
            f"CLUSTER=kind needs a running Docker engine; none answers:\n{format_last_lines(answer.stderr, 3)}\n"
            "Start it, or use `make up` without CLUSTER=kind, which works without Docker."
        )


def compute_image_tag() -> str:
    """Returns a tag that changes with the image's inputs and with its base image."""
    return f"{TAG_PREFIX}{source.compute_source_digest(source.IMAGE_INPUTS, os.environ.get(BASE_VARIABLE, ''))}"


def build_image(tag: str) -> str:
    """Runs deploy/build-image unless an image with this tag exists, and returns the image's name.
    The tag comes from `compute_image_tag`.

    PYTHON_BASE_IMAGE overrides the Dockerfile's base image.

    Raises: HarnessError: the build failed; the message has its last lines.
    """
    image = f"{REPOSITORY}:{tag}"
    if run("image", "inspect", image).returncode == 0:
        return image
    env = {**_choose_builder(), "PYTHON": sys.executable}
    answer = subprocess.run(
        [ROOT / "deploy" / "build-image", image],
        env=env,
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
        check=False,
    )
    if answer.returncode != 0:
        raise HarnessError(
            f"deploy/build-image failed:\n{format_last_lines(answer.stdout + answer.stderr)}\n"
            f"If its base image cannot be pulled here, name another one (a Debian with Python 3.14) in {BASE_VARIABLE}."
        )
    # The list is sorted newest first. Each code change produces another image of 200 MB.
    tags = [
        tag
        for tag in run("images", REPOSITORY, "--format", "{{.Tag}}").stdout.split()
        if tag.startswith(TAG_PREFIX)
    ]
    for old in tags[3:]:
        run("image", "rm", f"{REPOSITORY}:{old}")
    return image


def build_test_image(dockerfile: Path) -> str:
    """Builds a Dockerfile that copies no files, unless its image exists. Returns the image's name.

    PYTHON_BASE_IMAGE overrides the Dockerfile's base image.

    Raises: HarnessError: the build failed; the message has its last lines.
    """
    text = dockerfile.read_text()
    base = os.environ.get(BASE_VARIABLE, "")
    digest = hashlib.sha256(f"{base}\n{text}".encode()).hexdigest()
    image = f"{REPOSITORY}/{dockerfile.parent.name}:{digest[:12]}"
    if run("image", "inspect", image).returncode == 0:
        return image
    command = ["docker", "build", "--tag", image, "-"]
    if base:
        command.append(f"--build-arg=BASE={base}")
    answer = subprocess.run(
        command, input=text, env=_choose_builder(), capture_output=True, text=True, check=False
    )
    if answer.returncode != 0:
        raise HarnessError(
            f"building {dockerfile} failed:\n{format_last_lines(answer.stdout + answer.stderr)}"
        )
    return image


def _choose_builder() -> dict[str, str]:
    """Returns the environment for a build.

    Newer Docker versions use BuildKit by default, and fail if its plugin is missing.
    """
    with_buildx = run("buildx", "version").returncode == 0
    return {**os.environ, "DOCKER_BUILDKIT": "1" if with_buildx else "0"}
