"""Manages the API server's AuthorizationConfiguration, which the server reloads whenever the file
changes.

It starts with Node and RBAC, as it would without such a file. `Authorization.deliver` adds
Countersign's authorizer, and `Authorization.clear` removes it, without a restart.
"""

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.controlplane import waiting
from tests.controlplane.api import Api, path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.files import write_atomically
from tests.controlplane.paths import HERE

PLAIN = HERE / "authorization" / "authorization.yaml"
CONFIGURATION, KUBECONFIG = "authorization.yaml", "kubeconfig"
CONFIG_MAP = "countersign-authorizer"
# The path of the mounted folder, as the API server sees it on a kind node.
ON_A_NODE = "/etc/kubernetes/countersign"
# In seconds. The reload is usually immediate, but takes a minute if the mount delivers no file
# events (reload.go).
LOADED_WITHIN = 75.0
_LOADED = re.compile(
    r'^apiserver_authorization_config_controller_last_config_info\{.*hash="sha256:([0-9a-f]{64})"',
    re.MULTILINE,
)


def ensure_authorization_config(folder: Path) -> Path:
    """Creates the configuration file that the API server needs to start, unless it exists."""
    file = folder / CONFIGURATION
    if not file.exists():
        write_atomically(file, PLAIN.read_bytes(), mode=0o644)
    return file


@dataclass(frozen=True, slots=True)
class Authorization:
    """`folder` is the directory into which the configuration files are written."""

    admin: Api
    folder: Path

    def deliver(self, *, naming: str = "") -> None:
        """Copies the operator's authorizer files to the API server, and returns once it has loaded
        them. With `naming`, it first waits until the files name that agent.
        """
        data: Mapping[str, str] = {}

        def are_files_ready() -> bool:
            nonlocal data
            answer = self.admin.request("GET", path("configmaps", CONFIG_MAP, namespace=NAMESPACE))
            data = answer.body.get("data") or {} if answer.ok else {}
            return data.keys() == {CONFIGURATION, KUBECONFIG} and naming in data[CONFIGURATION]

        waiting.until(
            are_files_ready,
            f"the operator was to fill the ConfigMap {CONFIG_MAP} (with {naming or 'its files'})",
        )
        # Write this file first, because the API server reads it when the other file changes.
        write_atomically(self.folder / KUBECONFIG, data[KUBECONFIG], mode=0o644)
        self._load(data[CONFIGURATION])

    def clear(self) -> None:
        """Resets the authorizers to Node and RBAC, as at the start."""
        self._load(PLAIN.read_text())

    def _load(self, configuration: str) -> None:
        write_atomically(self.folder / CONFIGURATION, configuration, mode=0o644)
        digest = hashlib.sha256(configuration.encode()).hexdigest()
        waiting.until(
            lambda: digest in _LOADED.findall(self.admin.text("/metrics")),
            "the API server was to take up its new authorization configuration",
            timeout=LOADED_WITHIN,
            explain=lambda: "    see the API server's log for 'authorization config'",
        )
