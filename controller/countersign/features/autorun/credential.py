"""Fetches an agent's credential with the person's login, while the agent reads our output.

What a login prints may be a code or a link with which anybody becomes the person. So none of it is
passed on, not even in an error.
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
from typing import Final

from countersign.cli.agent_kubeconfig import check_mark
from countersign.cli.agent_setup import personal_agent
from countersign.cli.agent_token import account_in, identity_of, new_token
from countersign.cli.current_context import current_context
from countersign.cli.kubectl import Kubectl, KubectlError, without_defaults
from countersign.features.autorun.tool_detection import PERSON
from countersign.kube.document import Json, JsonObject, items, mapping, text
from countersign.kube.errors import CountersignError

PATIENCE = 15.0
"""Seconds. A login that takes longer is waiting for the person."""
_LOG_IN: Final = "Ask the person you work for to log in."
_SET_UP: Final = "Tell the person you work for."


class NoLoginError(CountersignError):
    """Its sentence is fit for an agent."""


@dataclass(frozen=True, slots=True)
class Wanted:
    agent: str
    server: str
    context: str
    """The person's, like `kubeconfigs`."""
    kubeconfigs: tuple[str, ...]
    each: bool = False
    """Whether the person's name is added to `agent`."""


class _Unseen(Kubectl):
    """kubectl with the person's files, whatever KUBECONFIG says here."""

    def __init__(self, files: Sequence[str], *flags: str) -> None:
        super().__init__(flags)
        self._files = files

    def kubeconfigs(self) -> Sequence[str]:
        return self._files

    def text(self, *arguments: str) -> str:
        try:
            command = self.command(*arguments)
        except KubectlError:
            raise NoLoginError(f"There is no kubectl in the PATH. {_SET_UP}") from None
        return self.output(command, {})

    def output(self, command: Sequence[str], variables: Mapping[str, str]) -> str:
        """In a session of its own, so that it has no terminal to ask at.

        Raises KubectlError, NoLoginError.
        """
        own = {"KUBECONFIG": os.pathsep.join(self._files), PERSON: "1", "BROWSER": "false"}
        with subprocess.Popen(  # noqa: S603  # kubectl, or the login program in the person's kubeconfig
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=without_defaults({**os.environ, **variables, **own}),
            start_new_session=True,
            encoding="utf-8",
            errors="replace",
        ) as process:
            try:
                printed, said = process.communicate(timeout=PATIENCE)
            except subprocess.TimeoutExpired:
                raise NoLoginError(
                    f"The credential plugin or the API server does not respond. {_LOG_IN}"
                ) from None
            finally:
                if process.returncode is None:
                    with suppress(ProcessLookupError):
                        # A waiting login would keep its port from the person's next one.
                        os.killpg(process.pid, signal.SIGKILL)
        if process.returncode:
            raise KubectlError("", said)
        return printed


def fetch(wanted: Wanted) -> tuple[str, Json]:
    """The agent's name, and the status of an ExecCredential. Raises NoLoginError."""
    try:
        return _fetch(wanted)
    except NoLoginError:
        raise
    except KubectlError as error:
        if "getting credentials" in error.answer:
            raise NoLoginError(_LOG_IN) from None
        if (
            "forbidden" in error.answer.lower()
            or "not found" in error.answer
            or "resource type" in error.answer
        ):
            raise NoLoginError(
                f"The API server did not issue a token for this agent. {_SET_UP}"
            ) from None
        if "connect" in error.answer:
            raise NoLoginError(
                "The cluster cannot be reached. Try again; if the error persists, tell the person you work for."
            ) from None
        raise NoLoginError(_LOG_IN) from None
    except CountersignError:
        raise NoLoginError(
            f"This agent is not registered in the cluster, or the credentials no longer match its AgentIdentity. {_SET_UP}"
        ) from None
    except (OSError, ValueError):
        raise NoLoginError(_LOG_IN) from None


def _fetch(wanted: Wanted) -> tuple[str, Json]:
    person = _Unseen(wanted.kubeconfigs, f"--context={_context(wanted)}")
    agent = wanted.agent
    if wanted.each:
        agent = personal_agent(
            agent, text(person.read("auth", "whoami"), "status", "userInfo", "username")
        )
    identity = identity_of(person, agent)
    if account := account_in(identity):
        token, ends = new_token(person, agent, account)
        return agent, {"token": token, "expirationTimestamp": ends}
    check_mark(person, identity)  # each time: the context may hold the person's usual login by now
    return agent, _marked(person)


def _context(wanted: Wanted) -> str:
    """A context of the server that will get the token: the named one, else the current one, else
    the first.
    """
    config = _Unseen(wanted.kubeconfigs).read("config", "view")
    places = {
        text(each, "name")
        for each in items(config, "clusters")
        if text(each, "cluster", "server").rstrip("/") == wanted.server.rstrip("/")
    }
    # They would start us again.
    ours = {
        text(each, "name")
        for each in items(config, "users")
        if is_agent_login(mapping(each, "user"))
    }
    names = [
        text(each, "name")
        for each in items(config, "contexts")
        if text(each, "context", "cluster") in places and text(each, "context", "user") not in ours
    ]
    if not names:
        raise NoLoginError(f"No context for this cluster was found. {_LOG_IN}")
    return next(
        name for name in (wanted.context, text(config, "current-context"), *names) if name in names
    )


def is_agent_login(user: JsonObject) -> bool:
    """Whether this entry of a kubeconfig starts us.

    A token or certificate beside the program would win.
    """
    return user.keys() == {"exec"} and "agent-login" in items(user, "exec", "args")


def impersonates(user: JsonObject) -> bool:
    return any(key == "as" or key.startswith("as-") for key in user)


def _marked(person: _Unseen) -> Json:
    """What the context itself would send.

    As in client-go, a token or certificate wins over a program.
    """
    own = current_context(person)
    user = mapping((items(own, "users") or [{}])[0], "user")
    status = {
        "token": Path(user["tokenFile"]).read_text().strip()
        if "tokenFile" in user
        else text(user, "token"),
        "clientCertificateData": b64decode(text(user, "client-certificate-data")).decode(),
        "clientKeyData": b64decode(text(user, "client-key-data")).decode(),
    }
    program = mapping(user, "exec")
    # Without `as`, the credential would be the person's.
    if impersonates(user) or not (program or any(status.values())):
        raise NoLoginError(
            f"Credentials that use `as` or `auth-provider` cannot be passed to an agent. {_SET_UP}"
        )
    if any(status.values()):
        return {key: value for key, value in status.items() if value}
    place = mapping(items(own, "clusters")[0], "cluster")
    config = {each["name"]: each["extension"] for each in items(place, "extensions")}.get(
        "client.authentication.k8s.io/exec"
    )
    spec = {
        "interactive": False,
        **({"cluster": {**place, "config": config}} if program.get("provideClusterInfo") else {}),
    }
    variables = {each["name"]: each["value"] for each in items(program, "env")}
    variables["KUBERNETES_EXEC_INFO"] = json.dumps(
        {"apiVersion": program["apiVersion"], "kind": "ExecCredential", "spec": spec}
    )
    return dict(
        mapping(
            json.loads(person.output([program["command"], *items(program, "args")], variables)),
            "status",
        )
    )
