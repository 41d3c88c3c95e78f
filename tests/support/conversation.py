"""A program at a terminal, and somebody who answers its questions."""

import os
import pty
import select
import signal
import subprocess
import termios
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass

CTRL_C = "\x03"
_SIZE = (50, 240)  # lines, columns


@dataclass(frozen=True, slots=True)
class Ran:
    """What a terminal would have shown, both streams in their order, and the exit code."""

    text: str
    code: int


@contextmanager
def _ended_if_it_hangs(process):
    """Nobody would wait for it, and what it has started."""
    try:
        yield
    except BaseException:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        raise


def converse(command, answers, *, folder, env, timeout=60):
    """Types each answer once its question stands on the screen: (question, answer).

    The terminal is also /dev/tty, for ssh-keygen.

    Raises:
        TimeoutError: a question did not come, or the program does not end
    """
    ours, its = pty.openpty()
    termios.tcsetwinsize(its, _SIZE)
    left, shown, deadline, answer = list(answers), b"", time.monotonic() + timeout, ""
    # Whoever starts the tests in the background or by nohup ignores some signals, and all that they
    # start would, too.
    program = ["env", "--default-signal=INT,HUP", "setsid", "--ctty", *command]
    with (
        subprocess.Popen(
            program, stdin=its, stdout=its, stderr=its, cwd=folder, env=dict(env)
        ) as process,
        _ended_if_it_hangs(process),
    ):
        os.close(its)
        read = 0
        while True:
            if not select.select([ours], [], [], min(max(deadline - time.monotonic(), 0), 1))[0]:
                if time.monotonic() < deadline:
                    # One that comes between the question and the reading of its answer is lost: a
                    # person types it again.
                    os.write(ours, answer.encode() if answer == CTRL_C else b"")
                    continue
                os.close(ours)
                raise TimeoutError(
                    f"after {timeout} s {left or 'its end'} was awaited:\n{shown.decode(errors='replace')}"
                )
            try:
                shown += os.read(ours, 65_536)
            except OSError:  # Linux says so where the other side of a terminal is closed
                break
            if left and (at := shown.find(left[0][0].encode(), read)) >= 0:
                read = at + len(left[0][0])
                answer = left.pop(0)[1]
                os.write(ours, answer.encode() + (b"" if answer == CTRL_C else b"\n"))
    os.close(ours)
    return Ran(shown.decode(errors="replace").replace("\r\n", "\n"), process.returncode)
