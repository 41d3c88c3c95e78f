"""Reads and writes self-contained kubeconfig files."""

import base64
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from tests.controlplane.files import write_atomically
from tests.controlplane.pki import Pair


@dataclass(frozen=True, slots=True)
class Server:
    """An API server from a client's point of view. `authority` is the CA certificate in PEM format."""

    name: str
    url: str
    authority: bytes


@dataclass(frozen=True, slots=True)
class Credentials:
    """The server that a client connects to, and its client certificate or token."""

    server: Server
    user: str
    pair: Pair | None = None
    token: str | None = None


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def save(file: Path, credentials: Credentials) -> None:
    server = credentials.server
    user: dict[str, Any] = {}
    if credentials.pair is not None:
        user["client-certificate-data"] = _base64(credentials.pair.certificate)
        user["client-key-data"] = _base64(credentials.pair.key)
    if credentials.token is not None:
        user["token"] = credentials.token
    context = {"cluster": server.name, "user": credentials.user}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": server.name,
        "clusters": [
            {
                "name": server.name,
                "cluster": {
                    "server": server.url,
                    "certificate-authority-data": _base64(server.authority),
                },
            }
        ],
        "users": [{"name": credentials.user, "user": user}],
        "contexts": [{"name": server.name, "context": context}],
    }
    write_atomically(file, yaml.safe_dump(config, sort_keys=False))


def load(file: Path) -> Credentials:
    """Returns the credentials of a kubeconfig's current context. It supports our kubeconfigs and
    kind's: embedded data, and no exec plugins.
    """
    config = yaml.safe_load(file.read_text())

    def find_entry(kind: str, name: str) -> Any:
        return next(entry[kind] for entry in config[f"{kind}s"] if entry["name"] == name)

    context = find_entry("context", config["current-context"])
    cluster, user = find_entry("cluster", context["cluster"]), find_entry("user", context["user"])
    pair = None
    if "client-certificate-data" in user:
        pair = Pair(
            base64.b64decode(user["client-certificate-data"]),
            base64.b64decode(user["client-key-data"]),
        )
    server = Server(
        context["cluster"],
        cluster["server"],
        base64.b64decode(cluster["certificate-authority-data"]),
    )
    return Credentials(server, context["user"], pair, user.get("token"))
