import pytest

from tests.features.undo.cli._history import HistoryCluster


@pytest.fixture
def shop(monkeypatch):
    """A whole fake cluster, named after the namespace in which its tests work."""
    return HistoryCluster(monkeypatch)
