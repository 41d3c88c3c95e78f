"""Manages background processes. Each is recorded with its PID and start time, so that a later
process with a reused PID is never stopped.
"""

import os
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from tests.controlplane.errors import StartFailed, format_file_tail
from tests.controlplane.paths import HERE


@dataclass(frozen=True, slots=True)
class ProcessIdentity:
    """Identifies one process. The start time distinguishes it from a later process with the same
    PID.
    """

    pid: int
    started: str


def read_start_time(pid: int) -> str | None:
    """Returns a running process's start time in kernel ticks, or None if it has exited or is a
    zombie.
    """
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except FileNotFoundError, ProcessLookupError:
        return None
    return None if fields[0] in "ZX" else fields[19]


def read_pid_file(record: Path) -> ProcessIdentity | None:
    """Returns the PID and start time that launch.sh recorded, or None."""
    try:
        pid, begun = record.read_text().split()
        return ProcessIdentity(int(pid), begun)
    except FileNotFoundError, ValueError:
        return None


def is_alive(record: Path) -> bool:
    identity = read_pid_file(record)
    return identity is not None and read_start_time(identity.pid) == identity.started


def start(
    record: Path,
    command: Sequence[str | Path],
    *,
    env: Mapping[str, str],
    output: Path,
    errors: Path | None = None,
    cwd: Path | None = None,
) -> None:
    """Starts a process that outlives this one. It appends stdout to `output`, and stderr to
    `errors` (the same file if None).

    Raises: StartFailed: the process did not even write its PID file.
    """
    record.unlink(missing_ok=True)
    # The shell forks and exits at once, so the process is not our child. Python then neither waits
    # for it nor warns about it on exit.
    detach = '/bin/sh "$0" "$@" &'
    with output.open("ab") as out, (errors or output).open("ab") as err:
        subprocess.run(
            ["/bin/sh", "-c", detach, HERE / "launch.sh", record, *command],
            stdin=subprocess.DEVNULL,
            stdout=out,
            stderr=err,
            env=dict(env),
            cwd=cwd,
            start_new_session=True,
            check=True,
        )
    deadline = time.monotonic() + 10
    while read_pid_file(record) is None:
        if time.monotonic() > deadline:
            raise StartFailed(f"{command[0]} did not start:\n{format_file_tail(errors or output)}")
        time.sleep(0.01)


def stop(record: Path, *, grace: float = 10) -> None:
    """Sends the recorded process SIGTERM, and SIGKILL after `grace` seconds, and removes its PID
    file.

    It sends no signal if the process is not running.
    """
    for number, patience in ((signal.SIGTERM, grace), (signal.SIGKILL, 5.0)):
        identity = read_pid_file(record)
        if identity is None or not is_alive(record):
            break
        with suppress(ProcessLookupError):
            os.kill(identity.pid, number)
        deadline = time.monotonic() + patience
        while is_alive(record) and time.monotonic() < deadline:
            time.sleep(0.05)
    record.unlink(missing_ok=True)
