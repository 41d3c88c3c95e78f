"""Runs the contract tests for the real adapters against a simulated API server."""

from tests.support.contracts import AdapterContractTests


class TestPorts(AdapterContractTests):
    """Uses the `site` fixture from conftest.py."""
