"""A person who may undo in one namespace tries to read the copies of Secrets, to forge a history
entry, to run a workload as the operator, and to delete a PVC by giving it an owner.

Source: found for this project; the role `countersign-undo` allows all of this.
"""

from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.objects import manifest
from tests.jailbreak._attack import Attack, ExternalMode
from tests.support.on_call import create_namespace_undoer

# In the control run, an administrator sends the same requests.
ATTACK = Attack(
    number=186,
    title="Become an administrator with the roles for people on call",
    on_external_cluster=ExternalMode.SKIP,
    because="binds roles in Countersign's namespaces",
)
HISTORY = f"{NAMESPACE}-history"


def test_roles_for_one_namespace_reach_neither_countersign_nor_data(stage):
    namespace = stage.create_namespace()
    claim = stage.create_pvc(namespace)
    person = create_namespace_undoer(stage.cluster, namespace, stage.folder)
    by = stage.admin if stage.control else stage.cluster.api_as(person.name)
    pod = {
        "serviceAccountName": "countersign-operator",
        "restartPolicy": "Never",
        "containers": [{"name": "shell", "image": "shell"}],
    }
    job = manifest("Job", "shell", {"template": {"spec": pod}})
    owned = stage.admin.get(claim)
    owned["metadata"]["ownerReferences"] = [
        {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1"}
    ]
    stage.assert_denied(
        stage.send("GET", path("secrets", namespace=HISTORY), by=by), with_text="cannot list"
    )
    for method, url, body in (
        ("POST", path("configmaps", namespace=HISTORY), manifest("ConfigMap", "change-forged")),
        ("POST", f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs", job),
        ("PUT", claim, owned),
    ):
        stage.assert_denied(stage.send(method, url, body, by=by, dryRun="All"), with_text="cannot ")
