"""Runs a program without the person's credentials in its environment, and ends with it."""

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

_CREDENTIAL: Final = re.compile(
    r"^(AWS|AZURE|ARM|GOOGLE|GCLOUD|CLOUDSDK|GCP|OCI)_(?!.*(REGION|CA_))|^(SSH_AUTH_SOCK|SSH_AGENT_PID|GPG_AGENT_INFO|DOCKER_CONFIG|KRB5CCNAME|MYSQL_PWD|PGPASSFILE|SSHPASS)$|^(BW|OP)_SESSION"
    r"|KUBE_?CONFIG|^KUBE_CLIENT_|TOKEN(?!I)|SECRET|PASSW|PASSPHRASE|CREDENTIAL|PRIVATE_?KEY|API_?KEY|ACCESS_?KEY|AGE_KEY|AUTH(_|$)",
    re.IGNORECASE,
)
_OF_THE_AGENT: Final = (
    "ANTHROPIC_",
    "CLAUDE_",
    "CODEX_",
    "GEMINI_",
    "MISTRAL_",
    "OPENAI_",
    "OPENROUTER_",
)
"""Prefixes of variables with which coding agents log in to their models."""

_LOGIN_IN_URL: Final = re.compile(r"://[^/@\s]*:[^/@\s]+@")
_FILES: Final = (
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
_OF_THE_POD: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount/token")
"""kubectl logs in with this token if there is no kubeconfig."""
_STARTING_ELSEWHERE: Final = frozenset(
    [
        # terminals and editors: a new window belongs to the program that runs already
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
        # another user, a service, a container, another machine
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
_KEYBOARD: Final = ("SIGINT", "SIGQUIT")
_ENDING: Final = ("SIGTERM", "SIGHUP")
_SIGNALLED: Final = 128  # shells add the signal's number
_LOOK: Final = 15.0  # seconds between two looks at the clock, which goes on while a laptop sleeps
_LAST_RENEWAL: Final = 5.0  # seconds: longer than that, it waits for a person to log in


def credentials_in(environment: Mapping[str, str]) -> list[str]:
    """The variables with credentials of the person, or with the way to them.

    Proxies are not included, since the agent needs them too.
    """
    return sorted(
        name
        for name, value in environment.items()
        if not name.upper().startswith(_OF_THE_AGENT)
        and (
            _CREDENTIAL.search(name)
            or (_LOGIN_IN_URL.search(value) and not name.upper().endswith("_PROXY"))
        )
    )


def files_in_reach(home: Path) -> list[str]:
    """The person's usual files with credentials that exist.

    The program can read them, whatever its environment is.
    """
    return [f"~/{name}" for name in _FILES if (home / name).exists()]


def logins_in_reach(home: Path, kubeconfigs: str) -> list[str]:
    """Files with which kubectl would log in to a cluster as somebody else.

    `kubeconfigs`: the person's variable KUBECONFIG.
    """
    found = [
        path
        for path in (
            home / ".kube/config",
            *map(Path, filter(None, kubeconfigs.split(os.pathsep))),
            _OF_THE_POD,
        )
        if path.exists()
    ]
    return [
        f"~/{path.relative_to(home)}" if path.is_relative_to(home) else str(path)
        for path in dict.fromkeys(found)
    ]


def starts_elsewhere(name: str) -> bool:
    """Whether this program may pass its work to a program that already runs, or that runs as
    another user or on another machine.
    """
    return Path(name).stem.lower() in _STARTING_ELSEWHERE


def program(name: str) -> str:
    """The full path, which Windows needs for scripts.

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


def end_in_order() -> None:
    """From now on, a signal that would end this process lets it clean up first."""
    for number in _heeded(_ENDING):
        signal.signal(number, _leave)


@contextmanager
def ending_in_order() -> Iterator[None]:
    """The same, for a while."""
    before = {number: signal.getsignal(number) for number in _numbers(_ENDING)}
    end_in_order()
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def _leave(number: int, _frame: FrameType | None) -> None:
    sys.exit(_SIGNALLED + number)


def run(
    command: Sequence[str], environment: Mapping[str, str], renew: Callable[[], float], wait: float
) -> int:
    """The child's exit status.

    `renew` is called after `wait` seconds by the clock on the wall, returns how long to wait again,
    and must not raise.

    Signals go to the child, and we end after it. What the keyboard sends reaches it anyway. Raises
    CountersignError if it cannot be started.
    """
    relay = _Relay()
    before = {
        number: signal.signal(number, relay.hear) for number in _heeded((*_KEYBOARD, *_ENDING))
    }
    ended = Event()
    renewal = Thread(target=_renewing, args=(ended, renew, wait), daemon=True)
    try:
        child = subprocess.Popen(command, env=environment)  # noqa: S603  # what the person has asked us to run
        relay.begin(child)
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
        renewal.join(_LAST_RENEWAL)  # it may be writing a token, which is to be removed
    return status if status >= 0 else _SIGNALLED - status


def _renewing(ended: Event, renew: Callable[[], float], wait: float) -> None:
    due = time() + wait
    while not ended.wait(min(_LOOK, wait)):
        if time() >= due:
            wait = renew()
            due = time() + wait


class _Relay:
    """Passes signals to the child, also those that arrive before it has started."""

    def __init__(self) -> None:
        self._child: subprocess.Popen[bytes] | None = None
        self._early: list[int] = []

    def hear(self, number: int, _frame: FrameType | None) -> None:
        if number in _numbers(_KEYBOARD) and _has_keyboard():
            return
        if self._child is None:
            self._early.append(number)
        else:
            self._child.send_signal(number)

    def begin(self, child: "subprocess.Popen[bytes]") -> None:
        self._child = child
        for number in self._early:
            child.send_signal(number)


def _has_keyboard() -> bool:
    """Whether Ctrl-C goes to us and to the child: to the foreground group of the terminal, whatever
    the standard input is.
    """
    if os.name == "nt":
        return True
    try:
        terminal = os.open(os.ctermid(), os.O_RDONLY)
    except OSError:  # there is none
        return False
    try:
        return os.tcgetpgrp(terminal) == os.getpgrp()
    finally:
        os.close(terminal)


def _numbers(names: Collection[str]) -> list[signal.Signals]:
    """Those that this system has: Windows lacks some."""
    return [getattr(signal, name) for name in names if hasattr(signal, name)]


def _heeded(names: Collection[str]) -> list[signal.Signals]:
    """Those that we were not told to ignore: `nohup` does that, and so do scripts for what they
    start in the background.
    """
    return [number for number in _numbers(names) if signal.getsignal(number) != signal.SIG_IGN]
