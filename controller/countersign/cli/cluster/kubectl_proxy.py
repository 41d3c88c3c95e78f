"""Sends many requests over one login, through `kubectl proxy` on a Unix socket.

The proxy adds the user's credentials to whatever reaches it. So nobody else may reach it, and it
must not outlive this process:

- Its socket is in a private folder, and only until all our connections are open. From then on, not
  even the user's other programs, such as an agent, can connect.
- A watchdog waits for the end of a pipe that only this process has open. It then ends the proxy
  and any login program, also after `kill -9`.

The proxy only saves time. What it cannot do is left to a plain kubectl, which shows a wrapper's
prompts, logs in again and follows redirects. A request that the proxy has already sent is left to
plain kubectl only if it has had no effect, because kubectl sends it again.

The proxy stays in our process group, so that a login program can use the terminal. It ignores
Ctrl-C, since a command may have writes to finish.
"""

import http.client
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress
from http import HTTPStatus
from queue import SimpleQueue
from select import select
from threading import Lock, Thread
from typing import TYPE_CHECKING, Final, cast

from countersign.cli.cluster.kubectl_text import drop_log_lines, parse_error_text
from countersign.cli.cluster.status import LOGIN_FAILED, UNREACHABLE, Status, parse_status
from countersign.presentation.printable import sanitize_for_display

if TYPE_CHECKING:
    from io import BufferedReader

_SHELL: Final = "/bin/sh"
_IGNORE_INTERRUPT: Final = 'trap "" INT; exec "$@"'
_WATCHDOG: Final = """
end() {
    for child in $(pgrep -P "$1" || cat /proc/"$1"/task/*/children); do end "$child"; done
    kill "$1"
}
read -r _
end "$1"
rm -rf "$2"
"""
_READY: Final = b"Starting to serve on "
# A wrapper around kubectl may buffer that line for ever, or wait for an answer to a prompt.
_START_SECONDS: Final = 5
_ENDED: Final = Status(reason=UNREACHABLE, message="The connection to kubectl has ended.")


class ProxyUnavailableError(Exception):
    """The proxy did not start. A plain kubectl call either works, or says what is wrong."""


class _Connection(http.client.HTTPConnection):
    auto_open = 0  # Never reconnect: the socket's file is removed once all connections are open.

    def __init__(self, path: str, timeout: float | None) -> None:
        super().__init__("localhost")
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(timeout)
        try:
            self.sock.connect(path)
        except OSError:
            self.close()
            raise

    def exchange(self, method: str, path: str, body: bytes) -> bytes | Status:
        # Without this header, kubectl asks for compressed answers, and unpacks them.
        self.putrequest(method, path, skip_accept_encoding=True)
        self.putheader("Accept", "application/json")
        self.putheader("User-Agent", "kubectl-countersign")
        if body:
            media_type = "merge-patch+json" if method == "PATCH" else "json"
            self.putheader("Content-Type", f"application/{media_type}")
            self.putheader("Content-Length", str(len(body)))
        self.endheaders(body or None)
        response = self.getresponse()
        content = response.read()
        if response.status < HTTPStatus.MULTIPLE_CHOICES:
            return content
        is_plain_text = response.getheader("Content-Type", "").startswith("text/plain")
        if response.status == HTTPStatus.INTERNAL_SERVER_ERROR and is_plain_text:
            # This is how the proxy itself says that it could not log in or connect.
            cause = content.decode(errors="replace").strip()
            return parse_error_text(f"Unable to connect to the server: {cause}")
        return parse_status(response.status, content, response.getheader("Retry-After", ""))


