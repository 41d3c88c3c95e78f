"""`countersign log show|verify` read a decision log, and find changed or missing records in it.

The log comes from a file, from standard input (-), or from the cluster (--stored).

Each start of a replica is a new process, and each process writes its own hash chain. So the number
of chains is the number of processes. A witness is a position in a chain that is stored outside the
log (decision_log/witnesses.py).
"""

import argparse
import os
import sys
import time
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from io import BufferedReader
from pathlib import Path
from typing import Any, BinaryIO, Final, TypeVar

from countersign.api.names import GROUP, MANUAL
from countersign.cli.arguments import build_command_parser, build_kubectl, parse_since_argument
from countersign.cli.cluster.kubectl import KubectlClient
from countersign.cli.commands.log_stored import (
    describe_completeness,
    describe_unstopped_processes,
    fetch_stored_log,
    list_running_pods,
)
from countersign.cli.commands.log_votes import audit_votes, print_votes
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.decision_log.collector_formats import NoRecordError
from countersign.decision_log.files import EndlessLineError, open_log_as_text, read_log_entries
from countersign.decision_log.filters import RecordFilter
from countersign.decision_log.proofs.audit import VoteAudit
from countersign.decision_log.reader import (
    EARLIEST_TIME,
    format_record,
    read_records,
    skip_repeated_records,
)
from countersign.decision_log.stored.verification import verify_stored_log
from countersign.decision_log.verification import HashChain, LogVerification, verify_log
from countersign.decision_log.witness_formats import extract_witnesses
from countersign.decision_log.witnesses import Witness, find_witnesses_contradicting_log
from countersign.kube.clock import SystemClock
from countersign.kube.document import render_canonical_json
from countersign.kube.errors import CountersignError
from countersign.presentation.printable import sanitize_line

_MAX_ERRORS_SHOWN: Final = 20
_PROGRESS_DELAY_SECONDS: Final = 2.0
"""Progress is shown once reading has taken this many seconds."""

_SHOW_EXAMPLES: Final = """\
  {program} log show --stored --since 24h             the last day
  {program} log show --stored --agent kiro -n shop    what one agent did in one namespace
  {program} log show --stored -o json                 whole records, for a script
  {program} log show decisions.log                    a log that you have shipped
"""

T = TypeVar("T")


def log_command(arguments: Sequence[str]) -> int:
    match list(arguments):
        case ["show", *rest]:
            return show_command(rest)
        case ["verify", *rest]:
            return verify_command(rest)
        case _:
            return print_and_return_status(
                2,
                f"Specify a subcommand: {get_program_name()} log show [FILE], or {get_program_name()} log verify [FILE]",
            )


def show_command(arguments: Sequence[str]) -> int:
    """Exits with status 2 if the input has no decision record."""
    options = _parse_show_arguments(arguments)
    printer = _RecordPrinter(options)
    try:
        if options.stored or (options.file is None and sys.stdin.isatty()):
            _show_stored_log(build_kubectl(options), printer)
        else:
            # If the records go to the terminal, a progress line would get mixed up with them.
            read_log(options.file or "-", printer.print_records, quiet=sys.stdout.isatty())
    except NoRecordError as error:
        return _report_unusable_log(error, options)
    return 0


def _report_unusable_log(error: NoRecordError, options: argparse.Namespace) -> int:
    if options.file is None and not options.stored and not sys.stdin.isatty():
        return print_and_return_status(
            2, f"{error} To read the log that the cluster has stored, add --stored."
        )
    return print_and_return_status(2, str(error))


class _RecordPrinter:
    """Prints the records that the options select, and remembers what it has printed."""

    def __init__(self, options: argparse.Namespace) -> None:
        self._since = options.since
        self._filter = RecordFilter(options.agent, options.namespace, options.change_request)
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
    parser = _build_log_parser(
        "show",
        "Show the decision log, one record per line. At a terminal, and without a file, it is the log that the cluster has stored. Times are in UTC.",
        _SHOW_EXAMPLES,
    )
    parser.add_argument(
        "--since",
        type=parse_since_argument,
        default=EARLIEST_TIME,
        metavar="TIME",
        help="show only records newer than this, such as 90m, 24h or 7d",
    )
    _keep_abbreviation(parser, "--s", "since", type=parse_since_argument)
    parser.add_argument(
        "--agent", default="", metavar="NAME", help="show only the records of this agent"
    )
    parser.add_argument(
        "-n",
        "--namespace",
        default="",
        metavar="NAME",
        help="show only requests for this namespace and the objects in it",
    )
    parser.add_argument(
        "--change-request",
        default="",
        metavar="NAME",
        help="show only the denials, approvals and uses of this change request; a part of its name is enough",
    )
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


