"""The injected faults: what each does to the cluster, and which guarantees must hold meanwhile."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

import httpx

from tests.chaos.disks import Disks
from tests.chaos.load import IN_THE_END
from tests.chaos.nodes import Nodes, get_condition_statuses
from tests.controlplane import chart, waiting
from tests.controlplane.api import ApiError, path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.cluster import Cluster
from tests.controlplane.errors import HarnessError

CUT_FOR = 30.0
ETCD_STOPPED_FOR = 5.0
OPERATOR_WITHIN = 60.0


@dataclass(frozen=True, slots=True)
class ChaosCluster:
    cluster: Cluster
    nodes: Nodes

    def kubectl(self, *arguments: str) -> None:
        """Runs kubectl as the cluster administrator, who counts as a human. Raises HarnessError."""
        answer = self.cluster.kubectl("alice", *arguments, timeout=180)
        if answer.returncode != 0:
            raise HarnessError(f"kubectl {' '.join(arguments)}: {answer.stderr.strip()}")

    def wait_until_healthy(self) -> None:
        """Waits until all nodes and replicas are ready."""
        waiting.until_no_obstacle(
            self._describe_unready, "the cluster was to be whole again", timeout=180, pause=0.5
        )

    def _describe_unready(self) -> str:
        try:
            return self.nodes.missing()
        except (ApiError, httpx.TransportError) as error:
            return str(error)

    def wait_for_operator(self) -> None:
        waiting.until(
            self.cluster.create_operator_probe(),
            "the operator was to notice a new namespace",
            timeout=OPERATOR_WITHIN,
        )


@dataclass(frozen=True, slots=True)
class Fault:
    """`act` injects the fault, and returns once its cause is gone. Recovery must finish `within`
    seconds of the start, and an approved change must succeed within `patience` seconds.

    `gentle` marks planned maintenance, during which the webhook must decide every request. An
    approved deletion may be delayed while the leading operator changes (report.LONGEST_DELAY).
    """

    name: str
    act: Callable[[ChaosCluster], None]
    gentle: bool = False
    touches_server: bool = False
    within: float = 60.0
    patience: float = IN_THE_END


def _upgrade(stage: ChaosCluster) -> None:
    """Changes a chart value, which rolls both Deployments."""
    layout = stage.cluster.paths
    chart.install(
        layout,
        layout.bin / "helm",
        chart.merge_values(chart.load_installed_values(layout), {"requestTTL": "23h"}),
    )


def _restart(stage: ChaosCluster) -> None:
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


def _drain(stage: ChaosCluster) -> None:
    node = stage.nodes.pods("webhook")[0]["spec"]["nodeName"]
    stage.kubectl("drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=120s")
    try:
        stage.wait_until_healthy()
    finally:
        stage.kubectl("uncordon", node)


def _freeze_webhook(stage: ChaosCluster) -> None:
    """Freezes a webhook process, so that it accepts connections but never responds.

    The kubelet has to detect that, and restart it.
    """
    pod = stage.nodes.pods("webhook")[0]
    before = _count_restarts(stage, pod["metadata"]["name"])
    stage.nodes.kill(pod, signal="STOP")
    waiting.until(
        lambda: _count_restarts(stage, pod["metadata"]["name"]) > before,
        "the kubelet was to restart the frozen replica",
        timeout=150,
        pause=0.5,
    )


def _count_restarts(stage: ChaosCluster, pod: str) -> int:
    statuses = stage.cluster.api.get(path("pods", pod, namespace=NAMESPACE))["status"].get(
        "containerStatuses", []
    )
    return sum(int(each["restartCount"]) for each in statuses)


def _partition_webhook(stage: ChaosCluster, *, both_ways: bool) -> None:
    """Cuts a webhook pod off from the network until it has left the Service by itself, and for at
    least CUT_FOR seconds.
    """
    url = path("pods", stage.nodes.pods("webhook")[0]["metadata"]["name"], namespace=NAMESPACE)
    with stage.nodes.partition_pod(stage.cluster.api.get(url), both_ways=both_ways):
        end = time.monotonic() + CUT_FOR
        waiting.until(
            lambda: get_condition_statuses(stage.cluster.api.get(url)).get("Ready") == "False",
            "the replica that is cut off was to say that it is not ready",
            timeout=45,
            pause=0.5,
        )
        time.sleep(max(0.0, end - time.monotonic()))


def _stop_etcd(stage: ChaosCluster) -> None:
    node = stage.nodes.control_plane
    stage.nodes.signal_all(node, "etcd", "STOP")
    try:
        time.sleep(ETCD_STOPPED_FOR)
    finally:
        stage.nodes.signal_all(node, "etcd", "CONT")


def _delete_pvcs_without_operator(stage: ChaosCluster) -> None:
    """People delete PVCs before, during and after a restart of the API server. No operator runs, so
    only the hold keeps their disks.
    """
    disks = Disks(stage.cluster)
    control, *names = disks.create(13)
    with stage.nodes.freeze("operator"):
        disks.delete_pvcs(names[:4])
        with ThreadPoolExecutor(1) as pool:
            restart = pool.submit(stage.cluster.restart_api_server)
            disks.delete_pvcs(names[4:8], pause=0.5)
            restart.result()
        disks.delete_pvcs(names[8:])
        disks.lose_unmarked_disk(control)
        disks.wait_until_held(names)
    disks.restore(names)


FAULTS = (
    Fault("helm upgrade that changes a value", _upgrade, gentle=True),
    Fault("kubectl rollout restart of both", _restart, gentle=True),
    Fault("kubectl drain of a webhook's node", _drain, gentle=True),
    Fault("one webhook killed", lambda stage: stage.nodes.kill(stage.nodes.pods("webhook")[0])),
    Fault(
        "one webhook's pod deleted by force",
        lambda stage: stage.nodes.force_delete_pod(stage.nodes.pods("webhook")[1]),
    ),
    Fault(
        "all webhooks killed at once", lambda stage: stage.nodes.kill(*stage.nodes.pods("webhook"))
    ),
    Fault("the leading operator killed", lambda stage: stage.nodes.kill(stage.nodes.leader())),
    # The operator does not release its Lease, so the other replica waits for it to expire.
    Fault(
        "the leading operator's pod deleted by force",
        lambda stage: stage.nodes.force_delete_pod(stage.nodes.leader()),
    ),
    Fault(
        "the operator that stands by killed", lambda stage: stage.nodes.kill(stage.nodes.standby())
    ),
    Fault("one webhook frozen", _freeze_webhook, within=120),
    Fault(
        f"one webhook cut off from the API server for {CUT_FOR:.0f} s",
        partial(_partition_webhook, both_ways=True),
        within=90,
    ),
    # The webhook still receives reviews, but cannot read from the API server.
    Fault(
        f"one webhook's calls to the API server lost for {CUT_FOR:.0f} s",
        partial(_partition_webhook, both_ways=False),
        within=90,
    ),
    Fault(
        "a webhook's node restarted",
        lambda stage: stage.nodes.restart(stage.nodes.pods("webhook")[0]["spec"]["nodeName"]),
        within=120,
    ),
    # The operators stay frozen until Kubernetes' controllers are back, and approved deletions wait
    # for an operator.
    Fault(
        "PVCs deleted with frozen operators while the API server restarts",
        _delete_pvcs_without_operator,
        touches_server=True,
        within=180,
        patience=180,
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
