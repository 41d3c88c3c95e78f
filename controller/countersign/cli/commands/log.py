"""`countersign log show|verify [FILE|-]`: read a decision log, and find changed or missing records
in it.
"""

import argparse
import os
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import BinaryIO, Final, TypeVar

from countersign.api.names import GROUP, MANUAL
from countersign.cli.arguments import build_parser_without_kubectl_flags, parse_since_argument
from countersign.cli.kubectl import Kubectl
from countersign.cli.program_name import get_program_name
from countersign.cli.terminal import Terminal
from countersign.decision_log.collector_formats import NoRecordError
from countersign.decision_log.files import open_log_as_text, read_log_entries
from countersign.decision_log.reader import EARLIEST_TIME, format_record, read_records
from countersign.decision_log.record import HashChain, LogVerification, verify_log
from countersign.decision_log.witness_formats import extract_witnesses
from countersign.decision_log.witnesses import Witness, find_checkpoints_contradicting_log
from countersign.kube.errors import CountersignError
from countersign.presentation.printable import sanitize_line

_MAX_ERRORS_SHOWN: Final = 20
_PROGRESS_DELAY_SECONDS: Final = 2.0
"""Progress is shown once reading has taken this many seconds."""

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
    parser = _build_log_parser(
        "show", "Show the webhook's decision log, one decision per line. Times are in UTC."
    )
    parser.add_argument(
        "--since",
        type=parse_since_argument,
        default=EARLIEST_TIME,
        metavar="TIME",
        help="show only records newer than this, such as 90m, 24h or 7d",
    )
    options = parser.parse_args(arguments)
    terminal = Terminal()

    def print_records(log_lines: Iterable[str]) -> None:
        for record in read_records(
            log_lines, options.since, on_unreadable=warn_of_unreadable_lines
        ):
            terminal.print_line(sanitize_line(format_record(record)))

    try:
        read_log(options.file, print_records, quiet=sys.stdout.isatty())
    except NoRecordError as error:
        return print_and_return_status(2, str(error))
    return 0


def warn_of_unreadable_lines(line_count: int) -> None:
    print_and_return_status(
        0,
        f"Skipped {_pluralize(line_count, 'line')} that cannot be read. For details, run: {get_program_name()} log verify",
    )


def _build_log_parser(name: str, description: str) -> argparse.ArgumentParser:
    parser = build_parser_without_kubectl_flags(f"log {name}", description)
    parser.allow_abbrev = True  # keep accepting abbreviated flags, as released versions do
    parser.add_argument(
        "file",
        nargs="?",
        default="-",
        metavar="FILE",
        help="the log of one or more webhook replicas, from `kubectl logs` or a log store, optionally compressed; - for standard input",
    )
    return parser


