"""Tells the user why a command does not go on: it is waiting, or it lacks a permission."""

import shlex
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from itertools import pairwise
from typing import Final

from countersign.api import sentences
from countersign.api.names import MANUAL
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.read.live import read_username
from countersign.kube.errors import CountersignError
from countersign.presentation.text import Caution

_POLL_SECONDS: Final = 0.5
_POLLS_BEFORE_MESSAGE: Final = 4
_POLLS_BETWEEN_EXPLANATIONS: Final = 10
_MAX_POLLS: Final = 240
_IMPERSONATION_FLAGS: Final = ("--as", "--as-group")


class WaitTimeoutError(CountersignError):
    """What a command waits for has not happened in two minutes."""


def wait_until(
    terminal: Terminal,
    is_done: Callable[[], bool],
    description: str,
    timeout_advice: str,
    explain: Callable[[], Iterable[str]] = list,
) -> None:
    """Polls until `is_done` returns true. Raises WaitTimeoutError after two minutes.

    If that takes long, it prints what it waits for, and each new line that `explain` returns.
    """
    printed = set()
    for attempt in range(_MAX_POLLS):
        if is_done():
            return
        if attempt == _POLLS_BEFORE_MESSAGE:
            terminal.print_line(f"Waiting until {description} ...")
        if attempt % _POLLS_BETWEEN_EXPLANATIONS == _POLLS_BEFORE_MESSAGE:
            for line in explain():
                if line not in printed:
                    printed.add(line)
                    terminal.print_line(Caution(line))
        time.sleep(_POLL_SECONDS)
    raise WaitTimeoutError(
        f"Timed out after two minutes while waiting until {description}. {timeout_advice}"
    )


@contextmanager
def explain_permission_errors(cluster: KubectlClient, command: str) -> Iterator[None]:
    """Rewrites permission errors so that they say what to do next.

    A person is told which permission is missing, and an agent is told whom to ask. `command` is the
    command that somebody else can run instead.

    Raises CountersignError.
    """
    try:
        yield
    except KubectlError as error:
        if not error.is_forbidden:
            raise
        ask = f"Ask the person you work for to run: {get_program_name()} {command}"
        if sentences.DENIED_TO_AGENTS in error.status.message:
            raise CountersignError(f"Agents may not run this command. {ask}") from None
        if read_username(cluster).startswith("system:serviceaccount:"):
            raise CountersignError(
                f"{error.answer.splitlines()[-1]}\nAgents may not run this command. {ask}"
            ) from None
        if error.is_rbac_denial:
            raise CountersignError(
                f"{error.answer.splitlines()[-1]}\n"
                "This command uses your own credentials, which lack that permission. "
                "The manual says what people on call can do: "
                f"{MANUAL}operations/undo.md#let-people-on-call-undo\n"
                "Ask a cluster administrator to run: "
                f"{get_program_name()} {drop_impersonation(command)}"
            ) from None
        raise


def drop_impersonation(command: str) -> str:
    """Returns the command without `--as` and `--as-group`, which would limit an administrator."""
    kept = []
    for previous, word in pairwise(["", *shlex.split(command)]):
        is_flag = word.partition("=")[0] in _IMPERSONATION_FLAGS
        if not is_flag and previous not in _IMPERSONATION_FLAGS:
            kept.append(word)
    return shlex.join(kept)
