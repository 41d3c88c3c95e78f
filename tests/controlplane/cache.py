"""The cache folder that all of one user's checkouts share. It stores finished binaries by the hash
of their inputs.
"""

import os
import shutil
from pathlib import Path

from tests.controlplane.errors import HarnessError

NEEDED_BYTES = 1 << 30


def get_cache_folder() -> Path:
    """Returns COUNTERSIGN_CACHE, or else `countersign` in XDG_CACHE_HOME or ~/.cache."""
    named = os.environ.get("COUNTERSIGN_CACHE")
    if named:
        return Path(named).expanduser().resolve()
    base = os.environ.get("XDG_CACHE_HOME") or "~/.cache"
    return Path(base).expanduser() / "countersign"


def require_space(place: Path) -> None:
    """Checks free disk space, so that a long build fails before it starts and not at its end."""
    place.mkdir(parents=True, exist_ok=True)
    if shutil.disk_usage(place).free < NEEDED_BYTES:
        raise HarnessError(
            f"the disk that holds {place} is full. Free some space (a cold build wants about 8 GB: Go's caches 7, the binaries 0.5), "
            "or name another disk: COUNTERSIGN_CACHE for the binaries, GOCACHE and GOMODCACHE for Go's own caches."
        )
