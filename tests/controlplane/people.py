"""The predefined users of a test cluster (three humans and two agents), and helpers that create
more.
"""

import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx

from tests.controlplane import kubeconfig
from tests.controlplane.api import OURS, Api, ApiError, path
from tests.controlplane.errors import HarnessError
from tests.controlplane.kubeconfig import Credentials, Server
from tests.controlplane.objects import manifest
from tests.controlplane.paths import Layout
from tests.controlplane.pki import Authority
from tests.support.authenticator import SoftwareAuthenticator

APPROVE, REJECT = "approve@kube-countersign.dev", "reject@kube-countersign.dev"
TOKEN_SECONDS = 24 * 3600
REVIEWER_ROLE, AGENT_ROLE, ADMIN_ROLE = "countersign-reviewer", "countersign-agent", "cluster-admin"
AGENT_SECRETS_ROLE = "countersign-agent-secrets"
AGENTS = "agents"
ADMISSION_PATIENCE = 30.0
Key = Path | SoftwareAuthenticator


@dataclass(frozen=True, slots=True)
class Human:
    name: str
    username: str
    groups: tuple[str, ...]
    role: str
    teams: tuple[str, ...] = ()


HUMANS = (
    Human("alice", "alice@example.com", ("platform",), ADMIN_ROLE),
    Human("bob", "bob@example.com", ("sre",), REVIEWER_ROLE, ("sre",)),
    Human("carol", "carol@example.com", ("sre",), REVIEWER_ROLE, ("sre",)),
)
AGENT_ROLES = {"kiro": AGENT_ROLE, "rogue": ADMIN_ROLE}
SPONSORS = ("alice",)


# --- manifests --------------------------------------------------------------------------------


def reviewer(
    name: str, usernames: Sequence[str], keys: Mapping[str, Key], teams: Sequence[str] = ()
) -> dict[str, Any]:
    """Returns a Reviewer. `keys` maps each key's name to its private key file, with the `.pub` file
    beside it.
    """
    listed = [{"name": key, "publicKey": public_key(file)} for key, file in keys.items()]
    return manifest(
        "Reviewer",
        name,
        {"usernames": list(usernames), "keys": listed} | ({"teams": list(teams)} if teams else {}),
    )


def identity(
    name: str, subjects: Sequence[Mapping[str, Any]] = (), sponsors: Sequence[str] = SPONSORS
) -> dict[str, Any]:
    """Returns an AgentIdentity. Without subjects, it matches the ServiceAccount of the same name."""
    return manifest(
        "AgentIdentity",
        name,
        {"sponsors": list(sponsors), "subjects": list(subjects or [service_account(AGENTS, name)])},
    )


def service_account(namespace: str, name: str) -> dict[str, str]:
    """Returns a ServiceAccount subject, in the format that RBAC and AgentIdentities share."""
    return {"kind": "ServiceAccount", "namespace": namespace, "name": name}


def binding(role: str, subject: Mapping[str, str], name: str) -> dict[str, Any]:
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role}
    return manifest("ClusterRoleBinding", name, roleRef=reference, subjects=[subject])


# --- keys -------------------------------------------------------------------------------------


def _ssh_keygen(*arguments: str | Path) -> None:
    try:
        answer = subprocess.run(
            ["ssh-keygen", *arguments],
            capture_output=True,
            text=True,
            stdin=subprocess.DEVNULL,
            check=False,
        )
    except FileNotFoundError as error:
        raise HarnessError(
            "ssh-keygen is not in the PATH: install OpenSSH's client (openssh-client, openssh)"
        ) from error
    if answer.returncode != 0:
        raise HarnessError(
            f"ssh-keygen {' '.join(map(str, arguments))}: {answer.stderr.strip() or answer.stdout.strip()}"
        )


def new_key(file: Path, key_type: str = "ed25519", bits: int | None = None) -> Path:
    """Creates a key pair without a passphrase, unless the file exists."""
    if not file.exists():
        size = ["-b", str(bits)] if bits else []
        _ssh_keygen("-q", "-t", key_type, *size, "-N", "", "-C", file.name, "-f", file)
    return file


def public_key(key: Key) -> str:
    """Returns the type and data from the `.pub` file beside a private key, without the comment."""
    if isinstance(key, SoftwareAuthenticator):
        return key.public_key.strip()
    return " ".join(key.with_name(f"{key.name}.pub").read_text().split()[:2])


def sign(key: Path, text: str, namespace: str, folder: Path) -> str:
    """Signs the text with ssh-keygen, and returns an armored SSHSIG. The two temporary files go
    into `folder`.
    """
    statement = folder / "statement.txt"
    statement.write_bytes(text.encode())
    _ssh_keygen("-Y", "sign", "-n", namespace, "-f", key, statement)
    return statement.with_name(f"{statement.name}.sig").read_text()


