"""Our CRDs are brought to this version, and belong to nobody who would stand in the way of the next
installation.
"""

from datetime import timedelta

from countersign.api.crds import manifests
from countersign.operator.crds import PackagedDefinitions
from tests.support.replicas import at_once
from tests.support.world import HandClock, MemoryApi, World

ROOT = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
HELM = {"manager": "helm", "operation": "Apply"}
STATUS = {"manager": "kube-apiserver", "operation": "Update", "subresource": "status"}
OPERATOR = {"manager": "countersign-operator", "operation": "Update"}
HELM_3 = {"manager": "helm", "operation": "Update"}


class Cluster:
    def __init__(self, *owners):
        self.world = World()
        self.clock = HandClock(self.world)
        self.definitions = PackagedDefinitions(MemoryApi(world=self.world), self.clock)
        for manifest in manifests():
            metadata = {**manifest["metadata"], "managedFields": [*owners]}
            self.world.put(f"{ROOT}/{metadata['name']}", {**manifest, "metadata": metadata})

    def look(self):
        self.clock.forward(timedelta(seconds=10))
        at_once(self.definitions.ensure())

    def each(self):
        return [document for path, document in self.world.objects.items() if path.startswith(ROOT)]


def test_whoever_updates_owns_nothing_and_whoever_applies_stays():
    """Helm 4 applies with the name of Helm, and Helm 3 had created."""
    for created_by, left in ((HELM, [HELM, STATUS]), (HELM_3, [STATUS])):
        cluster = Cluster(created_by, STATUS, OPERATOR)
        cluster.look()
        assert all(document["metadata"]["managedFields"] == left for document in cluster.each())
        latest = cluster.world.latest
        cluster.look()
        assert cluster.world.latest == latest, "nothing more is written"


def test_while_nobody_else_is_an_owner_there_is_nothing_to_leave_it_to():
    """The API server takes an empty list for none."""
    cluster = Cluster(OPERATOR)
    cluster.look()
    assert all(document["metadata"]["managedFields"] == [OPERATOR] for document in cluster.each())
