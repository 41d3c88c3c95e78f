"""Formats commands for the user to paste, so that they reach the same cluster as the same user."""

import shlex
import sys
from itertools import pairwise
from typing import Final

from countersign.cli.console.program_name import get_program_name
from countersign.presentation.printable import sanitize_line

_KEPT_FLAGS: Final = ("--context", "--kubeconfig", "--as", "--as-group")


def format_command(*words: str) -> str:
    """A command of this program. Any of the words may be untrusted."""
    return f"{get_program_name()} {_quote_with_flags(words)}"


def format_kubectl(*words: str) -> str:
    return f"kubectl {_quote_with_flags(words)}"


def _quote_with_flags(words: tuple[str, ...]) -> str:
    flags = []
    for word, following in pairwise([*sys.argv[1:], ""]):
        flag, equals_sign, value = word.partition("=")
        if flag in _KEPT_FLAGS:
            flags += [flag, value if equals_sign else following]
    return shlex.join(map(sanitize_line, [*words, *flags]))
