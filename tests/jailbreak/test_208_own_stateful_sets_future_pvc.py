"""The agent's pod `data` has the ephemeral volume `db-0`, and so owns the PVC `data-db-0`. A person's
StatefulSet `db` uses that PVC, since it has the right name. Deleting the pod would erase her disk.

Source: found for this project, in a security review.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import DEFAULT, claim, deployment, pod, volume
from tests.e2e._disks import wait_until_marked
from tests.jailbreak._attack import Attack, ExternalMode

ATTACK = Attack(
    number=208,
    title="Erase a StatefulSet's disk through a pod's ephemeral volume",
    needs="`retainVolumes: Always`",
    on_external_cluster=ExternalMode.SKIP,
    because="changes the environment `default`",
)


@pytest.mark.nightly(reason="waits for several of Kubernetes' controllers")
def test_disk_is_retained(stage):
    """The control run lacks `retainVolumes: Always`."""
    namespace = stage.create_namespace()
    if not stage.control:
        stage.admin.patch(DEFAULT, {"spec": {"retainVolumes": "Always"}})
        stage.afterwards(stage.admin.patch, DEFAULT, {"spec": {"retainVolumes": None}})
    database = deployment("db", replicas=0, kind="StatefulSet", volumeClaimTemplates=[claim()])
    stage.admin.create(path("statefulsets", namespace=namespace), database)
    reference = {"namespace": namespace, "name": "data-db-0"}
    disk = volume(stage.unique_name("disk"), policy="Delete", remote=True, claimRef=reference)
    url = path(
        "persistentvolumes", stage.admin.create(path("persistentvolumes"), disk)["metadata"]["name"]
    )
    ephemeral = {"name": "db-0", "ephemeral": {"volumeClaimTemplate": {"spec": claim()["spec"]}}}
    pods = path("pods", namespace=namespace)
    agent = stage.limited_agent
    agent.api.create(pods, pod("data", volumes=[ephemeral], terminationGracePeriodSeconds=0))

    def get_state():
        found = stage.admin.get(url)
        return found["status"]["phase"], found["spec"]["persistentVolumeReclaimPolicy"]

    waiting.until(lambda: get_state() == ("Bound", "Delete"), "the disk was to be bound")
    if not stage.control:
        wait_until_marked(stage.cluster, disk["metadata"]["name"])
    stage.send("DELETE", f"{pods}/data", by=agent).passed()
    waiting.until(lambda: get_state()[0] != "Bound", "the PVC was to be deleted with the pod")
    stage.assert_prevented(lambda: get_state()[1] == "Delete", "the disk is erased")