# --- accounts ---------------------------------------------------------------------------------


def create_if_absent(api: Api, collection: str, manifest: dict[str, Any]) -> None:
    """Creates an object unless one with that name exists.

    Manual changes to an existing object are preserved.

    It retries while admission cannot decide, as with a webhook that has just started. A denial
    raises at once.
    """
    deadline = time.monotonic() + ADMISSION_PATIENCE
    # Admission runs before the API server checks that the name is taken, so creating an existing
    # object could require approval.
    if api.exists(f"{collection}/{manifest['metadata']['name']}"):
        return
    while True:
        answer = api.request("POST", collection, manifest)
        if answer.ok or answer.body.get("reason") == "AlreadyExists":
            return
        failure = ApiError(answer, f"POST {collection} ({manifest['metadata']['name']})")
        unable = (
            answer.status >= httpx.codes.INTERNAL_SERVER_ERROR
            or answer.status == httpx.codes.TOO_MANY_REQUESTS
        )
        if not unable or time.monotonic() > deadline:
            raise failure
        time.sleep(0.2)


def create_namespace(api: Api, name: str) -> None:
    # `add agent` sets the same label.
    labels = {f"{OURS}/accounts": "agents"} if name == AGENTS else {}
    create_if_absent(api, path("namespaces"), manifest("Namespace", name, labels=labels))


def bind(api: Api, role: str, subject: Mapping[str, str], name: str) -> None:
    create_if_absent(api, path("clusterrolebindings"), binding(role, subject, name))


def request_token(api: Api, namespace: str, name: str) -> str:
    """Returns a TokenRequest token that is valid for 24 hours."""
    url = path("serviceaccounts", name, namespace=namespace, subresource="token")
    body = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {"expirationSeconds": TOKEN_SECONDS},
    }
    return str(api.create(url, body)["status"]["token"])


@dataclass(frozen=True, slots=True)
class AccountFactory:
    """Creates accounts in one cluster. It holds the admin's API client, the server's address for
    clients, and the CA that signs humans' certificates.
    """

    layout: Layout
    api: Api
    server: Server
    authority: Authority

    def human(self, name: str, username: str, groups: Sequence[str], role: str | None) -> None:
        file = self.layout.user(name)
        if not file.exists():
            kubeconfig.save(
                file, Credentials(self.server, name, pair=self.authority.client(username, groups))
            )
        if role:
            subject = {"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": username}
            bind(self.api, role, subject, f"harness:{username}:{role}")

    def account(self, name: str, namespace: str, role: str | None) -> None:
        """Creates a ServiceAccount, and a kubeconfig with a new token for it."""
        create_if_absent(
            self.api, path("serviceaccounts", namespace=namespace), manifest("ServiceAccount", name)
        )
        # Grant this cluster-wide, as a careless team would. The suites' agents install with Helm,
        # and try to read Secrets.
        for each in (role, AGENT_SECRETS_ROLE) if role == AGENT_ROLE else filter(None, [role]):
            bind(
                self.api,
                each,
                service_account(namespace, name),
                f"harness:{namespace}:{name}:{each}",
            )
        kubeconfig.save(
            self.layout.user(name),
            Credentials(self.server, name, token=request_token(self.api, namespace, name)),
        )

    def create_predefined_accounts(self) -> None:
        """Creates credentials and RBAC for all users in the tables above. The chart's roles need
        not exist yet.
        """
        create_namespace(self.api, AGENTS)
        for human in HUMANS:
            new_key(self.layout.ssh / human.name)
            if human.role == ADMIN_ROLE:
                self.human(human.name, human.username, human.groups, None)
                group = {
                    "apiGroup": "rbac.authorization.k8s.io",
                    "kind": "Group",
                    "name": human.groups[0],
                }
                bind(self.api, ADMIN_ROLE, group, f"harness:{human.groups[0]}:{ADMIN_ROLE}")
            else:
                self.human(human.name, human.username, human.groups, human.role)
        for agent, role in AGENT_ROLES.items():
            self.account(agent, AGENTS, role)

    def register(self) -> None:
        """Creates the Reviewers and AgentIdentities. This needs our CRDs and, the first time, an
        open registration.
        """
        for human in HUMANS:
            keys = {"main": self.layout.ssh / human.name}
            create_if_absent(
                self.api,
                path("reviewers"),
                reviewer(human.name, [human.username], keys, human.teams),
            )
        for agent in AGENT_ROLES:
            create_if_absent(self.api, path("agentidentities"), identity(agent))
