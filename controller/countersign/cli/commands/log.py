"""`countersign log`: chooses the subcommand, and has `log show`, which prints the records.

The log comes from files, from standard input (-), or from the cluster (--stored).
`log_verify.py` and `log_deletions.py` have the other subcommands.
"""

import argparse
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final

from countersign.cli.arguments import build_kubectl
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.cli.commands.log_deletions import deletions_command
from countersign.cli.commands.log_filters import (
    add_filter_arguments,
    parse_arguments_and_filter,
)
from countersign.cli.commands.log_input import (
    build_log_parser,
    print_and_return_status,
    read_logs,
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
from countersign.decision_log.filters import RecordFilter
from countersign.decision_log.reader import SeenRecords, format_record, read_records
from countersign.kube.clock import SystemClock
from countersign.kube.document import render_canonical_json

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
                f"Specify a subcommand: {get_program_name()} log show|verify|deletions [FILE ...]",
            )


def show_command(arguments: Sequence[str]) -> int:
    """Exits with status 2 if the input has no decision record."""
    options, record_filter = parse_arguments_and_filter(_build_show_parser(), arguments)
    printer = _RecordPrinter(record_filter, as_json=bool(options.output))
    try:
        if wants_stored_log(options):
            _show_stored_log(build_kubectl(options), printer)
        else:
            # If the records go to the terminal, a progress line would get mixed up with them.
            read_logs(options.files, printer.print_records, quiet=sys.stdout.isatty())
    except NoRecordError as error:
        return report_unusable_log(error, options)
    return 0


class _RecordPrinter:
    """Prints the records that the filter selects, and remembers what it has printed."""

    def __init__(self, record_filter: RecordFilter, *, as_json: bool) -> None:
        self._filter = record_filter
        self._seen = SeenRecords()
        self._render = render_canonical_json if as_json else format_record
        self.has_printed = False
        self.has_printed_attempt = False
        """Whether it has printed an attempted write: one on which the webhook made no decision."""

    def print_records(self, log_lines: Iterable[str]) -> None:
        terminal = Terminal()
        since = self._filter.period.start
        for record in read_records(log_lines, since, on_unreadable=warn_of_unreadable_lines):
            if not self._filter.matches(record) or not self._seen.add(record):
                continue
            terminal.print_line(self._render(record))
            self.has_printed = True
            self.has_printed_attempt |= "attempted" in record


def _build_show_parser() -> argparse.ArgumentParser:
    parser = build_log_parser(
        "show",
        "Show the decision log, one record per line. At a terminal, and without a file, it is the log that the cluster has stored. Times are in UTC.",
        _SHOW_EXAMPLES,
    )
    add_filter_arguments(parser, "records")
    parser.add_argument(
        "-o",
        "--output",
        choices=["json"],
        type=str.lower,
        help="print whole records, as one JSON object per line",
    )
    return parser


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
