"""Short-lived tokens of an agent's ServiceAccount, and the remedy for people who may not get
one.
"""

import json
import os
import shutil
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from shlex import quote
from typing import Final

from countersign.api.names import GROUP
from countersign.api.views import read_agent
from countersign.cli.agent_setup import AGENTS_NAMESPACE
from countersign.cli.kubectl import Cluster, KubectlError, username_of
from countersign.cli.program_name import program
from countersign.kube.document import Json, JsonObject, text
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time

LIFETIME: Final = "1h"
"""The lifetime that we request for a token. Some API servers give less, down to ten minutes."""
_SOONEST, LATEST = 60.0, 20 * 60.0
"""The shortest and the longest time until a token is renewed, in seconds.

They limit the effect of a wrong clock on this machine.
"""

EXEC_API: Final = "client.authentication.k8s.io/v1"


@dataclass(frozen=True, slots=True)
class Account:
    namespace: str
    name: str

    @property
    def username(self) -> str:
        return f"system:serviceaccount:{self.namespace}:{self.name}"


def identity_of(cluster: Cluster, agent: str, making: str = "") -> JsonObject:
    """The AgentIdentity of this name.

    Raises CountersignError with the remedy. `making`: the command that creates it, if not `run`.
    """
    try:
        found: JsonObject = cluster.read("get", f"agentidentities.{GROUP}", agent)
    except KubectlError as error:
        if error.not_found:
            raise CountersignError(
                f"There is no agent {agent!a}. List the agents with: kubectl get agentidentities.{GROUP}\n"
                f"To create it, run: {program()} {making or f'run --new {agent} -- COMMAND'}"
            ) from None
        if error.not_permitted:
            raise not_yours(cluster, agent, error) from None
        raise
    return found


def account_in(identity: JsonObject) -> Account | None:
    """The account under which the agent runs: the first that its identity names.

    None if it names no single ServiceAccount.
    """
    for subject in read_agent(identity).service_accounts:
        if subject.name != "*":
            return Account(subject.namespace, subject.name)
    return None


def new_token(
    cluster: Cluster, agent: str, account: Account, duration: str = LIFETIME
) -> tuple[str, str]:
    """A token and the time when it ends (RFC 3339). Raises KubectlError."""
    try:
        made = cluster.read(
            "create",
            "token",
            account.name,
            f"--namespace={account.namespace}",
            f"--duration={duration}",
        )
    except KubectlError as error:
        if not error.not_permitted:
            raise
        if account == Account(AGENTS_NAMESPACE, agent):
            raise not_yours(cluster, agent, error) from None
        raise KubectlError(
            f"You do not have permission to request a token for the agent's ServiceAccount {account.namespace}/{account.name}. Ask a cluster administrator to run:\n"
            f"  kubectl create role run-{account.name} --namespace={account.namespace} --verb=create --resource=serviceaccounts/token "
            f"--resource-name={account.name}\n"
            f"  kubectl create rolebinding run-{account.name} --namespace={account.namespace} --role=run-{account.name} --user={_username(cluster)}",
            error.answer,
        ) from None
    return text(made, "status", "token"), text(made, "status", "expirationTimestamp")


def not_yours(cluster: Cluster, agent: str, error: KubectlError) -> KubectlError:
    """The error if RBAC refuses this person what a sponsor may do."""
    username = _username(cluster)
    if username.startswith("system:serviceaccount:"):
        return KubectlError(
            "Only people may start agents. If you are an AI agent, ask the person you work for.",
            error.answer,
        )
    return KubectlError(
        f"You do not have permission to start agent {agent!a}. Ask a cluster administrator to run the command below. It makes you the agent's sponsor, "
        f"so you can no longer approve its requests:\n  {program()} add agent {agent} --sponsor {username}",
        error.answer,
    )


def _username(cluster: Cluster) -> str:
    """The person's username, quoted for a shell."""
    try:
        return quote(username_of(cluster))
    except KubectlError:
        return "YOU"


class Token:
    """An agent's token for one cluster, in a file.

    Clients read it by an exec plugin that prints the file. All of them know such plugins, since
    clouds need them, and ask again once a token has ended. `tokenFile` would be simpler, but
    JavaScript's client, and so many an MCP server, does not read it.
    """

    def __init__(self, cluster: Cluster, agent: str, account: Account, file: Path) -> None:
        """Raises KubectlError."""
        self._cluster = cluster
        self._agent = agent
        self._account = account
        self._file = file
        self.ends = ""
        """When the token ends (RFC 3339)."""
        self.renew()
        self._cluster = cluster.unattended()  # from now on, the agent has the keyboard

    def renew(self) -> None:
        """Raises KubectlError, and OSError if the file cannot be written."""
        token, self.ends = new_token(self._cluster, self._agent, self._account)
        status = {"token": token, "expirationTimestamp": self.ends}
        write_private(
            self._file, {"apiVersion": EXEC_API, "kind": "ExecCredential", "status": status}
        )

    def user(self) -> Json:
        """The user entry for a kubeconfig."""
        printing = ["cmd", "/c", "type"] if os.name == "nt" else [shutil.which("cat") or "cat"]
        plugin = {
            "apiVersion": EXEC_API,
            "command": printing[0],
            "args": [*printing[1:], str(self._file)],
            "interactiveMode": "Never",
            "provideClusterInfo": False,
        }
        return {"exec": plugin}


def renewal_in(ends: str, now: datetime) -> float:
    """Seconds until a token that ends then should be renewed: two renewals may fail."""
    return min(max((parse_time(ends) - now).total_seconds() / 3, _SOONEST), LATEST)


def write_private(path: Path, document: Json) -> None:
    """Replace the file in one step, since another program may read it at the same time.

    Only this user can read it.
    """
    whole = path.with_suffix(".new")
    with open(  # noqa: PTH123  # with its mode from the start
        os.open(whole, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="utf-8"
    ) as file:
        json.dump(document, file, indent=2)
    whole.replace(path)
