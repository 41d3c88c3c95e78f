"""`countersign log`: chooses the subcommand, and has `log show`, which prints the records.

The log comes from a file, from standard input (-), or from the cluster (--stored).
`log_verify.py` and `log_deletions.py` have the other subcommands.
"""

import argparse
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final

from countersign.cli.arguments import build_kubectl, parse_since_argument
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.cli.commands.log_deletions import deletions_command
from countersign.cli.commands.log_input import (
    add_filter_arguments,
    build_log_parser,
    build_record_filter,
    keep_abbreviation,
    print_and_return_status,
    read_log,
    report_unusable_log,
    wants_stored_log,
    warn_of_unreadable_lines,
)
from countersign.cli.commands.log_stored import (
    describe_completeness,
    fetch_stored_log,
    list_running_pods,
)
from countersign.cli.commands.log_verify import verify_command
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.decision_log.collector_formats import NoRecordError
from countersign.decision_log.reader import format_record, read_records, skip_repeated_records
from countersign.kube.clock import SystemClock
from countersign.kube.document import render_canonical_json
from countersign.presentation.printable import sanitize_line

_SHOW_EXAMPLES: Final = """\
  {program} log show --stored --since 24h             the last day
  {program} log show --stored --agent kiro -n shop    what one agent did in one namespace
  {program} log show --stored -o json                 whole records, for a script
  {program} log show decisions.log                    a log that you have shipped
"""


def log_command(arguments: Sequence[str]) -> int:
    match list(arguments):
        case ["show", *rest]:
            return show_command(rest)
        case ["verify", *rest]:
            return verify_command(rest)
        case ["deletions", *rest]:
            return deletions_command(rest)
        case _:
            return print_and_return_status(
                2,
                f"Specify a subcommand: {get_program_name()} log show|verify|deletions [FILE]",
            )


def show_command(arguments: Sequence[str]) -> int:
    """Exits with status 2 if the input has no decision record."""
    options = _parse_show_arguments(arguments)
    printer = _RecordPrinter(options)
    try:
        if wants_stored_log(options):
            _show_stored_log(build_kubectl(options), printer)
        else:
            # If the records go to the terminal, a progress line would get mixed up with them.
            read_log(options.file or "-", printer.print_records, quiet=sys.stdout.isatty())
    except NoRecordError as error:
        return report_unusable_log(error, options)
    return 0


class _RecordPrinter:
    """Prints the records that the options select, and remembers what it has printed."""

    def __init__(self, options: argparse.Namespace) -> None:
        self._since = options.since
        self._filter = build_record_filter(options)
        self._render = render_canonical_json if options.output else format_record
        self.has_printed = False
        self.has_printed_attempt = False
        """Whether it has printed an attempted write: one on which the webhook made no decision."""

    def print_records(self, log_lines: Iterable[str]) -> None:
        terminal = Terminal()
        records = read_records(log_lines, self._since, on_unreadable=warn_of_unreadable_lines)
        for record in skip_repeated_records(filter(self._filter.matches, records)):
            terminal.print_line(sanitize_line(self._render(record)))
            self.has_printed = True
            self.has_printed_attempt |= "attempted" in record


def _parse_show_arguments(arguments: Sequence[str]) -> argparse.Namespace:
    parser = build_log_parser(
        "show",
        "Show the decision log, one record per line. At a terminal, and without a file, it is the log that the cluster has stored. Times are in UTC.",
        _SHOW_EXAMPLES,
    )
    add_filter_arguments(parser, "records")
    keep_abbreviation(parser, "--s", "since", type=parse_since_argument)
    parser.add_argument(
        "-o",
        "--output",
        choices=["json"],
        type=str.lower,
        help="print whole records, as one JSON object per line",
    )
    return parser.parse_args(arguments)


def _show_stored_log(cluster: KubectlClient, printer: _RecordPrinter) -> None:
    log = fetch_stored_log(cluster, SystemClock().now())
    with suppress(NoRecordError):  # Damaged segments have no records, and are reported below
        printer.print_records(log.read_lines())
    notes = Terminal(sys.stderr)
    if not printer.has_printed:
        notes.print_line("No record matches.")
    if printer.has_printed_attempt:
        notes.print_line(
            f"An attempted write has no outcome in the log, and has usually succeeded. To see what changed, run: {get_program_name()} changes"
        )
    if log.faults:
        notes.print_line(
            f"Stored records were changed or are missing. For details, run: {get_program_name()} log verify --stored"
        )
        return
    for sentence in describe_completeness(log, list_running_pods(cluster)):
        notes.print_line(sentence)
