"""The operator updates our CRDs to its own version, and leaves no field manager that would conflict
with the next Helm installation.
"""

from datetime import timedelta

from countersign.api.crds import build_crds, build_log_segment_crd
from countersign.operator.crds import CrdReconciler
from tests.support.replicas import run_sync
from tests.support.world import InMemoryCluster, ManualClock, MemoryApi

ROOT = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
HELM = {"manager": "helm", "operation": "Apply"}
STATUS = {"manager": "kube-apiserver", "operation": "Update", "subresource": "status"}
OPERATOR = {"manager": "countersign-operator", "operation": "Update"}
HELM_3 = {"manager": "helm", "operation": "Update"}


class ClusterWithCrds:
    def __init__(self, *owners):
        self.world = InMemoryCluster()
        self.clock = ManualClock(self.world)
        self.definitions = CrdReconciler(MemoryApi(world=self.world), self.clock)
        for manifest in (*build_crds(), build_log_segment_crd()):
            metadata = {**manifest["metadata"], "managedFields": [*owners]}
            self.world.put(f"{ROOT}/{metadata['name']}", {**manifest, "metadata": metadata})

    def reconcile_crds(self):
        self.clock.forward(timedelta(minutes=1))
        run_sync(self.definitions.ensure_crds())

    def list_crds(self):
        return [document for path, document in self.world.objects.items() if path.startswith(ROOT)]


def test_crd_managed_fields_lose_their_update_entries_and_keep_their_apply_entries():
    """Helm 4 uses server-side apply under the field manager `helm`, whereas Helm 3 created the CRDs
    with an Update operation.
    """
    for created_by, left in ((HELM, [HELM, STATUS]), (HELM_3, [STATUS])):
        cluster = ClusterWithCrds(created_by, STATUS, OPERATOR)
        cluster.reconcile_crds()
        assert all(
            document["metadata"]["managedFields"] == left for document in cluster.list_crds()
        )
        latest = cluster.world.latest
        cluster.reconcile_crds()
        assert cluster.world.latest == latest, "nothing more is written"


def test_operator_stays_field_manager_if_it_is_the_only_one():
    """The API server treats an empty `managedFields` list as if the field were not set."""
    cluster = ClusterWithCrds(OPERATOR)
    cluster.reconcile_crds()
    assert all(
        document["metadata"]["managedFields"] == [OPERATOR] for document in cluster.list_crds()
    )
