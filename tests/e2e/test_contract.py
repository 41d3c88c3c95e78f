"""The contract of the ports, kept by the real adapters on the real API server, with the webhook's
own credentials.
"""

import asyncio

import httpx
import pytest

from countersign.kube.client import KubernetesApi
from tests.controlplane import kubeconfig
from tests.controlplane.api import path
from tests.controlplane.objects import manifest
from tests.controlplane.people import token
from tests.support.contracts import Ports, Site
from tests.support.world import KINDS, OURS, World


class ClusterSite(Site):
    """What there is changes by the admin's hand; approvals are signed by people of the story."""

    def __init__(self, api, cluster):
        super().__init__(api, world=World(), name=cluster.name)
        self._cluster = cluster
        self._admin = cluster.api

    async def make(self, plural, name, *, namespace="", **parts):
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

    async def change(self, plural, name, change, *, namespace=""):
        url = path(plural, name, namespace=namespace or None)
        answer = await asyncio.to_thread(self._change, url, change)
        # The operator writes status and labels meanwhile.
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
    (tmp_path / "token").write_text(token(cluster.api, "countersign", "countersign-webhook"))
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
        # TLS connections end in their own time (aiohttp, Graceful shutdown).
        await asyncio.sleep(0.25)


class TestPorts(Ports):
    """Against the cluster of the session."""
