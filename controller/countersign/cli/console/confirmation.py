"""Asks before a command changes anything, and tells a script which flag answers instead."""

from countersign.cli.console.terminal import NoTerminalError, Terminal
from countersign.kube.errors import CountersignError


def prompt_user(terminal: Terminal, question: str, non_interactive_flag: str) -> str:
    """Asks the user a question, and returns the answer.

    `non_interactive_flag` is the flag that scripts pass instead of answering. Raises
    NoTerminalError.
    """
    try:
        return terminal.prompt(question)
    except NoTerminalError as error:
        raise NoTerminalError(
            f"{error}\nTo continue without a prompt, add {non_interactive_flag}."
        ) from None


def require_confirmation(
    terminal: Terminal,
    question: str,
    non_interactive_flag: str,
    *,
    outcome: str = "Nothing was changed.",
) -> None:
    """Asks a question that takes yes or no.

    Raises CountersignError unless the user answers yes. Its message ends with `outcome`.
    """
    answer = prompt_user(terminal, f"{question} [y/N] ", non_interactive_flag)
    if answer.lower() not in ("y", "yes"):
        raise CountersignError(f"Cancelled. {outcome}")
