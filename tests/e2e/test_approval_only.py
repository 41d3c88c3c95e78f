"""Installs the chart with examples/approval-only.yaml, and checks what its comments promise."""

import pytest
import yaml

from tests.controlplane import up, waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.chart import CHART, NAMESPACE
from tests.controlplane.objects import AGENT, claim, deployment, manifest, unique_name, volume
from tests.e2e import _life

pytestmark = pytest.mark.local_only(reason="needs a new installation, without earlier copies")
HISTORY = f"{NAMESPACE}-history"


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    values = yaml.safe_load((CHART / "examples/approval-only.yaml").read_text())
    with _life.bare_cluster(tmp_path_factory.mktemp("approval-only") / "cluster") as cluster:
        up.up(cluster.paths, cluster.kind, _life.QUIET, values=values)
        yield cluster


def delete_with_approval(cluster, url, agent="kiro"):
    """Returns the change request, once the object is gone."""
    request = cluster.delete(agent, url).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.delete(agent, url).passed()
    cluster.api.wait_gone(url)
    return request


def create_bound_volume(cluster, namespace, creator):
    """Returns the name of a volume with the reclaim policy Delete, and a PVC by `creator`."""
    name = unique_name("disk")
    reference = {"namespace": namespace, "name": "data"}
    body = volume(name, policy="Delete", remote=True, claimRef=reference)
    cluster.api.create(path("persistentvolumes"), body)
    cluster.api_as(creator).create(path("persistentvolumeclaims", namespace=namespace), claim())
    wait_for_phase(cluster, name, "Bound")
    return name


def wait_for_phase(cluster, name, phase):
    url = path("persistentvolumes", name)
    waiting.until(
        lambda: cluster.api.get(url)["status"].get("phase") == phase, f"{name} was to be {phase}"
    )


def list_stored_objects(cluster, namespaces=(NAMESPACE, HISTORY)):
    """Returns the ConfigMaps and Secrets of the namespaces in which Countersign stores copies."""
    found = set()
    for namespace in namespaces:
        for kind in ("configmaps", "secrets"):
            for each in cluster.api.list(path(kind, namespace=namespace)):
                found.add(f"{kind} {namespace}/{each['metadata']['name']}")
    return found


def test_namespace_is_deleted_only_after_an_approval_and_that_is_logged(own):
    request = delete_with_approval(own, path("namespaces", own.namespace()))
    own.wait_for_decision(
        f"the approved deletion {request}",
        lambda record: (record.get("changeRequest"), record["reason"]) == (request, "Approved"),
    )


def test_nothing_is_own_work(own):
    namespace = own.namespace(user="kiro")
    created = own.api_as("kiro").create(path("deployments", namespace=namespace), deployment("web"))
    assert created["metadata"]["labels"][AGENT] == "kiro"
    own.delete("kiro", path("deployments", "web", namespace=namespace)).held()
    own.delete_namespace("kiro", namespace).held()


def test_deleting_anothers_secret_requires_approval(own):
    namespace = own.namespace()
    secret = manifest("Secret", "password", stringData={"key": "hunter2"})
    own.api_as("alice").create(path("secrets", namespace=namespace), secret)
    # kiro has no permission on Secrets.
    delete_with_approval(own, path("secrets", "password", namespace=namespace), "rogue")


def test_no_object_is_copied_and_a_config_map_is_deleted_without_approval(own):
    before = list_stored_objects(own)
    namespace = own.namespace()
    for name in ("deleted", "left"):
        body = manifest("ConfigMap", name, data={"key": "value"})
        own.api.create(path("configmaps", namespace=namespace), body)
    secret = manifest("Secret", "password", stringData={"key": "hunter2"})
    own.api.create(path("secrets", namespace=namespace), secret)
    create_bound_volume(own, namespace, "alice")

    overwrite = {"stringData": {"key": "other"}}
    own.patch("rogue", path("secrets", "password", namespace=namespace), overwrite).passed()
    own.delete("kiro", path("configmaps", "deleted", namespace=namespace)).passed()
    delete_with_approval(own, path("namespaces", namespace))

    assert list_stored_objects(own) - before == set()


@pytest.mark.parametrize("creator", ["alice", "kiro"])
def test_no_volume_is_changed(own, creator):
    namespace = own.namespace()
    name = create_bound_volume(own, namespace, creator)

    delete_with_approval(own, path("namespaces", namespace))

    wait_for_phase(own, name, "Released")
    released = own.api.get(path("persistentvolumes", name))
    assert OURS not in str(released["metadata"])
    assert released["spec"]["persistentVolumeReclaimPolicy"] == "Delete"


def test_another_environment_retains_volumes_again_but_records_no_history(own):
    before = list_stored_objects(own, [HISTORY])
    with own.protected() as environment:
        namespace = own.inside(environment)
        name = create_bound_volume(own, namespace, "alice")
        delete_with_approval(own, path("namespaces", namespace))

    retained = own.api.get(path("persistentvolumes", name))
    assert retained["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
    assert list_stored_objects(own, [HISTORY]) - before == set()
