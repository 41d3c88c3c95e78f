"""Requests short-lived tokens of an agent's ServiceAccount.

If the user may not request one, the error explains what to do.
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
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, fetch_username
from countersign.cli.console.program_name import get_program_name
from countersign.cli.registering.agent_setup import AGENTS_NAMESPACE
from countersign.kube.document import Json, JsonObject, get_string
from countersign.kube.errors import CountersignError
from countersign.kube.times import parse_time

TOKEN_DURATION: Final = "1h"  # noqa: S105  # a duration, not a secret
"""The lifetime that the CLI requests for a token.

Some API servers grant less, down to ten minutes.
"""
_SOONEST, LATEST = 60.0, 20 * 60.0
"""The shortest and the longest time until a token is renewed, in seconds.

They limit the effect of a wrong clock on this machine.
"""

EXEC_API: Final = "client.authentication.k8s.io/v1"


@dataclass(frozen=True, slots=True)
class AgentServiceAccount:
    namespace: str
    name: str

    @property
    def username(self) -> str:
        return f"system:serviceaccount:{self.namespace}:{self.name}"


def fetch_agent_identity(
    cluster: KubectlClient, agent: str, create_command: str = ""
) -> JsonObject:
    """Return the AgentIdentity with this name.

    Raises a CountersignError that says what to do. `create_command` is the command to suggest for
    creating it, instead of `run`.
    """
    try:
        found: JsonObject = cluster.run_json("get", f"agentidentities.{GROUP}", agent)
    except KubectlError as error:
        if error.is_not_found:
            raise CountersignError(
                f"There is no agent {agent!a}. List the agents with: kubectl get agentidentities.{GROUP}\n"
                f"To create it, run: {get_program_name()} {create_command or f'run --new {agent} -n NAMESPACE -- COMMAND'}"
            ) from None
        if error.is_rbac_denial:
            raise build_not_sponsor_error(cluster, agent, error) from None
        raise
    return found


def find_agent_service_account(identity: JsonObject) -> AgentServiceAccount | None:
    """Returns the ServiceAccount that the agent runs as.

    That is the first specific one that its AgentIdentity names. Returns None if it names none, or
    only `*`.
    """
    for subject in read_agent(identity).service_accounts:
        if subject.name != "*":
            return AgentServiceAccount(subject.namespace, subject.name)
    return None


def request_agent_token(
    cluster: KubectlClient, agent: str, account: AgentServiceAccount, duration: str = TOKEN_DURATION
) -> tuple[str, str]:
    """Return a new token and its expiry time (RFC 3339). Raises KubectlError."""
    try:
        made = cluster.run_json(
            "create",
            "token",
            account.name,
            f"--namespace={account.namespace}",
            f"--duration={duration}",
        )
    except KubectlError as error:
        if not error.is_rbac_denial:
            raise
        if account == AgentServiceAccount(AGENTS_NAMESPACE, agent):
            raise build_not_sponsor_error(cluster, agent, error) from None
        raise KubectlError(
            f"You do not have permission to request a token for the agent's ServiceAccount {account.namespace}/{account.name}. Ask a cluster administrator to run:\n"
            f"  kubectl create role run-{account.name} --namespace={account.namespace} --verb=create --resource=serviceaccounts/token "
            f"--resource-name={account.name}\n"
            f"  kubectl create rolebinding run-{account.name} --namespace={account.namespace} --role=run-{account.name} --user={_get_quoted_username(cluster)}",
            error.answer,
        ) from None
    return get_string(made, "status", "token"), get_string(made, "status", "expirationTimestamp")


def build_not_sponsor_error(
    cluster: KubectlClient, agent: str, error: KubectlError
) -> KubectlError:
    """Return the error for a user whom RBAC denies the permissions of this agent's sponsor."""
    username = _get_quoted_username(cluster)
    if username.startswith("system:serviceaccount:"):
        return KubectlError(
            "Only people may start agents. If you are an AI agent, ask the person you work for. If you are a person, check with `kubectl auth whoami` that this context has your own credentials.",
            error.answer,
        )
    return KubectlError(
        f"You do not have permission to start agent {agent!a}. Ask a cluster administrator to run the command below. It makes you the agent's sponsor, "
        f"so you can no longer approve its requests:\n  {get_program_name()} add agent {agent} --sponsor {username}",
        error.answer,
    )


def _get_quoted_username(cluster: KubectlClient) -> str:
    """The person's username, quoted for a shell."""
    try:
        return quote(fetch_username(cluster))
    except KubectlError:
        return "YOU"


class AgentTokenFile:
    """An agent's token for one cluster, stored in a file.

    Clients read it through an exec plugin that prints the file. All clients support exec plugins,
    since cloud providers need them, and call them again when a token expires. `tokenFile` would be
    simpler, but the JavaScript client, which many MCP servers use, ignores it.
    """

    def __init__(
        self, cluster: KubectlClient, agent: str, account: AgentServiceAccount, file: Path
    ) -> None:
        """Requests the first token. Raises KubectlError."""
        self._cluster = cluster
        self._agent = agent
        self._account = account
        self._file = file
        self.expires_at = ""
        """When the token expires (RFC 3339)."""
        self.renew_token()
        # from now on the agent process reads stdin, so kubectl must not prompt
        self._cluster = cluster.without_stdin()

    def renew_token(self) -> None:
        """Requests a new token, and writes it to the agent's credential file.

        Raises KubectlError, and OSError if the file cannot be written.
        """
        token, self.expires_at = request_agent_token(self._cluster, self._agent, self._account)
        status = {"token": token, "expirationTimestamp": self.expires_at}
        write_private_json(
            self._file, {"apiVersion": EXEC_API, "kind": "ExecCredential", "status": status}
        )

    def build_user_entry(self) -> Json:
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


def compute_renewal_delay(expires_at: str, now: datetime) -> float:
    """Returns the seconds until a token should be renewed.

    The delay leaves enough time for two renewals to fail.
    """
    return min(max((parse_time(expires_at) - now).total_seconds() / 3, _SOONEST), LATEST)


def write_private_json(path: Path, document: Json) -> None:
    """Replace the file atomically, since another program may read it at the same time.

    Only the current user can read it.
    """
    whole = path.with_suffix(".new")
    with open(  # noqa: PTH123  # os.open sets the file mode at creation
        os.open(whole, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="utf-8"
    ) as file:
        json.dump(document, file, indent=2)
    whole.replace(path)
