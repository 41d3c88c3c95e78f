"""Asks the API server through kubectl. The person's kubeconfig, proxies, exec plugins and
impersonation all apply.

Python's clients for Kubernetes ignore some of these in silence, and take four times as long to
start.
"""

import io
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from threading import Lock, Thread
from typing import IO, TYPE_CHECKING, Any, Final, Protocol, cast

from countersign.api.names import GROUP
from countersign.kube.document import JsonObject, items, parse, text
from countersign.kube.errors import CountersignError
from countersign.presentation.printable import printable

if TYPE_CHECKING:
    from io import BufferedReader

_PATIENCE: Final = 0.5  # seconds
_AT_ONCE: Final = 16  # processes: a file may name hundreds of objects
_KEEPS_PREFIX: Final = 34  # kubectl's minor version


class KubectlError(CountersignError):
    """kubectl failed. `answer` is what it printed; `str()` is that, or a remedy where we know
    one.
    """

    def __init__(self, sentence: str, answer: str = "") -> None:
        super().__init__(sentence)
        self.answer = answer

    @property
    def not_found(self) -> bool:
        return "(NotFound)" in self.answer

    @property
    def conflict(self) -> bool:
        return "(AlreadyExists)" in self.answer or "(Conflict)" in self.answer

    @property
    def forbidden(self) -> bool:
        return "(Forbidden)" in self.answer

    @property
    def not_permitted(self) -> bool:
        """RBAC has refused it, not a policy or a webhook.

        `kubectl create token` says so without the words `(Forbidden)`.
        """
        return '" cannot ' in self.answer and (self.forbidden or " is forbidden: " in self.answer)

    @property
    def may_pass(self) -> bool:
        """Whether the same call may succeed later, as after an outage.

        Otherwise a person must fix something first.
        """
        return bool(self.answer) and not (self.forbidden or self.not_found or _remedy(self.answer))


