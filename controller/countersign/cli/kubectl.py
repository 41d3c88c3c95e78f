"""Calls the API server through kubectl.

The user's kubeconfig, proxies, exec plugins and impersonation therefore all apply. Python's
Kubernetes clients silently ignore some of these, and take four times as long to start.
"""

import io
import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from threading import Lock, Thread
from typing import IO, TYPE_CHECKING, Any, Final, Protocol, cast

from countersign.api.names import GROUP
from countersign.cli.transient_errors import RETRY_SECONDS, find_transient_error
from countersign.kube.document import JsonObject, get_list, get_string, parse_api_json
from countersign.kube.errors import CountersignError
from countersign.presentation.printable import sanitize_for_display

if TYPE_CHECKING:
    from io import BufferedReader

_PROMPT_DELAY: Final = 0.5  # in seconds
# limits the number of kubectl processes, since a file may name hundreds of objects
_MAX_PARALLEL_CALLS: Final = 16
# the first kubectl minor version whose --raw keeps the path of the server URL
_FIRST_MINOR_KEEPING_PREFIX: Final = 34


class KubectlError(CountersignError):
    """kubectl failed.

    `answer` is what it printed. `str()` is the same, or advice on how to fix the error if that is
    known.
    """

    def __init__(self, sentence: str, answer: str = "") -> None:
        super().__init__(sentence)
        self.answer = answer

    @property
    def is_not_found(self) -> bool:
        return "(NotFound)" in self.answer

    @property
    def is_conflict(self) -> bool:
        return "(AlreadyExists)" in self.answer or "(Conflict)" in self.answer

    @property
    def is_forbidden(self) -> bool:
        return "(Forbidden)" in self.answer

    @property
    def is_rbac_denial(self) -> bool:
        """Whether RBAC denied the request, rather than an admission policy or webhook.

        `kubectl create token` reports that without the text `(Forbidden)`.
        """
        return '" cannot ' in self.answer and (
            self.is_forbidden or " is forbidden: " in self.answer
        )

    @property
    def is_retryable(self) -> bool:
        """Whether the same call may succeed later, as after an outage.

        Otherwise a person must fix something first.
        """
        return bool(self.answer) and not (
            self.is_forbidden or self.is_not_found or _find_error_hint(self.answer)
        )


