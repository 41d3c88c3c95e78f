"""Makes sure that only one of several processes on this machine runs a job.

An agent's tool may start a command again while the first one is still running.
"""

import hashlib
import json
import sys
import time
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import IO, Final

from countersign.kube.times import format_time

_LOCK_POLL_INTERVAL: Final = 0.5


def run_job_once_across_processes(
    job_key: Sequence[str],
    run_job: Callable[[], int],
    print_message: Callable[[str], None],
    started_at: float,
) -> int:
    """Returns the exit status of `run_job`, which either this process or another one runs.

    The result of another process counts if it was still running the job at `started_at`.

    If that process is killed, this one takes over. A job that failed earlier is run again. A job
    that succeeded earlier, or in another directory, is not, and the status is then 1.
    """
    try:
        folder = Path.home() / ".kube" / "cache" / "countersign"
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        file = (
            folder / f"wait-{hashlib.sha256(json.dumps(job_key).encode()).hexdigest()[:32]}"
        ).open("a+")
    except (
        OSError,
        RuntimeError,
    ):  # the lock file cannot be created, as in a container without a writable home directory
        return run_job()
    with file:
        if not _try_lock_file(file):
            print_message(
                "The same command is already running in another process. Waiting for its result."
            )
            while not _try_lock_file(file):
                time.sleep(_LOCK_POLL_INTERVAL)
        file.seek(0)
        here = _describe_current_dir()
        match _parse_last_job_result(file.read()):
            case [int(status), float(ended), str(place)] if place == here and ended >= started_at:
                print_message(
                    f"The other process ran the command, which exited with status {status}. It is not run again."
                )
                return status
            case [0, float(ended), str(place)]:
                when = format_time(datetime.fromtimestamp(ended, UTC))
                print_message(
                    f"The command was not run: it already succeeded for this change request at {when}, in {place}. "
                    "If you need to repeat it, run it directly."
                )
                return 1
            case _:
                file.truncate(0)
                result = run_job()
                file.write(json.dumps([result, time.time(), here]))
                return result


def _describe_current_dir() -> str:
    try:
        return str(Path.cwd())
    except FileNotFoundError:
        return "a deleted folder"


def _parse_last_job_result(lock_file_content: str) -> object:
    """Returns the exit status, end time and directory of the last run.

    Returns None if there was no run, or if it was killed.
    """
    try:
        return json.loads(lock_file_content)
    except ValueError:
        return None


def _try_lock_file(file: IO[str]) -> bool:
    """Locks the file, or returns False while another process holds the lock.

    The system releases the lock when that process exits. On a file system without locks, this
    returns True.
    """
    try:
        if sys.platform == "win32":
            import msvcrt  # noqa: PLC0415  # this module exists only on Windows

            file.seek(0)
            msvcrt.locking(file.fileno(), msvcrt.LK_NBLCK, 1)
        else:
            import fcntl  # noqa: PLC0415  # this module does not exist on Windows

            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:  # some network file systems have no locks
        return not isinstance(error, BlockingIOError | PermissionError)
    return True