class Cluster(Protocol):
    """The cluster of the current context. Each method raises KubectlError."""

    def read(self, *arguments: str) -> Any:
        """What `kubectl ARGUMENTS -o json` prints, parsed."""

    def write(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        """`kubectl VERB -f - ARGUMENTS -o json` with `document` as its input: create, apply or
        patch. Returns what the API server stored.
        """

    def raw(self, verb: str, path: str, document: JsonObject | None = None) -> Any:
        """`kubectl VERB --raw PATH`: get, create, replace or delete. kubectl changes neither the
        document nor the answer.
        """

    def text(self, *arguments: str) -> str:
        """What `kubectl ARGUMENTS` prints."""

    def show(self, *arguments: str) -> None:
        """`kubectl ARGUMENTS`, with its output for the person as it comes."""

    def kubeconfigs(self) -> Sequence[str]:
        """The files that kubectl merges, those that count most first. Some may not exist."""

    def logged_in_by(self, kubeconfig: str, left_out: Collection[str] = ()) -> "Cluster":
        """Uses only the credentials in this file.

        Keeps kubectl's other settings, and leaves out these variables.
        """

    def unattended(self) -> "Cluster":
        """The same, while another program has the keyboard."""


class Kubectl:
    """The `Cluster` port. `flags` are kubectl's own (--context NAME), given with each call.

    `defaults`: whether the person's own defaults for kubectl's commands count. They could make a
    deletion wait for an answer.
    """

    def __init__(
        self,
        flags: Sequence[str] = (),
        *,
        defaults: bool = False,
        keyboard: bool = True,
        left_out: Collection[str] = (),
    ) -> None:
        self.flags = tuple(flags)
        self._left_out = left_out
        self._defaults = defaults
        self._keyboard = keyboard
        self._first = Lock()
        self._began = False
        self._refused: KubectlError | None = None

    def read(self, *arguments: str) -> Any:
        return _parsed(self.text(*arguments, "-o", "json"))

    def write(self, verb: str, document: JsonObject, *arguments: str) -> Any:
        answer, said = self._done((verb, "-f", "-", *arguments, "-o", "json"), json.dumps(document))
        _show_warnings(said)
        return _parsed(answer)

    def raw(self, verb: str, path: str, document: JsonObject | None = None) -> Any:
        body = ("-f", "-", *(["--validate=false"] if verb == "replace" else [])) if document else ()
        arguments = (verb, f"--raw={self._raw_prefix}{path}", *body)
        return _parsed(self._done(arguments, json.dumps(document) if document else "")[0])

    @cached_property
    def _raw_prefix(self) -> str:
        return raw_prefix(self)

    def text(self, *arguments: str) -> str:
        return self._done(arguments)[0]

    def show(self, *arguments: str) -> None:
        sys.stdout.flush()
        _show_warnings(self._done(arguments, shown=True)[1])

    def kubeconfigs(self) -> Sequence[str]:
        given = [flag.partition("=")[2] for flag in self.flags if flag.startswith("--kubeconfig=")]
        files = given[-1:] or (
            os.environ.get("KUBECONFIG") or os.path.expanduser("~/.kube/config")  # noqa: PTH111  # pathlib takes 10 ms to load
        ).split(os.pathsep)
        return list(filter(None, files))

    def logged_in_by(self, kubeconfig: str, left_out: Collection[str] = ()) -> "Kubectl":
        return Kubectl(
            [f"--kubeconfig={kubeconfig}"], defaults=True, keyboard=False, left_out=left_out
        )

    def unattended(self) -> "Kubectl":
        return Kubectl(self.flags, keyboard=False)

    def command(self, *arguments: str) -> list[str]:
        """The command line, for callers that start kubectl themselves.

        Raises KubectlError if there is no kubectl.
        """
        program = shutil.which("kubectl")
        if program is None:
            raise KubectlError(
                "There is no kubectl in the PATH. Install it: https://kubernetes.io/docs/tasks/tools/"
            )
        # Of two flags the later one counts, so a command can set its own.
        return [program, *self.flags, *arguments]

    def _done(
        self, arguments: Sequence[str], document: str = "", *, shown: bool = False
    ) -> tuple[str, str]:
        """What kubectl prints, unless that is `shown`, and those of its messages on stderr that the
        person has not seen. Several calls may run at once; the others wait until the first has
        logged in.
        """
        if arguments[0] != "config" and "--client" not in arguments:  # these ask no API server
            with self._first:
                if self._refused:
                    raise self._refused
                if not self._began and self._has_login_program():
                    self._began = True
                    try:
                        return self._run(arguments, document, shown=shown)
                    except KubectlError as error:
                        if self._keyboard and "from server" not in error.answer:
                            # Without a keyboard, it asks nobody anything, and may work later.
                            self._refused = error
                        raise
                self._began = True
        return self._run(arguments, document, shown=shown)

    def _has_login_program(self) -> bool:
        """Whether a kubeconfig names a login program, for any cluster.

        To know it for this cluster only, we would have to run kubectl.
        """
        return any(re.search(rb"\bexec\b", _content(file)) for file in self.kubeconfigs())

    def _run(self, arguments: Sequence[str], document: str, *, shown: bool) -> tuple[str, str]:
        keyboard = None if self._keyboard else subprocess.DEVNULL
        environment = {
            name: value for name, value in os.environ.items() if name not in self._left_out
        }
        with subprocess.Popen(  # noqa: S603  # kubectl by its full path, with arguments and no shell
            self.command(*arguments),
            stdin=subprocess.PIPE if document else keyboard,
            stdout=None if shown else subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=environment if self._defaults else without_defaults(environment),
        ) as kubectl:
            try:
                printed, said = _Reader(kubectl.stdout or io.BytesIO()), _Reader(kubectl.stderr)
                if kubectl.stdin:
                    with suppress(BrokenPipeError), kubectl.stdin as pipe:
                        pipe.write(document.encode())
                said.show_questions()
                answer = printed.whole()
            except SystemExit:  # a signal ends us
                kubectl.terminate()
                # Closing them would wait for a login program that has them, too.
                kubectl.stdout = kubectl.stderr = None
                raise
        if kubectl.returncode != 0:
            raise _error(said.whole().strip())
        return answer, said.whole()[said.shown :]


class _Reader(Thread):
    """Reads all that a program writes into a pipe."""

    def __init__(self, pipe: IO[bytes] | None) -> None:
        super().__init__(daemon=True)
        self._pipe = cast("BufferedReader", pipe)
        self._read = bytearray()
        self.shown = 0
        """How many characters the person has seen."""
        self.start()

    def run(self) -> None:
        with suppress(ValueError):  # Ctrl-C closes the pipe
            while some := self._pipe.read1():
                self._read += some

    def whole(self) -> str:
        self.join()
        return self._read.decode("utf-8", "replace")

    def show_questions(self) -> None:
        """Show what the program prints while it waits for the person, such as the code of a login.

        Its last output is an error, which the caller handles.
        """
        waiting = ""
        while self.is_alive():
            self.join(_PATIENCE)
            if self.is_alive() and len(waiting) > self.shown:
                sys.stderr.write(printable(waiting[self.shown :]))
                self.shown = len(waiting)
            waiting = self._read.decode("utf-8", "replace")


def _show_warnings(said: str) -> None:
    sys.stdout.flush()  # or they would overtake what was printed before
    sys.stderr.write(
        printable(
            "".join(line for line in said.splitlines(keepends=True) if line.startswith("Warning: "))
        )
    )


def without_defaults(environment: Mapping[str, str]) -> Mapping[str, str]:
    """Turn off the person's own defaults for kubectl's commands.

    With them, `get` could watch, and `delete` could wait for an answer.

    The same file can forbid login programs. Then it stays on, since a stranger's kubeconfig may
    name any program.
    """
    file = environment.get("KUBERC") or os.path.expanduser("~/.kube/kuberc")  # noqa: PTH111  # pathlib takes 10 ms to load
    return (
        environment if b"credentialPlugin" in _content(file) else {**environment, "KUBERC": "off"}
    )


def _content(file: str) -> bytes:
    try:
        with open(file, "rb") as stream:  # noqa: PTH123  # as above
            return stream.read()
    except OSError:
        return b""


def raw_prefix(cluster: Cluster) -> str:
    """What must precede a path in `kubectl --raw`. Raises KubectlError.

    Proxies such as Rancher have a path in the server's address. kubectl drops it up to 1.33, and
    keeps it from 1.34 on (client-go, Request.RequestURI).
    """
    try:
        server = cluster.text(
            "config", "view", "--minify", "--output=jsonpath={.clusters[0].cluster.server}"
        )
    except KubectlError:  # a pod has no kubeconfig
        return ""
    prefix = server.strip().rpartition("://")[2].partition("/")[2].rstrip("/")
    if not prefix:
        return ""
    version = text(
        _parsed(cluster.text("version", "--client", "--output=json")), "clientVersion", "gitVersion"
    )
    minor = re.match(r"v1\.(\d+)", version)
    return f"/{prefix}" if minor and int(minor[1]) < _KEEPS_PREFIX else ""


def username_of(cluster: Cluster) -> str:
    """The caller's username for the API server. Raises KubectlError."""
    return text(cluster.read("auth", "whoami"), "status", "userInfo", "username")


def list_all(cluster: Cluster, resource: str, *flags: str) -> Sequence[Any]:
    """Raises KubectlError."""
    return items(cluster.read("get", resource, *flags), "items")


def list_if_allowed(cluster: Cluster, resource: str, *flags: str) -> Sequence[Any] | None:
    """None if this person may not list them. Raises KubectlError for anything else."""
    try:
        return list_all(cluster, resource, *flags)
    except KubectlError as error:
        if error.forbidden:
            return None
        raise


def at_once(*calls: Callable[[], Any]) -> list[Any]:
    """The results of several calls, which run at the same time, each with its own kubectl.

    Raises the error of the first call that failed.
    """
    from concurrent.futures import ThreadPoolExecutor  # noqa: PLC0415  # most commands make one call, and start faster without

    with ThreadPoolExecutor(min(len(calls), _AT_ONCE)) as pool:
        return [future.result() for future in [pool.submit(call) for call in calls]]


def _parsed(answer: str) -> Any:
    try:
        return parse(answer)
    except ValueError as error:
        raise KubectlError(
            f"kubectl printed something that is not JSON ({error}). Check that the kubectl in your PATH is not a wrapper that adds output: {answer[:100]!a}",
            answer,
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


_OUR_REFUSAL: Final = re.compile(
    rf'admission webhook "[^"]*{re.escape(GROUP)}" denied the request: '
)


_LOG: Final = re.compile(r"(?m)^[EIW]\d{4} [\d:.]+ .*\n")
"""Matches the lines that client-go logs before kubectl says the same in plain words."""


def _remedy(answer: str) -> str:
    """What to do, or "" where we do not know more than kubectl says."""
    return next((remedy for pattern, remedy in _REMEDIES if re.search(pattern, answer)), "")


def _error(printed: str) -> KubectlError:
    answer = _LOG.sub("", printed)
    if refusal := _OUR_REFUSAL.search(answer):  # its sentence says what to do
        return KubectlError(answer[refusal.end() :], answer)
    if remedy := _remedy(answer):
        return KubectlError(remedy, answer)
    if KubectlError("", answer).not_permitted:
        return KubectlError(f"{_last_line(answer)}\n{_suggest_permission(answer)}", answer)
    return KubectlError(
        answer
        or "kubectl failed without an error message, probably because it was interrupted. Run the command again.",
        answer,
    )


def _suggest_permission(answer: str) -> str:
    """Whom to ask after RBAC has denied a request.

    A ClusterRole of the chart is named only if it grants that request.
    """
    if 'User "system:serviceaccount:' in answer:
        return "If you are an AI agent, ask the person you work for. Otherwise, ask a cluster administrator for this permission."
    ours = re.search(rf'cannot (\w+) resource "(\w+)" in API group "{re.escape(GROUP)}"', answer)
    if ours and ours[1] in ("get", "list", "watch"):
        return "Ask a cluster administrator for the ClusterRole countersign-reviewer if you approve change requests, or countersign-viewer if you only read them."
    if ours and ours.groups() == ("create", "approvals"):
        return "Ask a cluster administrator for the ClusterRole countersign-reviewer."
    return (
        "Ask a cluster administrator to grant you this permission, or to run the command for you."
    )


def _last_line(answer: str) -> str:
    return answer.splitlines()[-1]
