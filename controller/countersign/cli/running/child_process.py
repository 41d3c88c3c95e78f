"""Runs a child process, and finds the user's credentials that it could read."""

import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from threading import Event, Thread
from time import time
from types import FrameType
from typing import Final

from countersign.kube.errors import CountersignError

_CREDENTIAL_VARIABLE: Final = re.compile(
    r"^(AWS|AZURE|ARM|GOOGLE|GCLOUD|CLOUDSDK|GCP|OCI)_(?!.*(REGION|CA_))|^(SSH_AUTH_SOCK|SSH_AGENT_PID|GPG_AGENT_INFO|DOCKER_CONFIG|KRB5CCNAME|MYSQL_PWD|PGPASSFILE|SSHPASS)$|^(BW|OP)_SESSION"
    r"|KUBE_?CONFIG|^KUBE_CLIENT_|TOKEN(?!I)|SECRET|PASSW|PASSPHRASE|CREDENTIAL|PRIVATE_?KEY|API_?KEY|ACCESS_?KEY|AGE_KEY|AUTH(_|$)",
    re.IGNORECASE,
)
"""Finds names such as AWS_PROFILE, SSH_AUTH_SOCK, KUBECONFIG and GH_TOKEN.

It leaves out AWS_REGION, AWS_CA_BUNDLE and TOKENIZERS_PARALLELISM, which hold no credentials.
"""
_MODEL_VARIABLE_PREFIXES: Final = (
    "ANTHROPIC_",
    "CLAUDE_",
    "CODEX_",
    "GEMINI_",
    "MISTRAL_",
    "OPENAI_",
    "OPENROUTER_",
)
"""Prefixes of the variables with which coding agents authenticate to their model providers."""

_PASSWORD_IN_URL: Final = re.compile(r"://[^/@\s]*:[^/@\s]+@")
_CREDENTIAL_FILES: Final = (
    ".ssh",
    ".aws",
    ".azure",
    ".config/gcloud",
    ".config/gh",
    ".docker/config.json",
    ".git-credentials",
    ".gnupg",
    ".netrc",
    ".vault-token",
)
_POD_TOKEN_FILE: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount/token")
"""kubectl authenticates with this token if there is no kubeconfig."""
_DELEGATING_PROGRAMS: Final = frozenset(
    [
        # Terminals and editors: their new windows belong to an already running process, so they may
        # not get the agent's credentials.
        *(
            "byobu",
            "screen",
            "tmate",
            "tmux",
            "zellij",
            "gnome-terminal",
            "ptyxis",
            "wezterm",
            "wt",
            "xfce4-terminal",
        ),
        *(
            "antigravity",
            "code",
            "code-insiders",
            "codium",
            "cursor",
            "emacsclient",
            "kiro",
            "subl",
            "trae",
            "windsurf",
            "zed",
        ),
        *(
            "clion",
            "goland",
            "idea",
            "phpstorm",
            "pycharm",
            "rider",
            "rubymine",
            "rustrover",
            "webstorm",
            "open",
            "xdg-open",
        ),
        # Programs that run a command as another user or a service, in a container, or on another
        # machine, where it may not get the agent's credentials.
        *(
            "at",
            "batch",
            "doas",
            "launchctl",
            "machinectl",
            "pkexec",
            "run0",
            "runuser",
            "su",
            "sudo",
            "systemd-run",
        ),
        *(
            "devcontainer",
            "docker",
            "docker-compose",
            "limactl",
            "multipass",
            "nerdctl",
            "podman",
            "vagrant",
            "wsl",
            "mosh",
            "ssh",
        ),
    ]
)
_KEYBOARD_SIGNALS: Final = ("SIGINT", "SIGQUIT")
_TERMINATION_SIGNALS: Final = ("SIGTERM", "SIGHUP")
_SIGNAL_EXIT_BASE: Final = 128  # shells report death by a signal as 128 plus its number
# seconds between checks of the wall clock, which keeps running while a laptop sleeps
_CLOCK_CHECK_INTERVAL: Final = 15.0
# seconds to wait for a token renewal; a slower one is waiting for the user to log in
_RENEWAL_JOIN_TIMEOUT: Final = 5.0


def find_credential_variables(environment: Mapping[str, str]) -> list[str]:
    """Return the environment variables that contain or point to the user's credentials.

    Proxy variables and those of model providers are not included, since the agent needs them too.
    """
    return sorted(
        name
        for name, value in environment.items()
        if not name.upper().startswith(_MODEL_VARIABLE_PREFIXES)
        and (
            _CREDENTIAL_VARIABLE.search(name)
            or (_PASSWORD_IN_URL.search(value) and not name.upper().endswith("_PROXY"))
        )
    )


def find_credential_files(home: Path) -> list[str]:
    """Return the well-known credential files that exist in the user's home directory.

    The child process can read them regardless of its environment.
    """
    return [f"~/{name}" for name in _CREDENTIAL_FILES if (home / name).exists()]


def find_cluster_credential_files(home: Path, kubeconfigs: str) -> list[str]:
    """Return the files with which the agent's kubectl could authenticate as somebody else.

    `kubeconfigs` is the value of the user's KUBECONFIG variable.
    """
    found = [
        path
        for path in (
            home / ".kube/config",
            *map(Path, filter(None, kubeconfigs.split(os.pathsep))),
            _POD_TOKEN_FILE,
        )
        if path.exists()
    ]
    return [
        f"~/{path.relative_to(home)}" if path.is_relative_to(home) else str(path)
        for path in dict.fromkeys(found)
    ]


