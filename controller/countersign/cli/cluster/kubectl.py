"""Calls the API server through kubectl.

The user's kubeconfig, proxies, exec plugins and impersonation therefore all apply. Python's
Kubernetes clients silently ignore some of these, and take four times as long to start.

Each call starts a kubectl process (kubectl_process.py). A command with many requests sends them
through a single one (kubectl_proxy.py). Either way, a failure is a KubectlError with a Status.
"""

import json
import os
import re
import shutil
import sys
import time
from collections import deque
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import cached_property, partial
from http import HTTPStatus
from threading import BoundedSemaphore, Lock, Thread
from typing import TYPE_CHECKING, Any, Final, Protocol, cast
from urllib.parse import parse_qs, unquote, urlencode

from countersign.api.names import API_ROOT, GROUP
from countersign.cli.cluster.kubectl_process import run_process
from countersign.cli.cluster.kubectl_text import parse_error_text
from countersign.cli.cluster.remedies import explain_failure, has_known_remedy
from countersign.cli.cluster.status import Status
from countersign.cli.cluster.transient_errors import RETRY_SECONDS, find_transient_cause
from countersign.cli.console.interrupts import on_interrupt
from countersign.kube.decoder import parse_api_json
from countersign.kube.document import JsonObject, get_alteration, get_list, get_string
from countersign.kube.errors import CountersignError
from countersign.presentation.printable import sanitize_for_display

if TYPE_CHECKING:
    from countersign.cli.cluster.kubectl_proxy import KubectlProxy

_MAX_PARALLEL_CALLS: Final = 16
# the first kubectl minor version whose --raw keeps the path of the server URL
_FIRST_MINOR_KEEPING_PREFIX: Final = 34
_METHODS: Final = {
    "get": "GET",
    "create": "POST",
    "replace": "PUT",
    "patch": "PATCH",
    "delete": "DELETE",
}
_OBJECT_PATH: Final = re.compile(
    r"/(?:api|apis/(?P<group>[^/]+))/(?P<version>[^/]+)(?:/namespaces/(?P<namespace>[^/]+))?"
    r"/(?P<resource>[^/]+)/(?P<name>[^/]+)"
)
_POLICY_WARNING: Final = re.compile(
    r"^Warning: Validation failed for ValidatingAdmissionPolicy 'countersign-\S+' with binding '\S+': "
)
"""What Kubernetes writes before a warning of our admission policies, although nothing has failed."""
_SECONDS: Final = {"h": 3600, "m": 60, "s": 1, "": 1, "ms": 1e-3, "us": 1e-6, "ns": 1e-9}


class KubectlError(CountersignError):
    """A request has failed, and `status` says why.

    `message` is for the user, and is what `str()` returns. `answer` is the error as kubectl prints
    it. The two are the same, unless we know advice on how to fix the error.
    """

    def __init__(self, message: str, answer: str = "", status: Status | None = None) -> None:
        super().__init__(message)
        self.answer = answer
        self.status = status or parse_error_text(answer)

    @property
    def is_not_found(self) -> bool:
        return self.status.code == HTTPStatus.NOT_FOUND

    @property
    def is_conflict(self) -> bool:
        return self.status.code == HTTPStatus.CONFLICT

    @property
    def is_forbidden(self) -> bool:
        return self.status.code == HTTPStatus.FORBIDDEN

    @property
    def is_rbac_denial(self) -> bool:
        return self.status.is_rbac_denial

    @property
    def is_retryable(self) -> bool:
        """Whether the same call may succeed later, as after an outage.

        Otherwise a person must fix something first.
        """
        return bool(self.answer) and not (
            self.is_forbidden or self.is_not_found or has_known_remedy(self.status)
        )


