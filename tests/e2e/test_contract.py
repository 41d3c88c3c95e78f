"""Runs the contract tests of the ports against the real adapters and a real API server, with the
webhook's own credentials, and those of `undo`'s fake cluster.
"""

import asyncio

import httpx
import pytest

from countersign.cli.cluster.kubectl import Kubectl
from countersign.kube.client import KubernetesApi
from tests.controlplane import kubeconfig
from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.controlplane.people import request_token
from tests.support.contracts import AdapterContractTests, AdaptersUnderTest
from tests.support.undo_contract import UndoClusterContractTests
from tests.support.world import KINDS, OURS, InMemoryCluster


class ClusterSite(AdaptersUnderTest):
    """Modifies the cluster as the admin, and approves as the standard test reviewers."""

    def __init__(self, api, cluster):
        super().__init__(api, world=InMemoryCluster(), name=cluster.name)
        self._cluster = cluster
        self._admin = cluster.api

    async def create_object(self, plural, name, *, namespace="", **parts):
        metadata = {
            "name": name,
            **{mark: parts.pop(mark) for mark in ("labels", "annotations") if mark in parts},
        }
        body = (
            manifest(KINDS[plural], name, parts["spec"])
            if plural in OURS
            else {"metadata": metadata, **parts}
        )
        await asyncio.to_thread(self._admin.create, path(plural, namespace=namespace or None), body)

    async def update_object(self, plural, name, change, *, namespace=""):
        url = path(plural, name, namespace=namespace or None)
        answer = await asyncio.to_thread(self._change, url, change)
        # The operator writes status and labels concurrently.
        while answer.status == httpx.codes.CONFLICT:
            answer = await asyncio.to_thread(self._change, url, change)
        assert answer.ok, answer.body

    def _change(self, url, change):
        document = self._admin.get(url)
        change(document)
        return self._admin.request("PUT", url, document)

    async def remove(self, plural, name, *, namespace=""):
        await asyncio.to_thread(self._admin.delete, path(plural, name, namespace=namespace or None))

    async def sign(self, request):
        await asyncio.to_thread(self._cluster.approve, request)


@pytest.fixture
async def site(cluster, tmp_path):
    server = kubeconfig.load(cluster.paths.user("admin")).server
    (tmp_path / "ca.crt").write_bytes(server.authority)
    (tmp_path / "token").write_text(
        request_token(cluster.api, "countersign", "countersign-webhook")
    )
    api = KubernetesApi(
        server=server.url,
        ca_file=tmp_path / "ca.crt",
        token_file=tmp_path / "token",
        user_agent="contract",
    )
    try:
        async with ClusterSite(api, cluster).running() as running:
            yield running
    finally:
        await api.close()
        # TLS connections need time to close (see "Graceful shutdown" in the aiohttp docs).
        await asyncio.sleep(0.25)


class TestPorts(AdapterContractTests):
    """Runs the contract tests against the test session's cluster."""


class TestUndoCluster(UndoClusterContractTests):
    @pytest.fixture
    def kubectl(self, cluster, monkeypatch):
        monkeypatch.setenv("PATH", str(cluster.paths.bin), prepend=":")
        kubectl = Kubectl([f"--kubeconfig={cluster.paths.user('admin')}"])
        with kubectl.share_login():
            yield kubectl

    @pytest.fixture
    def stranger(self, kubectl):
        return Kubectl([*kubectl.flags, "--as=nobody"])

    @pytest.fixture
    def namespace(self, cluster):
        return cluster.namespace("contract")
