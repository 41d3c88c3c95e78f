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


def once(
    job: Sequence[str], work: Callable[[], int], say: Callable[[str], None], started: float
) -> int:
    """The exit status of `work`, here or in a process that was still at it at the time `started`.

    If that one is killed, this one takes over. A job that has failed is done again. A job that has
    succeeded earlier, or in another folder, is not: that gives status 1.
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
        if not _lock(file):
            say("The same command is already running in another process. Waiting for its result.")
            while not _lock(file):
                time.sleep(_PAUSE)
        file.seek(0)
        here = _current_folder()
        match _result(file.read()):
            case [int(status), float(ended), str(place)] if place == here and ended >= started:
                say(
                    f"The other process ran the command, which exited with status {status}. It is not run again."
                )
                return status
            case [0, float(ended), str(place)]:
                when = time.strftime("%Y-%m-%d %H:%M:%S %Z", time.localtime(ended))
                say(
                    f"The command was not run: it already succeeded for this change request at {when}, in {place}. "
                    "If you need to repeat it, run it directly."
                )
                return 1
            case _:
                file.truncate(0)
                result = work()
                file.write(json.dumps([result, time.time(), here]))
                return result


def _current_folder() -> str:
    try:
        return str(Path.cwd())
    except FileNotFoundError:
        return "a deleted folder"


def _result(stored: str) -> object:
    """Status, end and folder of the last run; None if there was none, or if it was killed."""
    try:
        return json.loads(stored)
    except ValueError:
        return None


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
