"""Tests for how `undo` describes the volumes that it can restore."""

import pytest

from countersign.features.undo.cli.retained_records import format_volume_count_and_size


@pytest.mark.parametrize(
    ("sizes", "words"),
    [
        ((), "no volumes"),
        (("10G",), "1 volume, 9.313Gi"),
        (("512Mi",), "1 volume, 512Mi"),
        (("1Ti", "50Gi"), "2 volumes, 1074Gi"),
    ],
)
def test_volume_summary_states_count_and_total_size(sizes, words):
    assert format_volume_count_and_size([{"size": size} for size in sizes]) == words
