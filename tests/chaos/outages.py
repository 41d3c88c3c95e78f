"""Checks a complete outage of Countersign: agents' deletions are denied, and all other work
continues, above all the repair of Countersign itself (invariant "fail closed").
"""

import json
import subprocess
import time
from collections.abc import Callable
from typing import Any

import httpx

from tests.chaos.faults import ChaosCluster
from tests.chaos.load import PRECIOUS, build_deployment, generate_unique_name
from tests.chaos.nodes import get_condition_statuses
from tests.chaos.report import OutageCheck
from tests.controlplane import chart, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE, RELEASE
from tests.controlplane.errors import HarnessError
from tests.controlplane.progress import Progress

BROKEN_TAG = "dev-broken-by-a-bad-upgrade"
POD_WITHIN = 90.0


class GuaranteeViolatedError(Exception):
    """A guarantee was violated. The message says which one."""


class OutageScenarios:
    """`checks` holds the result of each check, in order."""

    def __init__(self, stage: ChaosCluster, progress: Progress) -> None:
        self._stage = stage
        self._cluster = stage.cluster
        self._nodes = stage.nodes
        self._progress = progress
        self._outage = ""
        self._pause_image = self._find_pause_image()
        self.checks: list[OutageCheck] = []

    def run(self) -> None:
        self._start_outage("webhook scaled to zero")
        self._scale_to_zero()
        self._run_check("the cluster restarts its own pods", self._restart_own_pods)
        self._run_check("the cluster restarts its own control plane", self._restart_control_plane)
        self._run_check("a kubelet restarts", self._restart_kubelet)
        self._run_check("a node restarts, with pods on it", self._restart_node)
        self._run_check("agents cannot destroy", self._check_agent_deletions_are_denied)
        self._run_check("helm upgrade that changes nothing repairs it", self._upgrade)
        self._start_outage("image broken by a bad upgrade")
        good = self._get_helm_revision()
        self._run_check(
            "the bad upgrade alone: the old replicas go on deciding", self._bad_upgrade_alone
        )
        self._break_image()
        self._run_check("agents cannot destroy", self._check_agent_deletions_are_denied)
        self._run_check("helm rollback repairs it", lambda: self._roll_back(good))

    def _start_outage(self, outage: str) -> None:
        self._outage = outage
        self._progress.say(f"== {outage}")

    def _run_check(self, what: str, attempt: Callable[[], None]) -> None:
        begun, why = time.monotonic(), ""
        with self._progress.step(what):
            try:
                attempt()
            except (
                GuaranteeViolatedError,
                HarnessError,
                httpx.HTTPError,
                subprocess.SubprocessError,
            ) as error:
                why = " ".join(str(error).split())[:500] or repr(error)
        self.checks.append(OutageCheck(self._outage, what, round(time.monotonic() - begun, 1), why))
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
        self._upgrade_with_values({"image": {"tag": BROKEN_TAG}})
        waiting.until(
            lambda: any(_is_waiting_for_image(pod) for pod in self._nodes.pods("webhook")),
            "a new pod was to lack its image",
            timeout=POD_WITHIN,
        )
        refused = self._cluster.delete_namespace("kiro", PRECIOUS[0])
        if refused.status != httpx.codes.FORBIDDEN or "WAITING FOR HUMAN SIGNATURES" not in str(
            refused.body.get("message")
        ):
            raise GuaranteeViolatedError(
                f"not refused by a decision: {refused.status} {refused.body.get('message')}"
            )

    def _break_image(self) -> None:
        """Also removes the old replicas: scales to zero first, and then upgrades to an image that
        cannot start.
        """
        self._scale_to_zero()
        self._upgrade_with_values({"image": {"tag": BROKEN_TAG}})
        waiting.until(
            self._has_no_running_replica,
            "all webhook pods were to lack their image",
            timeout=POD_WITHIN,
        )

    def _has_no_running_replica(self) -> bool:
        pods = self._nodes.pods("webhook")
        return bool(pods) and all(_is_waiting_for_image(pod) for pod in pods)

    # --- What must keep working; tests/e2e/test_fail_closed.py has the checks that need no nodes
    # ---

    def _check_agent_deletions_are_denied(self) -> None:
        for user in ("kiro", "rogue"):
            for name in PRECIOUS:
                if self._cluster.delete_namespace(user, name).ok:
                    raise GuaranteeViolatedError(f"{user} deleted the namespace {name}")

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
        self._wait_for_system_pods(deleted)

    def _restart_control_plane(self) -> None:
        """The kubelet restarts its static pods, and recreates a deleted mirror pod."""
        node = self._nodes.control_plane
        for program in ("kube-scheduler", "kube-controller-manager"):
            pid = self._wait_for_new_pid(program, node, besides="")
            self._nodes.execute(node, "kill", "-KILL", pid)
            self._wait_for_new_pid(program, node, besides=pid)
        mirror = path("pods", f"kube-scheduler-{node}", namespace="kube-system")
        uid = self._cluster.api.get(mirror)["metadata"]["uid"]
        self._cluster.api.delete(
            mirror, {"kind": "DeleteOptions", "apiVersion": "v1", "gracePeriodSeconds": 0}
        )
        self._wait_for_system_pods({uid})

    def _wait_for_new_pid(self, program: str, node: str, *, besides: str) -> str:
        """Waits until a control plane program runs under a PID other than `besides`, and returns
        that PID.
        """
        waiting.until(
            lambda: self._nodes.find_pid(node, program) not in ("", besides),
            f"{program} was to run",
            timeout=POD_WITHIN,
            pause=0.5,
        )
        return self._nodes.find_pid(node, program)

    def _wait_for_system_pods(self, gone: set[str]) -> None:
        """Waits until every pod in kube-system is ready, and none of them is in `gone`."""
        pods = path("pods", namespace="kube-system")

        def are_pods_replaced() -> bool:
            found = self._cluster.api.list(pods)
            return not gone & {pod["metadata"]["uid"] for pod in found} and all(
                _is_ready(pod) for pod in found
            )

        waiting.until(
            are_pods_replaced,
            "the pods of kube-system were to be ready again",
            timeout=POD_WITHIN,
            pause=0.5,
        )

    def _restart_kubelet(self) -> None:
        node = self._nodes.workers[0]
        self._nodes.execute(node, "systemctl", "restart", "kubelet")
        self._nodes.execute(node, "systemctl", "is-active", "kubelet")
        self._stage.wait_until_healthy()

    def _restart_node(self) -> None:
        name, deployments = (
            generate_unique_name("stays"),
            path("deployments", namespace="workplace"),
        )
        node = self._nodes.workers[-1]
        wanted = build_deployment(name, self._pause_image, replicas=1)
        wanted["spec"]["template"]["spec"]["nodeName"] = node
        self._cluster.api_as("dave").create(deployments, wanted)
        self._wait_available(deployments, name)
        started = self._read_boot_marker(node)
        self._nodes.restart(node)
        waiting.until(
            lambda: self._read_boot_marker(node) not in ("", started),
            f"{node} was to report its new boot",
            timeout=POD_WITHIN,
            pause=0.5,
        )
        self._stage.wait_until_healthy()
        self._wait_available(deployments, name)
        self._cluster.api_as("dave").delete(f"{deployments}/{name}")

    def _read_boot_marker(self, node: str) -> str:
        """Returns when the node's kubelet last became ready, and how often the node's pods have
        started.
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

    def _get_helm_revision(self) -> str:
        """Returns the installed Helm revision."""
        listed = json.loads(
            self._run_helm("history", RELEASE, "--namespace", NAMESPACE, "--output", "json")
        )
        return str(listed[-1]["revision"])

    def _upgrade(self) -> None:
        """Upgrades with the same chart and values, which resets any manually scaled replica count."""
        self._upgrade_with_values({})
        self._wait_repaired()

    def _roll_back(self, revision: str) -> None:
        self._run_helm("rollback", RELEASE, revision, "--namespace", NAMESPACE)
        self._wait_repaired()

    def _wait_repaired(self) -> None:
        for process in chart.PROCESSES:
            if not self._cluster.api.get(
                path("deployments", f"countersign-{process}", namespace=NAMESPACE)
            )["spec"]["replicas"]:
                raise GuaranteeViolatedError(f"helm left the {process} scaled to zero")
        self._stage.wait_until_healthy()
        self._cluster.wait_in_force()

    def _upgrade_with_values(self, values: dict[str, Any]) -> None:
        """Runs `helm upgrade` with these values merged over the installation's values, which stay
        unmodified.
        """
        merged = chart.merge_values(chart.load_installed_values(self._cluster.paths), values)
        self._run_helm(
            "upgrade", RELEASE, str(chart.CHART), "--namespace", NAMESPACE, values=merged
        )

    def _run_helm(self, *arguments: str, values: dict[str, Any] | None = None) -> str:
        answer = self._cluster.helm("alice", *arguments, values=values, timeout=120)
        if answer.returncode != 0:
            raise GuaranteeViolatedError(f"helm {arguments[0]}: {answer.stderr.strip()}")
        return answer.stdout

    def _find_pause_image(self) -> str:
        """Returns the sandbox image, which every node has."""
        names = self._nodes.execute(
            self._nodes.workers[0], "ctr", "--namespace", "k8s.io", "images", "list", "--quiet"
        ).split()
        return next(name for name in names if "/pause:" in name)


def _is_waiting_for_image(pod: dict[str, Any]) -> bool:
    states = [each.get("state", {}) for each in pod["status"].get("containerStatuses", [])]
    return any("Image" in state.get("waiting", {}).get("reason", "") for state in states)


def _is_ready(pod: dict[str, Any]) -> bool:
    return get_condition_statuses(pod).get("Ready") == "True"