def verify_command(arguments: Sequence[str]) -> int:
    """Exit status 0: the log is intact. 1: records were changed or are missing. 2: there was
    nothing to verify.
    """
    parser = _build_log_parser(
        "verify",
        "Verify the hash chain of the webhook's decision log (its standard output), to detect changed or missing records.",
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
    options = parser.parse_args(arguments)
    try:
        witnesses = _read_witnesses(options.against)
        result = read_log(options.file, verify_log)
    except CountersignError as error:
        return print_and_return_status(2, str(error))
    if options.against and not witnesses:
        return print_and_return_status(
            2,
            f"{options.against} refers to no record of a decision log. Pass change requests or the API server's audit log to --against, as JSON or CSV, not as YAML or a table. "
            f"An audit log must have the annotations of requests that Countersign decided: {MANUAL}operations.md#compare-with-the-audit-log",
        )
    return _print_log_verification_result(result, witnesses, is_complete_log=not options.rotated)


def _read_witnesses(source: str | None) -> list[Witness]:
    """Raises CountersignError."""
    if not source:
        return []
    if source == "cluster":
        requests = Kubectl().run_text("get", f"changerequests.{GROUP}", "-o", "json")
        return list(extract_witnesses([requests]))
    return read_log(source, lambda entries: list(extract_witnesses(entries)))


def read_log(file: str, process_entries: Callable[[Iterable[str]], T], *, quiet: bool = False) -> T:
    """Calls `process_entries` with the entries of a file, or of standard input (-), and returns its result.

    `quiet` hides the progress.

    Raises CountersignError if the file cannot be read.
    """
    if file == "-" and sys.stdin.isatty():
        raise CountersignError(
            "No log was given. Specify a file, or pipe the log into this command: kubectl logs ... | countersign log ..."
        )
    try:
        stream = os.fdopen(sys.stdin.fileno(), "rb") if file == "-" else Path(file).open("rb")  # noqa: SIM115  # The `with` statement below closes this file
    except OSError as error:
        raise CountersignError(
            f"{file} cannot be read: {error.strerror}. Check the path and its permissions."
        ) from None
    with stream, open_log_as_text(stream, file) as text:
        found = _wrap_read_errors(read_log_entries(text), file)
        try:
            return process_entries(
                found if quiet or not sys.stderr.isatty() else _show_progress(found, stream)
            )
        except NoRecordError as error:
            raise NoRecordError(
                f"There is no decision record in {'the input' if file == '-' else file}. {error}"
            ) from None


def _wrap_read_errors(log_entries: Iterator[str], file: str) -> Iterator[str]:
    try:
        yield from log_entries
    except MemoryError:
        raise CountersignError(
            f"{file} has a line that does not fit into memory. Export the log with one record on each line."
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
    result: LogVerification, external_checkpoints: Sequence[Witness], *, is_complete_log: bool
) -> int:
    if result.faults:
        _print_errors([fault for _, fault in sorted(result.faults.items())])
        return print_and_return_status(
            1,
            f"Verification failed, because records were changed or are missing: {_pluralize(len(result.faults), 'error')} in {_pluralize(result.records, 'record')}. Compare the log with another copy, and report it to your security team if you cannot explain the difference.",
        )
    if contradicted := list(
        find_checkpoints_contradicting_log(
            external_checkpoints, result.chains, is_complete_log=is_complete_log
        )
    ):
        _print_errors(contradicted)
        return print_and_return_status(
            1,
            f"Verification failed: {len(contradicted)} of {len(external_checkpoints)} witnesses (from --against) refer to a record that is not in the log. Check that you have the complete log of every replica. If only old records were rotated away, add --rotated.",
        )
    terminal = Terminal()
    rotated = any(chain.first_seq for chain in result.chains.values())
    terminal.print_line(
        f"{_pluralize(result.records, 'record')} of {_pluralize(len(result.chains), 'process')} verified: no record was changed, and none is missing"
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
            f"{_pluralize(result.repeated, 'record')} occur more than once. The copies are identical, so this is harmless."
        )
    if result.added:
        terminal.print_line(
            f"These fields were added by a log collector, so they cannot be verified: {', '.join(sorted(result.added))}."
        )
    if external_checkpoints:
        here = sum(
            _chain_contains_checkpoint(result.chains.get(witness.chain), witness)
            for witness in external_checkpoints
        )
        older = (
            "" if here == len(external_checkpoints) else " (the others refer to rotated records)"
        )
        terminal.print_line(
            f"{here} of {len(external_checkpoints)} witnesses (from --against) refer to a record of this log{older}, so none of those records was truncated."
        )
    else:
        terminal.print_line(
            "This does not detect records removed from the end of the log. To check that too, add --against cluster."
        )
    return 0


def _chain_contains_checkpoint(chain: HashChain | None, external_checkpoint: Witness) -> bool:
    return chain is not None and chain.get_hash(external_checkpoint.seq) == external_checkpoint.hash


def _pluralize(number: int, word: str) -> str:
    return (
        f"{number} {word}"
        if number == 1
        else f"{number} {word}{'es' if word.endswith('s') else 's'}"
    )


def _print_errors(messages: Sequence[str]) -> None:
    for sentence in messages[:_MAX_ERRORS_SHOWN]:
        print_and_return_status(1, sentence)
    if len(messages) > _MAX_ERRORS_SHOWN:
        print_and_return_status(1, f"{len(messages) - _MAX_ERRORS_SHOWN} more are not shown.")


def print_and_return_status(status: int, message: str) -> int:
    """Writes to stderr, and returns the exit status."""
    Terminal(sys.stderr).print_line(message)
    return status
