"""What the commands that read a decision log share: their arguments, and the reading of a file."""

import argparse
import os
import sys
import time
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from io import BufferedReader
from pathlib import Path
from typing import Any, BinaryIO, Final, TypeVar

from countersign.cli.arguments import build_command_parser, parse_since_argument
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.decision_log.collector_formats import NoRecordError
from countersign.decision_log.files import EndlessLineError, open_log_as_text, read_log_entries
from countersign.decision_log.filters import RecordFilter
from countersign.decision_log.reader import EARLIEST_TIME
from countersign.kube.errors import CountersignError

_PROGRESS_DELAY_SECONDS: Final = 2.0
"""Progress is shown once reading has taken this many seconds."""

T = TypeVar("T")


def build_log_parser(name: str, description: str, examples: str = "") -> argparse.ArgumentParser:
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


def wants_stored_log(options: argparse.Namespace) -> bool:
    """At a terminal, and without a file, the stored log is the default."""
    return bool(options.stored) or (options.file is None and sys.stdin.isatty())


def add_filter_arguments(parser: argparse.ArgumentParser, items: str) -> None:
    """`items` is the word for what the command shows."""
    parser.add_argument(
        "--since",
        type=parse_since_argument,
        default=EARLIEST_TIME,
        metavar="TIME",
        help=f"show only {items} newer than this, such as 90m, 24h or 7d",
    )
    parser.add_argument(
        "--agent", default="", metavar="NAME", help=f"show only the {items} of this agent"
    )
    parser.add_argument(
        "-n",
        "--namespace",
        default="",
        metavar="NAME",
        help=f"show only the {items} of this namespace and of the objects in it",
    )
    parser.add_argument(
        "--change-request",
        default="",
        metavar="NAME",
        help=f"show only the {items} of this change request; a part of its name is enough",
    )


def build_record_filter(options: argparse.Namespace) -> RecordFilter:
    return RecordFilter(options.agent, options.namespace, options.change_request)


def keep_abbreviation(parser: argparse.ArgumentParser, flag: str, dest: str, **how: Any) -> None:
    """Accepts an abbreviation that became ambiguous when another flag was added.

    For example, a script may use `--s` for `--since`, as was possible before `--stored` existed.
    """
    parser.add_argument(flag, dest=dest, default=argparse.SUPPRESS, help=argparse.SUPPRESS, **how)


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


def warn_of_unreadable_lines(line_count: int) -> None:
    Terminal(sys.stderr).print_line(
        f"Skipped {pluralize(line_count, 'line')} that cannot be read. For details, run: {get_program_name()} log verify"
    )


def report_unusable_log(error: CountersignError, options: argparse.Namespace) -> int:
    is_piped = options.file is None and not wants_stored_log(options)
    if is_piped and isinstance(error, NoRecordError):
        return print_and_return_status(
            2, f"{error} To read the log that the cluster has stored, add --stored."
        )
    return print_and_return_status(2, str(error))


def pluralize(number: int, word: str) -> str:
    if number == 1:
        return f"{number} {word}"
    ending = "es" if word.endswith("s") else "s"
    return f"{number} {word}{ending}"


def print_and_return_status(status: int, message: str) -> int:
    """Writes to stderr, and returns the exit status."""
    Terminal(sys.stderr).print_line(message)
    return status
