"""The cluster API for the test suites, the demo and the benchmarks: send requests, approve them,
and read what was recorded.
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
from tests.controlplane.api import ApiResponse, Json, path
from tests.controlplane.errors import HarnessError
from tests.controlplane.objects import (
    CREATED_BY,
    MERGE,
    NOTED,
    PROTECTED,
    approval,
    claim,
    find_condition,
    manifest,
    unique_name,
)
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.people import APPROVE, REJECT, Key
from tests.controlplane.progress import Progress
from tests.controlplane.running import RunningCluster


@dataclass(frozen=True, slots=True)
class Person:
    """A reviewer. `name` is the Reviewer's name, and `user` is the kubeconfig's user.

    The first key signs unless another is named.
    """

    name: str
    user: str
    keys: Mapping[str, Key]

    def key(self, name: str | None = None) -> Key:
        return self.keys[name or next(iter(self.keys))]


def build_environment_label(environment: str) -> str:
    """Returns the label by which an environment from `Cluster.protected` selects namespaces."""
    return f"e2e.example.com/{environment}"


class Cluster(RunningCluster):
    """The base class has the users, and the methods that start, stop and break components."""

    # --- Objects to delete ---

    def namespace(
        self,
        word: str = "payments",
        labels: Mapping[str, str] | None = None,
        *,
        user: str = "admin",
        name: str = "",
    ) -> str:
        """Creates a namespace, and returns its name: `name`, or `word` with a random suffix."""
        name = name or unique_name(word)
        self.api_as(user).create(path("namespaces"), manifest("Namespace", name, labels=labels))
        return name

    def create_pvc(self, namespace: str, name: str = "data") -> str:
        """Creates a PersistentVolumeClaim, and returns its path."""
        collection = path("persistentvolumeclaims", namespace=namespace)
        self.api.create(collection, claim(name))
        return f"{collection}/{name}"

    def create_load_balancer(self, namespace: str) -> None:
        spec = {"type": "LoadBalancer", "ports": [{"port": 80}], "selector": {"app": "front"}}
        self.api.create(path("services", namespace=namespace), manifest("Service", "front", spec))

    @contextlib.contextmanager
    def protected(
        self, word: str = "environment", *, protect_from: str = "Agents", **approvals: Any
    ) -> Iterator[str]:
        """Creates an environment for the namespaces that have its label, and waits until it takes
        effect.

        Yields its name.
        """
        name = unique_name(word)
        namespaces = {"selector": {"matchLabels": {build_environment_label(name): "yes"}}}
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
                waiting.until_denied(
                    lambda: self.delete_namespace("admin", probe, dry_run=True),
                    f"a deletion in {name}",
                )
            yield name
        finally:
            self.remove_environment(name)

    def remove_environment(self, name: str) -> None:
        """Removes an environment. If no other protects from people, waits until people's new
        namespaces get no creator annotation, which would alter the denials in the next test.
        """
        self.remove(path("protectedenvironments", name))
        others = self.api.list(path("protectedenvironments"))
        if any(each["spec"]["protectFrom"] != "Agents" for each in others):
            return
        probe = manifest("Namespace", unique_name("probe"))

        def is_unannotated() -> bool:
            created = self.api.create(path("namespaces"), probe, dryRun="All")
            return CREATED_BY not in created["metadata"].get("annotations", {})

        waiting.until(is_unannotated, f"the API server was to forget {name}")

    def inside(self, *environments: str) -> str:
        """Creates a namespace in environments that `protected` created."""
        return self.namespace(
            labels={build_environment_label(name): "yes" for name in environments}
        )

    def send_with_approval(self, ask: Callable[[], ApiResponse]) -> ApiResponse:
        """Sends a request. If it requires approval, Bob and Carol approve it, and it is sent again."""
        answer = ask()
        if answer.outcome != "Pending":
            return answer
        self.approve(answer.request, *("bob", "carol")[: self.request(answer.request)["required"]])

        def is_decided() -> bool:
            """The denial asks for a retry while the operator is still retaining the data."""
            nonlocal answer
            answer = ask()
            return answer.outcome != "NotKept"

        waiting.until(is_decided, "the data was to be retained", explain=lambda: str(answer))
        return answer

    def register(self, reviewer: Json) -> None:
        """Registers a reviewer. Once registration is closed, this also gets the required approvals."""
        self.send_with_approval(
            lambda: self.send("alice", "POST", path("reviewers"), reviewer)
        ).passed()

    def remove(self, url: str) -> None:
        """Deletes the object as Alice if it exists, and gets any approvals that this requires."""
        answer = self.send_with_approval(lambda: self.delete("alice", url))
        assert answer.ok or answer.status == httpx.codes.NOT_FOUND, str(answer)

    # --- Sending requests ---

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
    ) -> ApiResponse:
        """Sends a request as this user. A denial is returned, and not raised.

        `kind` is the body's content type, and `params` are query parameters.
        """
        return self.api_as(user).request(
            method, url, body, params | ({"dryRun": "All"} if dry_run else {}), kind
        )

    def delete(self, user: str, url: str, *, dry_run: bool = False) -> ApiResponse:
        return self.send(user, "DELETE", url, dry_run=dry_run)

    def delete_namespace(self, user: str, name: str, *, dry_run: bool = False) -> ApiResponse:
        return self.delete(user, path("namespaces", name), dry_run=dry_run)

    def patch(self, user: str, url: str, body: Any, *, dry_run: bool = False) -> ApiResponse:
        """Sends a merge patch."""
        return self.send(user, "PATCH", url, body, MERGE, dry_run=dry_run)

    def helm(
        self,
        user: str,
        *arguments: str | Path,
        values: Mapping[str, Any] | None = None,
        timeout: float = 300,
    ) -> subprocess.CompletedProcess[str]:
        """Runs the real helm, and passes `values` on stdin."""
        return chart.run_helm(
            self.paths.bin / "helm", self.paths, user, *arguments, values=values, timeout=timeout
        )

    def review(self, review: Json) -> ApiResponse:
        """Posts an AdmissionReview to the webhook, as anyone with network access could. On kind, it
        goes through the API server's service proxy.
        """
        if not self.is_local:
            url = f"/api/v1/namespaces/{chart.NAMESPACE}/services/https:countersign-webhook:https/proxy/validate"
            return self.api.request("POST", url, review)
        [url, *_] = [
            webhook["clientConfig"]["url"] for webhook in chart.get_webhook_entries(self.api)
        ]
        answer = httpx.post(url, json=review, verify=False, timeout=15, trust_env=False)
        return ApiResponse(answer.status_code, answer.json(), [])

    # --- Approving ---

    def person(self, who: str | Person) -> Person:
        """Returns a reviewer. Alice, Bob and Carol exist from the start."""
        return who if isinstance(who, Person) else Person(who, who, {"main": self.paths.ssh / who})

    def submit_approval(
        self,
        request: str,
        who: str | Person,
        signature: str,
        *,
        by: str = "",
        reject: str = "",
        name: str = "",
        dry_run: bool = False,
    ) -> ApiResponse:
        """Creates an Approval in this reviewer's name, or a rejection with this reason.

        `by` is the user who creates it, if that is somebody else.
        """
        person = self.person(who)
        body = approval(request, person.name, signature, reject=reject, name=name)
        return self.send(by or person.user, "POST", path("approvals"), body, dry_run=dry_run)

    def sign_and_submit(
        self,
        request: str,
        who: str | Person = "bob",
        *,
        key: str | None = None,
        reject: str = "",
        name: str = "",
    ) -> ApiResponse:
        """Does what a reviewer does: reads the statement, signs it, and creates the Approval."""
        text = self.request(request)["statement"]
        signature = self.signature(self.person(who).key(key), text, REJECT if reject else APPROVE)
        return self.submit_approval(request, who, signature, reject=reject, name=name)

    def approve(self, request: str, *who: str | Person) -> None:
        """Approves the request as these reviewers, or as Bob by default, and asserts that the
        Approvals are accepted.
        """
        for person in who or ("bob",):
            self.sign_and_submit(request, person).passed()

    def create_approved_deletion(self, *who: str | Person) -> tuple[str, str]:
        """Returns a namespace that kiro may now delete, and its change request."""
        name = self.namespace("signed")
        request = self.delete_namespace("kiro", name).held()
        self.approve(request, *who)
        # A dry run is denied while the webhook's cache lacks the change request.
        waiting.until(
            lambda: self.delete_namespace("kiro", name, dry_run=True).ok,
            f"the deletion of {name} was to be allowed",
            explain=lambda: str(self.delete_namespace("kiro", name, dry_run=True)),
        )
        return name, request

    # --- Reading results ---

    def request(self, name: str) -> Json:
        """Reads the change request of this name, and returns its spec."""
        return dict(self.api.get(path("changerequests", name))["spec"])

    def list_requests_for_target(self, target: str) -> list[Json]:
        """Returns the change requests whose target has this name."""
        return self.api.list(path("changerequests"), fieldSelector=f"spec.target.name={target}")

    def approvals(self, request: str) -> list[Json]:
        return self.api.list(path("approvals"), fieldSelector=f"spec.changeRequest={request}")

    def condition(self, url: str, kind: str) -> Json:
        """Returns one of an object's conditions."""
        return find_condition(self.api.get(url).get("status", {}), kind)

    def wait_for(self, request: str, outcome: str) -> Json:
        """Waits until the operator reports this outcome, and returns the status."""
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

    def create_operator_probe(self) -> Callable[[], bool]:
        """Creates a namespace with an incorrect Countersign annotation. Returns a function that
        says whether an operator has corrected it yet.
        """
        body = manifest("Namespace", unique_name("noticed"))
        body["metadata"]["annotations"] = {NOTED: "nowhere"}
        self.api.create(path("namespaces"), body)
        url = path("namespaces", body["metadata"]["name"])
        return lambda: NOTED not in self.api.get(url)["metadata"].get("annotations", {})

    def wait_for_protection_label(self, namespace: str, level: str | None) -> None:
        """Waits until the operator has labelled a namespace with its protection level. The level is
        None if only agents require approval.
        """
        url = path("namespaces", namespace)
        waiting.until(
            lambda: self.api.get(url)["metadata"].get("labels", {}).get(PROTECTED) == level,
            f"{namespace} was to be labelled {level}",
        )

    def events(self, name: str, reason: str = "") -> list[Json]:
        """Returns the Events of a cluster-scoped object, which are stored in the namespace
        `default`.
        """
        found = self.api.list(
            path("events", namespace="default"), fieldSelector=f"involvedObject.name={name}"
        )
        return [event for event in found if reason in ("", event["reason"])]

    def decisions_about(self, target: str) -> list[Json]:
        """Returns the decision records for objects with this name. The authorizer's denials name no
        object, so they are not included.
        """
        return [
            record for record in self.decisions() if record.get("target", {}).get("name") == target
        ]

    def wait_for_decision(self, what: str, matches: Callable[[Json], bool]) -> Json:
        """Returns the newest matching decision record."""
        return _wait_for_newest_match(
            lambda: [record for record in self.decisions() if "decision" in record], what, matches
        )

    def count_webhook_requests(self) -> float:
        """Returns how many requests have reached the webhook, summed over its replicas."""
        counted = [
            line
            for line in self.webhook_metrics().splitlines()
            if line.startswith("countersign_webhook_requests_total")
        ]
        return sum(float(line.split()[-1]) for line in counted)

    def check_health(self, after: str) -> None:
        """Raises unless Countersign is enforcing and its operator answers. In that case, it saves
        the logs in a folder whose name ends with `after`.
        """
        try:
            self.wait_in_force()
            waiting.until_no_obstacle(
                self._describe_silent_operator, "the operator was to answer", timeout=60
            )
        except Exception:
            _save_logs(self, f"-after-{after}")
            raise

    def _describe_silent_operator(self) -> str:
        try:
            metrics = self.operator_metrics()
        except (HarnessError, httpx.HTTPError) as error:
            return f"its metrics cannot be read: {error}"
        if not metrics:
            return "it has no pod"
        return ""

    def list_admission_objects(self, *, with_hold: bool = False) -> set[str]:
        """Returns our objects in admissionregistration.k8s.io, as `collection/name`.

        The hold counts only `with_hold`, because it outlives an uninstallation.
        Before Kubernetes 1.36, some of these collections are not served.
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
        ours = {name for name in names if "/countersign" in name}
        return {name for name in ours if with_hold or "volume-hold" not in name}


def _wait_for_newest_match(
    read: Callable[[], list[Json]], what: str, matches: Callable[[Json], bool]
) -> Json:
    """Polls, because logs are written shortly after the response."""
    found: list[Json] = []

    def there() -> bool:
        found[:] = filter(matches, read())
        return bool(found)

    waiting.until(there, f"the log was to tell of {what}")
    return found[-1]


@contextlib.contextmanager
def running_cluster(
    kind: str | None = None, values: Mapping[str, Any] = chart.ON_APPROVAL
) -> Iterator[Cluster]:
    """Yields the cluster for a test session. A cluster that was already running stays up. One that
    this function started is stopped, unless KEEP_CLUSTER is set.

    Its logs are saved in `build/logs-KIND/`.
    """
    layout = Layout.from_environment()
    known = state.load(layout)
    found = known is not None and known.ready
    try:
        cluster = Cluster.up(kind, layout=layout, values=values)
    except BaseException:
        if not found and not os.environ.get("KEEP_CLUSTER"):
            up.down(layout, Progress(sys.stderr))
        raise
    try:
        yield cluster
    finally:
        _save_logs(cluster)
        cluster.close()
        if not found and not os.environ.get("KEEP_CLUSTER"):
            cluster.down()


def _save_logs(cluster: Cluster, suffix: str = "") -> None:
    # Suites run in parallel, so each one has its own log folder.
    suite = cluster.paths.state.name.removeprefix(".cluster").removeprefix("-e2e")
    target = ROOT / "build" / f"logs-{cluster.kind}{suite}{suffix}"
    shutil.rmtree(target, ignore_errors=True)
    with contextlib.suppress(HarnessError):
        cluster.collect_logs()
    shutil.copytree(cluster.paths.logs, target)
