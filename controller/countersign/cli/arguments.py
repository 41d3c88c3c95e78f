"""The command line of every command: its help, and kubectl's own flags, which are handed on to
kubectl.
"""

import argparse
import io
import shlex
import shutil
import textwrap
from collections.abc import Callable, Sequence
from contextlib import redirect_stderr, redirect_stdout
from datetime import datetime, timedelta
from typing import Final, NoReturn

from countersign.cli.kubectl import Kubectl
from countersign.cli.program_name import program
from countersign.kube.clock import SystemClock
from countersign.kube.durations import parse_duration

_NARROWEST: Final = 40
_FLAGS: Final = (
    ("--context", "NAME", "the kubeconfig context to use (default: the current context)"),
    ("--kubeconfig", "FILE", "the kubeconfig file to use"),
    ("--as", "USERNAME", "impersonate this user"),
    ("--as-group", "GROUP", "impersonate this group too (repeatable)"),
    ("--request-timeout", "TIME", "how long to wait for each API request, such as 10s"),
)


class _ParserExit(SystemExit):
    def __init__(self, status: int, parser: argparse.ArgumentParser) -> None:
        super().__init__(status)
        self.parser = parser


class _Parser(argparse.ArgumentParser):
    """Names itself when it exits, so that `inspect_parser` can find it."""

    def exit(self, status: int = 0, message: str | None = None) -> NoReturn:
        try:
            super().exit(status, message)
        except SystemExit:
            raise _ParserExit(status, self) from None


def inspect_parser(
    run: Callable[[Sequence[str]], int], command: Sequence[str]
) -> argparse.ArgumentParser | None:
    """The parser of a command, found by asking for its help. None if there is no such command."""
    try:
        with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()):
            run([*command, "--help"])
    except _ParserExit as stopped:
        return None if stopped.code else stopped.parser
    except SystemExit:
        return None
    return None


def list_actions(parser: argparse.ArgumentParser) -> Sequence[argparse.Action]:
    return parser._actions  # noqa: SLF001  # argparse has no public way to list a parser's arguments


def plain_parser(
    name: str, description: str, examples: str = "", *, add_help: bool = True
) -> argparse.ArgumentParser:
    """A parser for a command that does not use the cluster.

    `examples`: lines with a command and its purpose; `{program}` stands for the program name that
    people typed.
    """
    # The formatter leaves the examples as they are, and therefore the description too.
    width = max(shutil.get_terminal_size().columns - 2, _NARROWEST)
    wrapped = (
        textwrap.fill(line, width, break_long_words=False, break_on_hyphens=False)
        for line in description.splitlines()
    )
    return _Parser(
        prog=f"{program()} {name}".strip(),
        description="\n".join(wrapped),
        epilog=f"Examples:\n{examples.format(program=program())}" if examples else None,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
        add_help=add_help,
    )


def command_parser(
    name: str, description: str, examples: str = "", *, add_help: bool = True
) -> argparse.ArgumentParser:
    """A `plain_parser` with kubectl's flags."""
    parser = plain_parser(name, description, examples, add_help=add_help)
    flags = parser.add_argument_group("kubectl's flags")
    for flag, metavar, text in _FLAGS:
        flags.add_argument(
            flag, action="append", default=[], metavar=metavar, help=text, dest=_destination(flag)
        )
    return parser


def parts_parser(name: str, description: str, parts: Sequence[str]) -> argparse.ArgumentParser:
    """A parser for a command that has subcommands."""
    parser = argparse.ArgumentParser(
        prog=f"{program()} {name}",
        description=f"{description[:1].upper()}{description[1:]}.",
        allow_abbrev=False,
    )
    parser.add_argument("what", choices=parts, help="the subcommand; each has its own --help")
    return parser


def divided(arguments: Sequence[str]) -> tuple[Sequence[str], Sequence[str]]:
    """Our own arguments, and the command after `--`."""
    at = arguments.index("--") if "--" in arguments else len(arguments)
    return arguments[:at], arguments[at + 1 :]


def ask_for_dashes(
    parser: argparse.ArgumentParser, arguments: Sequence[str], first: str
) -> NoReturn:
    """End with the line that was meant. `first`: the word with which the command begins."""
    at = arguments.index(first)
    meant = shlex.join([*arguments[:at], "--", *arguments[at:]])
    parser.error(f"put two dashes before the command: {parser.prog} {meant}")


def flags_of(options: argparse.Namespace) -> tuple[str, ...]:
    """The flags for kubectl, as they were given."""
    return tuple(
        f"{flag}={value}" for flag, _, _ in _FLAGS for value in getattr(options, _destination(flag))
    )


def kubectl_of(options: argparse.Namespace) -> Kubectl:
    return Kubectl(flags_of(options))


def contexts_of(options: argparse.Namespace) -> list[Kubectl]:
    """One for each --context, for commands that take several.

    Without one, the current context's.
    """
    name = _destination("--context")
    chosen = [[each] for each in dict.fromkeys(getattr(options, name))] or [[]]
    return [
        kubectl_of(argparse.Namespace(**{**vars(options), name: context})) for context in chosen
    ]


def duration(written: str) -> timedelta:
    """The `type` of a flag such as --expire-in 30d."""
    try:
        return parse_duration(written)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def ago(written: str) -> datetime:
    """The `type` of a flag such as --since 7d."""
    return SystemClock().now() - duration(written)


def _destination(flag: str) -> str:
    return "kubectl" + flag.replace("-", "_")
