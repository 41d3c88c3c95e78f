"""Connects to an external cluster: a team's own, given by its kubeconfig. The run touches only what
it creates, and removes that afterwards.
"""

import base64
import json
import os
import secrets
import shutil
import ssl
import subprocess
import tempfile
import urllib.parse
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, Final

import httpx
import yaml

from tests.controlplane import binaries, waiting
from tests.controlplane.api import Api, ApiError, ApiResponse, path
from tests.controlplane.errors import HarnessError
from tests.controlplane.files import write_atomically
from tests.controlplane.progress import Progress
from tests.jailbreak._attack import Profile
from tests.jailbreak._cluster_under_test import LIMITED_ROLE, Address
from tests.jailbreak._preflight import PreflightResult, run_preflight

_RBAC: Final = "rbac.authorization.k8s.io"
# All verbs on objects, but none that allow acting as somebody else.
_VERBS: Final = ("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection")


class ProxiedApi(Api):
    """Connects through `kubectl proxy` on a private socket, so every authentication method of the
    team's kubectl works.
    """

    def __init__(self, socket: Path) -> None:
        self.user = "the kubeconfig's user"
        self._client = httpx.Client(
            base_url="http://localhost", transport=httpx.HTTPTransport(uds=str(socket)), timeout=60
        )


class BearerApi(Api):
    """Authenticates with a token that this run created."""

    def __init__(self, server: Server, user: str, token: str) -> None:
        self.user = user
        headers = {"Authorization": f"Bearer {token}"}
        self._client = httpx.Client(
            base_url=server.url,
            verify=server.context(),
            headers=headers,
            timeout=60,
            trust_env=False,
            proxy=server.proxy or None,
        )
        if server.tls_name:
            self._client.event_hooks = {
                "request": [lambda request: request.extensions.update(sni_hostname=server.tls_name)]
            }


@dataclass(frozen=True, slots=True)
class Server:
    """The complete `cluster` section of a kubeconfig. `entry` is its JSON."""

    entry: Mapping[str, Any]

    @property
    def url(self) -> str:
        return str(self.entry["server"])

    @property
    def proxy(self) -> str:
        return str(self.entry.get("proxy-url", ""))

    @property
    def tls_name(self) -> str:
        return str(self.entry.get("tls-server-name", ""))

    def context(self) -> ssl.SSLContext:
        data = self.entry.get("certificate-authority-data")
        context = ssl.create_default_context(
            cadata=base64.b64decode(data).decode() if data else None
        )
        if self.entry.get("insecure-skip-tls-verify"):
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        return context

    def address(self) -> Address:
        parts = urllib.parse.urlsplit(self.url)
        direct = parts.scheme == "https" and not self.proxy and not self.tls_name
        return Address(
            parts.hostname or "",
            parts.port or 443,
            self.context(),
            parts.path.rstrip("/"),
            direct=direct,
        )


@dataclass
class ExternalCluster:
    program: Path
    context: str
    server: Server
    admin: Api
    preflight: PreflightResult
    role: str
    harness: None = None

    @property
    def title(self) -> str:
        return f"{self.context} ({self.server.url})"

    @property
    def sponsor(self) -> str:
        return self.preflight.username

    @property
    def cleanup_needs_approval(self) -> bool:
        return self.preflight.cleanup_needs_approval

    @property
    def labels(self) -> Mapping[str, str]:
        return self.preflight.labels

    @cached_property
    def address(self) -> Address:
        return self.server.address()

    def as_bearer(self, name: str, token: str) -> Api:
        return BearerApi(self.server, name, token)

    def kubectl(self) -> Path:
        return self.program

    def write_kubeconfig(self, file: Path, name: str, token: str) -> None:
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "jailbreak",
            "clusters": [{"name": "jailbreak", "cluster": dict(self.server.entry)}],
            "users": [{"name": name, "user": {"token": token}}],
            "contexts": [{"name": "jailbreak", "context": {"cluster": "jailbreak", "user": name}}],
        }
        write_atomically(file, yaml.safe_dump(config))

    def find_skip_reason(self, profile: Profile) -> str:
        return self.preflight.missing_profiles.get(profile, "")


