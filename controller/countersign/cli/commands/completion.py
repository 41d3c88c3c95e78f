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
from countersign.cli.kubectl import KubectlClient
from countersign.cli.request_names import GET_OPEN_REQUESTS
from countersign.kube.errors import CountersignError

NameSource = Callable[[KubectlClient], list[str]]
NameSources = Mapping[str, NameSource]
"""By command, the function that lists the names that it takes."""


class CommandTable(NamedTuple):
    """`descriptions`: of the commands to suggest. `run`: runs a whole command line."""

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
_NO_FILES, _FILE_FLAGS = ":4", ":0"


def print_command_line_completions(
    typed_words: Sequence[str], commands: CommandTable, name_sources: NameSources
) -> int:
    """`typed_words`: the words after `kubectl countersign`; the last one is not finished.

    `name_sources`: for the commands of features.
    """
    *before, begun = typed_words or [""]
    if not before and not begun.startswith("-"):
        return _print_completions(commands.descriptions, begun)
    name = before[0] if before and not before[0].startswith("-") else "list"
    path = before[:2] if name in commands.subcommands else [name]
    if name in commands.subcommands and len(before) == 1:
        return _print_completions(dict.fromkeys(commands.subcommands[name], ""), begun)
    if "--" in before:  # the words after `--` are another program's command line
        return _print_completions({}, begun, _FILE_FLAGS)
    parser = get_parser_of_command(commands.run, path) if name in commands.descriptions else None
    if parser is None:
        return _print_completions({}, begun)
    flags = {
        flag: action for action in list_argparse_actions(parser) for flag in action.option_strings
    }
    flag, has_value, value = begun.partition("=")
    if has_value and flag in flags:
        return _complete_flag_value(flags[flag], before, value)
    if before and before[-1] in flags and flags[before[-1]].nargs != 0:
        return _complete_flag_value(flags[before[-1]], before[:-1], begun)
    if begun.startswith("-"):
        return _print_completions(
            {flag: _format_argument_help(flags[flag]) for flag in sorted(flags)}, begun
        )
    argument = next(
        (each for each in list_argparse_actions(parser) if not each.option_strings), None
    )
    source = {**_ARGUMENT_SOURCES, **name_sources}.get(name)
    return _complete_argument_value(
        argument, source, before, begun, values_to_skip=before[len(path) :]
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
        return _print_completions({}, partial_word, _FILE_FLAGS)
    values = list(action.choices or ()) if action else []
    values += (
        _fetch_completion_names_from_cluster(name_source, previous_words) if name_source else []
    )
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
        return name_source(build_kubectl(options))
    except (CountersignError, SystemExit):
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
