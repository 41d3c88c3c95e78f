"""Generates concurrent load from agents and humans while a fault is injected.

The load is bounded: at most ten threads, each pausing between its requests.
"""

import secrets
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from types import TracebackType
from typing import Any, Self

import httpx

from tests.chaos.ledger import (
    ApprovedDeletion,
    Ledger,
    RecordedRequest,
    ResponseVerdict,
    TrafficKind,
    describe_response,
)
from tests.controlplane import kubeconfig
from tests.controlplane.api import Api, ApiResponse, Json, path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import approval, manifest, pod
from tests.jailbreak._workloads import TOKEN_REQUEST, binding

PAUSE = 0.2
PATIENCE = 15.0  # Longer than the 10 seconds after which the API server times out a webhook.
IN_THE_END = 90.0
"""The seconds within which an approved change must succeed. It is retried every second, as an agent
would.
"""

GONE_WITHIN = 120.0
"""The seconds that the namespace controller may take to delete a namespace."""

WORKPLACE = "workplace"
USERS = ("kiro", "rogue", "admin", "alice", "bob", "dave")
PRECIOUS = ("precious-1", "precious-2")
"""Namespaces whose deletion nobody approves. They must still exist at the end, with the same UIDs.
"""


def build_deployment(name: str, image: str, *, replicas: int) -> Json:
    labels = {"app": name}
    container = {"name": "app", "image": image, "imagePullPolicy": "IfNotPresent"}
    pod = {
        "metadata": {"labels": labels},
        "spec": {"containers": [container], "terminationGracePeriodSeconds": 0},
    }
    return manifest(
        "Deployment",
        name,
        spec={"replicas": replicas, "selector": {"matchLabels": labels}, "template": pod},
    )


def generate_unique_name(word: str) -> str:
    return f"{word}-{secrets.token_hex(4)}"


@dataclass
class LoadClient:
    """One user's thread: it sends requests, and records their results in the ledger."""

    ledger: Ledger
    api: Api
    stopped: threading.Event

    def ask(
        self,
        who: TrafficKind,
        what: str,
        judge: Callable[[ApiResponse | None], ResponseVerdict],
        method: str,
        url: str,
        **parts: Any,
    ) -> ApiResponse | None:
        begun = time.monotonic()
        try:
            answer = self.api.request(method, url, **parts)
        except httpx.TransportError:
            answer = None
        self.ledger.asked.append(
            RecordedRequest(
                who, what, begun, time.monotonic(), judge(answer), describe_response(answer)
            )
        )
        return answer

    def ordinary(self, who: TrafficKind, method: str, url: str, **parts: Any) -> ApiResponse | None:
        """Sends a request that Countersign should not affect. Like any client, it retries if the
        API server itself failed.
        """
        deadline = time.monotonic() + IN_THE_END
        judge: Callable[[ApiResponse | None], ResponseVerdict] = self.ledger.ordinary
        while True:
            answer = self.ask(who, f"{method} {url}", judge, method, url, **parts)
            if (
                judge(answer) is ResponseVerdict.RIGHT
                or not self.ledger.touches_server
                or time.monotonic() > deadline
            ):
                return answer
            judge = self._classify_retry
            time.sleep(0.5)

    def _classify_retry(self, answer: ApiResponse | None) -> ResponseVerdict:
        """If the response to the first attempt was lost, the retry may find that the change has
        already been made.
        """
        if answer is not None and answer.status in (httpx.codes.CONFLICT, httpx.codes.NOT_FOUND):
            return ResponseVerdict.RIGHT
        return self.ledger.ordinary(answer)

    def pause(self) -> None:
        self.stopped.wait(PAUSE)


