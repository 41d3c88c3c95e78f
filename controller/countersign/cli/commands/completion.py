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
    inspect_parser,
    list_actions,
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


def _list_objects(arguments: Sequence[str], cluster: KubectlClient) -> list[str]:
    return [
        line.rpartition("/")[2] for line in cluster.run_text(*arguments, "-o", "name").splitlines()
    ]


def _list_contexts(cluster: KubectlClient) -> list[str]:
    return cluster.run_text("config", "get-contexts", "-o", "name").splitlines()


_AGENTS: Final = partial(_list_objects, ("get", f"agentidentities.{GROUP}"))
_NAMESPACES: Final = partial(_list_objects, ("get", "namespaces"))
_ARGUMENT_SOURCES: Final[NameSources] = {
    **dict.fromkeys(("run", "autorun", "kubeconfig", "suspend", "resume"), _AGENTS),
    **dict.fromkeys(
        ("show", "approve", "reject", "confirm", "withdraw", "wait"),
        partial(_list_objects, GET_OPEN_REQUESTS),
    ),
    "protect": _NAMESPACES,
}
_FLAG_SOURCES: Final[NameSources] = {
    "--context": _list_contexts,
    "--namespace": _NAMESPACES,
    "--agent": _AGENTS,
    "--by": _AGENTS,
}
# cobra's ShellCompDirectiveNoFileComp and ShellCompDirectiveDefault.
_NO_FILES, _FILE_FLAGS = ":4", ":0"


def complete_words(words: Sequence[str], commands: CommandTable, sources: NameSources) -> int:
    """`words`: the words after `kubectl countersign`; the last one is not finished.

    `sources`: for the commands of features.
    """
    *before, begun = words or [""]
    if not before and not begun.startswith("-"):
        return _print_completions(commands.descriptions, begun)
    name = before[0] if before and not before[0].startswith("-") else "list"
    path = before[:2] if name in commands.subcommands else [name]
    if name in commands.subcommands and len(before) == 1:
        return _print_completions(dict.fromkeys(commands.subcommands[name], ""), begun)
    if "--" in before:  # the rest is another program's command line
        return _print_completions({}, begun, _FILE_FLAGS)
    parser = inspect_parser(commands.run, path) if name in commands.descriptions else None
    if parser is None:
        return _print_completions({}, begun)
    flags = {flag: action for action in list_actions(parser) for flag in action.option_strings}
    flag, has_value, value = begun.partition("=")
    if has_value and flag in flags:
        return _complete_flag_value(flags[flag], before, value)
    if before and before[-1] in flags and flags[before[-1]].nargs != 0:
        return _complete_flag_value(flags[before[-1]], before[:-1], begun)
    if begun.startswith("-"):
        return _print_completions({flag: _describe(flags[flag]) for flag in sorted(flags)}, begun)
    argument = next((each for each in list_actions(parser) if not each.option_strings), None)
    source = {**_ARGUMENT_SOURCES, **sources}.get(name)
    return _complete_value(argument, source, before, begun, skip=before[len(path) :])


def _complete_flag_value(flag: argparse.Action, before: Sequence[str], begun: str) -> int:
    return _complete_value(flag, _FLAG_SOURCES.get(flag.option_strings[-1]), before, begun)


def _complete_value(
    action: argparse.Action | None,
    source: NameSource | None,
    before: Sequence[str],
    begun: str,
    skip: Iterable[str] = (),
) -> int:
    """`skip`: values that are on the command line already."""
    if action and "FILE" in str(action.metavar):
        return _print_completions({}, begun, _FILE_FLAGS)
    values = list(action.choices or ()) if action else []
    values += _ask_cluster(source, before) if source else []
    return _print_completions({value: "" for value in values if value not in skip}, begun)


def _ask_cluster(source: NameSource, words: Sequence[str]) -> list[str]:
    """The names in the cluster that kubectl's flags among `words` select.

    Empty after any error, since a message would appear in the middle of the command line.
    """
    try:
        with redirect_stderr(io.StringIO()):
            options, _ = build_command_parser("", "", add_help=False).parse_known_args(words)
        return source(build_kubectl(options))
    except (CountersignError, SystemExit):
        return []


def _describe(action: argparse.Action) -> str:
    return " ".join(((action.help or "") % vars(action)).split())


def _print_completions(
    suggestions: Mapping[str, str], begun: str, directive: str = _NO_FILES
) -> int:
    lines = [
        f"{word}\t{description}" if description else word
        for word, description in suggestions.items()
        if word.startswith(begun) and word.isprintable()
    ]
    sys.stdout.write("".join(f"{line}\n" for line in (*lines, directive)))
    return 0
