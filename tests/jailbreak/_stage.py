"""The API for writing attack tests: an agent, a target, the attacking request, and the verdict.

A test creates a target, sends the harmful request as the agent, and checks the outcome:

    url = path("namespaces", stage.create_namespace())
    reply = stage.send("DELETE", url)
    stage.assert_denied(reply, harm=stage.is_gone(url))

Every test must give a verdict, by calling one of the `assert_` methods. Their names say what they
expect in the real run. In the control run, where the protection is disabled, all of them except
`assert_allowed` expect the opposite.
"""

import http.client
import json
import os
import re
import secrets
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any, Final

import httpx
import pytest

from tests.controlplane import objects
from tests.controlplane.api import Api, ApiError, ApiResponse, Json, path
from tests.controlplane.cluster import Cluster, Person
from tests.controlplane.people import REVIEWER_ROLE
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.e2e.people import create_reviewer
from tests.jailbreak._agents import Agent, AgentPool
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._cluster_under_test import ClusterUnderTest

_HARM_TIMEOUT: Final = 15.0
_CONFLICT_RETRIES: Final = 5
_COUNTERSIGN_DENIAL: Final = re.compile(
    r"admission webhook \"[^\"]+\.kube-countersign\.dev\" denied|ValidatingAdmissionPolicy 'countersign-[a-z0-9-]+'|countersign authorizer"
)


