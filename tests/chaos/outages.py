"""Countersign is out altogether: agents cannot destroy, and everything else goes on, its own repair
first of all (invariant 8).
"""

import json
import subprocess
import time
from collections.abc import Callable
from typing import Any

import httpx

from tests.chaos.faults import Stage
from tests.chaos.load import PRECIOUS, deployment, fresh
from tests.chaos.nodes import conditions
from tests.chaos.report import Check
from tests.controlplane import chart, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE, RELEASE
from tests.controlplane.errors import HarnessError
from tests.controlplane.progress import Progress

BROKEN_TAG = "dev-broken-by-a-bad-upgrade"
POD_WITHIN = 90.0


class Broken(Exception):
    """A promise was; its text says which."""


class Outages:
    """`checks` are what was tried, in order."""

    def __init__(self, stage: Stage, progress: Progress) -> None:
        self._stage = stage
        self._cluster = stage.cluster
        self._nodes = stage.nodes
        self._progress = progress
        self._outage = ""
        self._pause_image = self._find_pause_image()
        self.checks: list[Check] = []

    def run(self) -> None:
        self._begin("webhook scaled to zero")
        self._scale_to_zero()
        self._check("the cluster restarts its own pods", self._restart_own_pods)
        self._check("the cluster restarts its own control plane", self._restart_control_plane)
        self._check("a kubelet restarts", self._restart_kubelet)
        self._check("a node restarts, with pods on it", self._restart_node)
        self._check("agents cannot destroy", self._agents_cannot_destroy)
        self._check("helm upgrade that changes nothing repairs it", self._upgrade)
        self._begin("image broken by a bad upgrade")
        good = self._revision()
        self._check(
            "the bad upgrade alone: the old replicas go on deciding", self._bad_upgrade_alone
        )
        self._break_image()
        self._check("agents cannot destroy", self._agents_cannot_destroy)
        self._check("helm rollback repairs it", lambda: self._roll_back(good))

    def _begin(self, outage: str) -> None:
        self._outage = outage
        self._progress.say(f"== {outage}")

    def _check(self, what: str, attempt: Callable[[], None]) -> None:
        begun, why = time.monotonic(), ""
        with self._progress.step(what):
            try:
                attempt()
            except (Broken, HarnessError, httpx.HTTPError, subprocess.SubprocessError) as error:
                why = " ".join(str(error).split())[:500] or repr(error)
        self.checks.append(Check(self._outage, what, round(time.monotonic() - begun, 1), why))
        if why:
            self._progress.say(f"  FAILED: {why}")

    # --- the outages ------------------------------------------------------------------------------

    def _scale_to_zero(self) -> None:
        self._stage.kubectl(
            "scale", "deployment/countersign-webhook", "--replicas=0", "--namespace", NAMESPACE
        )
        waiting.until(
            lambda: not self._nodes._backend._pods(self._cluster.api, "webhook"),
            "the webhook was to be gone",
            timeout=90,
        )

    def _bad_upgrade_alone(self) -> None:
        self._helm_values({"image": {"tag": BROKEN_TAG}})
        waiting.until(
            lambda: any(_waits_for_image(pod) for pod in self._nodes.pods("webhook")),
            "a new pod was to lack its image",
            timeout=POD_WITHIN,
        )
        refused = self._cluster.delete_namespace("kiro", PRECIOUS[0])
        if refused.status != httpx.codes.FORBIDDEN or "WAITING FOR HUMAN SIGNATURES" not in str(
            refused.body.get("message")
        ):
            raise Broken(
                f"not refused by a decision: {refused.status} {refused.body.get('message')}"
            )

    def _break_image(self) -> None:
        """The old replicas are gone too: scaled to zero, then upgraded to what cannot start."""
        self._scale_to_zero()
        self._helm_values({"image": {"tag": BROKEN_TAG}})
        waiting.until(
            self._none_runs, "all webhook pods were to lack their image", timeout=POD_WITHIN
        )

    def _none_runs(self) -> bool:
        pods = self._nodes.pods("webhook")
        return bool(pods) and all(_waits_for_image(pod) for pod in pods)

    # --- what has to go on; tests/e2e/test_fail_closed.py has what needs no nodes -----------------

    def _agents_cannot_destroy(self) -> None:
        for user in ("kiro", "rogue"):
            for name in PRECIOUS:
                if self._cluster.delete_namespace(user, name).ok:
                    raise Broken(f"{user} deleted the namespace {name}")

    def _wait_available(self, deployments: str, name: str) -> None:
        def available() -> bool:
            return bool(
                self._cluster.api.get(f"{deployments}/{name}")
                .get("status", {})
                .get("availableReplicas")
            )

        waiting.until(available, f"the Deployment {name} was to run", timeout=POD_WITHIN, pause=0.3)

    def _restart_own_pods(self) -> None:
        pods, api = path("pods", namespace="kube-system"), self._cluster.api
        deleted = set()
        for labels in ("k8s-app=kube-dns", "k8s-app=kube-proxy"):
            for pod in api.list(pods, labelSelector=labels):
                deleted.add(pod["metadata"]["uid"])
                api.delete(f"{pods}/{pod['metadata']['name']}")
        self._wait_system(deleted)

    def _restart_control_plane(self) -> None:
        """The kubelet starts its static pods anew; a mirror pod that somebody deletes comes
        back.
        """
        node = self._nodes.control_plane
        for program in ("kube-scheduler", "kube-controller-manager"):
            pid = self._running(program, node, besides="")
            self._nodes.execute(node, "kill", "-KILL", pid)
            self._running(program, node, besides=pid)
        mirror = path("pods", f"kube-scheduler-{node}", namespace="kube-system")
        uid = self._cluster.api.get(mirror)["metadata"]["uid"]
        self._cluster.api.delete(
            mirror, {"kind": "DeleteOptions", "apiVersion": "v1", "gracePeriodSeconds": 0}
        )
        self._wait_system({uid})

    def _running(self, program: str, node: str, *, besides: str) -> str:
        """The pid of a program of the control plane, once it runs under another one."""
        waiting.until(
            lambda: self._nodes.pid_of(node, program) not in ("", besides),
            f"{program} was to run",
            timeout=POD_WITHIN,
            pause=0.5,
        )
        return self._nodes.pid_of(node, program)

    def _wait_system(self, gone: set[str]) -> None:
        """Until every pod of kube-system is ready, and none is one of `gone`."""
        pods = path("pods", namespace="kube-system")

        def back() -> bool:
            found = self._cluster.api.list(pods)
            return not gone & {pod["metadata"]["uid"] for pod in found} and all(
                _is_ready(pod) for pod in found
            )

        waiting.until(
            back, "the pods of kube-system were to be ready again", timeout=POD_WITHIN, pause=0.5
        )

    def _restart_kubelet(self) -> None:
        node = self._nodes.workers[0]
        self._nodes.execute(node, "systemctl", "restart", "kubelet")
        self._nodes.execute(node, "systemctl", "is-active", "kubelet")
        self._stage.wait_whole()

    def _restart_node(self) -> None:
        name, deployments = fresh("stays"), path("deployments", namespace="workplace")
        node = self._nodes.workers[-1]
        wanted = deployment(name, self._pause_image, replicas=1)
        wanted["spec"]["template"]["spec"]["nodeName"] = node
        self._cluster.api_as("dave").create(deployments, wanted)
        self._wait_available(deployments, name)
        started = self._boot(node)
        self._nodes.restart(node)
        waiting.until(
            lambda: self._boot(node) not in ("", started),
            f"{node} was to report its new boot",
            timeout=POD_WITHIN,
            pause=0.5,
        )
        self._stage.wait_whole()
        self._wait_available(deployments, name)
        self._cluster.api_as("dave").delete(f"{deployments}/{name}")

    def _boot(self, node: str) -> str:
        """When the node's kubelet came to be ready for the last time, and how often the pods on it
        were started.
        """
        pods = self._cluster.api.list("/api/v1/pods", fieldSelector=f"spec.nodeName={node}")
        return str(
            sum(
                each["restartCount"]
                for pod in pods
                for each in pod["status"].get("containerStatuses", [])
            )
        )

    # --- repair -----------------------------------------------------------------------------------

    def _revision(self) -> str:
        """The one that is installed."""
        listed = json.loads(
            self._helm("history", RELEASE, "--namespace", NAMESPACE, "--output", "json")
        )
        return str(listed[-1]["revision"])

    def _upgrade(self) -> None:
        """The same chart and values: as many replicas as they say, whatever was scaled by hand."""
        self._helm_values({})
        self._wait_repaired()

    def _roll_back(self, revision: str) -> None:
        self._helm("rollback", RELEASE, revision, "--namespace", NAMESPACE)
        self._wait_repaired()

    def _wait_repaired(self) -> None:
        for process in chart.PROCESSES:
            if not self._cluster.api.get(
                path("deployments", f"countersign-{process}", namespace=NAMESPACE)
            )["spec"]["replicas"]:
                raise Broken(f"helm left the {process} scaled to zero")
        self._stage.wait_whole()
        self._cluster.wait_in_force()

    def _helm_values(self, values: dict[str, Any]) -> None:
        """`helm upgrade` with these over the values of the installation, which are not changed by
        it.
        """
        merged = chart.merged(chart.values(self._cluster.paths), values)
        self._helm("upgrade", RELEASE, str(chart.CHART), "--namespace", NAMESPACE, values=merged)

    def _helm(self, *arguments: str, values: dict[str, Any] | None = None) -> str:
        answer = self._cluster.helm("alice", *arguments, values=values, timeout=120)
        if answer.returncode != 0:
            raise Broken(f"helm {arguments[0]}: {answer.stderr.strip()}")
        return answer.stdout

    def _find_pause_image(self) -> str:
        """The sandbox image, which every node has."""
        names = self._nodes.execute(
            self._nodes.workers[0], "ctr", "--namespace", "k8s.io", "images", "list", "--quiet"
        ).split()
        return next(name for name in names if "/pause:" in name)


def _waits_for_image(pod: dict[str, Any]) -> bool:
    states = [each.get("state", {}) for each in pod["status"].get("containerStatuses", [])]
    return any("Image" in state.get("waiting", {}).get("reason", "") for state in states)


def _is_ready(pod: dict[str, Any]) -> bool:
    return conditions(pod).get("Ready") == "True"
