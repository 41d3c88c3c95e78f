"""Fetches an agent's credential using the user's own credentials.

The agent can read the output of this process, and the user's exec plugin may print a code or link
with which anybody could log in as the user. So none of the plugin's output is passed on, not even
in an error.
"""

import json
import os
import signal
import subprocess
from base64 import b64decode
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final, override

from countersign.cli.cluster.current_context import load_current_context
from countersign.cli.cluster.kubectl import Kubectl, KubectlError, disable_kuberc
from countersign.cli.cluster.status import NOT_CONFIGURED, UNKNOWN_KIND, UNREACHABLE
from countersign.cli.registering.agent_setup import derive_personal_agent_name
from countersign.cli.running.agent_kubeconfig import verify_credentials_match_agent
from countersign.cli.running.agent_token import (
    fetch_agent_identity,
    find_agent_service_account,
    request_agent_token,
)
from countersign.features.autorun.tool_detection import PERSON_VARIABLE
from countersign.kube.document import Json, JsonObject, get_list, get_mapping, get_string
from countersign.kube.errors import CountersignError

LOGIN_TIMEOUT = 15.0
"""In seconds. An exec plugin that takes longer is assumed to be waiting for the user."""
_LOG_IN_HINT: Final = "Ask the person you work for to log in."
_SETUP_HINT: Final = "Tell the person you work for."


class NoCredentialError(CountersignError):
    """No credential could be fetched. The message is safe to show to an agent."""


@dataclass(frozen=True, slots=True)
class CredentialRequest:
    agent: str
    server: str
    context: str
    """The user's own context, from the user's files in `kubeconfigs`."""
    kubeconfigs: tuple[str, ...]
    per_user: bool = False
    """Whether each user has their own agent, so that the user's name is appended to `agent`."""


class _SilentKubectl(Kubectl):
    """Runs kubectl with the user's kubeconfig files, regardless of KUBECONFIG.

    It never shows kubectl's output.
    """

    def __init__(self, files: Sequence[str], *flags: str) -> None:
        super().__init__(flags)
        self._files = files

    @override
    def list_kubeconfig_files(self) -> Sequence[str]:
        return self._files

    @override
    def run_text(self, *arguments: str) -> str:
        try:
            command = self.build_command_line(*arguments)
        except KubectlError:
            raise NoCredentialError(f"There is no kubectl in the PATH. {_SETUP_HINT}") from None
        return self.capture_output(command, {})

    def capture_output(self, command: Sequence[str], variables: Mapping[str, str]) -> str:
        """Run the command in a new session, so that it has no terminal to prompt on.

        Raises KubectlError or NoCredentialError.
        """
        own = {"KUBECONFIG": os.pathsep.join(self._files), PERSON_VARIABLE: "1", "BROWSER": "false"}
        with subprocess.Popen(  # noqa: S603  # kubectl, or the exec plugin from the user's kubeconfig
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=disable_kuberc({**os.environ, **variables, **own}),
            start_new_session=True,
            encoding="utf-8",
            errors="replace",
        ) as process:
            try:
                printed, stderr = process.communicate(timeout=LOGIN_TIMEOUT)
            except subprocess.TimeoutExpired:
                raise NoCredentialError(
                    f"The credential plugin or the API server does not respond. {_LOG_IN_HINT}"
                ) from None
            finally:
                if process.returncode is None:
                    with suppress(ProcessLookupError):
                        # Kill the whole process group: an exec credential plugin that keeps waiting
                        # would block its port for the user's next login.
                        os.killpg(process.pid, signal.SIGKILL)
        if process.returncode:
            raise KubectlError("", stderr)
        return printed


def fetch_agent_credential(request: CredentialRequest) -> tuple[str, Json]:
    """Return the agent's name and the status of an ExecCredential. Raises NoCredentialError."""
    try:
        return _fetch_agent_token_as_user(request)
    except NoCredentialError:
        raise
    except KubectlError as error:
        if error.is_forbidden or error.is_not_found or error.status.reason == UNKNOWN_KIND:
            raise NoCredentialError(
                f"The API server did not issue a token for this agent. {_SETUP_HINT} They can see why by starting the agent with `kubectl countersign run`."
            ) from None
        if error.status.reason in (UNREACHABLE, NOT_CONFIGURED):
            raise NoCredentialError(
                "The cluster cannot be reached. Try again; if the error persists, tell the person you work for."
            ) from None
        raise NoCredentialError(_LOG_IN_HINT) from None
    except CountersignError:
        raise NoCredentialError(
            f"This agent is not registered in the cluster, or the credentials no longer match its AgentIdentity. {_SETUP_HINT}"
        ) from None
    except OSError, ValueError:
        raise NoCredentialError(_LOG_IN_HINT) from None


