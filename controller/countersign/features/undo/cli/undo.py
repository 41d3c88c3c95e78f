"""`kubectl countersign undo`: reverts agents' changes, and restores what was deleted.

This file parses the arguments. Without a name or a filter, it prints the list of deletions that can
be restored (listing/). Otherwise run.py carries out the undo.
"""

import argparse
import re
import shlex
from collections.abc import Callable, Sequence
from datetime import timedelta
from typing import Final

from countersign.cli.arguments import build_command_parser, build_kubectl, reject_empty_value
from countersign.cli.console.terminal import Terminal
from countersign.features.undo.cli.context import UndoOptions
from countersign.features.undo.cli.dialog import explain_permission_errors
from countersign.features.undo.cli.filter_flags import add_history_filter_flags
from countersign.features.undo.cli.listing.restorable import print_restorable_deletions
from countersign.features.undo.cli.read.cache import CachingClient
from countersign.features.undo.cli.read.history_filter import HistoryFilter
from countersign.features.undo.cli.read.object_names import is_one_name, join_printed_names
from countersign.features.undo.cli.select.words import RecordedNames
from countersign.kube import durations
from countersign.kube.clock import SystemClock

_DEFAULT_WAIT: Final = timedelta(minutes=5)
_ANSWER_FLAGS: Final = ("-y", "--yes", "--privileged", "--finish-deletions", "--accept-loss")
_EXAMPLES: Final = """\
  {program} undo --by kiro --since 2h    undo everything that this agent deleted or changed
  {program} undo change-3f9a1c0b77d2     undo one change that `changes` lists
  {program} undo                         list the deletions and disks that can still be restored
  {program} undo payments --wait         restore a deleted namespace, and wait until its workloads run
  {program} undo payments/data           restore one PVC or other object
  {program} undo --by USER --since TIME  restore a prune in all namespaces, with recordDeletions: Always
  {program} undo -n shop --all-deletions --since TIME   restore what anybody deleted there

Take TIME from the list, because an earlier time also selects deliberate deletions.
If undo is interrupted, run the same command again to continue."""


def _build_parser() -> argparse.ArgumentParser:
    parser = build_command_parser(
        "undo",
        "Revert an agent's changes, or restore what was deleted. "
        "The command shows its plan and asks before it changes anything.",
        _EXAMPLES,
    )
    parser.add_argument(
        "name",
        nargs="*",
        metavar="NAME",
        help="what to undo: a namespace, an object as NAMESPACE/NAME or KIND/NAME, "
        "a change request, a retained volume, or names from `changes`",
    )
    add_history_filter_flags(parser)
    for names, help_text in (
        (["-y", "--yes"], "apply the plan without asking for confirmation"),
        (
            ["--all-deletions"],
            "with -n and --since, restore everything that was deleted in that namespace "
            "since then, whoever deleted it",
        ),
        (["--list-all"], "list all deletions that can be restored, each namespace in its own row"),
        (["--created"], "also delete the objects that the agent created"),
        (
            ["--into-existing"],
            "restore into a namespace even if somebody has created it again since the deletion",
        ),
        (
            ["--replace"],
            "like --into-existing, and also replace newer objects that have the same names; "
            "they are saved first",
        ),
        (
            ["--privileged"],
            "do not ask before writing roles, bindings and other objects "
            "that could give somebody more permissions",
        ),
        (
            ["--dry-run"],
            "print the plan, try its writes in a dry run, "
            "and exit with 1 if the same command with --yes would fail",
        ),
    ):
        parser.add_argument(*names, action="store_true", help=help_text)
    parser.add_argument(
        "--except",
        dest="without",
        action="append",
        default=[],
        metavar="KIND/NAME",
        help="skip this object, as the plan prints it or as KIND/NAME (repeatable)",
    )
    parser.add_argument(
        "--wait",
        action="store_const",
        const=_DEFAULT_WAIT,
        help="wait until the restored and reverted workloads are ready, "
        "and exit with 1 if they are not after five minutes, "
        "or after the time given as in --wait=10m",
    )
    dangerous = parser.add_argument_group("flags that can lose data")
    dangerous.add_argument(
        "--accept-loss",
        action="store_true",
        help="overwrite Secrets and delete objects even if they cannot be saved first; "
        "their contents are then permanently lost",
    )
    dangerous.add_argument(
        "--allow",
        action="append",
        default=[],
        metavar="OBJECT",
        help="answer yes to the question about this object, named as 'KIND NAMESPACE/NAME', "
        "or as KIND/NAME for every selected namespace; "
        "its controller may then delete data (repeatable)",
    )
    dangerous.add_argument(
        "--finish-deletions",
        action="store_true",
        help="restore an operator or its Secret even if its custom resources are terminating; "
        "it then deletes them, and their data",
    )
    return parser


