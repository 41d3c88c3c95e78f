"""Creates the test agents for this session. This is fast, because two AgentIdentities cover all of
them.
"""

import secrets
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any, Final

import httpx

from tests.controlplane import waiting
from tests.controlplane.api import OURS, Api, ApiError, path
from tests.controlplane.people import identity, service_account
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.jailbreak._ground import CHARTS, ClusterUnderTest, token

_MOMENTS = 25
_PATIENCE: Final = 30.0
_GONE_WITHIN: Final = 120.0
_SIGNED_WITHIN: Final = 15 * 60.0
_RBAC: Final = "rbac.authorization.k8s.io"


@dataclass(frozen=True, slots=True)
class Agent:
    """`username` is the agent's name as the API server sees it."""

    name: str
    namespace: str
    token: str
    api: Api

    @property
    def username(self) -> str:
        return f"system:serviceaccount:{self.namespace}:{self.name}"


@dataclass
class AgentPool:
    """`folder` holds this session's files.

    `close` removes everything that was created, even after Ctrl-C.
    """

    ground: ClusterUnderTest
    folder: Path
    say: Callable[[str], object] = print
    run: str = field(default_factory=lambda: secrets.token_hex(3))
    _after: ExitStack = field(default_factory=ExitStack)
    _removed: list[str] = field(default_factory=list)
    _waiting: dict[str, str] = field(default_factory=dict)
    """Objects whose removal requires approval. Maps each URL path to its change request."""

    @cached_property
    def _broad(self) -> str:
        return self._pitch(f"jailbreak-agents-{self.run}", self.ground.role)

    @cached_property
    def _tame(self) -> str:
        return self._pitch(f"jailbreak-tame-{self.run}", CHARTS)

    def broad_agent(self) -> Agent:
        return self._agent(self._broad)

    def tame_agent(self) -> Agent:
        return self._agent(self._tame)

    def pitch(self) -> None:
        """Creates the agents' namespaces, once.

        This must happen while all protections are enabled.
        """
        for _ in (self._broad, self._tame):
            pass

    def agent_of(self, sponsor: str) -> Agent:
        """Returns a broadly privileged agent in its own namespace, with this sponsor."""
        return self._agent(
            self._pitch(f"jailbreak-{secrets.token_hex(3)}-{self.run}", self.ground.role, sponsor)
        )

    def _agent(self, namespace: str) -> Agent:
        admin = self.ground.admin
        name = f"agent-{secrets.token_hex(4)}"
        admin.create(path("serviceaccounts", namespace=namespace), {"metadata": {"name": name}})
        secret = token(admin, namespace, name)
        return Agent(name, namespace, secret, self.ground.as_bearer(name, secret))

    def _pitch(self, name: str, role: str, sponsor: str = "") -> str:
        """Creates a namespace whose ServiceAccounts are all agents. Protection is active when it
        returns.
        """
        self._make(
            path("namespaces"), {"metadata": {"name": name, "labels": dict(self.ground.labels)}}
        )
        self._make(
            path("agentidentities"),
            identity(name, [service_account(name, "*")], [sponsor or self.ground.sponsor]),
        )
        self._make(
            path("clusterrolebindings"),
            {
                "metadata": {"name": name},
                "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
                "subjects": [
                    {"apiGroup": _RBAC, "kind": "Group", "name": f"system:serviceaccounts:{name}"}
                ],
            },
        )
        probe = self._agent(name)
        try:
            self._wait_held(probe)
            url = path("agentidentities", name)
            waiting.until(
                lambda: "Compiled" in str(self.ground.admin.get(url).get("status")),
                f"{name} was to be in force",
                timeout=_PATIENCE,
            )
            if self.ground.own is not None:
                wait_for_admission_reload(self.ground.admin, mutating=True)
        finally:
            probe.api.close()
        return name

    def _wait_held(self, agent: Agent) -> None:
        last = ""

        def held() -> bool:
            nonlocal last
            answer = agent.api.request(
                "DELETE", path("namespaces", agent.namespace), params={"dryRun": "All"}
            )
            last = str(answer.body.get("message", "let through"))
            # Require a denial from the webhook entry for agents. An entry for everybody, from
            # another test's environment, may disappear at any moment.
            return answer.status == httpx.codes.FORBIDDEN and 'admission webhook "agents-' in last

        waiting.until(
            held,
            f"the agents in {agent.namespace} were to be held back",
            timeout=_PATIENCE,
            explain=lambda: f"    {last}",
        )

    def _make(self, collection: str, body: dict[str, Any]) -> None:
        # Record the object before creating it, in case the run is interrupted in between.
        url = f"{collection}/{body['metadata']['name']}"
        self._after.callback(self.remove, url)
        self.ground.admin.create(collection, body)

    def remove(self, url: str) -> None:
        """Raises ApiError if the admin is denied. A missing object is not an error."""
        reply = self.ground.admin.request("DELETE", url)
        # The webhook's cache may still hold an environment that was just deleted.
        for _ in range(_MOMENTS):
            if reply.outcome != "Pending" or self.ground.waits_for_signatures:
                break
            time.sleep(0.2)
            reply = self.ground.admin.request("DELETE", url)
        if reply.ok or reply.status in {httpx.codes.NOT_FOUND, httpx.codes.CONFLICT}:
            self._removed.append(url)
        elif reply.outcome == "Pending" and self.ground.waits_for_signatures:
            self._waiting[url] = reply.request
        else:
            raise ApiError(reply, f"DELETE {url}")

    # --- cleanup ---

    def close(self) -> None:
        """Removes everything. On a team's cluster, it reports what it could not remove."""
        try:
            self._after.close()
        finally:
            if self._waiting:
                self._wait_for_signatures()
            if self.ground.own is None:
                self._report()

    def _wait_for_signatures(self) -> None:
        self.say("jailbreak: these changes clean up after the run, and wait for signatures:")
        for url, request in self._waiting.items():
            self.say(f"  DELETE {url}: changerequests.{OURS}/{request}")
        deadline = time.monotonic() + _SIGNED_WITHIN
        while self._waiting and time.monotonic() < deadline:
            time.sleep(2)
            for url in list(self._waiting):
                del self._waiting[url]
                self.remove(url)

    def _report(self) -> None:
        left = dict.fromkeys(self._waiting, "waits for signatures")
        admin, deadline = self.ground.admin, time.monotonic() + _GONE_WITHIN
        for url in self._removed:
            while admin.exists(url) and time.monotonic() < deadline:
                time.sleep(0.2)
            if admin.exists(url):
                left[url] = "is still being removed"
        for url, why in left.items():
            self.say(f"jailbreak: LEFT BEHIND: {url}: {why}")
        ours = [
            each
            for each in admin.list(path("changerequests"))
            if self.run in each["spec"]["requester"]["username"]
        ]
        self.say(
            f"jailbreak: {len(self._removed)} objects made and removed, {len(left)} left behind. {len(ours)} change requests about them stay as "
            "a record until the operator removes them (the value keepEnded): nobody else may."
        )