def _fetch_agent_token_as_user(request: CredentialRequest) -> tuple[str, Json]:
    person = _SilentKubectl(request.kubeconfigs, f"--context={_choose_users_kube_context(request)}")
    agent = request.agent
    if request.per_user:
        agent = derive_personal_agent_name(
            agent, get_string(person.run_json("auth", "whoami"), "status", "userInfo", "username")
        )
    identity = fetch_agent_identity(person, agent)
    if account := find_agent_service_account(identity):
        token, ends = request_agent_token(person, agent, account)
        return agent, {"token": token, "expirationTimestamp": ends}
    # check every time, since the context may have been overwritten with the user's own credentials
    verify_credentials_match_agent(person, identity)
    return agent, _extract_kube_context_credential(person)


def _choose_users_kube_context(request: CredentialRequest) -> str:
    """Chooses one of the user's contexts for the server that the token is for.

    It prefers the requested context, then the current one, then the first. Raises NoCredentialError
    if there is none.
    """
    config = _SilentKubectl(request.kubeconfigs).run_json("config", "view")
    places = {
        get_string(each, "name")
        for each in get_list(config, "clusters")
        if get_string(each, "cluster", "server").rstrip("/") == request.server.rstrip("/")
    }
    # Skip kubeconfig users whose exec plugin is our own `agent-login` command, since they would
    # call it recursively.
    ours = {
        get_string(each, "name")
        for each in get_list(config, "users")
        if uses_agent_login_plugin(get_mapping(each, "user"))
    }
    names = [
        get_string(each, "name")
        for each in get_list(config, "contexts")
        if get_string(each, "context", "cluster") in places
        and get_string(each, "context", "user") not in ours
    ]
    if not names:
        raise NoCredentialError(f"No context for this cluster was found. {_LOG_IN_HINT}")
    return next(
        name
        for name in (request.context, get_string(config, "current-context"), *names)
        if name in names
    )


def uses_agent_login_plugin(user: JsonObject) -> bool:
    """Whether this kubeconfig user entry has nothing but the `agent-login` exec plugin.

    A token or certificate in the same entry would take precedence over the plugin.
    """
    return user.keys() == {"exec"} and "agent-login" in get_list(user, "exec", "args")


def uses_impersonation(user: JsonObject) -> bool:
    return any(key == "as" or key.startswith("as-") for key in user)


def _extract_kube_context_credential(user_kubectl: _SilentKubectl) -> Json:
    """Return the credential that the context itself would send.

    As in client-go, a token or certificate takes precedence over an exec plugin.
    """
    own = load_current_context(user_kubectl)
    user = get_mapping((get_list(own, "users") or [{}])[0], "user")
    status = {
        "token": Path(user["tokenFile"]).read_text().strip()
        if "tokenFile" in user
        else get_string(user, "token"),
        "clientCertificateData": b64decode(get_string(user, "client-certificate-data")).decode(),
        "clientKeyData": b64decode(get_string(user, "client-key-data")).decode(),
    }
    program = get_mapping(user, "exec")
    # An ExecCredential cannot express impersonation (`as`), and without the impersonation the agent
    # would get the user's own identity.
    if uses_impersonation(user) or not (program or any(status.values())):
        raise NoCredentialError(
            f"Credentials that use `as` or `auth-provider` cannot be passed to an agent. {_SETUP_HINT} They must change the user of their kubeconfig context to a token, a client certificate or an exec plugin, without `as`."
        )
    if any(status.values()):
        return {key: value for key, value in status.items() if value}
    place = get_mapping(get_list(own, "clusters")[0], "cluster")
    config = {each["name"]: each["extension"] for each in get_list(place, "extensions")}.get(
        "client.authentication.k8s.io/exec"
    )
    spec = {
        "interactive": False,
        **({"cluster": {**place, "config": config}} if program.get("provideClusterInfo") else {}),
    }
    variables = {each["name"]: each["value"] for each in get_list(program, "env")}
    variables["KUBERNETES_EXEC_INFO"] = json.dumps(
        {"apiVersion": program["apiVersion"], "kind": "ExecCredential", "spec": spec}
    )
    return dict(
        get_mapping(
            json.loads(
                user_kubectl.capture_output(
                    [program["command"], *get_list(program, "args")], variables
                )
            ),
            "status",
        )
    )