class KubectlClient(Hashable, Protocol):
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
        """Sends one request, and returns the object with which the API server answers.

        The verb is get, create, replace, patch or delete. A patch is a JSON merge patch. As with
        `kubectl --raw`, no field is added to or removed from the document or the answer.
        """

    def share_slow_login(self) -> AbstractContextManager[None]:
        """Returns a block whose requests share one login, if logging in is slow.

        In this block, a proxy runs if each kubectl process would start a login program.
        """

    def read_through_proxy(self, verb: str, path: str, document: JsonObject | None = None) -> Any:
        """Like `send_raw_request`, but returns None if the caller should run kubectl instead.

        It should if no proxy runs. It also should after "not found" or "forbidden", because only
        kubectl's discovery can tell whether the kind is installed at all.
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
    ) -> KubectlClient:
        """Return a client that uses only the credentials in this kubeconfig.

        The user's kuberc defaults apply to it, but the flags of this client do not. It removes
        `removed_variables` from kubectl's environment.
        """

    def without_stdin(self) -> KubectlClient:
        """Returns a client that never reads stdin, because another program owns the terminal."""


class Kubectl:
    """Implements `KubectlClient`. Any thread may call it.

    `flags` are kubectl's own, such as --context=NAME, and are passed with each call.

    `defaults` says whether the user's kuberc defaults apply. They could make a deletion wait for
    confirmation.

    `keyboard` says whether kubectl may read our stdin, so that the user can answer a login prompt.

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
        # The causes of errors that one call still had after its last retry. A command may make
        # hundreds of calls, so a later call with such an error gets only half as many retries.
        self._lasting_errors: set[str] = set()
        self._removed_variables = removed_variables
        self._defaults = defaults
        self._keyboard = keyboard
        self._first_call_lock = Lock()
        self._has_started = False
        self._login_error: KubectlError | None = None
        self._process_slots = BoundedSemaphore(_MAX_PARALLEL_CALLS)
        self._proxy: KubectlProxy | None = None
        self._proxy_lock = Lock()
        self._prefix_lock = Lock()

    @contextmanager
    def share_login(self) -> Iterator[None]:
        """In this block, `send_raw_request` uses one kubectl process, and so one login.

        That process is a `kubectl proxy`. If it cannot start, as on Windows, or cannot serve a
        request, the request gets a kubectl process of its own.

        Never run somebody else's program, such as an agent, in this block. The proxy adds the
        user's credentials to whatever reaches its socket, and that socket can be reached for a
        moment whenever a broken proxy is replaced.
        """

        def interrupt() -> None:
            if self._proxy:  # It ignores Ctrl-C.
                self._proxy.stop(Status(message="The command was interrupted."))
            raise KeyboardInterrupt

        try:
            self._proxy = self._start_proxy()
            with on_interrupt(interrupt):
                yield
        finally:
            if self._proxy:
                self._proxy.close()
                self._proxy = None

    def share_slow_login(self) -> AbstractContextManager[None]:
        # A script around kubectl may prompt, and nobody would see that while the proxy starts.
        if self._has_exec_plugin() and not _is_script(self.build_command_line()[0]):
            return self.share_login()
        return nullcontext()

    def read_through_proxy(self, verb: str, path: str, document: JsonObject | None = None) -> Any:
        if self._proxy is None:
            return None
        try:
            return self.send_raw_request(verb, path, document)
        except KubectlError as error:
            if error.is_not_found or error.is_forbidden:
                return None
            raise

    def _start_proxy(self) -> KubectlProxy | None:
        from countersign.cli.cluster.kubectl_proxy import KubectlProxy, ProxyUnavailableError  # noqa: PLC0415  # Imported lazily for a fast start

        command = self.build_command_line()
        timeout = _parse_request_timeout(self.flags)
        try:
            return KubectlProxy(command, self._build_environment(), _MAX_PARALLEL_CALLS, timeout)
        except ProxyUnavailableError:
            return None

    def run_json(self, *arguments: str) -> Any:
        return _parse_json_output(self.run_text(*arguments, "-o", "json").encode())

    def send_manifest(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        answer, stderr = self._run_waiting_for_first_authentication(
            (verb, "-f", "-", *arguments, "-o", "json"), _render_json(document)
        )
        _show_warnings(stderr)
        return _parse_json_output(answer)

    def try_creation(self, document: JsonObject) -> None:
        self._run_waiting_for_first_authentication(
            ("create", "-f", "-", "--dry-run=server"), _render_json(document)
        )

    def send_raw_request(self, verb: str, path: str, document: JsonObject | None = None) -> Any:
        body = _render_json(document) if document else ""
        if self._proxy:
            send = partial(self._send_through_proxy, _METHODS[verb], path, body)
            answer = self._retry(send)
            if answer is not None:
                return _parse_json_output(answer)
        if verb == "patch":  # It has no --raw.
            return self.run_json("patch", *_build_patch_arguments(path, body))
        with self._prefix_lock:  # Or each thread would ask kubectl, whose wrapper may prompt.
            arguments = [verb, f"--raw={self._raw_api_path_prefix}{path}"]
        if body:
            arguments += ["-f", "-"]
        if verb == "replace":  # kubectl 1.27 would first download the whole OpenAPI schema.
            arguments.append("--validate=false")
        return _parse_json_output(self._run_waiting_for_first_authentication(arguments, body)[0])

    def _send_through_proxy(self, method: str, path: str, body: str) -> bytes | None:
        """Returns None if the request needs a process of its own."""
        with self._proxy_lock:
            if self._proxy and self._proxy.is_broken:
                successor = self._start_proxy()
                self._proxy.close()
                self._proxy = successor
            proxy = self._proxy
        if proxy is None:
            return None
        answer = proxy.send(method, path, body.encode())
        if answer is None:
            return None
        if isinstance(answer, Status):
            raise _build_error(answer.describe(), answer)
        return answer

    @cached_property
    def _raw_api_path_prefix(self) -> str:
        return detect_raw_path_prefix(self)

    def run_text(self, *arguments: str) -> str:
        return self._run_waiting_for_first_authentication(arguments)[0].decode(errors="replace")

    def run_streaming(self, *arguments: str) -> None:
        _show_warnings(self._run_waiting_for_first_authentication(arguments, stream_output=True)[1])

    def list_kubeconfig_files(self) -> Sequence[str]:
        given = [flag.partition("=")[2] for flag in self.flags if flag.startswith("--kubeconfig=")]
        files = given[-1:] or (
            os.environ.get("KUBECONFIG") or os.path.expanduser("~/.kube/config")  # noqa: PTH111  # avoids pathlib, which takes 10 ms to import
        ).split(os.pathsep)
        return list(filter(None, files))

    def with_kubeconfig(self, kubeconfig: str, removed_variables: Collection[str] = ()) -> Kubectl:
        return Kubectl(
            [f"--kubeconfig={kubeconfig}"],
            defaults=True,
            keyboard=False,
            removed_variables=removed_variables,
        )

    def without_stdin(self) -> Kubectl:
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
    ) -> tuple[bytes, str]:
        """Returns kubectl's stdout, and the stderr output that the user has not seen yet.

        The returned stdout is empty if it was streamed. Calls may run concurrently. If a kubeconfig
        names an exec plugin, the others wait until the first call has authenticated and ended.
        """
        run = partial(self._run_kubectl_process, arguments, document, stream_output=stream_output)
        # `kubectl config` and `--client` commands do not contact the API server
        if arguments[0] == "config" or "--client" in arguments:
            return run()
        with self._first_call_lock:
            if self._login_error:
                raise self._login_error
            if not self._has_started and self._has_exec_plugin():
                self._has_started = True
                try:
                    return self._retry(run)
                except KubectlError as error:
                    if self._keyboard and error.status.code in (0, HTTPStatus.UNAUTHORIZED):
                        # Code 0 means that the API server gave no answer, as after a failed login.
                        # Remember a failed login only for interactive calls. A non-interactive
                        # call prompts nobody, so it can be retried and may work later.
                        self._login_error = error
                    raise
            self._has_started = True
        return self._retry(run)

    def _retry[T](self, call: Callable[[], T]) -> T:
        retries = 0
        deadline = time.monotonic() + RETRY_SECONDS
        while True:
            try:
                output = call()
            except KubectlError as error:
                has_server_answered = error.status.code != 0
                self._has_reached_server |= has_server_answered
                # Like kubectl, wait as long as Retry-After says, even without `retry_pauses`. If
                # that wait would pass the deadline, the error is raised below, with no early retry.
                if 0 < error.status.retry_after < deadline - time.monotonic():
                    time.sleep(error.status.retry_after)
                    continue
                cause = find_transient_cause(error.status, was_reachable=self._has_reached_server)
                if cause is None or error.status.retry_after:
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
    ) -> tuple[bytes, str]:
        with self._process_slots:
            ended = run_process(
                self.build_command_line(*arguments),
                self._build_environment(),
                document,
                keyboard=self._keyboard,
                stream_output=stream_output,
            )
        if ended.failure:
            raise _build_error(ended.stderr, ended.failure)
        return ended.stdout, ended.stderr

    def _build_environment(self) -> Mapping[str, str]:
        environment = {
            name: value for name, value in os.environ.items() if name not in self._removed_variables
        }
        return environment if self._defaults else disable_kuberc(environment)