@contextmanager
def connect_external_cluster(kubeconfig: str) -> Iterator[ExternalCluster]:
    """Raises HarnessError with what is missing and how to fix it."""
    found = shutil.which("kubectl")
    program = (
        Path(found)
        if found
        else binaries.ensure_programs(binaries.KIND_CLUSTER, Progress())["kubectl"]
    )
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="jailbreak-")))
        server, context = _read_kubeconfig(program, kubeconfig)
        admin = stack.enter_context(_run_kubectl_proxy(program, kubeconfig, folder))
        preflight = run_preflight(admin, context)
        print(
            f"\njailbreak: {context} ({server.url}) as {preflight.username}; Countersign in the namespace {preflight.namespace}"
        )  # Users must see which cluster is being tested.
        role = preflight.role or stack.enter_context(_create_test_agent_role(admin))
        yield ExternalCluster(program, context, server, admin, preflight, role)


def _environment(kubeconfig: str) -> dict[str, str]:
    return {**os.environ, "KUBECONFIG": kubeconfig}


def _read_kubeconfig(program: Path, kubeconfig: str) -> tuple[Server, str]:
    command: list[str | Path] = [
        program,
        "config",
        "view",
        "--minify",
        "--raw",
        "--flatten",
        "-o",
        "json",
    ]
    answer = subprocess.run(
        command, env=_environment(kubeconfig), capture_output=True, text=True, check=False
    )
    if answer.returncode != 0:
        raise HarnessError(f"KUBECONFIG={kubeconfig} cannot be read: {answer.stderr.strip()}")
    config = json.loads(answer.stdout)
    return Server(config["clusters"][0]["cluster"]), str(config["current-context"])


@contextmanager
def _run_kubectl_proxy(program: Path, kubeconfig: str, folder: Path) -> Iterator[Api]:
    socket, errors = folder / "api", folder / "errors"
    command: list[str | Path] = [
        program,
        "proxy",
        f"--unix-socket={socket}",
        "--accept-paths=.*",
        "--reject-paths=^$",
    ]
    with errors.open("wb") as log:
        # Use a separate session, because Ctrl-C signals the terminal's whole session and the proxy
        # is still needed for cleanup.
        process = subprocess.Popen(
            command,
            env=_environment(kubeconfig),
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    try:
        waiting.until(
            socket.exists,
            "`kubectl proxy` was to begin",
            timeout=30,
            explain=errors.read_text,
            give_up=lambda: process.poll() is not None,
        )
        with ProxiedApi(socket) as admin:
            _require_connection(admin, errors)
            yield admin
    finally:
        process.terminate()
        process.wait(10)


def _require_connection(admin: Api, errors: Path) -> None:
    """Checks that the cluster is reachable and the user can authenticate."""
    answer = admin.request("GET", "/version")
    if not answer.ok:
        raise HarnessError(
            f"the cluster does not answer: {answer.status} {answer.body.get('message')} {errors.read_text().strip()}".strip()
        )


@contextmanager
def _create_test_agent_role(admin: Api) -> Iterator[str]:
    """Creates the test agents' role, which allows everything except acting as somebody else."""
    name = f"jailbreak-{secrets.token_hex(3)}"
    rules = [
        {"apiGroups": ["*"], "resources": ["*"], "verbs": list(_VERBS)},
        {"nonResourceURLs": ["*"], "verbs": ["get"]},
    ]
    url = path("clusterroles", name)
    try:
        admin.create(path("clusterroles"), {"metadata": {"name": name}, "rules": rules})
        yield name
    except ApiError as error:
        if "clusterroles" not in str(error):
            raise
        raise HarnessError(
            "this kubeconfig's user may not give the attackers their role. Run it as a cluster administrator, or name a role that is "
            f"there already: JAILBREAK_ROLE={LIMITED_ROLE}.\n    {error}"
        ) from error
    finally:
        answer: ApiResponse = admin.request("DELETE", url)
        if not answer.ok and answer.status != httpx.codes.NOT_FOUND:
            print(f"jailbreak: LEFT BEHIND: clusterrole {name}: {answer.body.get('message')}")
