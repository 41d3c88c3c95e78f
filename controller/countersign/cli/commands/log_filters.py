"""The flags with which `log show` and `log deletions` select records."""

import argparse
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from countersign.cli.arguments import parse_since_argument
from countersign.decision_log.filters import RecordFilter
from countersign.decision_log.periods import EARLIEST_TIME, LATEST_TIME, Period
from countersign.kube.times import parse_typed_time


def add_filter_arguments(parser: argparse.ArgumentParser, items: str) -> None:
    """`items` is the word for what the command shows."""
    parser.add_argument(
        "--since",
        type=parse_start_argument,
        default=EARLIEST_TIME,
        metavar="TIME",
        help=f"show only {items} from this time on, such as 24h, 2026-10-01 or 2026-10-01T08:00+02:00; without a zone, it is UTC",
    )
    parser.add_argument(
        "--until",
        type=_parse_end_argument,
        default=LATEST_TIME,
        metavar="TIME",
        help=f"show only {items} before this time; a date includes that day",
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


def parse_arguments_and_filter(
    parser: argparse.ArgumentParser, arguments: Sequence[str]
) -> tuple[argparse.Namespace, RecordFilter]:
    options = parser.parse_args(arguments)
    if options.until <= options.since:
        parser.error("--until must be a later time than --since")
    period = Period(options.since, options.until)
    return options, RecordFilter(options.agent, options.namespace, options.change_request, period)


def parse_start_argument(value: str) -> datetime:
    return _parse_time_argument(value, added_to_date=timedelta())


def _parse_end_argument(value: str) -> datetime:
    return _parse_time_argument(value, added_to_date=timedelta(days=1))


def _parse_time_argument(value: str, added_to_date: timedelta) -> datetime:
    """The time in UTC that a duration before now, a time or a date means."""
    try:
        if "-" not in value:
            return parse_since_argument(value)
        if "W" in value.upper():
            raise ValueError(value)  # noqa: TRY301  # ISO 8601's week would be read as its first day.
        time = parse_typed_time(value)
        if len(value) == len("2026-10-01"):
            time += added_to_date
        return time.replace(tzinfo=time.tzinfo or UTC).astimezone(UTC)
    except ValueError, OverflowError, argparse.ArgumentTypeError:
        raise argparse.ArgumentTypeError(
            f"{value!a} is not a duration, a date or a time: use a value such as 24h, 7d, 2026-10-01 or 2026-10-01T08:00"
        ) from None