def warn_of_unreadable_lines(line_count: int) -> None:
    Terminal(sys.stderr).print_line(
        f"Skipped {_pluralize(line_count, 'line')} that cannot be read. For details, run: {get_program_name()} log verify"
    )


def _build_log_parser(name: str, description: str, examples: str = "") -> argparse.ArgumentParser:
    parser = build_command_parser(f"log {name}", description, examples)
    parser.allow_abbrev = True  # Scripts may abbreviate these flags, such as --rot for --rotated
    source = parser.add_mutually_exclusive_group()
    source.add_argument(
        "file",
        nargs="?",
        metavar="FILE",
        help="the log of one or more webhook replicas, from `kubectl logs` or a log store, optionally compressed; - for standard input",
    )
    source.add_argument(
        "--stored",
        action="store_true",
        help="read the log that the cluster has stored, of all past and present replicas",
    )
    return parser


def _keep_abbreviation(parser: argparse.ArgumentParser, flag: str, dest: str, **how: Any) -> None:
    """Accepts an abbreviation that became ambiguous when another flag was added.

    For example, a script may use `--s` for `--since`, as was possible before `--stored` existed.
    """
    parser.add_argument(flag, dest=dest, default=argparse.SUPPRESS, help=argparse.SUPPRESS, **how)


def verify_command(arguments: Sequence[str]) -> int:
    """Verifies a decision log, and returns the exit status.

    The status is 0 if the log is intact, and 1 if records were changed or are missing, or a proof
    is invalid. It is 2 if there was nothing to verify, or if the log or the witnesses could not be
    read.
    """
    parser = _build_log_parser(
        "verify",
        "Verify the hash chain of the decision log, to detect changed or missing records, and the reviewers' signatures in it.",
    )
    parser.add_argument(
        "--rotated",
        action="store_true",
        help="with --against, accept that the log was rotated, so that older records are missing",
    )
    parser.add_argument(
        "--against",
        metavar="WITNESSES",
        help="also detect truncation, by comparing the log with witnesses, which are other records that refer to it: a file with the API server's audit log, or with the output of "
        "`kubectl get changerequests -o json` (saved before you fetch the log); or `cluster` to read the change requests now",
    )
    parser.add_argument(
        "--replicas",
        metavar="PREFIX",
        help="ignored; accepted so that existing scripts keep working",
    )
    _keep_abbreviation(parser, "--a", "against")
    _keep_abbreviation(parser, "--re", "replicas")
    options = parser.parse_args(arguments)
    cluster = build_kubectl(options)
    try:
        witnesses = _read_witnesses(options.against, cluster)
        if options.stored:
            return _verify_stored_log(cluster, witnesses)
        result = read_log(options.file or "-", verify_log)
    except NoRecordError as error:
        return _report_unusable_log(error, options)
    except CountersignError as error:
        return print_and_return_status(2, str(error))
    return _print_log_verification_result(result, witnesses, is_complete_log=not options.rotated)