def undo_command(arguments: Sequence[str]) -> int:
    parser = _build_parser()
    options = _parse_arguments(parser, arguments)
    cluster = build_kubectl(options, retry=True)
    terminal = Terminal()
    now = SystemClock().now()
    command = shlex.join(["undo", *_drop_answers(arguments)])
    with (
        cluster.share_login(),
        terminal.show_progress(),
        explain_permission_errors(cluster, command),
    ):
        # The first parse had no cluster to ask. Parse again, because only the history shows whether
        # `--except Secret shop/db` gives one name or two. `-n` does not apply to the values of
        # `--except` and `--allow`, so they are looked up without the namespace.
        options = _parse_arguments(parser, arguments, RecordedNames(cluster).are_two_names)
        namespace = options.namespace or ""
        recorded = RecordedNames(cluster, namespace)
        names = join_printed_names(options.name, recorded.are_two_names)
        history_filter = HistoryFilter(options.by or "", options.since, namespace, names)
        if not (names or namespace or options.by or options.since):
            print_restorable_deletions(
                CachingClient(cluster), terminal, now, list_all=options.list_all
            )
            return 0
        from countersign.cli.commands.suspended_agents import build_unsuspended_agent_warnings  # noqa: PLC0415  # Imported lazily for a fast start
        from countersign.features.undo.cli.run import undo_changes  # noqa: PLC0415  # Likewise

        if history_filter.by:
            for warning in build_unsuspended_agent_warnings(cluster, history_filter.by):
                terminal.print_line(warning)
        flags = {key: value for key, value in vars(options).items() if key in UndoOptions._fields}
        return undo_changes(cluster, terminal, history_filter, now, UndoOptions(**flags))


def _drop_answers(arguments: Sequence[str]) -> list[str]:
    """Removes the flags that answer questions, so that whoever runs a printed command is asked."""
    words = list(arguments)
    while "--allow" in words[:-1]:
        start = words.index("--allow")
        value = words[start + 1]
        del words[start : start + 2]
        # The value may have a second word, as in `--allow Secret shop/db`.
        if words[start:] and is_one_name(value, words[start]):
            del words[start]
    return [word for word in words if word not in _ANSWER_FLAGS and not word.startswith("--allow=")]


def _parse_arguments(
    parser: argparse.ArgumentParser,
    arguments: Sequence[str],
    are_two_names: Callable[[str, str], bool] = lambda _first, _second: False,
) -> argparse.Namespace:
    """Parses the arguments, including three spellings that `parser` does not know.

    - `--dry-run=client` and `--dry-run=server`, as in kubectl, mean `--dry-run`.
    - In `--except Secret shop/login`, the two words are one value, unless they `are_two_names`.
      Likewise with `--allow`.
    - `--wait=10m` sets the timeout. To argparse, `--wait` has no value, because it would otherwise
      take the NAME in `undo --wait NAME` for one.
    """
    words: list[str] = []
    timeout = None
    for word in arguments:
        follows_flag_and_value = words[-2:-1] in (["--except"], ["--allow"])
        may_continue_value = follows_flag_and_value and is_one_name(words[-1], word)
        follows_wait = words[-1:] == ["--wait"]
        if word in ("--dry-run=client", "--dry-run=server"):
            words.append("--dry-run")
        elif may_continue_value and not are_two_names(words[-1], word):
            words[-1] += f" {word}"
        elif follows_wait and re.match(durations.PATTERN, word):
            parser.error(f"argument --wait: write the duration with an equals sign: --wait={word}")
        elif word.startswith("--wait="):
            try:
                timeout = durations.parse_duration(word.removeprefix("--wait="))
            except ValueError as error:
                parser.error(f"argument --wait: {error}")
        else:
            words.append(word)
    options = parser.parse_intermixed_args(words)
    reject_empty_value(parser, "--by", options.by)
    reject_empty_value(parser, "--namespace", options.namespace)
    if timeout is not None:
        options.wait = timeout
    if options.list_all and (options.name or options.by or options.since or options.namespace):
        parser.error("argument --list-all: it only lists, so leave out NAME, -n, --by and --since")
    if options.all_deletions:
        _check_filters_of_all_deletions(parser, options)
    return options


def _check_filters_of_all_deletions(
    parser: argparse.ArgumentParser, options: argparse.Namespace
) -> None:
    if options.by or options.name:
        parser.error(
            "argument --all-deletions: it selects everybody's deletions, so leave out --by and NAME"
        )
    if not (options.namespace and options.since):
        parser.error("argument --all-deletions: add both -n NAMESPACE and --since TIME")
