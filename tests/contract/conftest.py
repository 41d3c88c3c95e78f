"""The real adapters against a simulated API server; tests/e2e/test_contract.py has the real one."""

import ssl
from contextlib import asynccontextmanager

import pytest
from blockbuster import blockbuster_ctx

from countersign.kube.client import KubernetesApi
from tests.support.contracts import Site
from tests.support.simulated_api import simulated_api
from tests.support.world import World


@pytest.fixture(autouse=True)
def nothing_blocks():
    """A call of ours that blocks the event loop is an error: nothing else could be answered
    meanwhile.
    """
    with blockbuster_ctx("countersign"):
        yield


@pytest.fixture
def strict(monkeypatch):
    """Certificates are checked as in Python 3.13 and newer.

    The simulated API server's authority is one of an older cluster.
    """
    usual = ssl.create_default_context

    def made(*args, **kwargs):
        context = usual(*args, **kwargs)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", made)


@pytest.fixture
def world():
    return World()


@pytest.fixture
async def server(world, tmp_path):
    async with simulated_api(world, tmp_path) as api:
        yield api


@pytest.fixture
async def api(server):
    async with client_of(server) as client:
        yield client


@pytest.fixture
async def site(api, world):
    async with Site(api, world=world).running() as running:
        yield running


@asynccontextmanager
async def client_of(server):
    client = KubernetesApi(
        server=server.url, ca_file=server.ca_file, token_file=server.token_file, user_agent="tests"
    )
    try:
        yield client
    finally:
        await client.close()
