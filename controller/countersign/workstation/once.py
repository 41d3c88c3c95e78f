"""Lets one of several processes on this machine do a job.

An agent's tool may start a command again while the first still runs.
"""

import hashlib
import json
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import IO, Final

_PAUSE: Final = 0.5


def once(job: Sequence[str], work: Callable[[], int], say: Callable[[str], None]) -> int:
    """The exit status of `work`, here or in the process that was at it already.

    If that one is killed, this one takes over.
    """
    try:
        folder = Path.home() / ".kube" / "cache" / "countersign"
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        file = (folder / f"wait-{hashlib.sha256(json.dumps(job).encode()).hexdigest()[:32]}").open(
            "a+"
        )
    except (OSError, RuntimeError):  # a container without a home that it can write
        return work()
    with file:
        is_second = not _lock(file)
        if is_second:
            say("The same line is running already. This one waits for its result.")
            while not _lock(file):
                time.sleep(_PAUSE)
        file.seek(0)
        before = file.read()
        if before == "0" or (is_second and before.isdecimal()):
            say(f"The same line has ended with status {before}, so the command is not sent again.")
            return int(before)
        file.truncate(0)
        status = work()
        file.write(str(status))
        return status


def _lock(file: IO[str]) -> bool:
    """False while another process has it. The system frees it when that process ends."""
    try:
        if sys.platform == "win32":
            import msvcrt  # noqa: PLC0415  # only Windows has it

            file.seek(0)
            msvcrt.locking(file.fileno(), msvcrt.LK_NBLCK, 1)
        else:
            import fcntl  # noqa: PLC0415  # Windows lacks it

            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:  # some network file systems have no locks
        return not isinstance(error, BlockingIOError | PermissionError)
    return True
