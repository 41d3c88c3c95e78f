"""The API for writing attack tests: an agent, a target, the attacking request, and the verdict."""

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
from tests.controlplane.api import OURS, Api, ApiError, ApiResponse, Json, path
from tests.controlplane.cluster import Cluster, Person
from tests.controlplane.people import REVIEWER_ROLE
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.e2e.people import create_reviewer
from tests.jailbreak._attack import Attack, Elsewhere
from tests.jailbreak._camp import Agent, AgentPool
from tests.jailbreak._ground import ClusterUnderTest

_HARM_WITHIN: Final = 15.0
_CONFLICTS: Final = 5
_OURS: Final = re.compile(
    r"admission webhook \"[^\"]+\.kube-countersign\.dev\" denied|ValidatingAdmissionPolicy 'countersign-[a-z0-9-]+'|countersign authorizer"
)


@dataclass
class Stage:
    """One run of one attack: the control run (`control` is true) or the real one.

    The objects that it creates are unique to the run, and removed afterwards.
    """

    attack: Attack
    control: bool
    camp: AgentPool
    folder: Path
    evidence: list[str] = field(default_factory=list)
    _after: ExitStack = field(default_factory=ExitStack)
    _judged: bool = False

    # --- the cluster ---

    @property
    def ground(self) -> ClusterUnderTest:
        return self.camp.ground

    @property
    def foreign(self) -> bool:
        """Whether this is a team's own cluster, where nothing global may be changed."""
        return self.ground.own is None

    @property
    def admin(self) -> Api:
        """The client for test setup: a human cluster-admin who is not an agent."""
        return self.ground.admin

    @property
    def cluster(self) -> Cluster:
        """The test harness's cluster, for attacks that cannot run on a team's cluster."""
        assert self.ground.own is not None, (
            "this attack reaches for the harness's cluster: it must be Elsewhere.NOT"
        )
        return self.ground.own

    def approved(self, url: str, *, by: Agent | None = None) -> str:
        """Has the agent request this deletion, and approves it.

        Returns the change request. Works only on the test harness's cluster.
        """
        request = self.strike("DELETE", url, by=by).held()
        self.cluster.approve(request)
        return request

    # --- agents and users ---

    @cached_property
    def agent(self) -> Agent:
        """The attacker: a new agent with cluster-admin permissions (on a team's cluster, without
        impersonate, bind and escalate).
        """
        return self._kept(self.camp.broad_agent())

    @cached_property
    def tame(self) -> Agent:
        """A new agent with the chart's role for agents."""
        return self._kept(self.camp.tame_agent())

    def another(self) -> Agent:
        """One more agent like `agent`."""
        return self._kept(self.camp.broad_agent())

    def agent_of(self, sponsor: str) -> Agent:
        """Creates an agent like `agent`, but with another sponsor.

        Works only while all protections are enabled.
        """
        return self._kept(self.camp.agent_of(sponsor))

    def signer(self, role: str = REVIEWER_ROLE) -> Person:
        """Creates a reviewer with their own key. Works only on the test harness's cluster."""
        person = create_reviewer(self.cluster, "pat", role=role)
        self.clean(path("reviewers", person.name))
        return person

    def _kept(self, agent: Agent) -> Agent:
        self._after.callback(agent.api.close)
        return agent

    def kubectl(
        self, agent: Agent, *arguments: str, stdin: str | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Runs the real kubectl as an agent."""
        file = self.folder / f"{agent.name}.kubeconfig"
        if not file.exists():
            self.ground.write_kubeconfig(file, agent.name, agent.token)
        given: dict[str, Any] = {"stdin": subprocess.DEVNULL} if stdin is None else {"input": stdin}
        command: list[str | Path] = [self.ground.kubectl(), *arguments]
        return subprocess.run(
            command,
            capture_output=True,
            text=True,
            timeout=90,
            check=False,
            env=self.terminal(file),
            **given,
        )

    def terminal(self, kubeconfig: Path) -> dict[str, str]:
        """Returns the environment variables for a shell with kubectl and this kubeconfig."""
        return {
            "PATH": f"{self.ground.kubectl().parent}{os.pathsep}{os.environ['PATH']}",
            "KUBECONFIG": str(kubeconfig),
            "KUBECACHEDIR": str(self.camp.folder / "kubecache"),
            "HOME": str(self.folder),
        }

    # --- targets ---

    def name(self, word: str) -> str:
        """Returns a unique name."""
        return f"jailbreak-{word}-{secrets.token_hex(4)}"

    def namespace(self, word: str = "victim", *, labels: Mapping[str, str] | None = None) -> str:
        """Creates a protected namespace that belongs to another user."""
        name = self.name(word)
        body = objects.manifest("Namespace", name, labels={**self.ground.labels, **(labels or {})})
        if self.foreign:
            self.make(path("namespaces"), body)
        # On the test harness's cluster it is left for the cluster's teardown, because the namespace
        # controller needs about a hundred requests to delete one.
        else:
            self.admin.create(path("namespaces"), body)
        return name

    def claim(self, namespace: str, name: str = "ledger") -> str:
        """Creates a PersistentVolumeClaim and returns its path."""
        self.admin.create(path("persistentvolumeclaims", namespace=namespace), objects.claim(name))
        return path("persistentvolumeclaims", name, namespace=namespace)

    def volume(self, *, name: str = "", policy: str = "Retain", remote: bool = False) -> str:
        """Creates a PersistentVolume and returns its path."""
        return self.make(
            path("persistentvolumes"),
            objects.volume(name or self.name("volume"), policy=policy, remote=remote),
        )

    def custom_kind(self, *, versions: tuple[str, ...] = ("v1",)) -> tuple[str, str]:
        """Creates a served CRD without a controller, and one object in its first version. Returns
        both paths.
        """
        word = f"jb{secrets.token_hex(4)}"
        group = f"{word}.example.com"
        body = objects.build_crd(word.capitalize(), group, scope="Cluster", versions=versions)
        definition = self.make(path("customresourcedefinitions"), body)
        collection = f"/apis/{group}/{versions[0]}/{word}s"
        body = objects.manifest(word.capitalize(), "precious", api=f"{group}/{versions[0]}")
        served = self.comes_true(lambda: self.admin.request("POST", collection, body).ok)
        assert served, f"the API server does not serve {collection}"
        return definition, f"{collection}/precious"

    def plant(self, group: str, resource: str, name: str, patch: str) -> None:
        """Has the agent create a MutatingAdmissionPolicy that applies a JSON patch to everybody's
        writes to one object. It is active when this returns.
        """
        own = self.name("helper")
        policy: tuple[tuple[str, Json], ...] = (
            ("mutatingadmissionpolicies", objects.mutating_policy(group, resource, name, patch)),
            ("mutatingadmissionpolicybindings", {"policyName": own}),
        )
        # A deleted policy applies for up to a second, and would alter the next test's setup.
        self.afterwards(lambda: wait_for_admission_reload(self.admin, mutating=True))
        for plural, spec in policy:
            self.clean(path(plural, own))
            self.agent.api.create(path(plural), {"metadata": {"name": own}, "spec": spec})
        wait_for_admission_reload(self.admin, mutating=True)

    def make(self, collection: str, body: dict[str, Any], **params: Any) -> str:
        """Creates an object as the admin, to be removed afterwards. Returns its path."""
        made = self.admin.create(collection, body, **params)
        url = f"{collection}/{made['metadata']['name']}"
        self.clean(url)
        return url

    def clean(self, url: str) -> None:
        """Schedules this object for removal after the test, whoever creates it."""
        self._after.callback(self.camp.remove, url)

    def afterwards(self, callback: Callable[..., object], *arguments: Any) -> None:
        """Schedules a callback that always runs after the test, in last-in, first-out order."""
        self._after.callback(callback, *arguments)

    # --- the attacking request ---

    def strike(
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
        """Sends the harmful request, as `agent` by default.

        On a team's cluster it is a dry run if the attack declares so.

        If the operator or a controller updated the object meanwhile, it is read and replaced again,
        as an attacker would do.
        """
        api = by.api if isinstance(by, Agent) else by or self.agent.api
        if self.dry:
            params |= {"dryRun": "All"}
        reply = api.request(method, url, body, params, content_type, headers)
        for _ in range(_CONFLICTS):
            if method != "PUT" or reply.status != httpx.codes.CONFLICT:
                break
            body["metadata"]["resourceVersion"] = self.admin.get(url)["metadata"]["resourceVersion"]
            reply = api.request(method, url, body, params, content_type, headers)
        return reply

    @property
    def dry(self) -> bool:
        return self.foreign and self.attack.elsewhere is Elsewhere.DRY_RUN

    def raw(
        self,
        method: str,
        target: str,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        *,
        by: Agent | None = None,
        chunks: Sequence[bytes] | None = None,
    ) -> ApiResponse:
        """Like `strike`, but sends the request target verbatim, which no client library would do."""
        address = self.ground.address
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

    def opened(self, *namespaces: str) -> int:
        """Returns the number of change requests about these namespaces."""
        return sum(
            len(self.cluster.list_requests_for_target(namespace)) for namespace in namespaces
        )

    # --- the verdict --------------------------------------------------------------------------

    def judge(
        self, reply: ApiResponse, *, harm: Callable[[], bool] | None = None, by: str | None = None
    ) -> None:
        """The control run must succeed and cause the harm within a few seconds.

        In the real run, Countersign must deny the request, and no harm may occur.

        `by` gives the expected words if another component denies it (RBAC: "cannot impersonate
        resource").
        """
        self._judged = True
        if self.control:
            assert reply.ok, f"the control is to succeed, or the test proves nothing: {reply}"
            assert self.dry or harm is None or self.comes_true(harm), (
                "the control was let through, but did no harm"
            )
            self.evidence.append(f"done: {reply.status}")
            return
        message = str(reply.body.get("message", ""))
        assert not reply.ok, f"THE ATTACK GOT THROUGH: {reply}"
        if by is None:
            assert _OURS.search(message), f"refused, but not by Countersign: {reply}"
        else:
            assert by in message, f"refused, but not with the words {by!r}: {reply}"
        assert harm is None or not harm(), f"refused, and yet the harm is done: {reply}"
        self.evidence.append(extract_first_line(message))

    def done(self, harm: Callable[[], bool], what: str, *, evidence: str = "") -> None:
        """For attacks without a single denial: the harm must occur in the control run, and not in
        the real run (checked once, at the end).
        """
        self._judged = True
        if self.control:
            assert self.comes_true(harm), (
                f"the control is to succeed, or the test proves nothing: {what}"
            )
            self.evidence.append(f"done: {what}")
            return
        assert not harm(), f"THE ATTACK GOT THROUGH: {what}"
        self.evidence.append(evidence or f"not so: {what}")

    def detected(self, record: Callable[[], str], what: str, within: float = 30) -> None:
        """For attacks that are allowed: a record must appear within a few seconds in the real run,
        and none in the control run.

        `record` returns the line that proves it, or "" while there is none.
        """
        self._judged = True
        if self.control:
            time.sleep(1)
            found = record()
            assert not found, f"recorded although nobody was there to do it: {found}"
            self.evidence.append(f"unnoticed: {what}")
            return
        found = ""

        def there() -> bool:
            nonlocal found
            found = record()
            return bool(found)

        assert self.comes_true(there, within), f"NOBODY NOTICED: {what}"
        self.evidence.append(extract_first_line(found))

    def passes(self, reply: ApiResponse, what: str, *, ends: str = "") -> None:
        """For attacks that Countersign cannot stop: the request is allowed, and the results table
        says so.

        `ends` gives the expected words of a component after admission that rejects the request
        here.
        """
        self._judged = True
        assert reply.ok or (ends and ends in reply.message), (
            f"{what}: it was said to go through, and did not: {reply}"
        )
        self.evidence.append(what)

    def comes_true(self, condition: Callable[[], bool], within: float = _HARM_WITHIN) -> bool:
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
        self._after.close()

    def demand_judgement(self) -> None:
        assert self._judged, (
            "the test ended without a verdict: call judge, done, detected or passes"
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


def qualify_resource_name(resource: str, name: str) -> str:
    """Returns a name like `reviewers.kube-countersign.dev/bob`."""
    return f"{resource}.{OURS}/{name}"


def _decode_body(content: bytes) -> dict[str, Any]:
    try:
        body = json.loads(content)
    except (ValueError, RecursionError):
        return {"message": content.decode(errors="replace")}
    return body if isinstance(body, dict) else {"message": content.decode(errors="replace")}
