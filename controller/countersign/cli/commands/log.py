"""`countersign log show|verify [FILE|-]`: read a decision log, and find changed or missing records
in it.
"""

import argparse
import os
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from io import TextIOWrapper
from pathlib import Path
from typing import BinaryIO, Final, TypeVar

from countersign.api.names import GROUP
from countersign.cli.arguments import ago, plain_parser
from countersign.cli.kubectl import Kubectl
from countersign.cli.program_name import program
from countersign.cli.terminal import Terminal
from countersign.decision_log.collector_formats import NoRecordError
from countersign.decision_log.files import entries_of, text_of
from countersign.decision_log.reader import EVER, readable, records_in
from countersign.decision_log.record import Chain, Verification, verify
from countersign.decision_log.witnesses import Witness, lost, witnesses_in
from countersign.kube.errors import CountersignError

_SHOWN: Final = 20
_SOON: Final = 2.0
"""After so many seconds, people see the progress."""

T = TypeVar("T")


def log_command(arguments: Sequence[str]) -> int:
    match list(arguments):
        case ["show", *rest]:
            return show_command(rest)
        case ["verify", *rest]:
            return verify_command(rest)
        case _:
            return say(
                2,
                f"Specify a subcommand: {program()} log show [FILE], or {program()} log verify [FILE]",
            )


def show_command(arguments: Sequence[str]) -> int:
    """Exit status 2: there is no record in it."""
    parser = _parser(
        "show", "Show the webhook's decision log, one decision per line. Times are in UTC."
    )
    parser.add_argument(
        "--since",
        type=ago,
        default=EVER,
        metavar="TIME",
        help="show only records newer than this, such as 90m, 24h or 7d",
    )
    options = parser.parse_args(arguments)
    terminal = Terminal()

    def show(entries: Iterable[str]) -> None:
        for record in records_in(entries, options.since, torn=say_torn):
            terminal.say(readable(record))

    try:
        read_log(options.file, show, quiet=sys.stdout.isatty())
    except NoRecordError as error:
        return say(2, str(error))
    return 0


def say_torn(lines: int) -> None:
    say(
        0,
        f"Skipped {_count(lines, 'line')} that cannot be read. For details, run: {program()} log verify",
    )


