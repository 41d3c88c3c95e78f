"""Shell completion: suggests commands, flags and names for the words that were typed.

It answers in cobra's protocol, which kubectl expects from `kubectl_complete-countersign`
(https://kubernetes.io/docs/tasks/extend-kubectl/kubectl-plugins/): one suggestion per line, with
its description after a tab, then a directive. The scripts of completion_scripts.py read the same.
"""

import argparse
import io
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import redirect_stderr
from functools import partial
from typing import Final, NamedTuple

from countersign.api.names import GROUP
from countersign.cli.arguments import (
    build_command_parser,
    build_kubectl,
    get_parser_of_command,
    list_argparse_actions,
)
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.cli.reviewing.request_names import GET_OPEN_REQUESTS
from countersign.kube.errors import CountersignError

type NameSource = Callable[[KubectlClient], list[str]]
type NameSources = Mapping[str, NameSource]
"""By command, the function that lists the names that it takes."""


class CommandTable(NamedTuple):
    """The commands to suggest, and the function `run`, which runs a whole command line."""

    descriptions: Mapping[str, str]
    subcommands: Mapping[str, Sequence[str]]
    run: Callable[[Sequence[str]], int]


def _list_object_names(kubectl_arguments: Sequence[str], cluster: KubectlClient) -> list[str]:
    return [
        line.rpartition("/")[2]
        for line in cluster.run_text(*kubectl_arguments, "-o", "name").splitlines()
    ]


def _list_contexts(cluster: KubectlClient) -> list[str]:
    return cluster.run_text("config", "get-contexts", "-o", "name").splitlines()


_AGENTS: Final = partial(_list_object_names, ("get", f"agentidentities.{GROUP}"))
_NAMESPACES: Final = partial(_list_object_names, ("get", "namespaces"))
_ARGUMENT_SOURCES: Final[NameSources] = {
    **dict.fromkeys(("run", "autorun", "kubeconfig", "suspend", "resume"), _AGENTS),
    **dict.fromkeys(
        ("show", "approve", "reject", "confirm", "withdraw", "wait"),
        partial(_list_object_names, GET_OPEN_REQUESTS),
    ),
    "protect": _NAMESPACES,
}
_FLAG_SOURCES: Final[NameSources] = {
    "--context": _list_contexts,
    "--namespace": _NAMESPACES,
    "--agent": _AGENTS,
    "--by": _AGENTS,
}
# The values of cobra's completion directives ShellCompDirectiveNoFileComp and
# ShellCompDirectiveDefault.
_NO_FILES: Final = ":4"
_SUGGEST_FILES: Final = ":0"


def print_command_line_completions(
    typed_words: Sequence[str], commands: CommandTable, name_sources: NameSources
) -> int:
    """Prints the suggestions for the last of `typed_words`, which is not finished.

    `typed_words` are the words after `kubectl countersign`. For example, ["add", "ag"] gives
    `agent`. `name_sources` list the names that the commands of features take.
    """
    *previous_words, partial_word = typed_words or [""]
    if not previous_words and not partial_word.startswith("-"):
        return _print_completions(commands.descriptions, partial_word)

    command = "list"  # The default command
    if previous_words and not previous_words[0].startswith("-"):
        command = previous_words[0]
    command_words = [command]
    if command in commands.subcommands:
        if len(previous_words) == 1:
            subcommands = dict.fromkeys(commands.subcommands[command], "")
            return _print_completions(subcommands, partial_word)
        command_words = previous_words[:2]

    if "--" in previous_words:  # the words after `--` are another program's command line
        return _print_completions({}, partial_word, _SUGGEST_FILES)
    if command not in commands.descriptions:
        return _print_completions({}, partial_word)
    parser = get_parser_of_command(commands.run, command_words)
    if parser is None:
        return _print_completions({}, partial_word)
    name_source = {**_ARGUMENT_SOURCES, **name_sources}.get(command)
    typed_arguments = previous_words[len(command_words) :]
    return _complete_flag_or_argument(
        parser, name_source, previous_words, partial_word, values_to_skip=typed_arguments
    )


def _complete_flag_or_argument(
    parser: argparse.ArgumentParser,
    name_source: NameSource | None,
    previous_words: Sequence[str],
    partial_word: str,
    values_to_skip: Iterable[str],
) -> int:
    """Suggests a flag's value, a flag, or the first positional argument of the parser's command.

    `name_source` and `values_to_skip` apply only to the positional argument.
    """
    actions = list_argparse_actions(parser)
    flags: dict[str, argparse.Action] = {}
    for action in actions:
        flags |= dict.fromkeys(action.option_strings, action)

    typed_flag, equals_sign, partial_value = partial_word.partition("=")
    if equals_sign and typed_flag in flags:  # such as --context=pro
        return _complete_flag_value(flags[typed_flag], previous_words, partial_value)
    previous_flag = flags.get(previous_words[-1]) if previous_words else None
    if previous_flag and previous_flag.nargs != 0:  # such as --context pro
        return _complete_flag_value(previous_flag, previous_words[:-1], partial_word)
    if partial_word.startswith("-"):
        help_by_flag = {flag: _format_argument_help(flags[flag]) for flag in sorted(flags)}
        return _print_completions(help_by_flag, partial_word)
    positional = next((action for action in actions if not action.option_strings), None)
    return _complete_argument_value(
        positional, name_source, previous_words, partial_word, values_to_skip
    )


def _complete_flag_value(
    flag: argparse.Action, previous_words: Sequence[str], partial_word: str
) -> int:
    return _complete_argument_value(
        flag, _FLAG_SOURCES.get(flag.option_strings[-1]), previous_words, partial_word
    )


def _complete_argument_value(
    action: argparse.Action | None,
    name_source: NameSource | None,
    previous_words: Sequence[str],
    partial_word: str,
    values_to_skip: Iterable[str] = (),
) -> int:
    """`values_to_skip`: values that are on the command line already."""
    if action and "FILE" in str(action.metavar):
        return _print_completions({}, partial_word, _SUGGEST_FILES)
    values = list(action.choices or ()) if action else []
    if name_source:
        values += _fetch_completion_names_from_cluster(name_source, previous_words)
    return _print_completions(
        {value: "" for value in values if value not in values_to_skip}, partial_word
    )


def _fetch_completion_names_from_cluster(
    name_source: NameSource, typed_words: Sequence[str]
) -> list[str]:
    """The names in the cluster that kubectl's flags among `typed_words` select.

    Empty after any error, since a message would appear in the middle of the command line.
    """
    try:
        with redirect_stderr(io.StringIO()):
            options, _ = build_command_parser("", "", add_help=False).parse_known_args(typed_words)
        return name_source(build_kubectl(options, pin=False))  # It saves a kubectl process.
    except CountersignError, SystemExit:
        return []


def _format_argument_help(action: argparse.Action) -> str:
    return " ".join(((action.help or "") % vars(action)).split())


def _print_completions(
    suggestions: Mapping[str, str], partial_word: str, shell_directive: str = _NO_FILES
) -> int:
    lines = [
        f"{word}\t{description}" if description else word
        for word, description in suggestions.items()
        if word.startswith(partial_word) and word.isprintable()
    ]
    sys.stdout.write("".join(f"{line}\n" for line in (*lines, shell_directive)))
    return 0