class KubectlClient(Protocol):
    """Runs kubectl against the cluster of the current context. Each method raises KubectlError."""

    def run_json(self, *arguments: str) -> Any:
        """What `kubectl ARGUMENTS -o json` prints, parsed."""

    def send_manifest(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        """Runs `kubectl VERB -f - ARGUMENTS -o json` with `document` as its input.

        The verb is create, apply or patch. Returns what the API server stored.
        """

    def try_creation(self, document: JsonObject) -> None:
        """Create `document` in a dry run. Warnings are left to the real request."""

    def send_raw_request(self, verb: str, path: str, document: JsonObject | None = None) -> Any:
        """Runs `kubectl VERB --raw PATH`, where the verb is get, create, replace or delete.

        kubectl changes neither the document nor the answer.
        """

    def run_text(self, *arguments: str) -> str:
        """What `kubectl ARGUMENTS` prints."""

    def run_streaming(self, *arguments: str) -> None:
        """Run `kubectl ARGUMENTS`, and stream its output to the user."""

    def list_kubeconfig_files(self) -> Sequence[str]:
        """Returns the kubeconfig files that kubectl merges, highest precedence first.

        Some of them may not exist.
        """

    def with_kubeconfig(
        self, kubeconfig: str, removed_variables: Collection[str] = ()
    ) -> "KubectlClient":
        """Return a client that uses only the credentials in this kubeconfig.

        The user's kuberc defaults apply to it, but the flags of this client do not. It removes
        `removed_variables` from kubectl's environment.
        """

    def without_stdin(self) -> "KubectlClient":
        """Returns a client that never reads stdin, because another program owns the terminal."""


class Kubectl:
    """Implements `KubectlClient` by starting a kubectl process for each call.

    `flags` are kubectl's own, such as --context=NAME, and are passed with each call.

    `defaults` says whether the user's kuberc defaults apply. They could make a deletion wait for
    confirmation.

    With `retry_pauses`, a call is repeated after a transient error, once for each pause. A write
    may have been stored although it failed. So each write must be safe to repeat, and the caller
    must expect AlreadyExists, Conflict or NotFound as a result of its own first attempt.
    """

    def __init__(
        self,
        flags: Sequence[str] = (),
        *,
        defaults: bool = False,
        keyboard: bool = True,
        removed_variables: Collection[str] = (),
        retry_pauses: Sequence[float] = (),
    ) -> None:
        self.flags = tuple(flags)
        self._retry_pauses = retry_pauses
        self._has_reached_server = False
        # Errors that outlasted one call's retries. Later calls take only the first half of the
        # pauses for them, since there may be hundreds.
        self._lasting_errors: set[str] = set()
        self._removed_variables = removed_variables
        self._defaults = defaults
        self._keyboard = keyboard
        self._first_call_lock = Lock()
        self._has_started = False
        self._login_error: KubectlError | None = None

    def run_json(self, *arguments: str) -> Any:
        return _parse_json_output(self.run_text(*arguments, "-o", "json"))

    def send_manifest(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        answer, stderr = self._run_waiting_for_first_authentication(
            (verb, "-f", "-", *arguments, "-o", "json"), json.dumps(document)
        )
        _show_warnings(stderr)
        return _parse_json_output(answer)

    def try_creation(self, document: JsonObject) -> None:
        self._run_waiting_for_first_authentication(
            ("create", "-f", "-", "--dry-run=server"), json.dumps(document)
        )

    def send_raw_request(self, verb: str, path: str, document: JsonObject | None = None) -> Any:
        body = ("-f", "-", *(["--validate=false"] if verb == "replace" else [])) if document else ()
        arguments = (verb, f"--raw={self._raw_api_path_prefix}{path}", *body)
        return _parse_json_output(
            self._run_waiting_for_first_authentication(
                arguments, json.dumps(document) if document else ""
            )[0]
        )

    @cached_property
    def _raw_api_path_prefix(self) -> str:
        return detect_raw_path_prefix(self)

    def run_text(self, *arguments: str) -> str:
        return self._run_waiting_for_first_authentication(arguments)[0]

    def run_streaming(self, *arguments: str) -> None:
        _show_warnings(self._run_waiting_for_first_authentication(arguments, stream_output=True)[1])

    def list_kubeconfig_files(self) -> Sequence[str]:
        given = [flag.partition("=")[2] for flag in self.flags if flag.startswith("--kubeconfig=")]
        files = given[-1:] or (
            os.environ.get("KUBECONFIG") or os.path.expanduser("~/.kube/config")  # noqa: PTH111  # avoids pathlib, which takes 10 ms to import
        ).split(os.pathsep)
        return list(filter(None, files))

    def with_kubeconfig(
        self, kubeconfig: str, removed_variables: Collection[str] = ()
    ) -> "Kubectl":
        return Kubectl(
            [f"--kubeconfig={kubeconfig}"],
            defaults=True,
            keyboard=False,
            removed_variables=removed_variables,
        )

    def without_stdin(self) -> "Kubectl":
        return Kubectl(self.flags, keyboard=False, retry_pauses=self._retry_pauses)

    def build_command_line(self, *arguments: str) -> list[str]:
        """The command line, for callers that start kubectl themselves.

        Raises KubectlError if there is no kubectl.
        """
        program = shutil.which("kubectl")
        if program is None:
            raise KubectlError(
                "There is no kubectl in the PATH. Install it: https://kubernetes.io/docs/tasks/tools/"
            )
        # If a flag is repeated, the later one wins, so `arguments` can override `flags`.
        return [program, *self.flags, *map(_escape_for_locale, arguments)]

    def _run_waiting_for_first_authentication(
        self, arguments: Sequence[str], document: str = "", *, stream_output: bool = False
    ) -> tuple[str, str]:
        """Returns kubectl's stdout, and the stderr output that the user has not seen yet.

        The returned stdout is empty if it was streamed. Calls may run concurrently. If a kubeconfig
        names an exec plugin, the others wait until the first call has authenticated and ended.
        """
        # `kubectl config` and `--client` commands do not contact the API server
        if arguments[0] == "config" or "--client" in arguments:
            return self._run_kubectl_process(arguments, document, stream_output=stream_output)
        with self._first_call_lock:
            if self._login_error:
                raise self._login_error
            if not self._has_started and self._has_exec_plugin():
                self._has_started = True
                try:
                    return self._run_with_retries(arguments, document, stream_output=stream_output)
                except KubectlError as error:
                    if self._keyboard and "from server" not in error.answer:
                        # Remember a failed login only for interactive calls. A non-interactive
                        # call prompts nobody, so it can be retried and may work later.
                        self._login_error = error
                    raise
            self._has_started = True
        return self._run_with_retries(arguments, document, stream_output=stream_output)

    def _run_with_retries(
        self, arguments: Sequence[str], document: str, *, stream_output: bool
    ) -> tuple[str, str]:
        retries = 0
        deadline = time.monotonic() + RETRY_SECONDS
        while True:
            try:
                output = self._run_kubectl_process(arguments, document, stream_output=stream_output)
            except KubectlError as error:
                cause = find_transient_error(error.answer, was_reachable=self._has_reached_server)
                if cause is None:
                    raise
                limit = len(self._retry_pauses)
                if cause in self._lasting_errors:
                    limit //= 2
                if retries >= limit or time.monotonic() > deadline:
                    self._lasting_errors.add(cause)
                    raise
                time.sleep(self._retry_pauses[retries])
                retries += 1
            else:
                self._has_reached_server = True
                return output

    def _has_exec_plugin(self) -> bool:
        """Whether any kubeconfig names an exec plugin, for any cluster.

        Checking only the current cluster would require running kubectl.
        """
        return any(
            re.search(rb"\bexec\b", _read_bytes_or_empty(file))
            for file in self.list_kubeconfig_files()
        )

    def _run_kubectl_process(
        self, arguments: Sequence[str], document: str, *, stream_output: bool
    ) -> tuple[str, str]:
        keyboard = None if self._keyboard else subprocess.DEVNULL
        environment = {
            name: value for name, value in os.environ.items() if name not in self._removed_variables
        }
        with subprocess.Popen(  # noqa: S603  # safe: runs kubectl by its full path, without a shell
            self.build_command_line(*arguments),
            stdin=subprocess.PIPE if document else keyboard,
            stdout=None if stream_output else subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=environment if self._defaults else disable_kuberc(environment),
        ) as kubectl:
            try:
                stdout_reader, stderr_reader = (
                    _PipeReader(kubectl.stdout or io.BytesIO()),
                    _PipeReader(kubectl.stderr),
                )
                if kubectl.stdin:
                    with suppress(BrokenPipeError), kubectl.stdin as pipe:
                        pipe.write(document.encode())
                stderr_reader.forward_prompts()
                answer = stdout_reader.read_all()
            except SystemExit:  # a signal is terminating this process
                kubectl.terminate()
                # Do not close the pipes, since that would block while an exec plugin also has them
                # open.
                kubectl.stdout = kubectl.stderr = None
                raise
        if kubectl.returncode != 0:
            raise _build_kubectl_error(stderr_reader.read_all().strip())
        return answer, stderr_reader.read_all()[stderr_reader.printed_length :]


class _PipeReader(Thread):
    """Reads all that a program writes into a pipe."""

    def __init__(self, pipe: IO[bytes] | None) -> None:
        super().__init__(daemon=True)
        self._pipe = cast("BufferedReader", pipe)
        self._read = bytearray()
        self.printed_length = 0
        """How many characters have already been shown to the user."""
        self.start()

    def run(self) -> None:
        with suppress(ValueError):  # Ctrl-C closes the pipe
            while some := self._pipe.read1():
                self._read += some

    def read_all(self) -> str:
        self.join()
        return self._read.decode("utf-8", "replace")

    def forward_prompts(self) -> None:
        """Show what the program prints while it waits for the user, such as a device login code.

        Its final output is not shown, since that is an error that the caller handles.
        """
        waiting = ""
        while self.is_alive():
            self.join(_PROMPT_DELAY)
            if self.is_alive() and len(waiting) > self.printed_length:
                sys.stderr.write(sanitize_for_display(waiting[self.printed_length :]))
                self.printed_length = len(waiting)
            waiting = self._read.decode("utf-8", "replace")


def _escape_for_locale(argument: str) -> str:
    """Make Python pass the argument as UTF-8 in an ASCII locale, instead of raising an error."""
    if sys.getfilesystemencoding() != "ascii":
        return argument
    return os.fsdecode(argument.encode(errors="surrogateescape"))


def _show_warnings(stderr: str) -> None:
    sys.stderr.write(
        sanitize_for_display(
            "".join(
                line for line in stderr.splitlines(keepends=True) if line.startswith("Warning: ")
            )
        )
    )


def disable_kuberc(environment: Mapping[str, str]) -> Mapping[str, str]:
    """Return the environment with the user's kuberc defaults turned off.

    With them, `get` could watch, and `delete` could wait for confirmation.

    If kuberc restricts exec plugins, it stays on, since an untrusted kubeconfig can name any
    program.
    """
    file = environment.get("KUBERC") or os.path.expanduser("~/.kube/kuberc")  # noqa: PTH111  # avoids pathlib, which takes 10 ms to import
    return (
        environment
        if b"credentialPlugin" in _read_bytes_or_empty(file)
        else {**environment, "KUBERC": "off"}
    )


def _read_bytes_or_empty(file: str) -> bytes:
    try:
        with open(file, "rb") as stream:  # noqa: PTH123  # avoids pathlib, which takes 10 ms to import
            return stream.read()
    except OSError:
        return b""


def detect_raw_path_prefix(cluster: KubectlClient) -> str:
    """Return the prefix that a path needs in `kubectl --raw`. Raises KubectlError.

    Proxies such as Rancher have a path in the server URL. kubectl drops it up to 1.33, and keeps it
    from 1.34 on (client-go, Request.RequestURI).
    """
    try:
        server = cluster.run_text(
            "config", "view", "--minify", "--output=jsonpath={.clusters[0].cluster.server}"
        )
    except KubectlError:  # for example inside a pod, which has no kubeconfig
        return ""
    prefix = server.strip().rpartition("://")[2].partition("/")[2].rstrip("/")
    if not prefix:
        return ""
    version = get_string(
        _parse_json_output(cluster.run_text("version", "--client", "--output=json")),
        "clientVersion",
        "gitVersion",
    )
    minor = re.match(r"v1\.(\d+)", version)
    return f"/{prefix}" if minor and int(minor[1]) < _FIRST_MINOR_KEEPING_PREFIX else ""


def fetch_username(cluster: KubectlClient) -> str:
    """Return the caller's username as the API server sees it. Raises KubectlError."""
    return get_string(cluster.run_json("auth", "whoami"), "status", "userInfo", "username")


def list_objects(cluster: KubectlClient, resource: str, *flags: str) -> Sequence[Any]:
    """List the objects of a resource with `kubectl get`. Raises KubectlError."""
    return get_list(cluster.run_json("get", resource, *flags), "items")


def list_if_allowed(cluster: KubectlClient, resource: str, *flags: str) -> Sequence[Any] | None:
    """Lists the objects of a resource, or returns None if the user may not list them.

    Raises KubectlError for other errors.
    """
    try:
        return list_objects(cluster, resource, *flags)
    except KubectlError as error:
        if error.is_forbidden:
            return None
        raise


def run_concurrently(*calls: Callable[[], Any]) -> list[Any]:
    """Run the calls concurrently, each with its own kubectl process, and return their results.

    Raises the error of the first call that failed.
    """
    from concurrent.futures import ThreadPoolExecutor  # noqa: PLC0415  # imported lazily, since most commands make only one call

    with ThreadPoolExecutor(_MAX_PARALLEL_CALLS) as pool:
        return [future.result() for future in [pool.submit(call) for call in calls]]


def _parse_json_output(output: str) -> Any:
    try:
        return parse_api_json(output)
    except ValueError as error:
        raise KubectlError(
            f"kubectl printed something that is not JSON ({error}). Check that the kubectl in your PATH is not a wrapper that adds output: {output[:100]!a}",
            output,
        ) from None


NOT_INSTALLED: Final = "Countersign is not installed on this cluster. Check that this is the right context: kubectl config current-context"
_REMEDIES: Final = (
    (
        r"localhost:8080 was refused|no configuration has been provided|Missing or incomplete configuration|current-context must exist",
        "No cluster is configured. Set KUBECONFIG, or choose a context with --context (kubectl config get-contexts lists them).",
    ),
    (
        rf"the server doesn't have a resource type|no matches for kind.*{re.escape(GROUP)}",
        NOT_INSTALLED,
    ),
    (
        r"You must be logged in|Unauthorized",
        "The API server does not accept your credentials. Log in again, then retry.",
    ),
)


_COUNTERSIGN_DENIAL: Final = re.compile(
    rf'admission webhook "[^"]*{re.escape(GROUP)}" denied the request: '
)


_KLOG_LINE: Final = re.compile(r"(?m)^[EIW]\d{4} [\d:.]+ .*\n")
"""Matches the lines that client-go logs before kubectl prints the same error in plain words."""


def _find_error_hint(stderr: str) -> str:
    """Returns advice for a known kubectl error, or "" if there is nothing to add to its message."""
    return next((remedy for pattern, remedy in _REMEDIES if re.search(pattern, stderr)), "")


def _build_kubectl_error(stderr: str) -> KubectlError:
    answer = _KLOG_LINE.sub("", stderr)
    # Countersign's denial message already says what to do
    if denial := _COUNTERSIGN_DENIAL.search(answer):
        return KubectlError(answer[denial.end() :], answer)
    if remedy := _find_error_hint(answer):
        return KubectlError(remedy, answer)
    if KubectlError("", answer).is_rbac_denial:
        return KubectlError(
            f"{_get_last_line(answer)}\n{_suggest_fix_for_rbac_denial(answer)}", answer
        )
    return KubectlError(
        answer
        or "kubectl failed without an error message, probably because it was interrupted. Run the command again.",
        answer,
    )


def _suggest_fix_for_rbac_denial(error_message: str) -> str:
    """Whom to ask after RBAC has denied a request.

    A ClusterRole of the chart is named only if it grants that request.
    """
    if 'User "system:serviceaccount:' in error_message:
        return "If you are an AI agent, ask the person you work for. Otherwise, ask a cluster administrator for this permission."
    ours = re.search(
        rf'cannot (\w+) resource "(\w+)" in API group "{re.escape(GROUP)}"', error_message
    )
    if ours and ours[1] in ("get", "list", "watch"):
        return "Ask a cluster administrator for the ClusterRole countersign-reviewer if you approve change requests, or countersign-viewer if you only read them."
    if ours and ours.groups() == ("create", "approvals"):
        return "Ask a cluster administrator for the ClusterRole countersign-reviewer."
    return (
        "Ask a cluster administrator to grant you this permission, or to run the command for you."
    )


def _get_last_line(output: str) -> str:
    return output.splitlines()[-1]
