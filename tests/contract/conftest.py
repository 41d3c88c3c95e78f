"""Fixtures that run the real adapters against a simulated API server. tests/e2e/test_contract.py
uses a real one.
"""

import ssl
from contextlib import asynccontextmanager

import pytest
from blockbuster import blockbuster_ctx

from countersign.kube.client import KubernetesApi
from tests.support.contracts import AdaptersUnderTest
from tests.support.simulated_api import run_simulated_api
from tests.support.world import InMemoryCluster


@pytest.fixture(autouse=True)
def nothing_blocks():
    """Fails a test if our code blocks the event loop, because no other request could be handled
    meanwhile.
    """
    with blockbuster_ctx("countersign"):
        yield


@pytest.fixture
def strict(monkeypatch):
    """Verifies certificates as strictly as Python does by default.

    The simulated API server has a CA like that of an older cluster.
    """
    usual = ssl.create_default_context

    def made(*args, **kwargs):
        context = usual(*args, **kwargs)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", made)


@pytest.fixture
def world():
    return InMemoryCluster()


@pytest.fixture
async def server(world, tmp_path):
    async with run_simulated_api(world, tmp_path) as api:
        yield api


@pytest.fixture
async def api(server):
    async with connect_client(server) as client:
        yield client


@pytest.fixture
async def site(api, world):
    async with AdaptersUnderTest(api, world=world).running() as running:
        yield running


@asynccontextmanager
async def connect_client(server, **options):
    client = KubernetesApi(
        server=server.url,
        ca_file=server.ca_file,
        token_file=server.token_file,
        user_agent="tests",
        **options,
    )
    try:
        yield client
    finally:
        await client.close()
