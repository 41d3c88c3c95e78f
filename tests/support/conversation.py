"""Runs a program in a pseudo-terminal, and answers its prompts."""

import os
import pty
import re
import select
import signal
import subprocess
import termios
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass

CTRL_C = "\x03"
_SIZE = (50, 240)  # lines, columns
_ERASED = re.compile(r"^.*\r\x1b\[K", re.MULTILINE)  # such as a progress line


@dataclass(frozen=True, slots=True)
class TerminalResult:
    """What stays on the screen, with stdout and stderr interleaved, and the exit code."""

    text: str
    code: int


@contextmanager
def _kill_on_error(process):
    """Kills the process and its children if the block fails, because nothing else would wait for
    them.
    """
    try:
        yield
    except BaseException:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        raise


def run_in_terminal(command, answers, *, folder, env, timeout=60):
    """Runs the command, and types each answer once its prompt appears. `answers` holds (prompt,
    answer) pairs.

    The terminal is also /dev/tty, which ssh-keygen needs.

    Raises: TimeoutError: a prompt did not appear, or the program did not exit
    """
    ours, its = pty.openpty()
    termios.tcsetwinsize(its, _SIZE)
    left, shown, deadline, answer = list(answers), b"", time.monotonic() + timeout, ""
    # If the tests run in the background or under nohup, some signals are ignored, and child
    # processes would inherit that.
    program = ["env", "--default-signal=INT,HUP", "setsid", "--ctty", *command]
    with (
        subprocess.Popen(
            program, stdin=its, stdout=its, stderr=its, cwd=folder, env=dict(env)
        ) as process,
        _kill_on_error(process),
    ):
        os.close(its)
        read = 0
        while True:
            if not select.select([ours], [], [], min(max(deadline - time.monotonic(), 0), 1))[0]:
                if time.monotonic() < deadline:
                    # A Ctrl-C that arrives after the prompt but before the program reads its answer
                    # is lost, so we send it again, as a person would.
                    os.write(ours, answer.encode() if answer == CTRL_C else b"")
                    continue
                os.close(ours)
                raise TimeoutError(
                    f"after {timeout} s {left or 'its end'} was awaited:\n{shown.decode(errors='replace')}"
                )
            try:
                shown += os.read(ours, 65_536)
            except OSError:  # Linux raises this when the other side of the terminal is closed
                break
            if left and (at := shown.find(left[0][0].encode(), read)) >= 0:
                read = at + len(left[0][0])
                answer = left.pop(0)[1]
                os.write(ours, answer.encode() + (b"" if answer == CTRL_C else b"\n"))
    os.close(ours)
    text = shown.decode(errors="replace").replace("\r\n", "\n")
    return TerminalResult(_ERASED.sub("", text), process.returncode)