def may_hand_off_to_another_process(program_name: str) -> bool:
    """Returns whether this program may pass its work to another process.

    That process may be running already, or may run as another user or on another machine.
    """
    return Path(program_name).stem.lower() in _DELEGATING_PROGRAMS


def resolve_program_path(name: str) -> str:
    """Return the program's full path, which Windows needs to run scripts.

    Raises CountersignError if there is no such program.
    """
    found = shutil.which(name)
    if found is None:
        raise CountersignError(
            f"There is no program {name!a} in the PATH. If it is an alias or a function of your shell, "
            f"give the path of the program that `type {name}` shows."
            if Path(name).name == name
            else f"There is no program {name!a}. Check the path, and that the file is executable (chmod +x)."
        )
    return found


def install_exit_handlers() -> None:
    """Make SIGTERM and SIGHUP raise SystemExit from now on, so that this process can clean up."""
    for number in _list_unignored_signals(_TERMINATION_SIGNALS):
        signal.signal(number, _exit_on_signal)


@contextmanager
def use_exit_handlers() -> Iterator[None]:
    """Like `install_exit_handlers`, but only inside the `with` block."""
    before = {
        number: signal.getsignal(number) for number in _list_available_signals(_TERMINATION_SIGNALS)
    }
    install_exit_handlers()
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def _exit_on_signal(signal_number: int, _frame: FrameType | None) -> None:
    sys.exit(_SIGNAL_EXIT_BASE + signal_number)


def run_child_process(
    command: Sequence[str],
    environment: Mapping[str, str],
    renew_token: Callable[[], float],
    first_renewal_seconds: float,
) -> int:
    """Run the command, and return its exit status.

    `renew_token` is called after `first_renewal_seconds` seconds of wall-clock time. It returns the
    delay until its next call, and must not raise.

    Signals are forwarded to the child, and this process exits after it. Keyboard signals reach the
    child directly. Raises CountersignError if it cannot be started.
    """
    relay = _SignalForwarder()
    before = {
        number: signal.signal(number, relay.forward_signal)
        for number in _list_unignored_signals((*_KEYBOARD_SIGNALS, *_TERMINATION_SIGNALS))
    }
    ended = Event()
    renewal = Thread(
        target=_run_token_renewal_loop,
        args=(ended, renew_token, first_renewal_seconds),
        daemon=True,
    )
    try:
        child = subprocess.Popen(command, env=environment)  # noqa: S603  # safe: this runs the command that the user asked for
        relay.attach_child(child)
        renewal.start()
        status = child.wait()
    except OSError as error:
        raise CountersignError(
            f"{command[0]} cannot be started: {error.strerror}. If it is a script, check that its first line names an installed interpreter, such as #!/bin/sh"
        ) from None
    finally:
        ended.set()
        for number, handler in before.items():
            signal.signal(number, handler)
    if renewal.is_alive():
        # Wait for the renewal thread: it may still be writing a token file, which must be deleted
        # afterwards.
        renewal.join(_RENEWAL_JOIN_TIMEOUT)
    return status if status >= 0 else _SIGNAL_EXIT_BASE - status


def _run_token_renewal_loop(
    child_exited: Event, renew_token: Callable[[], float], delay: float
) -> None:
    due = time() + delay
    while not child_exited.wait(min(_CLOCK_CHECK_INTERVAL, delay)):
        if time() >= due:
            delay = renew_token()
            due = time() + delay


class _SignalForwarder:
    """Passes signals to the child, also those that arrive before it has started."""

    def __init__(self) -> None:
        self._child: subprocess.Popen[bytes] | None = None
        self._early: list[int] = []

    def forward_signal(self, signal_number: int, _frame: FrameType | None) -> None:
        if signal_number in _list_available_signals(_KEYBOARD_SIGNALS) and _is_foreground_process():
            return
        if self._child is None:
            self._early.append(signal_number)
        else:
            self._child.send_signal(signal_number)

    def attach_child(self, child: subprocess.Popen[bytes]) -> None:
        self._child = child
        for number in self._early:
            child.send_signal(number)


def _is_foreground_process() -> bool:
    """Returns whether this process is in the terminal's foreground process group.

    If it is, Ctrl-C also reaches the child directly, regardless of stdin.
    """
    if os.name == "nt":
        return True
    try:
        terminal = os.open(os.ctermid(), os.O_RDONLY)
    except OSError:  # there is no controlling terminal
        return False
    try:
        return os.tcgetpgrp(terminal) == os.getpgrp()
    finally:
        os.close(terminal)


def _list_available_signals(names: Collection[str]) -> list[signal.Signals]:
    """Return those of the named signals that exist on this system. Windows lacks some."""
    return [getattr(signal, name) for name in names if hasattr(signal, name)]


def _list_unignored_signals(names: Collection[str]) -> list[signal.Signals]:
    """Return those of the named signals that this process does not ignore.

    It ignores some under `nohup`, or as a script's background job.
    """
    return [
        number
        for number in _list_available_signals(names)
        if signal.getsignal(number) != signal.SIG_IGN
    ]
