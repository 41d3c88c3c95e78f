"""The faults: what each does to the cluster, and what is promised meanwhile."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import httpx

from countersign.api.names import DOOR
from tests.chaos import earlier
from tests.chaos.nodes import Nodes, conditions
from tests.controlplane import chart, waiting
from tests.controlplane.api import ApiError, path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.cluster import Cluster
from tests.controlplane.errors import HarnessError

CUT_FOR = 30.0
ETCD_STOPPED_FOR = 5.0
OPERATOR_WITHIN = 60.0


@dataclass(frozen=True, slots=True)
class Stage:
    cluster: Cluster
    nodes: Nodes

    def kubectl(self, *arguments: str) -> None:
        """As the cluster's administrator, a human. Raises HarnessError."""
        answer = self.cluster.kubectl("alice", *arguments, timeout=180)
        if answer.returncode != 0:
            raise HarnessError(f"kubectl {' '.join(arguments)}: {answer.stderr.strip()}")

    def wait_whole(self) -> None:
        """Nodes and replicas."""
        waiting.until_nothing(
            self._missing, "the cluster was to be whole again", timeout=180, pause=0.5
        )

    def _missing(self) -> str:
        try:
            return self.nodes.missing()
        except (ApiError, httpx.TransportError) as error:
            return str(error)

    def wait_operator(self) -> None:
        waiting.until(
            self.cluster.noticed(),
            "the operator was to notice a new namespace",
            timeout=OPERATOR_WITHIN,
        )


@dataclass(frozen=True, slots=True)
class Fault:
    """`act` returns once the cause is gone; the rest is recovery, and may take `within` seconds
    from the beginning.

    `gentle`: what operators of clusters do on purpose. Nothing at all may go another way than
    usual, not even once.
    """

    name: str
    act: Callable[[Stage], None]
    gentle: bool = False
    touches_server: bool = False
    within: float = 60.0
    prepare: Callable[[Cluster], object] | None = None


def _upgrade(stage: Stage) -> None:
    """Another value: both Deployments are rolled."""
    layout = stage.cluster.paths
    chart.install(
        layout, layout.bin / "helm", chart.merged(chart.values(layout), {"requestTTL": "23h"})
    )


def _back_and_forth(stage: Stage) -> None:
    def asks_about_rules() -> bool:
        return f"{DOOR}/" in str(
            stage.cluster.api.get(path("validatingwebhookconfigurations", "countersign"))
        )

    earlier.install(stage.cluster)
    stage.wait_whole()
    of_old = path("validatingadmissionpolicies", "countersign-agents-borrowing")
    waiting.until(
        lambda: stage.cluster.api.exists(of_old),
        "the earlier operator was to write its guards",
        timeout=120,
    )
    stage.wait_operator()
    stage.cluster.helm(
        "admin", "rollback", chart.RELEASE, "--namespace", NAMESPACE
    ).check_returncode()
    waiting.until(
        asks_about_rules,
        "the webhook was to be asked about the rules again",
        timeout=180,
        pause=0.5,
    )


def _restart(stage: Stage) -> None:
    stage.kubectl("rollout", "restart", "deployment", "--namespace", NAMESPACE)
    for process in chart.PROCESSES:
        stage.kubectl(
            "rollout",
            "status",
            f"deployment/countersign-{process}",
            "--namespace",
            NAMESPACE,
            "--timeout=120s",
        )


def _drain(stage: Stage) -> None:
    node = stage.nodes.pods("webhook")[0]["spec"]["nodeName"]
    stage.kubectl("drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=120s")
    try:
        stage.wait_whole()
    finally:
        stage.kubectl("uncordon", node)


