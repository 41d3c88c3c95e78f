"""After a rollback, 78ced0c6 meets copies that it must not restore, and must still expire.

Its plugin would restore cluster-scoped objects, and the objects of a CRD, out of order and without
asking. The copies are written by the current code.
"""

import json
import os
import subprocess
import sys
from dataclasses import replace
from datetime import timedelta

import pytest

from countersign.api.protected_kinds import CRDS
from countersign.api.types import GroupResource
from countersign.features.undo.history.entry import BODY_KEY, CLUSTER_COPY_KEY, NEEDS_NEWER_PLUGIN
from tests.compatibility._stored import STORED
from tests.compatibility.released import unpack
from tests.compatibility.results import run_script
from tests.features.undo.history._always import (
    ALICE,
    RBAC,
    Leader,
    build_cluster_deletion,
    create_and_delete_configuration,
    create_crd,
    create_store,
    list_entries,
    record,
)
from tests.features.undo.history._recorded import STORE, HistoryHarness

RELEASE = "78ced0c6"
COPIED_KINDS = {
    "ClusterRole",
    "CSIDriver",
    "CustomResourceDefinition",
    "MutatingWebhookConfiguration",
    "Store",
}
_PRUNE = """
import asyncio, json, sys
from datetime import datetime
from types import SimpleNamespace
from countersign.features.undo.history import pruner

assert pruner.__file__.startswith(sys.argv[1])

async def delete(path):
    print(*path.split("/")[-2:])

api = SimpleNamespace(delete=delete)
clock = SimpleNamespace(now=lambda: datetime.fromisoformat(sys.argv[2]))
records = SimpleNamespace(check=lambda: None, records={})
reconciler = pruner.HistoryPruneReconciler(
    api, clock, None, records, len, namespace="countersign", size=2**30
)
for config_map in json.load(sys.stdin):
    reconciler.handle_config_map_event("ADDED", config_map)
asyncio.run(reconciler.reconcile(None))
"""


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return unpack(RELEASE, tmp_path_factory.mktemp("release")) / "controller"


@pytest.fixture(scope="module")
def history():
    """Alice has deleted one object of each of `COPIED_KINDS`, and a ConfigMap that one of them owned."""
    harness = HistoryHarness()
    harness.story.update_spec("protectedenvironments", "default", recordDeletions="Always")
    store = create_store(harness, "db")
    owner = {"apiVersion": "example.com/v1", "kind": "Store", "name": "db"}
    owner["uid"] = store["metadata"]["uid"]

    def build_deletion(group, kind, name, metadata):
        old = {"apiVersion": f"{group}/v1".lstrip("/"), "kind": kind}
        old["metadata"] = {"name": name, "uid": name, **metadata}
        request = build_cluster_deletion(GroupResource(group, f"{kind.lower()}s"), old)
        return replace(request, namespace=metadata.get("namespace", ""))

    owned = {"namespace": "payments", "ownerReferences": [owner]}
    record(
        harness,
        build_cluster_deletion(CRDS, create_crd(harness)),
        build_deletion(RBAC, "ClusterRole", "reader", {}),
        build_deletion("storage.k8s.io", "CSIDriver", "fast", {}),
        build_deletion("", "ConfigMap", "settings", owned),
    )
    create_and_delete_configuration(harness)
    Leader(harness).catch_up()
    return harness


def list_stored(history, plural):
    documents = history.world.list_objects(plural, namespace=STORE)
    for document in documents:
        document["metadata"]["namespace"] = STORE
    return documents


def run_undo(release, history, selection, folder, *, body_key=CLUSTER_COPY_KEY):
    """Returns what the release's `undo` printed, and the kinds in the cluster afterwards."""
    samples = json.loads((STORED / RELEASE / "history.json").read_text())
    objects = [
        *(document for document in samples if document["kind"] == "ClusterRoleBinding"),
        *history.world.list_objects("namespaces"),
        *list_stored(history, "configmaps"),
        *list_stored(history, "secrets"),
    ]
    (folder / "cluster.json").write_text(json.dumps(objects).replace(CLUSTER_COPY_KEY, body_key))
    names = {entry.place.name: entry.name for entry in list_entries(history)}
    command = f"STORED=none countersign undo {selection.format_map(names)} --privileged --yes 2>&1"
    ran = run_script(command, release, folder)
    after = json.loads((folder / "cluster.json").read_text())
    return ran, {document["kind"] for document in after}


@pytest.mark.parametrize(
    "selection",
    [
        f"-n payments --by {ALICE} --since 36500d",
        "-n payments --all-deletions --since 36500d",
        "payments/db",
        "{reader}",
        "{fast}",
        "{gate}",
    ],
)
def test_plugin_restores_no_copy_and_asks_for_a_newer_version(
    release, history, selection, tmp_path
):
    ran, kinds = run_undo(release, history, selection, tmp_path)
    assert (ran["code"], kinds & COPIED_KINDS) == (1, set()), ran
    assert NEEDS_NEWER_PLUGIN in ran["output"]


@pytest.mark.parametrize(("body_key", "is_restored"), [(CLUSTER_COPY_KEY, False), (BODY_KEY, True)])
def test_plugin_restores_a_needed_copy_only_if_it_finds_the_body(
    release, history, body_key, is_restored, tmp_path
):
    """The ConfigMap needs its owner, which needs the CRD."""
    ran, kinds = run_undo(release, history, "{settings}", tmp_path, body_key=body_key)
    assert kinds & COPIED_KINDS == ({"CustomResourceDefinition", "Store"} if is_restored else set())
    assert ran["code"] == 1, ran


@pytest.mark.parametrize(("days", "is_expired"), [(6, False), (8, True)])
def test_operator_expires_the_copies_with_their_secrets(release, history, days, is_expired):
    now = history.world.now + timedelta(days=days)
    deleted = subprocess.check_output(
        [sys.executable, "-c", _PRUNE, release, now.isoformat()],
        input=json.dumps(list_stored(history, "configmaps")),
        env={**os.environ, "PYTHONPATH": str(release)},
        text=True,
    )
    stored = set()
    for plural in ("configmaps", "secrets"):
        for document in list_stored(history, plural):
            stored.add(f"{plural} {document['metadata']['name']}")
    assert len(stored) == 10
    assert set(deleted.splitlines()) == (stored if is_expired else set())
