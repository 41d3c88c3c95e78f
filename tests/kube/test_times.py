from datetime import UTC, datetime, timedelta, timezone

import pytest
from hypothesis import given
from hypothesis import strategies as st

from countersign.kube.times import format_stored_time, parse_time, render_time


def test_parse_time_accepts_utc_timestamps():
    assert parse_time("2026-11-22T21:00:00Z") == datetime(2026, 11, 22, 21, tzinfo=UTC)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "2026-11-22",
        "2026-11-22T21:00:00",
        "2026-11-22T21:00:00+00:00",
        "2026-11-22T21:00:00.5Z",
        "2026-11-22 21:00:00Z",
        "2026-11-22T21:00:00z",
        "2026-11-22T21:00:00Z\n",
        "٢026-11-22T21:00:00Z",
    ],
)
def test_parse_time_rejects_other_timestamp_formats(text):
    with pytest.raises(ValueError, match="write it like 2026-11-22T21:00:00Z"):
        parse_time(text)


@pytest.mark.parametrize(
    "text",
    [
        "2026-02-31T00:00:00Z",
        "2026-13-01T00:00:00Z",
        "2026-01-01T24:00:01Z",
        "0000-01-01T00:00:00Z",
    ],
)
def test_parse_time_rejects_impossible_dates(text):
    with pytest.raises(ValueError, match="is no date"):
        parse_time(text)


@given(st.datetimes(datetime(1, 1, 2), datetime(9999, 12, 30), timezones=st.just(UTC)))  # noqa: DTZ001  # the bounds are naive by contract
def test_formatted_time_round_trips_without_microseconds(time):
    assert parse_time(render_time(time)) == time.replace(microsecond=0)


def test_time_in_another_zone_is_formatted_as_utc():
    assert (
        render_time(datetime(2026, 11, 22, 21, tzinfo=timezone(timedelta(hours=2))))
        == "2026-11-22T19:00:00Z"
    )


def test_formatting_a_naive_datetime_raises_value_error():
    with pytest.raises(ValueError, match="UTC"):
        render_time(datetime(2026, 11, 22))  # noqa: DTZ001  # that is the point


@pytest.mark.parametrize(
    ("stored", "shown"),
    [("2026-11-22T21:00:05Z", "2026-11-22 21:00:05 UTC"), ("", ""), ("Zero hour", "Zero hour")],
)
def test_stored_time_is_formatted_for_people_and_other_text_stays(stored, shown):
    assert format_stored_time(stored) == shown