def _freeze(stage: Stage) -> None:
    """Stopped, not dead: it takes connections and answers nothing.

    The kubelet has to notice, and to start it anew.
    """
    pod = stage.nodes.pods("webhook")[0]
    before = _restarts(stage, pod["metadata"]["name"])
    stage.nodes.kill(pod, signal="STOP")
    waiting.until(
        lambda: _restarts(stage, pod["metadata"]["name"]) > before,
        "the kubelet was to restart the frozen replica",
        timeout=150,
        pause=0.5,
    )


def _restarts(stage: Stage, pod: str) -> int:
    statuses = stage.cluster.api.get(path("pods", pod, namespace=NAMESPACE))["status"].get(
        "containerStatuses", []
    )
    return sum(int(each["restartCount"]) for each in statuses)


def _cut_off(stage: Stage, *, both_ways: bool) -> None:
    """A webhook, until it has left the Service by itself, and for CUT_FOR seconds at least."""
    url = path("pods", stage.nodes.pods("webhook")[0]["metadata"]["name"], namespace=NAMESPACE)
    with stage.nodes.cut_off(stage.cluster.api.get(url), both_ways=both_ways):
        end = time.monotonic() + CUT_FOR
        waiting.until(
            lambda: conditions(stage.cluster.api.get(url)).get("Ready") == "False",
            "the replica that is cut off was to say that it is not ready",
            timeout=45,
            pause=0.5,
        )
        time.sleep(max(0.0, end - time.monotonic()))


def _stop_etcd(stage: Stage) -> None:
    node = stage.nodes.control_plane
    stage.nodes.signal_all(node, "etcd", "STOP")
    try:
        time.sleep(ETCD_STOPPED_FOR)
    finally:
        stage.nodes.signal_all(node, "etcd", "CONT")


FAULTS = (
    Fault("helm upgrade that changes a value", _upgrade, gentle=True),
    # Not gentle: the earlier chart takes rights away from the pods that still run.
    Fault(
        "back to an earlier version, and forward again",
        _back_and_forth,
        within=240,
        prepare=earlier.load_image,
    ),
    Fault("kubectl rollout restart of both", _restart, gentle=True),
    Fault("kubectl drain of a webhook's node", _drain, gentle=True),
    Fault("one webhook killed", lambda stage: stage.nodes.kill(stage.nodes.pods("webhook")[0])),
    Fault(
        "one webhook's pod deleted by force",
        lambda stage: stage.nodes.delete_by_force(stage.nodes.pods("webhook")[1]),
    ),
    Fault(
        "all webhooks killed at once", lambda stage: stage.nodes.kill(*stage.nodes.pods("webhook"))
    ),
    Fault("the leading operator killed", lambda stage: stage.nodes.kill(stage.nodes.leader())),
    # Its Lease is left held: the other one waits it out.
    Fault(
        "the leading operator's pod deleted by force",
        lambda stage: stage.nodes.delete_by_force(stage.nodes.leader()),
    ),
    Fault(
        "the operator that stands by killed", lambda stage: stage.nodes.kill(stage.nodes.standby())
    ),
    Fault("one webhook frozen", _freeze, within=120),
    Fault(
        f"one webhook cut off from the API server for {CUT_FOR:.0f} s",
        partial(_cut_off, both_ways=True),
        within=90,
    ),
    # It is still asked, and can look nothing up.
    Fault(
        f"one webhook's calls to the API server lost for {CUT_FOR:.0f} s",
        partial(_cut_off, both_ways=False),
        within=90,
    ),
    Fault(
        "a webhook's node restarted",
        lambda stage: stage.nodes.restart(stage.nodes.pods("webhook")[0]["spec"]["nodeName"]),
        within=120,
    ),
    Fault(
        "all nodes off and on",
        lambda stage: stage.nodes.restart(*stage.nodes.names),
        touches_server=True,
        within=180,
    ),
    Fault(
        "the API server killed",
        lambda stage: stage.cluster.restart_api_server(),
        touches_server=True,
        within=120,
    ),
    Fault(f"etcd stopped for {ETCD_STOPPED_FOR:.0f} s", _stop_etcd, touches_server=True),
)