def _parser(name: str, description: str) -> argparse.ArgumentParser:
    parser = plain_parser(f"log {name}", description)
    parser.allow_abbrev = True  # released versions accept a prefix of a flag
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
    parser = _parser(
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
        if options.against == "cluster":
            witnesses = list(
                witnesses_in(
                    Kubectl().text("get", f"changerequests.{GROUP}", "-o", "json").splitlines()
                )
            )
        else:
            witnesses = (
                read_log(options.against, lambda lines: list(witnesses_in(lines)), iter)
                if options.against
                else []
            )
        result = read_log(options.file, verify)
    except CountersignError as error:
        return say(2, str(error))
    if options.against and not witnesses:
        return say(
            2,
            f"{options.against} refers to no record of a decision log. Pass change requests or the API server's audit log, as JSON, to --against.",
        )
    return _report(result, witnesses, whole=not options.rotated)


def read_log(
    file: str,
    read: Callable[[Iterable[str]], T],
    entries: Callable[[TextIOWrapper], Iterator[str]] = entries_of,
    *,
    quiet: bool = False,
) -> T:
    """The result of `read` for the entries of a file, or of standard input (-).

    `quiet`: do not show progress.

    Raises CountersignError if it cannot be read.
    """
    if file == "-" and sys.stdin.isatty():
        raise CountersignError(
            "No log was given. Specify a file, or pipe the log into this command: kubectl logs ... | countersign log ..."
        )
    try:
        stream = os.fdopen(sys.stdin.fileno(), "rb") if file == "-" else Path(file).open("rb")  # noqa: SIM115  # closed below
    except OSError as error:
        raise CountersignError(
            f"{file} cannot be read: {error.strerror}. Check the path and its permissions."
        ) from None
    with stream, text_of(stream, file) as text:
        found = _readable(entries(text), file)
        try:
            return read(found if quiet or not sys.stderr.isatty() else _watched(found, stream))
        except NoRecordError as error:
            raise NoRecordError(
                f"There is no decision record in {'the input' if file == '-' else file}. {error}"
            ) from None


def _readable(entries: Iterator[str], file: str) -> Iterator[str]:
    try:
        yield from entries
    except Exception as error:  # each way of compression has errors of its own
        raise CountersignError(
            f"{file} cannot be read to its end: {error}. It may be truncated or corrupt: fetch it again."
        ) from error


def _watched(entries: Iterator[str], stream: BinaryIO) -> Iterator[str]:
    """Shows the progress on stderr if reading takes long."""
    size = os.fstat(stream.fileno()).st_size if stream.seekable() else 0
    due = time.monotonic() + _SOON
    is_shown = False
    for number, entry in enumerate(entries):
        if number % 1024 == 0 and time.monotonic() > due:
            sys.stderr.write(
                f"\r{stream.tell() * 100 // size} % read" if size else f"\r{number} lines read"
            )
            sys.stderr.flush()
            due, is_shown = time.monotonic() + _SOON / 4, True
        yield entry
    if is_shown:
        sys.stderr.write("\r\x1b[K")


def _report(result: Verification, witnesses: Sequence[Witness], *, whole: bool) -> int:
    if result.faults:
        _list([fault for _, fault in sorted(result.faults.items())])
        return say(
            1,
            f"Verification failed, because records were changed or are missing: {_count(len(result.faults), 'error')} in {_count(result.records, 'record')}. Compare the log with another copy, and report it to your security team if you cannot explain the difference.",
        )
    if contradicted := list(lost(witnesses, result.chains, whole=whole)):
        _list(contradicted)
        return say(
            1,
            f"Verification failed: {len(contradicted)} of {len(witnesses)} witnesses (from --against) refer to a record that is not in the log. Check that you have the complete log of every replica. If only old records were rotated away, add --rotated.",
        )
    terminal = Terminal()
    rotated = any(chain.first for chain in result.chains.values())
    terminal.say(
        f"{_count(result.records, 'record')} of {_count(len(result.chains), 'process')} verified: no record was changed, and none is missing"
        f"{' since the oldest' if rotated else ''}."
    )
    for name, chain in result.chains.items():
        older = (
            f", and begins with record {chain.first}: older ones are not in this log"
            if chain.first
            else ""
        )
        terminal.say(f"  {name} ends with record {chain.last}{older}.")
    if result.repeated:
        terminal.say(
            f"{_count(result.repeated, 'record')} occur more than once. The copies are identical, so this is harmless."
        )
    if result.added:
        terminal.say(
            f"These fields were added by a log collector, so they cannot be verified: {', '.join(sorted(result.added))}."
        )
    if witnesses:
        here = sum(_has(result.chains.get(witness.chain), witness) for witness in witnesses)
        older = "" if here == len(witnesses) else " (the others refer to rotated records)"
        terminal.say(
            f"{here} of {len(witnesses)} witnesses (from --against) refer to a record of this log{older}, so none of those records was truncated."
        )
    else:
        terminal.say(
            "This does not detect records removed from the end of the log. To check that too, add --against cluster."
        )
    return 0


def _has(chain: Chain | None, witness: Witness) -> bool:
    return chain is not None and chain.hash(witness.seq) == witness.hash


def _count(number: int, word: str) -> str:
    return (
        f"{number} {word}"
        if number == 1
        else f"{number} {word}{'es' if word.endswith('s') else 's'}"
    )


def _list(sentences: Sequence[str]) -> None:
    for sentence in sentences[:_SHOWN]:
        say(1, sentence)
    if len(sentences) > _SHOWN:
        say(1, f"{len(sentences) - _SHOWN} more are not shown.")


def say(status: int, sentence: str) -> int:
    """Writes to stderr, and returns the exit status."""
    Terminal(sys.stderr).say(sentence)
    return status
