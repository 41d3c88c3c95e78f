"""The flags with which `changes` and `undo` filter the history."""

import argparse
import re
from datetime import datetime
from typing import Final

from countersign.cli.arguments import parse_since_argument
from countersign.kube.times import parse_typed_time

_NAMESPACE_OR_NONE: Final = "([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)?"


def add_history_filter_flags(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--by",
        metavar="AGENT",
        help="select only changes by this agent or username",
    )
    parser.add_argument(
        "--since",
        type=_parse_since_argument,
        metavar="TIME",
        help="select only changes newer than a duration such as 2h, "
        "or a local time such as 2026-12-24T18:00",
    )
    parser.add_argument(
        "-n",
        "--namespace",
        type=_parse_namespace_argument,
        help="select only changes in this namespace",
    )


def _parse_namespace_argument(value: str) -> str:
    if not re.fullmatch(_NAMESPACE_OR_NONE, value.lower()):
        raise argparse.ArgumentTypeError(
            f"{value!a} is not a valid namespace name: give one name, such as shop"
        )
    return value.lower()


def _parse_since_argument(value: str) -> datetime:
    """Returns the time that `--since` means: a duration before now, or a date and time."""
    try:
        if "-" not in value[1:]:
            return parse_since_argument(value)
        written = parse_typed_time(value)
        time = written.astimezone()
    except ValueError, OverflowError, argparse.ArgumentTypeError:
        raise argparse.ArgumentTypeError(
            f"{value!a} is not a duration or a time: "
            "use a value such as 2h, 7d or 2026-12-24T18:00 (your local time)"
        ) from None
    if written.tzinfo is None and time.replace(tzinfo=None) != written:
        raise argparse.ArgumentTypeError(
            f"{value!a} does not exist in your time zone, because the clocks changed then: "
            "add a zone, as in 2026-12-24T18:00Z"
        )
    return time