def _verify_stored_log(cluster: KubectlClient, witnesses: Sequence[Witness]) -> int:
    """Raises CountersignError."""
    log = fetch_stored_log(cluster, SystemClock().now())
    result = verify_stored_log(log, witnesses)
    if result.faults:
        _print_errors(result.faults)
        return print_and_return_status(
            1,
            f"Verification failed, because stored records were changed or deleted: {_pluralize(len(result.faults), 'error')}. Compare the log with another copy, and report it to your security team if you cannot explain the difference.",
        )
    audit = audit_votes(result.votes)
    if audit.faults:
        return _report_invalid_proofs(audit)
    terminal = Terminal()
    # `log.all` is the share of the stored log that gets every record (`Share.ALL`).
    terminal.print_line(
        f"{_pluralize(result.records, 'stored record')} of {_pluralize(len(log.all.processes), 'process')} verified: no record was changed or deleted."
    )
    running = list_running_pods(cluster)
    for sentence in (
        *describe_completeness(log, running),
        *describe_unstopped_processes(log, running),
    ):
        terminal.print_line(sanitize_line(sentence))
    if witnesses:
        terminal.print_line(
            f"{result.confirmed} of {len(witnesses)} witnesses (from --against) confirm a stored record. None contradicts one."
        )
    print_votes(audit, terminal)
    return 0


def _report_invalid_proofs(audit: VoteAudit) -> int:
    _print_errors([sanitize_line(fault) for fault in audit.faults])
    return print_and_return_status(
        1,
        f"Verification failed, because records do not match what reviewers signed: {_pluralize(len(audit.faults), 'error')}. "
        "The hashes fit, so the log may have been rewritten. Compare it with another copy, and tell your security team.",
    )


def _read_witnesses(source: str | None, cluster: KubectlClient) -> list[Witness]:
    """Raises CountersignError."""
    if not source:
        return []
    if source == "cluster":
        requests = cluster.run_text("get", f"changerequests.{GROUP}", "-o", "json")
        witnesses = list(extract_witnesses([requests]))
    else:
        witnesses = read_log(source, _collect_witnesses)
    if not witnesses:
        raise CountersignError(
            f"{source} refers to no record of a decision log. Pass change requests or the API server's audit log to --against, as JSON or CSV, not as YAML or a table. "
            f"An audit log must have the annotations of requests that Countersign decided: {MANUAL}operations/ship-the-decision-log.md#compare-with-the-audit-log",
        )
    return witnesses


def _collect_witnesses(entries: Iterable[str]) -> list[Witness]:
    unreadable = 0

    def count_unreadable() -> None:
        nonlocal unreadable
        unreadable += 1

    witnesses = list(extract_witnesses(entries, count_unreadable))
    if unreadable:
        Terminal(sys.stderr).print_line(
            f"Skipped {_pluralize(unreadable, 'event')} (from --against) with broken or truncated JSON. To compare the log with all witnesses, export them again."
        )
    return witnesses


def read_log(file: str, process_entries: Callable[[Iterable[str]], T], *, quiet: bool = False) -> T:
    """Calls `process_entries` with the entries of a log file, and returns its result.

    The file `-` is standard input. `quiet` hides the progress. Raises CountersignError if the file
    cannot be read.
    """
    if file == "-" and sys.stdin.isatty():
        raise CountersignError(
            "No log was given. Specify a file, or pipe the log into this command. For the log that the cluster has stored, use `log verify --stored`, or pipe in `log show --stored -o json`."
        )
    try:
        stream = os.fdopen(sys.stdin.fileno(), "rb") if file == "-" else Path(file).open("rb")  # noqa: SIM115  # The `with` statement below closes this file
    except OSError as error:
        raise CountersignError(
            f"{file} cannot be read: {error.strerror}. Check the path and its permissions."
        ) from None
    with stream, closing(_read_entries(stream, file)) as found:
        try:
            return process_entries(
                found if quiet or not sys.stderr.isatty() else _show_progress(found, stream)
            )
        except NoRecordError as error:
            raise NoRecordError(
                f"There is no decision record in {'the input' if file == '-' else file}. {error}"
            ) from None


def _read_entries(stream: BufferedReader, file: str) -> Generator[str, None, None]:
    """Raises CountersignError."""
    try:
        with open_log_as_text(stream, file) as text:
            yield from read_log_entries(text)
    except CountersignError:
        raise
    except (EndlessLineError, MemoryError):
        raise CountersignError(
            f"{file} has a line that is too long to read. Export the log with one record on each line."
        ) from None
    except Exception as error:  # Each compression module has its own exception types
        raise CountersignError(
            f"{file} cannot be read to its end: {error}. It may be truncated or corrupt: fetch it again."
        ) from error


