"""What `undo` says of the volumes that it can bring back."""

import pytest

from countersign.features.undo.cli.retained_records import volumes_in_words


@pytest.mark.parametrize(
    ("sizes", "words"),
    [
        ((), "no volumes"),
        (("10G",), "1 volume, 9.313Gi"),
        (("512Mi",), "1 volume, 512Mi"),
        (("1Ti", "50Gi"), "2 volumes, 1074Gi"),
    ],
)
def test_how_many_and_how_large(sizes, words):
    assert volumes_in_words([{"size": size} for size in sizes]) == words
