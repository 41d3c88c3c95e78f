"""Builds the argument parsers that all commands share.

They provide the help text, and kubectl's own flags, which are passed on to kubectl.
"""

import argparse
import io
import shlex
import shutil
import sys
import textwrap
from collections.abc import Callable, Collection, Sequence
from contextlib import redirect_stderr, redirect_stdout
from datetime import datetime, timedelta
from functools import cache
from typing import Final, NoReturn, override

from countersign.cli.cluster.kubectl import Kubectl, KubectlError
from countersign.cli.cluster.transient_errors import RETRY_PAUSES
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.kube.clock import SystemClock
from countersign.kube.document import get_string
from countersign.kube.durations import parse_duration
from countersign.presentation.text import Caution

_NARROWEST: Final = 40
_KUBECTL_FLAGS: Final = (
    ("--context", "NAME", "the kubeconfig context to use (default: the current context)"),
    ("--kubeconfig", "FILE", "the kubeconfig file to use"),
    ("--as", "USERNAME", "impersonate this user"),
    ("--as-group", "GROUP", "impersonate this group too (repeatable)"),
    ("--request-timeout", "TIME", "how long to wait for each API request, such as 10s"),
)
_FLAGS_BEFORE_COMMAND: Final = frozenset(
    {"-n", "--namespace", "-o", "--output", *(flag for flag, _, _ in _KUBECTL_FLAGS)}
)


class _ParserExit(SystemExit):
    def __init__(self, status: int, parser: argparse.ArgumentParser) -> None:
        super().__init__(status)
        self.parser = parser


class _Parser(argparse.ArgumentParser):
    """Attaches itself to the SystemExit that it raises, where `get_parser_of_command` finds it."""

    @override
    def exit(self, status: int = 0, message: str | None = None) -> NoReturn:
        try:
            super().exit(status, message)
        except SystemExit:
            raise _ParserExit(status, self) from None


class _StoreLast(argparse.Action):
    """Stores an option's value as argparse does, but warns if that drops an earlier one."""

    _stored_in: argparse.Namespace | None = None

    @override
    def __call__(
        self,
        _parser: argparse.ArgumentParser,
        namespace: argparse.Namespace,
        values: object,
        option_string: str | None = None,
    ) -> None:
        is_repeated = option_string and namespace is self._stored_in
        if is_repeated and getattr(namespace, self.dest) != values:
            _warn_of_repeated_option(self.option_strings[-1])
        self._stored_in = namespace
        setattr(namespace, self.dest, values)


@cache  # Warn only once, although some commands read their options several times.
def _warn_of_repeated_option(flag: str) -> None:
    warning = f"Warning: {flag} was given more than once, and only the last one counts."
    Terminal(sys.stderr).print_line(Caution(warning))


def get_parser_of_command(
    run_command: Callable[[Sequence[str]], int], command: Sequence[str]
) -> argparse.ArgumentParser | None:
    """The parser of a command, found by asking for its help. None if there is no such command."""
    try:
        with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()):
            run_command([*command, "--help"])
    except _ParserExit as stopped:
        return None if stopped.code else stopped.parser
    except SystemExit:
        return None
    return None


def list_argparse_actions(parser: argparse.ArgumentParser) -> Sequence[argparse.Action]:
    return parser._actions  # noqa: SLF001  # argparse has no public way to list a parser's arguments


def build_parser_without_kubectl_flags(
    name: str, description: str, examples: str = "", *, add_help: bool = True
) -> argparse.ArgumentParser:
    """A parser for a command that does not use the cluster.

    `examples`: lines with a command and its purpose; `{program}` stands for the program name that
    people typed.
    """
    # Wrap the description here: the argparse formatter that leaves the examples unwrapped also
    # leaves the description unwrapped.
    width = max(shutil.get_terminal_size().columns - 2, _NARROWEST)
    wrapped = (
        textwrap.fill(line, width, break_long_words=False, break_on_hyphens=False)
        for line in description.splitlines()
    )
    parser = _Parser(
        prog=f"{get_program_name()} {name}".strip(),
        description="\n".join(wrapped),
        epilog=f"Examples:\n{examples.format(program=get_program_name())}" if examples else None,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
        add_help=add_help,
        suggest_on_error=True,
    )
    parser.register("action", None, _StoreLast)  # For each argument that names no other action
    return parser


def build_command_parser(
    name: str, description: str, examples: str = "", *, add_help: bool = True
) -> argparse.ArgumentParser:
    """A `build_parser_without_kubectl_flags` with kubectl's flags."""
    parser = build_parser_without_kubectl_flags(name, description, examples, add_help=add_help)
    flags = parser.add_argument_group("kubectl's flags")
    for flag, metavar, text in _KUBECTL_FLAGS:
        flags.add_argument(
            flag,
            action="append",
            default=[],
            metavar=metavar,
            help=text,
            dest=_derive_argparse_dest(flag),
        )
    return parser


def build_subcommand_parser(
    name: str, description: str, subcommands: Sequence[str]
) -> argparse.ArgumentParser:
    """A parser for a command that has subcommands."""
    parser = argparse.ArgumentParser(
        prog=f"{get_program_name()} {name}",
        description=f"{description[:1].upper()}{description[1:]}.",
        allow_abbrev=False,
        suggest_on_error=True,
    )
    parser.add_argument("what", choices=subcommands, help="the subcommand; each has its own --help")
    return parser


