"""`context.py ROOT NAME=PATH...` writes Docker's build context to standard output.

Each PATH below ROOT gets its NAME in the archive. deploy/build-image runs this instead of tar,
whose options for that differ between Linux and macOS.
"""

import sys
import tarfile
from pathlib import Path

_UNUSED = {"__pycache__", ".DS_Store"}


def main(root: Path, entries: list[str]) -> None:
    with tarfile.open(fileobj=sys.stdout.buffer, mode="w|", format=tarfile.GNU_FORMAT) as archive:
        for entry in entries:
            name, _, path = entry.partition("=")
            archive.add(root / path, name, filter=_normalize)


def _normalize(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    if Path(member.name).name in _UNUSED:
        return None
    member.mtime = 0
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return member


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
