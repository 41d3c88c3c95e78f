import pytest
from kubernetes.utils import parse_quantity

from countersign.api.quantity import parse_quantity_bytes

NUMBERS = ("0", "1", "1.2", ".5", "5.", "+7", "007", "1288490188800")
SUFFIXES = (*"numkMGTPE", "", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei", "e3", "E3", "e+3", "e-3")


@pytest.mark.parametrize("suffix", SUFFIXES)
def test_sizes_are_read_as_the_kubernetes_library_reads_them(suffix):
    for number in NUMBERS:
        expected = float(parse_quantity(number + suffix))
        assert parse_quantity_bytes(number + suffix) == pytest.approx(expected, rel=1e-12, abs=0)


@pytest.mark.parametrize("text", ["", ".", "Gi", "1 Gi", "1GB", "1ki", "-1Gi", "1e999", "9" * 400])
def test_anything_else_counts_as_no_bytes(text):
    assert parse_quantity_bytes(text) == 0
