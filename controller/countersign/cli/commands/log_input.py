"""What the commands that read a decision log share: their arguments, and the reading of a file."""

import argparse
import os
import sys
import time
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing
from io import BufferedReader
from typing import BinaryIO, Final

from countersign.cli.arguments import build_command_parser
from countersign.cli.console.program_name import get_program_name
from countersign.cli.console.terminal import Terminal
from countersign.decision_log.collector_formats import (
    EmptyLogError,
    MixedFormatsError,
    NoRecordError,
    OnlyOtherTextError,
)
from countersign.decision_log.files import EndlessLineError, open_log_as_text, read_log_entries
from countersign.kube.errors import CountersignError
from countersign.kube.words import format_count

_PROGRESS_DELAY_SECONDS: Final = 2.0
"""Progress is shown once reading has taken this many seconds."""


def build_log_parser(name: str, description: str, examples: str = "") -> argparse.ArgumentParser:
    parser = build_command_parser(f"log {name}", description, examples)
    source = parser.add_mutually_exclusive_group()
    source.add_argument(
        "files",
        nargs="*",
        default=[],
        metavar="FILE",
        help="the log of one or more webhook replicas, from `kubectl logs` or a log store, optionally compressed; each file may have its own format; - for standard input",
    )
    source.add_argument(
        "--stored",
        action="store_true",
        help="read the log that the cluster has stored, of all past and present replicas",
    )
    return parser


def wants_stored_log(options: argparse.Namespace) -> bool:
    """At a terminal, and without a file, the stored log is the default."""
    return bool(options.stored) or (not options.files and sys.stdin.isatty())


def read_logs(
    files: Sequence[str], process_entries: Callable[[Iterable[str]], object], *, quiet: bool = False
) -> None:
    """Calls `read_log` for each file, or else for standard input. Only one needs to have records."""
    began = time.monotonic()
    skipped = []
    for file in files or ["-"]:
        try:
            read_log(file, process_entries, quiet=quiet, began=began)
        except OnlyOtherTextError as error:
            skipped.append(error)
    not_empty = [error for error in skipped if not isinstance(error, EmptyLogError)]
    if skipped and len(skipped) >= len(files):
        raise (not_empty or skipped)[0]
    for reason in not_empty:
        Terminal(sys.stderr).print_line(f"Skipped a file. {reason}")


def read_log[T](
    file: str,
    process_entries: Callable[[Iterable[str]], T],
    *,
    quiet: bool = False,
    began: float | None = None,
) -> T:
    """Calls `process_entries` with the entries of a log file, and returns its result.

    The file `-` is standard input. `quiet` hides the progress. `began` is when the reading of
    earlier files began, on the monotonic clock. Raises CountersignError if the file cannot be read.
    """
    if file == "-" and sys.stdin.isatty():
        raise CountersignError(
            "No log was given. Specify a file, or pipe the log into this command. For the log that the cluster has stored, use `log verify --stored`, or pipe in `log show --stored -o json`."
        )
    try:
        # xopen would trust the extension of a file's name, which stays when a browser unpacks it.
        descriptor = sys.stdin.fileno() if file == "-" else os.open(file, os.O_RDONLY)
        stream = os.fdopen(descriptor, "rb")
    except OSError as error:
        raise CountersignError(
            f"{file} cannot be read: {error.strerror}. Check the path and its permissions."
        ) from None
    name = "the input" if file == "-" else file
    with stream, closing(_read_entries(stream, file)) as entries:
        try:
            if quiet or not sys.stderr.isatty():
                return process_entries(entries)
            return process_entries(_show_progress(entries, stream, began or time.monotonic()))
        except NoRecordError as error:
            raise type(error)(f"There is no decision record in {name}. {error}") from None
        except MixedFormatsError as error:
            raise MixedFormatsError(f"Not all records in {name} can be read. {error}") from None


def _read_entries(stream: BufferedReader, file: str) -> Generator[str]:
    """Raises CountersignError."""
    try:
        with open_log_as_text(stream) as text:
            yield from read_log_entries(text)
    except EndlessLineError, MemoryError:
        raise CountersignError(
            f"{file} has a line that is too long to read. Export the log with one record on each line."
        ) from None
    except Exception as error:  # Each compression module has its own exception types
        raise CountersignError(
            f"{file} cannot be read to its end: {error}. It may be truncated or corrupt: fetch it again. If you joined several files, pass each as an argument instead."
        ) from error


def _show_progress(log_entries: Iterator[str], stream: BinaryIO, began: float) -> Iterator[str]:
    """Shows the progress on stderr if reading takes long."""
    size = os.fstat(stream.fileno()).st_size if stream.seekable() else 0
    due = began + _PROGRESS_DELAY_SECONDS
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
        f"Skipped {format_count(line_count, 'line')} that cannot be read. For details, run: {get_program_name()} log verify"
    )


def report_unusable_log(error: CountersignError, options: argparse.Namespace) -> int:
    is_piped = not options.files and not wants_stored_log(options)
    if is_piped and isinstance(error, NoRecordError):
        return print_and_return_status(
            2, f"{error} To read the log that the cluster has stored, add --stored."
        )
    return print_and_return_status(2, str(error))


def print_and_return_status(status: int, message: str) -> int:
    """Writes to stderr, and returns the exit status."""
    Terminal(sys.stderr).print_lines(message)
    return status
