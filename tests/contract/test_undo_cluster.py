"""Runs the contract tests of `undo`'s fake cluster. tests/e2e/test_contract.py uses a real one."""

import pytest

from tests.features.undo.cli._history import FORBIDDEN, HistoryCluster
from tests.support.undo_contract import UndoClusterContractTests


class TestUndoCluster(UndoClusterContractTests):
    @pytest.fixture
    def kubectl(self, monkeypatch):
        return HistoryCluster(monkeypatch)

    @pytest.fixture
    def stranger(self, kubectl):
        kubectl.errors["get", "/services"] = FORBIDDEN
        return kubectl

    @pytest.fixture
    def namespace(self):
        return "shop"