class KubectlProxy:
    """One proxy process, and a fixed number of connections to it. Any thread may send.

    `kubectl` is the command line with the user's flags. `timeout` is in seconds, for each request.
    Raises ProxyUnavailableError.
    """

    def __init__(
        self,
        kubectl: Sequence[str],
        environment: Mapping[str, str],
        connections: int,
        timeout: float | None,
    ) -> None:
        if not hasattr(socket, "AF_UNIX"):
            raise ProxyUnavailableError
        self._open: set[_Connection] = set()
        self._idle: SimpleQueue[_Connection] = SimpleQueue()
        self._processes: list[subprocess.Popen[bytes]] = []
        self._timeout = timeout
        self._login_lock = Lock()
        self._has_answered = False
        self._has_lost_login = False
        self._stopped: Status | None = None
        try:
            self._start(kubectl, environment, connections)
        except BaseException as error:
            self.close()
            if isinstance(error, OSError):
                raise ProxyUnavailableError from error
            raise

    def _start(self, kubectl: Sequence[str], environment: Mapping[str, str], count: int) -> None:
        folder = tempfile.mkdtemp(prefix="countersign-")
        path = f"{folder}/s"  # macOS allows 104 bytes
        flags = (f"--unix-socket={path}", "--append-server-path", "--disable-filter")
        try:
            proxy = subprocess.Popen(  # noqa: S603  # the script is a constant
                [_SHELL, "-c", _IGNORE_INTERRUPT, "sh", *kubectl, "proxy", *flags],
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                env=environment,
            )
            # If we die before the watchdog runs, the proxy dies of writing to its closed stdout.
            self._processes.append(proxy)
            watchdog = subprocess.Popen(  # noqa: S603  # the script is a constant
                [_SHELL, "-c", _WATCHDOG, "sh", str(proxy.pid), folder],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
            )
            self._processes.append(watchdog)
            stdout = cast("BufferedReader", proxy.stdout)
            readable, _, _ = select([stdout], [], [], _START_SECONDS)
            if not readable or not stdout.read1().startswith(_READY):
                raise ProxyUnavailableError
            for _ in range(count):
                connection = _Connection(path, self._timeout)
                self._open.add(connection)
                self._idle.put(connection)
        finally:
            shutil.rmtree(folder, ignore_errors=True)
        prompts, proxy.stderr = proxy.stderr, None  # The thread closes it.
        Thread(target=_forward_prompts, args=[prompts], daemon=True).start()

    @property
    def is_broken(self) -> bool:
        """Whether another proxy must take over. A lost connection cannot be opened again."""
        return not self._stopped and (not self._open or self._processes[0].poll() is not None)

    def send(self, method: str, path: str, body: bytes) -> bytes | Status | None:
        """Returns the body of a successful response, or None to leave the request to plain kubectl.

        Waits while all connections are in use.
        """
        # The first request goes alone. If its login fails, each other one would prompt again.
        with self._login_lock:
            if not self._has_answered:
                answer = self._send_on_idle_connection(method, path, body)
                self._has_answered = True
                return answer
        return self._send_on_idle_connection(method, path, body)

    def _send_on_idle_connection(
        self, method: str, path: str, body: bytes
    ) -> bytes | Status | None:
        connection = self._idle.get()
        try:
            if self._has_lost_login:
                return None
            return self._stopped or self._exchange(connection, method, path, body)
        finally:
            if not connection.sock:
                self._open.discard(connection)
            # The last one stays although it is closed, so that the waiting requests fail.
            if connection.sock or not self._open:
                self._idle.put(connection)

    def _exchange(
        self, connection: _Connection, method: str, path: str, body: bytes
    ) -> bytes | Status | None:
        try:
            answer = connection.exchange(method, path, body)
        except BaseException as error:
            connection.close()  # Its next response would be that of this request.
            if isinstance(error, TimeoutError):
                message = f"The API server did not answer within {self._timeout:g} seconds."
                return Status(reason=UNREACHABLE, message=message)
            if isinstance(error, OSError | http.client.HTTPException):
                return self._stopped or _ENDED
            raise
        if not isinstance(answer, Status):
            return answer
        if answer.reason == LOGIN_FAILED:
            # Stop, or each request under way would prompt again. If this was a renewal, some may
            # have reached the API server, so they fail as with any lost connection.
            self._has_lost_login = self._has_answered
            self.stop(_ENDED if self._has_lost_login else answer)
        if self._is_left_to_kubectl(method, answer):
            return None
        return answer

    def _is_left_to_kubectl(self, method: str, failure: Status) -> bool:
        """Whether plain kubectl should repeat the request, to log in again or follow a redirect."""
        if failure.reason == LOGIN_FAILED or failure.code == HTTPStatus.UNAUTHORIZED:
            # The first request has just tried to log in, so another login would not help it.
            return self._has_answered
        if method == "GET":
            return HTTPStatus.MULTIPLE_CHOICES <= failure.code < HTTPStatus.BAD_REQUEST
        # Only 307 and 308 ask to repeat a write. Other redirects may follow one that has succeeded.
        return failure.code in (HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.PERMANENT_REDIRECT)

    def stop(self, why: Status) -> None:
        """Makes all requests fail with this status, also those under way. Does not wait."""
        self._stopped = why
        for process in self._processes:
            if process.stdin:
                process.stdin.close()

    def close(self) -> None:
        self.stop(_ENDED)
        for watchdog in self._processes[1:]:
            watchdog.wait()
        for proxy in self._processes[:1]:
            with proxy:
                proxy.kill()
        for connection in list(self._open):
            connection.close()


def _forward_prompts(stderr: BufferedReader) -> None:
    """Shows what a login program prints, such as a device code."""
    with stderr, suppress(OSError):
        while printed := stderr.read1():
            sys.stderr.write(sanitize_for_display(drop_log_lines(printed.decode(errors="replace"))))
            sys.stderr.flush()
