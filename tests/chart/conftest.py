import pytest

from tests.chart.rendering import Chart
from tests.controlplane import binaries
from tests.controlplane.progress import Progress


@pytest.fixture(scope="session")
def chart() -> Chart:
    """The chart, rendered by the same helm binary that the end-to-end tests use. The binary is
    built if it is missing.
    """
    return Chart(binaries.ensure_programs(["helm"], Progress())["helm"])