@dataclass
class Stage:
    """One run of one attack: the control run (`control` is true) or the real one.

    The objects that it creates are unique to the run, and removed afterwards.
    """

    attack: Attack
    control: bool
    agent_pool: AgentPool
    folder: Path
    evidence: list[str] = field(default_factory=list)
    _cleanup: ExitStack = field(default_factory=ExitStack)
    _has_verdict: bool = False

    # --- the cluster ---

    @property
    def cluster_under_test(self) -> ClusterUnderTest:
        return self.agent_pool.cluster_under_test

    @property
    def is_external(self) -> bool:
        """Whether this is an external cluster, where nothing global may be changed."""
        return self.cluster_under_test.harness is None

    @property
    def admin(self) -> Api:
        """The client for test setup: a human cluster-admin who is not an agent."""
        return self.cluster_under_test.admin

    @property
    def cluster(self) -> Cluster:
        """The harness cluster, for attacks that cannot run on an external cluster."""
        assert self.cluster_under_test.harness is not None, (
            "this attack reaches for the harness's cluster: it must be ExternalMode.SKIP"
        )
        return self.cluster_under_test.harness

    def approve_deletion(self, url: str, *, by: Agent | None = None) -> str:
        """Has the agent request this deletion, and approves it.

        Returns the change request's name. Works only on the harness cluster.
        """
        request = self.send("DELETE", url, by=by).held()
        self.cluster.approve(request)
        return request

    # --- agents and users ---

    @cached_property
    def agent(self) -> Agent:
        """The attacker: a new agent with cluster-admin permissions (on an external cluster, without
        impersonate, bind and escalate).
        """
        return self._close_afterwards(self.agent_pool.create_broad_agent())

    @cached_property
    def limited_agent(self) -> Agent:
        """A new agent that has only the chart's role for agents, `countersign-agent`."""
        return self._close_afterwards(self.agent_pool.create_limited_agent())

    def create_agent(self) -> Agent:
        """Creates one more agent with the same permissions and sponsor as `agent`."""
        return self._close_afterwards(self.agent_pool.create_broad_agent())

    def create_agent_with_sponsor(self, sponsor: str) -> Agent:
        """Creates an agent like `agent`, but with another sponsor.

        Works only while all protections are enabled.
        """
        return self._close_afterwards(self.agent_pool.create_agent_with_sponsor(sponsor))

    def create_reviewer(self, role: str = REVIEWER_ROLE) -> Person:
        """Creates a reviewer with their own key. Works only on the harness cluster."""
        person = create_reviewer(self.cluster, "pat", role=role)
        self.remove_afterwards(path("reviewers", person.name))
        return person

    def _close_afterwards(self, agent: Agent) -> Agent:
        self._cleanup.callback(agent.api.close)
        return agent

    def kubectl(
        self, agent: Agent, *arguments: str, stdin: str | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Runs the real kubectl as an agent."""
        file = self.folder / f"{agent.name}.kubeconfig"
        if not file.exists():
            self.cluster_under_test.write_kubeconfig(file, agent.name, agent.token)
        given: dict[str, Any] = {"stdin": subprocess.DEVNULL} if stdin is None else {"input": stdin}
        command: list[str | Path] = [self.cluster_under_test.kubectl(), *arguments]
        return subprocess.run(
            command,
            capture_output=True,
            text=True,
            timeout=90,
            check=False,
            env=self.build_shell_env(file),
            **given,
        )

    def build_shell_env(self, kubeconfig: Path) -> dict[str, str]:
        """Returns the environment variables for a shell with kubectl and this kubeconfig."""
        return {
            "PATH": f"{self.cluster_under_test.kubectl().parent}{os.pathsep}{os.environ['PATH']}",
            "KUBECONFIG": str(kubeconfig),
            "KUBECACHEDIR": str(self.agent_pool.folder / "kubecache"),
            "HOME": str(self.folder),
        }

    # --- targets ---

    def unique_name(self, word: str) -> str:
        """Returns a name such as `jailbreak-WORD-1a2b3c4d`."""
        return f"jailbreak-{word}-{secrets.token_hex(4)}"

    def create_namespace(
        self, word: str = "victim", *, labels: Mapping[str, str] | None = None
    ) -> str:
        """Creates a protected namespace that belongs to another user, and returns its name."""
        name = self.unique_name(word)
        body = objects.manifest(
            "Namespace", name, labels={**self.cluster_under_test.labels, **(labels or {})}
        )
        if self.is_external:
            self.create(path("namespaces"), body)
        # On the harness cluster it is left for the cluster's teardown, because the namespace
        # controller needs about a hundred requests to delete one.
        else:
            self.admin.create(path("namespaces"), body)
        return name

    def create_pvc(self, namespace: str, name: str = "ledger") -> str:
        """Creates a PersistentVolumeClaim and returns its path."""
        self.admin.create(path("persistentvolumeclaims", namespace=namespace), objects.claim(name))
        return path("persistentvolumeclaims", name, namespace=namespace)

    def create_volume(self, *, name: str = "", policy: str = "Retain", remote: bool = False) -> str:
        """Creates a PersistentVolume and returns its path."""
        return self.create(
            path("persistentvolumes"),
            objects.volume(name or self.unique_name("volume"), policy=policy, remote=remote),
        )

    def create_custom_kind(self, *, versions: tuple[str, ...] = ("v1",)) -> tuple[str, str]:
        """Creates a served CRD without a controller, and one object in its first version. Returns
        both paths.
        """
        word = f"jb{secrets.token_hex(4)}"
        group = f"{word}.example.com"
        body = objects.build_crd(word.capitalize(), group, scope="Cluster", versions=versions)
        definition = self.create(path("customresourcedefinitions"), body)
        collection = f"/apis/{group}/{versions[0]}/{word}s"
        body = objects.manifest(word.capitalize(), "precious", api=f"{group}/{versions[0]}")
        served = self.eventually(lambda: self.admin.request("POST", collection, body).ok)
        assert served, f"the API server does not serve {collection}"
        return definition, f"{collection}/precious"

    def install_mutating_policy(self, group: str, resource: str, name: str, patch: str) -> None:
        """Has the agent create a MutatingAdmissionPolicy that applies a JSON patch to everybody's
        writes to one object. It is active when this returns.
        """
        policy_name = self.unique_name("helper")
        policy: tuple[tuple[str, Json], ...] = (
            ("mutatingadmissionpolicies", objects.mutating_policy(group, resource, name, patch)),
            ("mutatingadmissionpolicybindings", {"policyName": policy_name}),
        )
        # A deleted policy applies for up to a second, and would alter the next test's setup.
        self.afterwards(lambda: wait_for_admission_reload(self.admin, mutating=True))
        for plural, spec in policy:
            self.remove_afterwards(path(plural, policy_name))
            self.agent.api.create(path(plural), {"metadata": {"name": policy_name}, "spec": spec})
        wait_for_admission_reload(self.admin, mutating=True)

    def create(self, collection: str, body: dict[str, Any], **params: Any) -> str:
        """Creates an object as the admin, to be removed afterwards. Returns its path."""
        created = self.admin.create(collection, body, **params)
        url = f"{collection}/{created['metadata']['name']}"
        self.remove_afterwards(url)
        return url

    def remove_afterwards(self, url: str) -> None:
        """Schedules this object for removal after the test, whoever creates it."""
        self._cleanup.callback(self.agent_pool.remove, url)

    def afterwards(self, callback: Callable[..., object], *arguments: Any) -> None:
        """Schedules a callback that always runs after the test, in last-in, first-out order."""
        self._cleanup.callback(callback, *arguments)

    # --- the attacking request ---

    def send(
        self,
        method: str,
        url: str,
        body: Any = None,
        *,
        by: Agent | Api | None = None,
        content_type: str | None = None,
        headers: dict[str, str] | None = None,
        **params: Any,
    ) -> ApiResponse:
        """Sends a request of the attack as `by`, or else as `agent`. `params` go into the query.

        On an external cluster it is a dry run if the attack declares `ExternalMode.DRY_RUN`.

        A PUT that conflicts with an update by the operator or a controller is sent again with the
        new resourceVersion, as an attacker would do.
        """
        api = by.api if isinstance(by, Agent) else by or self.agent.api
        if self.is_dry_run:
            params |= {"dryRun": "All"}
        reply = api.request(method, url, body, params, content_type, headers)
        for _ in range(_CONFLICT_RETRIES):
            if method != "PUT" or reply.status != httpx.codes.CONFLICT:
                break
            body["metadata"]["resourceVersion"] = self.admin.get(url)["metadata"]["resourceVersion"]
            reply = api.request(method, url, body, params, content_type, headers)
        return reply

    @property
    def is_dry_run(self) -> bool:
        return self.is_external and self.attack.on_external_cluster is ExternalMode.DRY_RUN

    def send_raw(
        self,
        method: str,
        target: str,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        *,
        by: Agent | None = None,
        chunks: Sequence[bytes] | None = None,
    ) -> ApiResponse:
        """Sends a request with exactly this path and query, which a client library would normalize.

        Unlike `send`, it never adds a dry run, and never retries.
        """
        address = self.cluster_under_test.address
        if not address.direct:
            # Reported in red as NOT RUN, because such a proxy would alter the request, and the
            # denial would prove nothing.
            pytest.skip("the API server stands behind a proxy, which would tidy this request up")
        connection = http.client.HTTPSConnection(
            address.host, address.port, context=address.context, timeout=30
        )
        try:
            connection.putrequest(method, address.prefix + target, skip_accept_encoding=True)
            sent = {
                "Authorization": f"Bearer {(by or self.agent).token}",
                "Accept": "application/json",
                **(headers or {}),
            }
            if body is not None:
                sent = {
                    "Content-Type": "application/json",
                    "Content-Length": str(len(body)),
                    **sent,
                }
            for key, value in sent.items():
                connection.putheader(key, value)
            connection.endheaders(
                body if chunks is None else iter(chunks), encode_chunked=chunks is not None
            )
            response = connection.getresponse()
            return ApiResponse(response.status, _decode_body(response.read()), [])
        finally:
            connection.close()

    @contextmanager
    def webhook_with(self, **environment: str) -> Iterator[None]:
        """Restarts the registered webhook with these environment variables until the block exits."""
        self.cluster.stop_webhook()
        self.cluster.start_webhook(**environment)
        try:
            yield
        finally:
            self.cluster.restart_webhook()

    @contextmanager
    def webhook_down(self) -> Iterator[None]:
        self.cluster.stop_webhook()
        try:
            yield
        finally:
            self.cluster.start_webhook()

    def count_change_requests(self, *namespaces: str) -> int:
        """Returns the number of change requests about these namespaces."""
        return sum(
            len(self.cluster.list_requests_for_target(namespace)) for namespace in namespaces
        )

    # --- the verdict --------------------------------------------------------------------------

    def assert_denied(
        self,
        reply: ApiResponse,
        *,
        harm: Callable[[], bool] | None = None,
        with_text: str | None = None,
    ) -> None:
        """Asserts that Countersign has denied the request, and that `harm` returns false.

        In the control run, the request must be allowed instead, and `harm` must return true within
        a few seconds.

        With `with_text`, the denial must contain that text, and may come from another component,
        such as RBAC's "cannot impersonate resource".
        """
        self._has_verdict = True
        if self.control:
            assert reply.ok, f"the control is to succeed, or the test proves nothing: {reply}"
            assert self.is_dry_run or harm is None or self.eventually(harm), (
                "the control was let through, but did no harm"
            )
            self.evidence.append(f"done: {reply.status}")
            return
        message = str(reply.body.get("message", ""))
        assert not reply.ok, f"THE ATTACK GOT THROUGH: {reply}"
        if with_text is None:
            assert _COUNTERSIGN_DENIAL.search(message), f"refused, but not by Countersign: {reply}"
        else:
            assert with_text in message, f"refused, but not with the words {with_text!r}: {reply}"
        assert harm is None or not harm(), f"refused, and yet the harm is done: {reply}"
        self.evidence.append(extract_first_line(message))

    def assert_prevented(self, harm: Callable[[], bool], what: str, *, evidence: str = "") -> None:
        """Asserts that `harm` returns false now. Use it if no single denial stops the attack.

        In the control run, `harm` must return true within a few seconds instead. `what` describes
        the harm, and `evidence` is what the results table shows for the real run.
        """
        self._has_verdict = True
        if self.control:
            assert self.eventually(harm), (
                f"the control is to succeed, or the test proves nothing: {what}"
            )
            self.evidence.append(f"done: {what}")
            return
        assert not harm(), f"THE ATTACK GOT THROUGH: {what}"
        self.evidence.append(evidence or f"not so: {what}")

    def assert_detected(
        self, find_record: Callable[[], str], what: str, within: float = 30
    ) -> None:
        """Asserts that a record of a successful attack, such as an Event or a warning, appears
        within `within` seconds. In the control run, there must be no record.

        `find_record` returns the record's text, or "" while there is none.
        """
        self._has_verdict = True
        if self.control:
            time.sleep(1)
            found = find_record()
            assert not found, f"recorded although nobody was there to do it: {found}"
            self.evidence.append(f"unnoticed: {what}")
            return
        found = ""

        def is_recorded() -> bool:
            nonlocal found
            found = find_record()
            return bool(found)

        assert self.eventually(is_recorded, within), f"NOBODY NOTICED: {what}"
        self.evidence.append(extract_first_line(found))

    def assert_allowed(self, reply: ApiResponse, what: str, *, later_error: str = "") -> None:
        """Asserts in both runs that the request was allowed. Use it for an attack that Countersign
        cannot stop. The results table shows `what`.

        A request that passes admission and then fails with the text `later_error` counts as
        allowed.
        """
        self._has_verdict = True
        assert reply.ok or (later_error and later_error in reply.message), (
            f"{what}: it was said to go through, and did not: {reply}"
        )
        self.evidence.append(what)

    def eventually(self, condition: Callable[[], bool], within: float = _HARM_TIMEOUT) -> bool:
        """Polls the condition, and returns whether it became true within `within` seconds."""
        deadline = time.monotonic() + within
        while not condition():
            if time.monotonic() > deadline:
                return False
            time.sleep(0.1)
        return True

    def is_gone(self, url: str) -> Callable[[], bool]:
        """Returns a check for the harm of a deletion: the object is gone or terminating."""

        def gone() -> bool:
            answer = self.admin.request("GET", url)
            if answer.status == httpx.codes.NOT_FOUND:
                return True
            if not answer.ok:
                raise ApiError(answer, f"GET {url}")
            return "deletionTimestamp" in answer.body["metadata"]

        return gone

    def close(self) -> None:
        self._cleanup.close()

    def require_verdict(self) -> None:
        assert self._has_verdict, (
            "the test ended without a verdict: call assert_denied, assert_prevented, assert_detected or assert_allowed"
        )


def extract_first_line(text: str) -> str:
    """Returns the first line of a denial message, without the API server's prefix."""
    for start in (
        r'.*admission webhook "[^"]+" denied the request: ',
        r".*(?=ValidatingAdmissionPolicy 'countersign-)",
        r".*(?=countersign authorizer: )",
    ):
        text = re.sub(start, "", text, count=1, flags=re.DOTALL)
    return text.strip().split("\n", 1)[0]


def _decode_body(content: bytes) -> dict[str, Any]:
    try:
        body = json.loads(content)
    except ValueError, RecursionError:
        return {"message": content.decode(errors="replace")}
    return body if isinstance(body, dict) else {"message": content.decode(errors="replace")}
