import pytest

from tests.features.undo.cli._history import HistoryCluster


@pytest.fixture
def shop(monkeypatch):
    return HistoryCluster(monkeypatch)