def _build_error(answer: str, status: Status) -> KubectlError:
    return KubectlError(explain_failure(status, answer), answer, status)


def _render_json(document: JsonObject) -> str:
    """Writes JSON without spaces, and a ControllerRevision with the same escapes as Go.

    Kubernetes compares a ControllerRevision's data byte by byte, so with other spaces or escapes,
    its controller could not adopt it. Other objects could become too large with these escapes.

    Raises KubectlError for an object that decoding has altered, since writing it would lose data.
    """
    if alteration := get_alteration(document):
        raise KubectlError(
            f"Countersign cannot read this object whole, because {alteration}. So it does not write it: change it with kubectl"
        )
    text = json.dumps(document, separators=(",", ":"), ensure_ascii=False)
    if get_string(document, "kind") == "ControllerRevision":
        for character in "<>&\u2028\u2029":  # Go escapes exactly these.
            text = text.replace(character, f"\\u{ord(character):04x}")
    # UTF-8 cannot encode a lone surrogate. This writes it as its JSON escape, such as \ud800.
    return text.encode(errors="backslashreplace").decode()


def _build_patch_arguments(path: str, patch: str) -> list[str]:
    """For example, /apis/apps/v1/namespaces/shop/deployments/web gives deployments.v1.apps/web."""
    location, _, query = path.partition("?")
    found = cast("re.Match[str]", _OBJECT_PATH.fullmatch(location))
    parts = {key: unquote(value or "") for key, value in found.groupdict().items()}
    target = "{resource}.{version}.{group}/{name}".format_map(parts)
    arguments = [target, "--type=merge", f"--patch={patch}"]
    if parts["namespace"]:
        arguments.append(f"--namespace={parts['namespace']}")
    if "dryRun" in parse_qs(query):
        arguments.append("--dry-run=server")
    return arguments


