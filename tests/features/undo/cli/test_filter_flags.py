"""`--since` reads a time as it is meant, or not at all."""

import argparse
import time
from datetime import UTC, datetime

import pytest

from countersign.features.undo.cli.filter_flags import add_history_filter_flags


@pytest.fixture
def parse_since(monkeypatch):
    """Parses the flag in the time zone of Berlin."""
    parser = argparse.ArgumentParser(exit_on_error=False)
    add_history_filter_flags(parser)
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield lambda value: parser.parse_args(["--since", value]).since
    time.tzset()


@pytest.mark.parametrize(
    "value",
    [
        "2026-12-24T18",
        "2026-12-24T18:00",
        "2026-12-24 1800",
        "2026-12-24_18:00:00",
        "2026-12-24t17:00z",
        "2026-12-24 17:00 UTC",
        "2026-12-24T17:00:00.000Z",
        "2026-12-24T22:30+05:30",
        "2026-12-24 12:00:00-05",
        "2026-12-24 18:00:00 +0100",
        "2026-W52-4T18:00",
    ],
)
def test_usual_forms_of_a_time_are_read(parse_since, value):
    assert parse_since(value) == datetime(2026, 12, 24, 17, tzinfo=UTC)


@pytest.mark.parametrize(
    "value",
    [
        "2026-12-24T18.30",
        "2026-12-24T18,30",
        "2026-12-24T18:30.15",
        "2026-12-24T18-10",
        "2026-12-24T18:30-10",
        "2026-12-24T18:00-19:00",
        "2026-12-24+01:00",
        "2026-12-24118:00",
        "2026-12-24T18:30:15:20",
        "3M",
    ],
)
def test_mistyped_time_is_not_read_as_another(parse_since, value):
    with pytest.raises(argparse.ArgumentError, match="is not a duration or a time"):
        parse_since(value)


def test_duration_may_have_capitals(parse_since):
    since = parse_since("1D24H")
    assert (datetime.now(UTC) - since).days == 2


def test_local_time_that_the_clocks_skipped_is_an_error(parse_since):
    with pytest.raises(argparse.ArgumentError, match="does not exist in your time zone"):
        parse_since("2026-03-29T02:30")
