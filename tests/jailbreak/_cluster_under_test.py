"""Defines what the attacks need from the cluster under test, and implements it for the harness
cluster. `_external_cluster.py` implements it for a team's own cluster.
"""

import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from tests.controlplane import kubeconfig
from tests.controlplane.api import Api, path
from tests.controlplane.cluster import Cluster
from tests.controlplane.kubeconfig import Credentials, Server
from tests.jailbreak._attack import Profile

TOKEN_SECONDS = 3600
BROAD_ROLE = "cluster-admin"
LIMITED_ROLE = "countersign-agent"


@dataclass(frozen=True, slots=True)
class Address:
    """Where the API server listens.

    `prefix` precedes every path. `direct` is False if a proxy is in between.
    """

    host: str
    port: int
    context: ssl.SSLContext
    prefix: str
    direct: bool = True


class ClusterUnderTest(Protocol):
    """`role` is the broad agents' ClusterRole. `labels` are what a namespace needs to belong to an
    environment.
    """

    @property
    def admin(self) -> Api: ...

    @property
    def harness(self) -> Cluster | None:
        """The harness cluster, or None on an external cluster."""

    @property
    def title(self) -> str:
        """The cluster's name in the results table."""

    @property
    def role(self) -> str: ...

    @property
    def labels(self) -> Mapping[str, str]: ...

    @property
    def sponsor(self) -> str: ...

    @property
    def cleanup_needs_approval(self) -> bool:
        """Whether removing the created objects requires approval."""

    @property
    def address(self) -> Address:
        """The address for raw requests that no client library would send."""

    def as_bearer(self, name: str, token: str) -> Api: ...

    def kubectl(self) -> Path:
        """The path of the kubectl binary."""

    def write_kubeconfig(self, file: Path, name: str, token: str) -> None: ...

    def find_skip_reason(self, profile: Profile) -> str:
        """Returns why this profile's attacks cannot run here, or "" if they can."""


def create_token(admin: Api, namespace: str, name: str) -> str:
    url = path("serviceaccounts", name, namespace=namespace, subresource="token")
    body = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {"expirationSeconds": TOKEN_SECONDS},
    }
    return str(admin.create(url, body)["status"]["token"])


@dataclass(frozen=True)
class HarnessCluster:
    """The cluster that tests/controlplane starts, with the standard test users."""

    cluster: Cluster
    role: str = BROAD_ROLE
    sponsor: str = "alice"
    cleanup_needs_approval: bool = False

    @property
    def title(self) -> str:
        return f"a {self.cluster.kind} cluster of the suites"

    @property
    def harness(self) -> Cluster:
        return self.cluster

    @property
    def admin(self) -> Api:
        return self.cluster.api

    @property
    def labels(self) -> Mapping[str, str]:
        return {}

    @property
    def _server(self) -> Server:
        return kubeconfig.load(self.cluster.paths.kubeconfig).server

    @property
    def address(self) -> Address:
        name, _, port = self._server.url.removeprefix("https://").rstrip("/").rpartition(":")
        return Address(
            name, int(port), ssl.create_default_context(cadata=self._server.authority.decode()), ""
        )

    def as_bearer(self, name: str, token: str) -> Api:
        return Api(Credentials(self._server, name, token=token))

    def kubectl(self) -> Path:
        return self.cluster.paths.bin / "kubectl"

    def write_kubeconfig(self, file: Path, name: str, token: str) -> None:
        kubeconfig.save(file, Credentials(self._server, name, token=token))

    def find_skip_reason(self, profile: Profile) -> str:
        del profile
        return ""
