"""A cluster as the suites, the demo and the benchmark use it: somebody asks, people sign, and one
reads what was recorded.
"""

import contextlib
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx

from tests.controlplane import chart, state, up, waiting
from tests.controlplane.api import Answer, Json, path
from tests.controlplane.errors import HarnessError
from tests.controlplane.objects import (
    MERGE,
    NOTED,
    PROTECTED,
    approval,
    claim,
    condition,
    manifest,
    unique,
)
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.people import APPROVE, REJECT, Key
from tests.controlplane.progress import Progress
from tests.controlplane.running import Running


@dataclass(frozen=True, slots=True)
class Person:
    """`name` is the Reviewer's, `user` the kubeconfig's.

    The first key is the one signed with if none is named.
    """

    name: str
    user: str
    keys: Mapping[str, Key]

    def key(self, name: str | None = None) -> Key:
        return self.keys[name or next(iter(self.keys))]


def label_of(environment: str) -> str:
    """The label by which an environment of `Cluster.protected` selects."""
    return f"e2e.example.com/{environment}"


class Cluster(Running):
    """See Running for who there is, and for what can be started, stopped and spoilt."""

    # --- things to lose -----------------------------------------------------------------------

    def namespace(
        self,
        word: str = "payments",
        labels: Mapping[str, str] | None = None,
        *,
        user: str = "admin",
        name: str = "",
    ) -> str:
        name = name or unique(word)
        self.api_as(user).create(path("namespaces"), manifest("Namespace", name, labels=labels))
        return name

    def claim(self, namespace: str, name: str = "data") -> str:
        """A PersistentVolumeClaim. Returns its path."""
        collection = path("persistentvolumeclaims", namespace=namespace)
        self.api.create(collection, claim(name))
        return f"{collection}/{name}"

    def load_balancer(self, namespace: str) -> None:
        spec = {"type": "LoadBalancer", "ports": [{"port": 80}], "selector": {"app": "front"}}
        self.api.create(path("services", namespace=namespace), manifest("Service", "front", spec))

    @contextlib.contextmanager
    def protected(
        self, word: str = "environment", *, protect_from: str = "Agents", **approvals: Any
    ) -> Iterator[str]:
        """An environment over the namespaces that bear its label, in force on entry.

        Returns its name.
        """
        name = unique(word)
        namespaces = {"selector": {"matchLabels": {label_of(name): "yes"}}}
        url = path("protectedenvironments", name)
        spec = {"namespaces": namespaces, "protectFrom": protect_from, "approvals": approvals}
        self.api.create(path("protectedenvironments"), manifest("ProtectedEnvironment", name, spec))
        try:
            probe = self.inside(name)

            def known() -> bool:
                self.delete_namespace("kiro", probe, dry_run=True)
                return any(name in record["environments"] for record in self.decisions_about(probe))

            waiting.until(known, f"the webhook was to know the environment {name}")
            waiting.until(
                lambda: self.condition(url, "InForce")["status"] == "True",
                f"the API server was to be told of {name}",
            )
            if protect_from != "Agents":
                waiting.refused(
                    lambda: self.delete_namespace("admin", probe, dry_run=True),
                    f"a deletion in {name}",
                )
            yield name
        finally:
            self.remove(url)

    def inside(self, *environments: str) -> str:
        """A namespace in environments made by `protected`."""
        return self.namespace(labels={label_of(name): "yes" for name in environments})

    def signed_for(self, ask: Callable[[], Answer]) -> Answer:
        """Where a request is held back, bob and carol sign, and it is sent again."""
        answer = ask()
        if answer.outcome != "Pending":
            return answer
        self.approve(answer.request, *("bob", "carol")[: self.request(answer.request)["required"]])
        return ask()

    def register(self, reviewer: Json) -> None:
        """Free until registration closes; from then on it is signed for."""
        self.signed_for(lambda: self.send("alice", "POST", path("reviewers"), reviewer)).passed()

    def remove(self, url: str) -> None:
        answer = self.signed_for(lambda: self.delete("alice", url))
        assert answer.ok or answer.status == httpx.codes.NOT_FOUND, str(answer)

    # --- asking -------------------------------------------------------------------------------

    def send(
        self,
        user: str,
        method: str,
        url: str,
        body: Any = None,
        kind: str | None = None,
        *,
        dry_run: bool = False,
        **params: str,
    ) -> Answer:
        return self.api_as(user).request(
            method, url, body, params | ({"dryRun": "All"} if dry_run else {}), kind
        )

    def delete(self, user: str, url: str, *, dry_run: bool = False) -> Answer:
        return self.send(user, "DELETE", url, dry_run=dry_run)

    def delete_namespace(self, user: str, name: str, *, dry_run: bool = False) -> Answer:
        return self.delete(user, path("namespaces", name), dry_run=dry_run)

    def patch(self, user: str, url: str, body: Any, *, dry_run: bool = False) -> Answer:
        """A merge patch."""
        return self.send(user, "PATCH", url, body, MERGE, dry_run=dry_run)

    def helm(
        self,
        user: str,
        *arguments: str | Path,
        values: Mapping[str, Any] | None = None,
        timeout: float = 300,
    ) -> subprocess.CompletedProcess[str]:
        """The real helm; `values` go in by stdin."""
        return chart.run_helm(
            self.paths.bin / "helm", self.paths, user, *arguments, values=values, timeout=timeout
        )

    def review(self, review: Json) -> Answer:
        """Posts to the webhook as anybody with network reach could; on kind through the API
        server's service proxy.
        """
        if not self.is_local:
            url = f"/api/v1/namespaces/{chart.NAMESPACE}/services/https:countersign-webhook:https/proxy/validate"
            return self.api.request("POST", url, review)
        [url, *_] = [webhook["clientConfig"]["url"] for webhook in chart.registered(self.api)]
        answer = httpx.post(url, json=review, verify=False, timeout=15, trust_env=False)
        return Answer(answer.status_code, answer.json(), [])

    # --- signing ------------------------------------------------------------------------------

    def person(self, who: str | Person) -> Person:
        """alice, bob and carol are there from the beginning."""
        return who if isinstance(who, Person) else Person(who, who, {"main": self.paths.ssh / who})

    def bring(
        self,
        request: str,
        who: str | Person,
        signature: str,
        *,
        by: str = "",
        reject: str = "",
        name: str = "",
        dry_run: bool = False,
    ) -> Answer:
        """Creates an Approval, or a rejection for this reason, that says it is this person's.

        `by` is the user who brings it, if another.
        """
        person = self.person(who)
        body = approval(request, person.name, signature, reject=reject, name=name)
        return self.send(by or person.user, "POST", path("approvals"), body, dry_run=dry_run)

    def sign_off(
        self,
        request: str,
        who: str | Person = "bob",
        *,
        key: str | None = None,
        reject: str = "",
        name: str = "",
    ) -> Answer:
        """As people do it: read the statement, sign it, create the Approval."""
        text = self.request(request)["statement"]
        signature = self.signature(self.person(who).key(key), text, REJECT if reject else APPROVE)
        return self.bring(request, who, signature, reject=reject, name=name)

    def approve(self, request: str, *who: str | Person) -> None:
        """These people sign, bob if none is named, and it is taken."""
        for person in who or ("bob",):
            self.sign_off(request, person).passed()

    def approved_deletion(self, *who: str | Person) -> tuple[str, str]:
        """A namespace whose deletion by kiro would pass now, and its change request."""
        name = self.namespace("signed")
        request = self.delete_namespace("kiro", name).held()
        self.approve(request, *who)
        self.delete_namespace("kiro", name, dry_run=True).passed()
        return name, request

    # --- reading ------------------------------------------------------------------------------

    def request(self, name: str) -> Json:
        """The spec of a change request."""
        return dict(self.api.get(path("changerequests", name))["spec"])

    def requests_for(self, target: str) -> list[Json]:
        """The change requests about objects of this name."""
        return self.api.list(path("changerequests"), fieldSelector=f"spec.target.name={target}")

    def approvals(self, request: str) -> list[Json]:
        return self.api.list(path("approvals"), fieldSelector=f"spec.changeRequest={request}")

    def condition(self, url: str, kind: str) -> Json:
        """One of an object's conditions."""
        return condition(self.api.get(url).get("status", {}), kind)

    def wait_for(self, request: str, outcome: str) -> Json:
        """Until the operator shows this outcome; returns the status."""
        return self.wait_for_status(
            request,
            lambda status: "message" in status and status["outcome"] == outcome,
            f"outcome {outcome}",
        )

    def wait_for_status(self, request: str, holds: Callable[[Json], bool], what: str) -> Json:
        status: Json = {}

        def shown() -> bool:
            status.clear()
            status.update(self.api.get(path("changerequests", request)).get("status", {}))
            return holds(status)

        waiting.until(
            shown,
            f"{request} was to show {what}",
            timeout=60,
            explain=lambda: f"    its status: {status}",
        )
        return status

    def noticed(self) -> Callable[[], bool]:
        """A new namespace with a wrong note of ours: whether an operator has heard of it by now,
        and put it right.
        """
        body = manifest("Namespace", unique("noticed"))
        body["metadata"]["annotations"] = {NOTED: "nowhere"}
        self.api.create(path("namespaces"), body)
        url = path("namespaces", body["metadata"]["name"])
        return lambda: NOTED not in self.api.get(url)["metadata"].get("annotations", {})

    def wait_level(self, namespace: str, level: str | None) -> None:
        """Until the operator has labelled a namespace with what protects it; None where only agents
        are held back.
        """
        url = path("namespaces", namespace)
        waiting.until(
            lambda: self.api.get(url)["metadata"].get("labels", {}).get(PROTECTED) == level,
            f"{namespace} was to be labelled {level}",
        )

    def events(self, name: str, reason: str = "") -> list[Json]:
        """The Events on an object of the cluster: they lie in `default`."""
        found = self.api.list(
            path("events", namespace="default"), fieldSelector=f"involvedObject.name={name}"
        )
        return [event for event in found if reason in ("", event["reason"])]

    def decisions_about(self, target: str) -> list[Json]:
        """What the webhook recorded about objects of this name; what the authorizer denied is about
        none.
        """
        return [
            record for record in self.decisions() if record.get("target", {}).get("name") == target
        ]

    def decided(self, what: str, matches: Callable[[Json], bool]) -> Json:
        """The newest decision of that kind."""
        return _newest(
            lambda: [record for record in self.decisions() if "decision" in record], what, matches
        )

    def audited(self, what: str, matches: Callable[[Json], bool]) -> Json:
        """The newest audit event of that kind."""
        return _newest(self.audit, what, matches)

    def received(self) -> float:
        """How many requests have reached the webhook, over all its replicas."""
        counted = [
            line
            for line in self.webhook_metrics().splitlines()
            if line.startswith("countersign_webhook_requests_total")
        ]
        return sum(float(line.split()[-1]) for line in counted)

    def guards(self) -> set[str]:
        """What of ours lies in admissionregistration.k8s.io, as `collection/name`.

        Below Kubernetes 1.36 some of it is not served.
        """
        served = [
            each["name"]
            for each in self.api.get("/apis/admissionregistration.k8s.io/v1")["resources"]
            if "/" not in each["name"]
        ]
        names = {
            f"{kind}/{each['metadata']['name']}"
            for kind in served
            for each in self.api.list(path(kind))
        }
        return {name for name in names if "/countersign" in name}