def move_flags_behind_command(
    words: Sequence[str], commands_with_subcommands: Collection[str]
) -> list[str]:
    """Moves kubectl's flags from before the command or subcommand to directly behind it.

    For example, `--context prod add agent kiro` becomes `add agent --context prod kiro`.
    """
    flags, rest = _split_leading_flags(words)
    if not rest or rest[0].startswith("-"):
        return list(words)
    command = [rest.pop(0)]
    if command[0] in commands_with_subcommands:
        more, rest = _split_leading_flags(rest)
        flags += more
        if rest:
            command.append(rest.pop(0))
    return [*command, *flags, *rest]


def _split_leading_flags(words: Sequence[str]) -> tuple[list[str], list[str]]:
    """Only known flags are split off, because the value of another could look like a command."""
    end = 0
    while end < len(words) and words[end].partition("=")[0] in _FLAGS_BEFORE_COMMAND:
        end += 1 if "=" in words[end] else 2
    return list(words[:end]), list(words[end:])


def split_at_double_dash(arguments: Sequence[str]) -> tuple[Sequence[str], Sequence[str]]:
    """Return the arguments before `--`, and the command after it."""
    at = arguments.index("--") if "--" in arguments else len(arguments)
    return arguments[:at], arguments[at + 1 :]


def fail_for_missing_double_dash(
    parser: argparse.ArgumentParser, arguments: Sequence[str], command_name: str
) -> NoReturn:
    """Exit with an error that shows the command line with `--` inserted before `command_name`."""
    at = arguments.index(command_name)
    meant = shlex.join([*arguments[:at], "--", *arguments[at:]])
    parser.error(f"put two dashes before the command: {parser.prog} {meant}")


def reject_empty_value(parser: argparse.ArgumentParser, flag: str, value: str | None) -> None:
    """Exits with a usage error if the flag was given, but is empty. Its default must be None.

    This is for a flag without which a command does more. An unset shell variable must not drop it.
    """
    if value == "":
        parser.error(f"{flag} is empty; in a script, check that the variable is set")


def collect_kubectl_flags(options: argparse.Namespace) -> tuple[str, ...]:
    """The flags for kubectl, as they were given."""
    return tuple(
        f"{flag}={value}"
        for flag, _, _ in _KUBECTL_FLAGS
        for value in getattr(options, _derive_argparse_dest(flag))
    )


def build_kubectl(options: argparse.Namespace, *, retry: bool = False, pin: bool = True) -> Kubectl:
    """Returns a client for the cluster that the options select.

    With `retry`, it repeats calls after transient errors. See `Kubectl` for what that requires.
    With `pin`, all clients for these options stay on the context that was current for the first,
    even if somebody switches it while the command asks a question.
    """
    for flag in ("--context", "--kubeconfig", "--as"):
        if len(set(getattr(options, _derive_argparse_dest(flag)))) > 1:
            _warn_of_repeated_option(flag)
    flags = collect_kubectl_flags(options)
    if pin and not any(getattr(options, _derive_argparse_dest("--context"))):
        if "pinned_context" not in options:
            options.pinned_context = _read_context_name(Kubectl(flags))
        if options.pinned_context:
            flags += (f"--context={options.pinned_context}",)
    return Kubectl(flags, retry_pauses=RETRY_PAUSES if retry else ())


def _read_context_name(kubectl: Kubectl) -> str | None:
    # `config current-context` would ignore a --context that a wrapper of kubectl adds.
    try:
        return get_string(kubectl.run_json("config", "view", "--minify"), "current-context")
    except KubectlError:  # There is none, as in a pod. Any other error recurs at the next call.
        return None


def build_kubectl_per_context(options: argparse.Namespace) -> list[Kubectl]:
    """Return one Kubectl for each --context, for commands that accept several.

    Without the flag, return one for the current context.
    """
    name = _derive_argparse_dest("--context")
    chosen = [[each] for each in dict.fromkeys(getattr(options, name))] or [[]]
    return [
        build_kubectl(argparse.Namespace(**{**vars(options), name: context})) for context in chosen
    ]


def parse_text_argument(value: str) -> str:
    """The argparse `type` for a name or a comment. In an ASCII locale, it is read as UTF-8.

    Python leaves such bytes undecoded, so the cluster would store other characters than were typed.
    """
    return value.encode(errors="surrogateescape").decode(errors="surrogateescape")


def parse_duration_argument(value: str) -> timedelta:
    """The argparse `type` for a flag such as --expire-in 30d."""
    try:
        return parse_duration(value)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def parse_since_argument(value: str) -> datetime:
    """The argparse `type` for a flag such as --since 7d. Returns the time that long ago.

    Capitals are accepted, except for M, which means months in many other tools.
    """
    if "M" not in value:
        value = value.lower()
    return SystemClock().now() - parse_duration_argument(value)


def _derive_argparse_dest(flag: str) -> str:
    return "kubectl" + flag.replace("-", "_")
