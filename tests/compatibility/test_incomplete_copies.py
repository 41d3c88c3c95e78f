"""The plugin of 47bd14f5 meets a CRD of whose objects the current code has copied only some.

That plugin ignores the header's key `objectsLost` if it has the key `objects`.
"""

import json

import pytest

from countersign.api.protected_kinds import CRDS
from tests.compatibility._stored import STORED
from tests.compatibility.released import unpack
from tests.compatibility.results import run_script
from tests.features.undo.history._always import (
    CRD_NAME,
    break_off_listings,
    build_cluster_deletion,
    create_crd,
    create_store,
    record,
)
from tests.features.undo.history._recorded import STORE, HistoryHarness


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return unpack("47bd14f5", tmp_path_factory.mktemp("release")) / "controller"


def run_plugin(release, folder, arguments, *, is_complete=False):
    """Returns the command's result, and the kinds in the cluster afterwards."""
    harness = HistoryHarness()
    store = create_store(harness, "db")
    if not is_complete:
        break_off_listings(harness, [store], TimeoutError())
    crd = create_crd(harness)
    record(harness, build_cluster_deletion(CRDS, crd))
    samples = json.loads((STORED / "78ced0c6" / "history.json").read_text())
    objects = [document for document in samples if document["kind"] == "ClusterRoleBinding"]
    objects += harness.world.list_objects("namespaces")
    # Somebody has created the CRD again, since the fake kubectl would never establish it.
    objects.append(crd | {"metadata": crd["metadata"] | {"uid": "newer"}})
    for group, plural in ((CRDS.group, CRDS.resource), ("example.com", "stores")):
        discovery = {"kind": "APIResourceList", "metadata": {"name": f"/apis/{group}/v1"}}
        objects.append(discovery | {"resources": [{"name": plural}]})
    for plural in ("configmaps", "secrets"):
        for document in harness.world.list_objects(plural, namespace=STORE):
            document["metadata"]["namespace"] = STORE
            objects.append(document)
    cluster = folder / "cluster.json"
    cluster.write_text(json.dumps(objects))
    ran = run_script(f"STORED=none countersign {arguments} --yes 2>&1", release, folder)
    return ran, {document["kind"] for document in json.loads(cluster.read_text())}


@pytest.mark.parametrize(("is_complete", "code"), [(True, 0), (False, 1)])
def test_plugin_restores_the_copies_and_fails_if_they_are_incomplete(
    release, tmp_path, is_complete, code
):
    arguments = f"undo crd/{CRD_NAME} --privileged"
    ran, kinds = run_plugin(release, tmp_path, arguments, is_complete=is_complete)
    assert (ran["code"], "Store" in kinds) == (code, True), ran["output"]


def test_plugin_discards_incomplete_copies_with_their_crd(release, tmp_path):
    ran, kinds = run_plugin(release, tmp_path, f"discard crd/{CRD_NAME}")
    assert (ran["code"], kinds & {"ConfigMap", "Secret"}) == (0, set()), ran["output"]
