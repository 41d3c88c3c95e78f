import pytest

from tests.features.undo.history._recorded import HistoryHarness


@pytest.fixture
def harness():
    return HistoryHarness()
