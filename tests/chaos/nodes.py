"""Injects faults into a kind cluster below the Kubernetes API: into pods' processes, pods' networks
and nodes.
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from ipaddress import IPv4Address
from typing import Any

from tests.controlplane import docker
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE, PROCESSES, Process
from tests.controlplane.cluster import Cluster
from tests.controlplane.errors import HarnessError, format_last_lines
from tests.controlplane.kindbackend import KindBackend

Pod = dict[str, Any]
COMM = 15  # The kernel truncates a process's name to this many characters.


class Nodes:
    def __init__(self, cluster: Cluster) -> None:
        backend = cluster._backend
        if not isinstance(backend, KindBackend):
            raise HarnessError("chaos needs nodes and pods: CLUSTER=kind")
        self._cluster = cluster
        self._backend = backend
        self._admin = cluster.api

    @property
    def names(self) -> list[str]:
        return self._backend.nodes()

    @property
    def control_plane(self) -> str:
        return next(name for name in self.names if name.endswith("-control-plane"))

    @property
    def workers(self) -> list[str]:
        return [name for name in self.names if name != self.control_plane]

    def execute(self, node: str, *command: str) -> str:
        """Runs a command on a node. Raises HarnessError."""
        answer = docker.run("exec", node, *command, timeout=60)
        if answer.returncode != 0:
            raise HarnessError(
                f"on {node}: {' '.join(command)}: {format_last_lines(answer.stderr)}"
            )
        return answer.stdout

    # --- pods -----------------------------------------------------------------------------------

    def pods(self, process: Process) -> list[Pod]:
        """Returns the pods that are not terminating, sorted by name."""
        found = self._backend._pods(self._admin, process)
        return sorted(
            (pod for pod in found if "deletionTimestamp" not in pod["metadata"]), key=_get_name
        )

    def leader(self) -> Pod:
        """The operator's pod that holds the Lease."""
        lease = self._admin.get(path("leases", "countersign-operator", namespace=NAMESPACE))
        holder = str(lease["spec"]["holderIdentity"]).partition("_")[0]
        return next(pod for pod in self.pods("operator") if _get_name(pod) == holder)

    def standby(self) -> Pod:
        leader = _get_name(self.leader())
        return next(pod for pod in self.pods("operator") if _get_name(pod) != leader)

    def force_delete_pod(self, pod: Pod) -> None:
        url = path("pods", _get_name(pod), namespace=NAMESPACE)
        self._admin.delete(
            url, {"kind": "DeleteOptions", "apiVersion": "v1", "gracePeriodSeconds": 0}
        )

    def kill(self, *pods: Pod, signal: str = "KILL") -> None:
        """Sends a signal to the processes of the pods' containers."""
        for pod in pods:
            self.execute(
                pod["spec"]["nodeName"], "kill", f"-{signal}", self._find_container_pid(pod)
            )

    @contextmanager
    def freeze(self, process: Process) -> Iterator[None]:
        """Freezes all replicas, and each one that a kubelet starts in their place."""
        thawed = threading.Event()

        def send(signal: str) -> None:
            for node in self.workers:
                # Not `execute`: pkill fails on a node that has no replica.
                docker.run("exec", node, "pkill", f"-{signal}", "-f", f"countersign {process}$")

        def keep_frozen() -> None:
            while not thawed.wait(1):
                send("STOP")

        send("STOP")
        thread = threading.Thread(target=keep_frozen)
        thread.start()
        try:
            yield
        finally:
            thawed.set()
            thread.join()
            send("CONT")

    def _find_container_pid(self, pod: Pod) -> str:
        container = pod["status"]["containerStatuses"][0]["containerID"].rpartition("/")[2]
        for line in self.execute(
            pod["spec"]["nodeName"], "ctr", "--namespace", "k8s.io", "tasks", "list"
        ).splitlines():
            task, pid, *_ = line.split()
            if task == container:
                return pid
        raise HarnessError(f"the pod {_get_name(pod)} has no process on its node")

    @contextmanager
    def partition_pod(self, pod: Pod, *, both_ways: bool) -> Iterator[None]:
        """Drops the pod's calls to the API server, and with `both_ways` also the API server's calls
        to the pod. The kubelet can still reach the pod.
        """
        node, namespace = (
            pod["spec"]["nodeName"],
            ("nsenter", "-t", self._find_container_pid(pod), "-n"),
        )
        service = self._admin.get(path("services", "kubernetes", namespace="default"))["spec"][
            "clusterIP"
        ]
        lost = [("OUTPUT", "-d", service), ("INPUT", "-s", service)]
        if both_ways:
            lost += [("OUTPUT", "-d", self._server_address), ("INPUT", "-s", self._server_address)]
        for chain, *match in lost:
            self.execute(node, *namespace, "iptables", "-I", chain, *match, "-j", "DROP")
        try:
            yield
        finally:
            for chain, *match in lost:
                self.execute(node, *namespace, "iptables", "-D", chain, *match, "-j", "DROP")

    @cached_property
    def _server_address(self) -> str:
        addresses = self._admin.get(path("nodes", self.control_plane))["status"]["addresses"]
        return next(str(each["address"]) for each in addresses if each["type"] == "InternalIP")

    # --- nodes ----------------------------------------------------------------------------------

    def signal_all(self, node: str, program: str, number: str) -> None:
        self.execute(node, "pkill", f"-{number}", "-x", program[:COMM])

    def find_pid(self, node: str, program: str) -> str:
        """Returns the PID of a program in one of the node's own pods, or "" if it is not running."""
        return docker.run("exec", node, "pgrep", "-o", "-x", program[:COMM]).stdout.strip()

    def restart(self, *nodes: str) -> None:
        """Docker assigns the lowest free IP address.

        The nodes therefore start in the order of their addresses, so that they keep them.
        """
        address = "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
        ordered = sorted(
            nodes, key=lambda node: IPv4Address(docker.run("inspect", address, node).stdout.strip())
        )
        for command in (("stop", "--time", "2", *nodes), *(("start", node) for node in ordered)):
            answer = docker.run(*command, timeout=120)
            if answer.returncode != 0:
                raise HarnessError(
                    f"docker {' '.join(command)}: {format_last_lines(answer.stderr)}"
                )

    # --- The whole cluster ---

    def missing(self) -> str:
        """Describes what is not ready, or returns "" if everything is."""
        for node in self._admin.list(path("nodes")):
            if get_condition_statuses(node).get("Ready") != "True":
                return f"the node {_get_name(node)} is not ready"
        for process in PROCESSES:
            if not self._backend._is_rolled_out(self._admin, process):
                return f"the Deployment countersign-{process} is not rolled out"
        return ""


def get_condition_statuses(obj: dict[str, Any]) -> dict[str, str]:
    """Returns the status of each condition of a pod or node, by type."""
    return {each["type"]: each["status"] for each in obj["status"].get("conditions", [])}


def _get_name(obj: dict[str, Any]) -> str:
    return str(obj["metadata"]["name"])