def _show_progress(log_entries: Iterator[str], stream: BinaryIO) -> Iterator[str]:
    """Shows the progress on stderr if reading takes long."""
    size = os.fstat(stream.fileno()).st_size if stream.seekable() else 0
    due = time.monotonic() + _PROGRESS_DELAY_SECONDS
    is_shown = False
    for number, entry in enumerate(log_entries):
        if number % 1024 == 0 and time.monotonic() > due:
            sys.stderr.write(
                f"\r{stream.tell() * 100 // size} % read" if size else f"\r{number} lines read"
            )
            sys.stderr.flush()
            due, is_shown = time.monotonic() + _PROGRESS_DELAY_SECONDS / 4, True
        yield entry
    if is_shown:
        sys.stderr.write("\r\x1b[K")


def _print_log_verification_result(
    result: LogVerification, witnesses: Sequence[Witness], *, is_complete_log: bool
) -> int:
    if result.faults:
        _print_errors([fault for _, fault in sorted(result.faults.items())])
        return print_and_return_status(
            1,
            f"Verification failed, because records were changed or are missing: {_pluralize(len(result.faults), 'error')} in {_pluralize(result.records, 'record')}. Compare the log with another copy, and report it to your security team if you cannot explain the difference.",
        )
    if contradicted := list(
        find_witnesses_contradicting_log(witnesses, result.chains, is_complete_log=is_complete_log)
    ):
        _print_errors(contradicted)
        return print_and_return_status(
            1,
            f"Verification failed: {len(contradicted)} of {len(witnesses)} witnesses (from --against) refer to a record that is not in the log. Check that you have the complete log of every replica. If only old records were rotated away, add --rotated.",
        )
    audit = audit_votes(result.votes)
    if audit.faults:
        return _report_invalid_proofs(audit)
    terminal = Terminal()
    rotated = any(chain.first_seq for chain in result.chains.values())
    terminal.print_line(
        f"{_pluralize(result.records, 'record')} of {_pluralize(len(result.chains), 'process')} verified: no record was changed, and there is no gap"
        f"{' since the oldest' if rotated else ''}."
    )
    for name, chain in result.chains.items():
        older = (
            f", and begins with record {chain.first_seq}: older ones are not in this log"
            if chain.first_seq
            else ""
        )
        terminal.print_line(f"  {name} ends with record {chain.last_seq}{older}.")
    if result.repeated:
        terminal.print_line(
            f"Not counted: {_pluralize(result.repeated, 'repeated record')}. The copies are identical, so this is harmless."
        )
    if result.added:
        terminal.print_line(
            f"These fields were added by a log collector, so they cannot be verified: {', '.join(sorted(result.added))}."
        )
    if witnesses:
        here = sum(
            _chain_contains_witness(result.chains.get(witness.chain), witness)
            for witness in witnesses
        )
        older = "" if here == len(witnesses) else " (the others refer to rotated records)"
        terminal.print_line(
            f"{here} of {len(witnesses)} witnesses (from --against) refer to a record of this log{older}, so none of those records was truncated."
        )
    else:
        terminal.print_line(
            "This does not detect records removed from the end of the log. To check that too, add --against cluster."
        )
    print_votes(audit, terminal)
    return 0


def _chain_contains_witness(chain: HashChain | None, witness: Witness) -> bool:
    return chain is not None and chain.get_hash(witness.seq) == witness.hash


def _pluralize(number: int, word: str) -> str:
    if number == 1:
        return f"{number} {word}"
    ending = "es" if word.endswith("s") else "s"
    return f"{number} {word}{ending}"


def _print_errors(messages: Sequence[str]) -> None:
    for sentence in messages[:_MAX_ERRORS_SHOWN]:
        Terminal(sys.stderr).print_line(sentence)
    if len(messages) > _MAX_ERRORS_SHOWN:
        Terminal(sys.stderr).print_line(f"{len(messages) - _MAX_ERRORS_SHOWN} more are not shown.")


def print_and_return_status(status: int, message: str) -> int:
    """Writes to stderr, and returns the exit status."""
    Terminal(sys.stderr).print_line(message)
    return status
