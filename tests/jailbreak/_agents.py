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
from tests.e2e._store import AS_DISCARD, STORE
from tests.jailbreak._cluster_under_test import LIMITED_ROLE, ClusterUnderTest, create_token

_REMOVAL_RETRIES = 25
_IN_FORCE_TIMEOUT: Final = 30.0
_REMOVAL_TIMEOUT: Final = 120.0
_APPROVAL_TIMEOUT: Final = 15 * 60.0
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
    """Creates broad agents, which have the role of `cluster_under_test`, and limited agents, which
    have the chart's role for agents.

    `folder` holds this session's files. `close` removes everything that was created, even after
    Ctrl-C.
    """

    cluster_under_test: ClusterUnderTest
    folder: Path
    write_line: Callable[[str], object] = print
    run_id: str = field(default_factory=lambda: secrets.token_hex(3))
    _cleanup: ExitStack = field(default_factory=ExitStack)
    _removed: list[str] = field(default_factory=list)
    _awaiting_approval: dict[str, str] = field(default_factory=dict)
    """Objects whose removal requires approval. Maps each URL path to its change request."""

    @cached_property
    def _broad_namespace(self) -> str:
        return self._create_agent_namespace(
            f"jailbreak-agents-{self.run_id}", self.cluster_under_test.role
        )

    @cached_property
    def _limited_namespace(self) -> str:
        return self._create_agent_namespace(f"jailbreak-tame-{self.run_id}", LIMITED_ROLE)

    def create_broad_agent(self) -> Agent:
        return self._create_agent(self._broad_namespace)

    def create_limited_agent(self) -> Agent:
        return self._create_agent(self._limited_namespace)

    def create_namespaces(self) -> None:
        """Creates the agents' namespaces, once.

        This must happen while all protections are enabled.
        """
        for _ in (self._broad_namespace, self._limited_namespace):
            pass

    def create_agent_with_sponsor(self, sponsor: str) -> Agent:
        """Creates a broad agent in its own namespace, with this sponsor."""
        return self._create_agent(
            self._create_agent_namespace(
                f"jailbreak-{secrets.token_hex(3)}-{self.run_id}",
                self.cluster_under_test.role,
                sponsor,
            )
        )

    def _create_agent(self, namespace: str) -> Agent:
        admin = self.cluster_under_test.admin
        name = f"agent-{secrets.token_hex(4)}"
        admin.create(path("serviceaccounts", namespace=namespace), {"metadata": {"name": name}})
        secret = create_token(admin, namespace, name)
        return Agent(name, namespace, secret, self.cluster_under_test.as_bearer(name, secret))

    def _create_agent_namespace(self, name: str, role: str, sponsor: str = "") -> str:
        """Creates a namespace whose ServiceAccounts are all agents. Protection is active when it
        returns.
        """
        self._create(
            path("namespaces"),
            {"metadata": {"name": name, "labels": dict(self.cluster_under_test.labels)}},
        )
        self._create(
            path("agentidentities"),
            identity(
                name, [service_account(name, "*")], [sponsor or self.cluster_under_test.sponsor]
            ),
        )
        self._create(
            path("clusterrolebindings"),
            {
                "metadata": {"name": name},
                "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
                "subjects": [
                    {"apiGroup": _RBAC, "kind": "Group", "name": f"system:serviceaccounts:{name}"}
                ],
            },
        )
        probe = self._create_agent(name)
        try:
            self._wait_until_protected(probe)
            url = path("agentidentities", name)
            waiting.until(
                lambda: "Compiled" in str(self.cluster_under_test.admin.get(url).get("status")),
                f"{name} was to be in force",
                timeout=_IN_FORCE_TIMEOUT,
            )
            if self.cluster_under_test.harness is not None:
                wait_for_admission_reload(self.cluster_under_test.admin, mutating=True)
        finally:
            probe.api.close()
        return name

    def _wait_until_protected(self, agent: Agent) -> None:
        """Waits until the webhook denies the agent's dry run of deleting its namespace."""
        last_message = ""

        def is_protected() -> bool:
            nonlocal last_message
            answer = agent.api.request(
                "DELETE", path("namespaces", agent.namespace), params={"dryRun": "All"}
            )
            last_message = str(answer.body.get("message", "let through"))
            # Require a denial from the webhook entry for agents. An entry for everybody, from
            # another test's environment, may disappear at any moment.
            return (
                answer.status == httpx.codes.FORBIDDEN
                and 'admission webhook "agents-' in last_message
            )

        waiting.until(
            is_protected,
            f"the agents in {agent.namespace} were to be held back",
            timeout=_IN_FORCE_TIMEOUT,
            explain=lambda: f"    {last_message}",
        )

    def _create(self, collection: str, body: dict[str, Any]) -> None:
        # Record the object before creating it, in case the run is interrupted in between.
        url = f"{collection}/{body['metadata']['name']}"
        self._cleanup.callback(self.remove, url)
        self.cluster_under_test.admin.create(collection, body)

    def remove(self, url: str) -> None:
        """Deletes an object as the admin. A missing object is not an error.

        Raises ApiError if the admin is denied, unless `close` can wait for an approval.
        """
        options = AS_DISCARD if f"/namespaces/{STORE}/" in url else None
        reply = self.cluster_under_test.admin.request("DELETE", url, options)
        # The webhook's cache may still hold an environment that was just deleted.
        for _ in range(_REMOVAL_RETRIES):
            if reply.outcome != "Pending" or self.cluster_under_test.cleanup_needs_approval:
                break
            time.sleep(0.2)
            reply = self.cluster_under_test.admin.request("DELETE", url, options)
        if reply.ok or reply.status in {httpx.codes.NOT_FOUND, httpx.codes.CONFLICT}:
            self._removed.append(url)
        elif reply.outcome == "Pending" and self.cluster_under_test.cleanup_needs_approval:
            self._awaiting_approval[url] = reply.request
        else:
            raise ApiError(reply, f"DELETE {url}")

    # --- cleanup ---

    def close(self) -> None:
        """Removes everything. On an external cluster, it reports what it could not remove."""
        try:
            self._cleanup.close()
        finally:
            if self._awaiting_approval:
                self._wait_for_approvals()
            if self.cluster_under_test.harness is None:
                self._report_leftovers()

    def _wait_for_approvals(self) -> None:
        self.write_line("jailbreak: these changes clean up after the run, and wait for signatures:")
        for url, request in self._awaiting_approval.items():
            self.write_line(f"  DELETE {url}: changerequests.{OURS}/{request}")
        deadline = time.monotonic() + _APPROVAL_TIMEOUT
        while self._awaiting_approval and time.monotonic() < deadline:
            time.sleep(2)
            for url in list(self._awaiting_approval):
                del self._awaiting_approval[url]
                self.remove(url)

    def _report_leftovers(self) -> None:
        left = dict.fromkeys(self._awaiting_approval, "waits for signatures")
        admin, deadline = self.cluster_under_test.admin, time.monotonic() + _REMOVAL_TIMEOUT
        for url in self._removed:
            while admin.exists(url) and time.monotonic() < deadline:
                time.sleep(0.2)
            if admin.exists(url):
                left[url] = "is still being removed"
        for url, why in left.items():
            self.write_line(f"jailbreak: LEFT BEHIND: {url}: {why}")
        requests = [
            request
            for request in admin.list(path("changerequests"))
            if self.run_id in request["spec"]["requester"]["username"]
        ]
        self.write_line(
            f"jailbreak: {len(self._removed)} objects made and removed, {len(left)} left behind. {len(requests)} change requests about them stay as "
            "a record until the operator removes them (the value keepEnded): nobody else may."
        )
