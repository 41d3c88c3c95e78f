"""Tests for how `undo` describes the volumes that it can restore."""

import pytest

from countersign.features.undo.cli.report.deletions import format_volume_count_and_size
from tests.features.undo.cli._retained import build_record


@pytest.mark.parametrize(
    ("sizes", "words"),
    [
        ((), "no volumes"),
        (("10G",), "1 volume, 9.313 GiB"),
        (("512Mi",), "1 volume, 512 MiB"),
        (("1Ti", "50Gi"), "2 volumes, 1.049 TiB"),
    ],
)
def test_volume_summary_states_count_and_total_size(sizes, words):
    record = build_record(volumes=[{"size": size} for size in sizes])
    assert format_volume_count_and_size(record.volumes) == words