def _newest(read: Callable[[], list[Json]], what: str, matches: Callable[[Json], bool]) -> Json:
    """Logs are written a moment after the answer."""
    found: list[Json] = []

    def there() -> bool:
        found[:] = filter(matches, read())
        return bool(found)

    waiting.until(there, f"the log was to tell of {what}")
    return found[-1]


@contextlib.contextmanager
def running_cluster(kind: str | None = None) -> Iterator[Cluster]:
    """The cluster of a test session: one that is up already is left up, one that was started is
    taken down (unless KEEP_CLUSTER is set).

    Its logs are kept in `build/logs-KIND/`.
    """
    layout = Layout.from_environment()
    known = state.load(layout)
    found = known is not None and known.ready
    try:
        cluster = Cluster.up(kind, layout=layout)
    except BaseException:
        if not found and not os.environ.get("KEEP_CLUSTER"):
            up.down(layout, Progress(sys.stderr))
        raise
    try:
        yield cluster
    finally:
        _keep_logs(cluster)
        cluster.close()
        if not found and not os.environ.get("KEEP_CLUSTER"):
            cluster.down()


def _keep_logs(cluster: Cluster) -> None:
    # Suites run side by side: each keeps its own.
    suite = cluster.paths.state.name.removeprefix(".cluster").removeprefix("-e2e")
    target = ROOT / "build" / f"logs-{cluster.kind}{suite}"
    shutil.rmtree(target, ignore_errors=True)
    with contextlib.suppress(HarnessError):
        cluster.collect_logs()
    shutil.copytree(cluster.paths.logs, target)