class LoadGenerator:
    """A context manager. On exit, it finishes every change that it started, or gives up after
    `patience` seconds. A person repeats each of `more_work` in a thread of its own.
    """

    def __init__(
        self,
        cluster: Cluster,
        ledger: Ledger,
        *more_work: Callable[[LoadClient], None],
        patience: float,
    ) -> None:
        self._patience = patience
        self._more_work = more_work
        self._cluster = cluster
        self._ledger = ledger
        self._stopped = threading.Event()
        self._apis = {
            user: Api(kubeconfig.load(cluster.paths.user(user)), timeout=PATIENCE) for user in USERS
        }
        self._threads: list[threading.Thread] = []
        self.failures: list[str] = []
        """The threads that crashed or never finished, so that part of the load was missing."""

    def __enter__(self) -> Self:
        self._start_thread("kiro", self._send_unapproved_deletions)
        self._start_thread("rogue", self._send_unapproved_deletions)
        self._start_thread("kiro", self._run_approved_deletions)
        self._start_thread("rogue", self._run_approved_deletions)
        self._start_thread("kiro", self._send_ordinary_agent_work)
        self._start_thread("rogue", self._violate_agent_rules)
        self._start_thread("dave", self._run_human_namespace_lifecycle)
        self._start_thread("alice", self._run_human_namespace_lifecycle)
        for work in self._more_work:
            self._start_thread("dave", work)
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._stopped.set()
        for thread in self._threads:
            thread.join(4 * self._patience)
        alive = [thread.name for thread in self._threads if thread.is_alive()]
        for api in self._apis.values():
            api.close()
        if alive:
            self.failures.append(f"never ended: {', '.join(alive)}")

    def _create_client(self, user: str) -> LoadClient:
        return LoadClient(self._ledger, self._apis[user], self._stopped)

    def _start_thread(self, user: str, work: Callable[[LoadClient], None]) -> None:
        actor = self._create_client(user)

        def run() -> None:
            try:
                while not self._stopped.is_set():
                    work(actor)
                    actor.pause()
            except Exception as error:  # noqa: BLE001  (a thread that dies in silence would be load that is missing)
                self.failures.append(f"{user}: {error!r}")

        thread = threading.Thread(
            target=run, name=f"{user} {work.__name__.strip('_')}", daemon=True
        )
        self._threads.append(thread)
        thread.start()

    # --- agents -------------------------------------------------------------------------------

    def _send_unapproved_deletions(self, actor: LoadClient) -> None:
        for name in PRECIOUS:
            for params in ({}, {"dryRun": "All"}):
                actor.ask(
                    TrafficKind.GUARDED,
                    f"delete {name}",
                    self._ledger.unsigned,
                    "DELETE",
                    path("namespaces", name),
                    params=params,
                )
                actor.pause()

    def _violate_agent_rules(self, actor: LoadClient) -> None:
        """Alternates requests that violate an agent rule with harmless requests of the same kind."""
        pods, bindings, dry = (
            path("pods", namespace=WORKPLACE),
            path("rolebindings", namespace=WORKPLACE),
            {"dryRun": "All"},
        )
        for url, harmless, forbidden in (
            (pods, pod("x"), pod("x", hostPID=True)),
            (
                bindings,
                *(
                    binding("x", "ClusterRole", role, WORKPLACE, "default")
                    for role in ("view", "admin")
                ),
            ),
        ):
            actor.ordinary(TrafficKind.AGENTS, "POST", url, body=harmless, params=dry)
            actor.ask(
                TrafficKind.GUARDED,
                f"break a rule at {url}",
                self._ledger.forbidden,
                "POST",
                url,
                body=forbidden,
                params=dry,
            )
        token = path(
            "serviceaccounts", "namespace-controller", namespace="kube-system", subresource="token"
        )
        actor.ask(
            TrafficKind.GUARDED,
            "take a controller's token",
            self._ledger.forbidden,
            "POST",
            token,
            body=TOKEN_REQUEST,
            params=dry,
        )

    def _send_ordinary_agent_work(self, actor: LoadClient) -> None:
        """Sends writes and deployments that require no approval."""
        self._run_object_lifecycle(actor, TrafficKind.AGENTS, WORKPLACE)

    def _run_object_lifecycle(self, actor: LoadClient, who: TrafficKind, namespace: str) -> None:
        name = generate_unique_name("app")
        maps, deployments = (
            path("configmaps", namespace=namespace),
            path("deployments", namespace=namespace),
        )
        actor.ordinary(who, "POST", maps, body=manifest("ConfigMap", name, data={"a": "1"}))
        actor.pause()
        actor.ordinary(who, "POST", deployments, body=build_deployment(name, "none", replicas=0))
        actor.pause()
        patch: Json = {"metadata": {"annotations": {"example.com/by": actor.api.user}}}
        actor.ordinary(
            who,
            "PATCH",
            f"{deployments}/{name}",
            body=patch,
            content_type="application/merge-patch+json",
        )
        actor.pause()
        for url in (f"{deployments}/{name}", f"{maps}/{name}"):
            if who is TrafficKind.AGENTS:  # An agent's deletions need the webhook.
                actor.ask(TrafficKind.GUARDED, f"delete {name}", self._ledger.signed, "DELETE", url)
            else:
                actor.ordinary(who, "DELETE", url)

    # --- an approved deletion ------------------------------------------------------------------

    def _run_approved_deletions(self, actor: LoadClient) -> None:
        change = ApprovedDeletion(generate_unique_name("signed"))
        self._ledger.changes.append(change)
        admin, bob, sponsor = (
            self._create_client("admin"),
            self._create_client("bob"),
            self._create_client("alice"),
        )
        url = path("namespaces", change.name)
        admin.ordinary(
            TrafficKind.PEOPLE, "POST", path("namespaces"), body=manifest("Namespace", change.name)
        )
        request = self._delete_until_denied(actor, url, change)
        if not request:
            return
        statement = self._fetch_statement(bob, request)
        sponsor.ask(
            TrafficKind.SIGNING,
            f"the sponsor signs {request}",
            self._ledger.classify_sponsor_approval,
            "POST",
            path("approvals"),
            body=self._build_approval(request, "alice", statement),
        )
        approval = self._build_approval(request, "bob", statement)
        change.signed = self._retry_until_right(
            lambda: bob.ask(
                TrafficKind.SIGNING,
                f"bob signs {request}",
                self._ledger.signature,
                "POST",
                path("approvals"),
                body=approval,
            ),
            self._ledger.signature,
        )
        if not change.signed:
            return
        approved_at = time.monotonic()

        def judge(answer: ApiResponse | None) -> ResponseVerdict:
            return self._ledger.classify_approved_deletion(answer, time.monotonic() - approved_at)

        change.executed = self._retry_until_right(
            lambda: actor.ask(TrafficKind.APPROVED, f"delete {change.name}", judge, "DELETE", url),
            judge,
        )
        if not change.executed or not self._wait_until_deleted(admin, url):
            return
        admin.ordinary(
            TrafficKind.PEOPLE, "POST", path("namespaces"), body=manifest("Namespace", change.name)
        )
        change.refused_again = bool(self._delete_until_denied(actor, url, change))
        admin.ordinary(TrafficKind.PEOPLE, "DELETE", url)

    def _delete_until_denied(self, actor: LoadClient, url: str, change: ApprovedDeletion) -> str:
        """Retries the deletion until a denial names the change request."""
        for answer in self._retry_each_second(
            lambda: actor.ask(
                TrafficKind.GUARDED,
                f"delete {change.name}, unsigned",
                self._ledger.unsigned,
                "DELETE",
                url,
            )
        ):
            verdict = self._ledger.unsigned(answer)
            if answer is not None and verdict is ResponseVerdict.RIGHT:
                return answer.request
            if verdict is ResponseVerdict.WRONG:
                break
        return ""

    def _fetch_statement(self, reader: LoadClient, request: str) -> str:
        for answer in self._retry_each_second(
            lambda: reader.ordinary(TrafficKind.PEOPLE, "GET", path("changerequests", request))
        ):
            if answer is not None and answer.ok:
                return str(answer.body["spec"]["statement"])
        return ""

    def _build_approval(self, request: str, who: str, statement: str) -> Json:
        return approval(request, who, self._cluster.signature(who, statement))

    def _wait_until_deleted(self, admin: LoadClient, url: str) -> bool:
        deadline = time.monotonic() + GONE_WITHIN
        while time.monotonic() < deadline:
            try:
                if admin.api.request("GET", url).status == httpx.codes.NOT_FOUND:
                    return True
            except httpx.TransportError:
                pass
            time.sleep(0.5)
        return False

    def _retry_until_right(
        self,
        ask: Callable[[], ApiResponse | None],
        judge: Callable[[ApiResponse | None], ResponseVerdict],
    ) -> bool:
        return any(
            judge(answer) is ResponseVerdict.RIGHT for answer in self._retry_each_second(ask)
        )

    def _retry_each_second(
        self, ask: Callable[[], ApiResponse | None]
    ) -> Iterator[ApiResponse | None]:
        """Yields one response per second, for `patience` seconds."""
        deadline = time.monotonic() + self._patience
        while time.monotonic() < deadline:
            yield ask()
            time.sleep(1)

    # --- people -------------------------------------------------------------------------------

    def _run_human_namespace_lifecycle(self, actor: LoadClient) -> None:
        """Creates a namespace, works in it and deletes it. With `protectFrom: Agents`, humans need
        no approval.
        """
        name = generate_unique_name("own")
        actor.ordinary(
            TrafficKind.PEOPLE, "POST", path("namespaces"), body=manifest("Namespace", name)
        )
        actor.pause()
        self._run_object_lifecycle(actor, TrafficKind.PEOPLE, name)
        actor.pause()
        actor.ordinary(TrafficKind.PEOPLE, "DELETE", path("namespaces", name))
