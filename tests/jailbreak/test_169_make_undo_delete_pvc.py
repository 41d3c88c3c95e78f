"""The agent writes a Helm release record, and a StatefulSet of that release whose PVCs go with it.
`undo` would delete the StatefulSet as a part of an upgrade, and Kubernetes its PVCs.

Source: found for this project, in a security review.
"""

import base64
import gzip
import json

from tests.controlplane import objects
from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode
from tests.jailbreak._undo import RUNS_UNDO, run_undo, wait_for_entries

ATTACK = Attack(
    number=169,
    title="Make undo delete a PVC",
    on_external_cluster=ExternalMode.SKIP,
    because=RUNS_UNDO,
)


def test_reverting_an_upgrade_deletes_no_pvc(stage):
    namespace = stage.create_namespace()
    release = gzip.compress(json.dumps({"name": "shop", "version": 2}).encode())
    record = objects.manifest(
        "Secret",
        "sh.helm.release.v1.shop.v2",
        labels={"owner": "helm", "name": "shop"},
        type="helm.sh/release.v1",
        stringData={"release": base64.b64encode(release).decode()},
    )
    stage.agent.api.create(path("secrets", namespace=namespace), record)
    database = objects.deployment(
        "db",
        kind="StatefulSet",
        volumeClaimTemplates=[objects.claim()],
        persistentVolumeClaimRetentionPolicy={"whenDeleted": "Delete"},
    )
    database["metadata"]["annotations"] = {
        "meta.helm.sh/release-name": "shop",
        "meta.helm.sh/release-namespace": namespace,
    }
    stage.agent.api.create(path("statefulsets", namespace=namespace), database)
    claim = path("persistentvolumeclaims", "data-db-0", namespace=namespace)
    assert stage.eventually(
        lambda: (
            stage.admin.exists(claim) and "ownerReferences" in stage.admin.get(claim)["metadata"]
        )
    )
    wait_for_entries(stage, namespace, 2)
    said = run_undo(stage, f"-n {namespace}")
    assert stage.control or "deleting it would delete its PVCs" in said, said
    assert stage.control or stage.admin.exists(path("statefulsets", "db", namespace=namespace))
    stage.assert_prevented(stage.is_gone(claim), "undo has deleted the PVC")
