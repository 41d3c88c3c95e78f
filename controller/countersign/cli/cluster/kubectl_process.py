"""Runs one kubectl process, and shows what its login program asks."""

import io
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from threading import Thread
from typing import IO, TYPE_CHECKING, Final, NamedTuple, cast, override

from countersign.cli.cluster.kubectl_text import drop_log_lines, parse_error_text
from countersign.cli.cluster.status import UNREACHABLE, Status
from countersign.presentation.printable import sanitize_for_display

if TYPE_CHECKING:
    from io import BufferedReader

_PROMPT_DELAY: Final = 0.5  # in seconds
_ENDED_BY_CTRL_C: Final = (-signal.SIGINT, 0xC000013A)  # The second is Windows' exit status.
_LOGIN_NEEDS_TERMINAL: Final = "cannot support interactive mode"


class EndedProcess(NamedTuple):
    stdout: bytes
    """Empty if it was streamed."""
    stderr: str
    """After a success, only what the user has not seen yet."""
    failure: Status | None = None


def run_process(
    command: Sequence[str],
    environment: Mapping[str, str],
    document: str,
    *,
    keyboard: bool,
    stream_output: bool,
) -> EndedProcess:
    """Runs kubectl until it exits, and returns its output and any failure.

    kubectl reads `document` from its stdin. If that is empty and `keyboard` is true, it gets our
    own stdin, so that the user can answer a login prompt.

    With `interactiveMode: Always`, kubectl logs in only if its stdin is a terminal. It then fails
    before it sends anything, and runs once more with the document in a file.
    """
    run = partial(_run_once, environment=environment, keyboard=keyboard, stream=stream_output)
    ended = run(command, document=document)
    can_use_file = bool(document) and keyboard and sys.platform != "win32"
    if not (can_use_file and ended.failure and _LOGIN_NEEDS_TERMINAL in ended.stderr):
        return ended
    from tempfile import TemporaryFile  # noqa: PLC0415  # Imported lazily for a fast start

    # The document may be a Secret. This file has no name, so it is gone however the process ends.
    with TemporaryFile() as file:
        file.write(document.encode())
        file.seek(0)
        with_file = [f"/dev/fd/{file.fileno()}" if word == "-" else word for word in command]
        try:
            return run(with_file, descriptors=[file.fileno()])
        finally:
            # A program that the login has started, such as a browser, may still have it open.
            file.truncate(0)


def _run_once(
    command: Sequence[str],
    environment: Mapping[str, str],
    *,
    keyboard: bool,
    stream: bool,
    document: str = "",
    descriptors: Sequence[int] = (),
) -> EndedProcess:
    stdin = None if keyboard else subprocess.DEVNULL
    with subprocess.Popen(  # noqa: S603  # safe: runs kubectl by its full path, without a shell
        command,
        stdin=subprocess.PIPE if document else stdin,
        stdout=None if stream else subprocess.PIPE,
        stderr=subprocess.PIPE,
        env=environment,
        pass_fds=descriptors,
    ) as kubectl:
        try:
            stdout_reader = _PipeReader(kubectl.stdout or io.BytesIO())
            stderr_reader = _PipeReader(kubectl.stderr)
            if kubectl.stdin:
                with suppress(BrokenPipeError), kubectl.stdin as pipe:
                    pipe.write(document.encode())
            stderr_reader.forward_prompts()
            stdout = stdout_reader.read_bytes()
        except SystemExit:  # a signal is terminating this process
            kubectl.terminate()
            # Do not close the pipes, since that would block while an exec plugin also has them
            # open.
            kubectl.stdout = kubectl.stderr = None
            raise
    if kubectl.returncode == 0:
        return EndedProcess(stdout, stderr_reader.read_all()[stderr_reader.printed_length :])
    stderr = drop_log_lines(stderr_reader.read_all().strip())
    if kubectl.returncode in _ENDED_BY_CTRL_C:
        # It counts as a lost connection, so that a write that has to be finished is sent again.
        return EndedProcess(stdout, stderr, Status(reason=UNREACHABLE, message=stderr))
    return EndedProcess(stdout, stderr, parse_error_text(stderr))


class _PipeReader(Thread):
    """Reads all that a program writes into a pipe."""

    def __init__(self, pipe: IO[bytes] | None) -> None:
        super().__init__(daemon=True)
        self._pipe = cast("BufferedReader", pipe)
        self._read = bytearray()
        self.printed_length = 0
        """How many characters have already been shown to the user."""
        self.start()

    @override
    def run(self) -> None:
        with suppress(ValueError):  # Ctrl-C closes the pipe
            while some := self._pipe.read1():
                self._read += some

    def read_bytes(self) -> bytes:
        self.join()
        return bytes(self._read)

    def read_all(self) -> str:
        return self.read_bytes().decode("utf-8", "replace")

    def forward_prompts(self) -> None:
        """Show what the program prints while it waits for the user, such as a device login code.

        Its final output is not shown, since that is an error that the caller handles.
        """
        waiting = ""
        while self.is_alive():
            self.join(_PROMPT_DELAY)
            if self.is_alive() and len(waiting) > self.printed_length:
                sys.stderr.write(sanitize_for_display(waiting[self.printed_length :]))
                sys.stderr.flush()  # A prompt ends without a newline.
                self.printed_length = len(waiting)
            waiting = self._read.decode("utf-8", "replace")
