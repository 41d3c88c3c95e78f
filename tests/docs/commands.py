"""Generates the command reference from the plugin's help.

It reads the parsers, because the layout of argparse's own help differs between Python versions.
"""

import argparse
import contextlib
import io
import re
import sys
from collections.abc import Iterator
from unittest.mock import patch

from countersign import __main__ as plugin
from countersign.cli.arguments import get_parser_of_command, list_argparse_actions
from tests.docs.markdown import GENERATED, escape, format_table
from tests.docs.pages import make_anchor

_PROGRAM = "kubectl countersign"
_KUBECTL_FLAGS = "kubectl's flags"
_INTRODUCTION = f"""\
# Commands

{GENERATED}

This page has the same text as `{_PROGRAM} COMMAND --help`. The plugin calls your own kubectl, so it has exactly your permissions. To get it, see [Install the plugin](../installation/install.md#install-the-plugin).

Unless a command says otherwise, its exit status is 0 on success, 1 on failure, 2 for wrong usage, and 130 if you interrupt it.
"""


def _read_overview() -> dict[str, list[str]]:
    """The commands that `--help` lists, by the heading of their group."""
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        plugin.main(["--help"])
    return {
        heading: re.findall(r"(?m)^  ([a-z-]+) .*? +(?<=  )\S", lines)
        for heading, lines in re.findall(r"(?m)^(\S.*):\n((?:  .+\n)+)", printed.getvalue())
    }


def _find_parsers(command: str) -> Iterator[tuple[str, argparse.ArgumentParser]]:
    for name in [f"{command} {part}" for part in plugin._SUBCOMMANDS.get(command, ())] or [command]:
        parser = get_parser_of_command(plugin.main, name.split())
        assert parser, f"{name} has no parser"
        yield name, parser


def _list_kubectl_flags(parser: argparse.ArgumentParser) -> list[argparse.Action]:
    groups = (group for group in parser._action_groups if group.title == _KUBECTL_FLAGS)
    return [action for group in groups for action in group._group_actions]


def _format_value(action: argparse.Action) -> str:
    if action.choices and not action.metavar:
        return "|".join(action.choices)
    return str(action.metavar or action.dest.upper())


def _format_positional(action: argparse.Action) -> str:
    forms = {"?": "[{}]", "*": "[{}...]", "+": "{}...", argparse.REMAINDER: "{}..."}
    return forms.get(action.nargs, "{}").format(_format_value(action))


def _format_arguments(actions: list[argparse.Action]) -> str:
    rows = []
    for action in actions:
        words = [", ".join(action.option_strings)]
        if action.nargs != 0:
            words.append(_format_value(action))
        required = " (required)" if action.required and action.option_strings else ""
        description = (action.help or "") % vars(action) + required
        rows.append((escape(f"`{' '.join(filter(None, words))}`"), escape(description)))
    return format_table(("Argument", "Description"), rows)


def _render_command(name: str, parser: argparse.ArgumentParser) -> Iterator[str]:
    shared = _list_kubectl_flags(parser)
    own = [
        action
        for action in list_argparse_actions(parser)
        if action not in shared and action.dest != "help" and action.help != argparse.SUPPRESS
    ]
    positionals = [_format_positional(action) for action in own if not action.option_strings]
    usage = parser.usage or " ".join([_PROGRAM, name, *positionals, "[FLAGS]"])
    yield f"### {name}\n"
    yield from (f"{escape(line)}\n" for line in parser.description.splitlines() if line)
    yield f"```\n{usage}\n```\n"
    if own:
        yield _format_arguments(own) + "\n"
    if parser.epilog:
        yield f"```\n{parser.epilog.strip()}\n```\n"


def render_command_page() -> str:
    # The help names the program as it was started, and wraps at the width of the terminal.
    with (
        patch.object(sys, "argv", ["kubectl-countersign"]),
        patch.dict("os.environ", COLUMNS="10000"),
    ):
        groups = _read_overview()
        parsers = {
            name: dict(_find_parsers(name)) for commands in groups.values() for name in commands
        }
    rows = []
    for heading, commands in groups.items():
        names = [name for command in commands for name in parsers[command]]
        links = [f"[`{name}`](#{make_anchor(name)})" for name in names]
        rows.append((heading, ", ".join(links)))
    parts = [
        _INTRODUCTION,
        format_table(("Group", "Commands"), rows) + "\n",
        "## Flags for kubectl\n",
        "Every command that contacts the cluster also takes these flags, and passes them on to kubectl.\n",
        _format_arguments(_list_kubectl_flags(parsers["list"]["list"])) + "\n",
    ]
    for heading, commands in groups.items():
        parts.append(f"## {heading}\n")
        for command in commands:
            for name, parser in parsers[command].items():
                parts += _render_command(name, parser)
    return "\n".join(parts)