def _parse_request_timeout(flags: Sequence[str]) -> float | None:
    """Returns the last --request-timeout in seconds, such as 90 for `1m30s`, or None for no limit.

    `kubectl proxy` validates that flag but does not apply it, so KubectlProxy has to.
    """
    given = [flag.partition("=")[2] for flag in flags if flag.startswith("--request-timeout=")]
    parts = re.findall(r"(\d*\.?\d+)([a-z]*)", "".join(given[-1:]))
    return sum(float(count) * _SECONDS.get(unit, 0) for count, unit in parts) or None


def _escape_for_locale(argument: str) -> str:
    """Make Python pass the argument as UTF-8 in an ASCII locale, instead of raising an error."""
    if sys.getfilesystemencoding() != "ascii":
        return argument
    return os.fsdecode(argument.encode(errors="surrogateescape"))


def _show_warnings(stderr: str) -> None:
    for line in stderr.splitlines(keepends=True):
        if line.startswith("Warning: "):
            sys.stderr.write(sanitize_for_display(_POLICY_WARNING.sub("Warning: ", line)))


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


def _is_script(program: str) -> bool:
    return _read_bytes_or_empty(program, size=2) == b"#!"


def _read_bytes_or_empty(file: str, size: int = -1) -> bytes:
    try:
        with open(file, "rb") as stream:  # noqa: PTH123  # avoids pathlib, which takes 10 ms to import
            return stream.read(size)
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
        _parse_json_output(cluster.run_text("version", "--client", "--output=json").encode()),
        "clientVersion",
        "gitVersion",
    )
    minor = re.match(r"v1\.(\d+)", version)
    return f"/{prefix}" if minor and int(minor[1]) < _FIRST_MINOR_KEEPING_PREFIX else ""


def fetch_username(cluster: KubectlClient) -> str:
    """Return the caller's username as the API server sees it. Raises KubectlError."""
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    path = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
    answer = cluster.read_through_proxy("create", path, review)
    return get_string(
        answer or cluster.run_json("auth", "whoami"), "status", "userInfo", "username"
    )


def list_countersign_objects(
    cluster: KubectlClient, plural: str, field_selector: str = ""
) -> Sequence[Any]:
    """List one of our own kinds, through the proxy if one runs. Raises KubectlError."""
    query = urlencode({"fieldSelector": field_selector})
    if answer := cluster.read_through_proxy("get", f"{API_ROOT}/{plural}?{query}"):
        return get_list(answer, "items")
    flags = [f"--field-selector={field_selector}"] if field_selector else []
    return list_objects(cluster, f"{plural}.{GROUP}", *flags)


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
    """Run the calls concurrently, and return their results.

    Raises the error of the first call that failed. After Ctrl-C it starts no further call, and
    waits for those under way. A second Ctrl-C ends that wait.
    """
    from concurrent.futures import Future, wait  # noqa: PLC0415  # imported lazily, since most commands make only one call

    futures: list[Future[Any]] = [Future() for _ in calls]
    queue = deque(zip(calls, futures, strict=True))

    def work() -> None:
        with suppress(IndexError):  # The queue is empty.
            while True:
                call, future = queue.popleft()
                if future.set_running_or_notify_cancel():
                    try:
                        future.set_result(call())
                    except BaseException as error:  # noqa: BLE001  # The caller's thread raises it.
                        future.set_exception(error)

    try:
        # These are daemon threads, so that the program can exit after a second Ctrl-C. With a
        # ThreadPoolExecutor, Python would wait at exit for the calls that are still running.
        for _ in calls[:_MAX_PARALLEL_CALLS]:
            Thread(target=work, daemon=True).start()
        wait(futures)
    except KeyboardInterrupt:
        wait([future for future in futures if not future.cancel()])
        raise
    finally:
        queue.clear()
    return [future.result() for future in futures]


def _parse_json_output(output: bytes) -> Any:
    try:
        return parse_api_json(output)
    except ValueError as error:
        text = output.decode(errors="replace")
        raise KubectlError(
            f"kubectl printed something that is not JSON ({error}). Check that the kubectl in your PATH is not a wrapper that adds output: {text[:100]!a}",
            text,
        ) from None
