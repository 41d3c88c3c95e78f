"""What the operator saves of a PVC and its namespace, however the volume is retained."""

import json
from datetime import timedelta
from hashlib import shake_128

import pytest

from countersign.kube.api import ApiError
from tests.features.undo.volumes._retaining import (
    CLAIMS,
    HELD,
    OWN_WORK,
    RETENTION_KEY,
    create_bound_pvc,
    delete_pvc,
    get_annotation,
    get_only_record,
    get_retention_state,
    read_record,
    retain_always,
    settle,
)
from tests.support.objects import MINUTE
from tests.support.operator import OperatorHarness
from tests.webhook._reviews import request_and_approve_deletion

OWNER = {"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "name": "db", "uid": "db"}
SPEC = {
    "accessModes": ["ReadWriteOnce"],
    "resources": {"requests": {"storage": "500Mi"}},
    "dataSource": {"kind": "PersistentVolumeClaim", "name": "seed"},
    "dataSourceRef": {"kind": "PersistentVolumeClaim", "name": "seed"},
    "selector": {"matchLabels": {"disk": "fast"}},
    "storageClassName": "fast",
    "volumeName": "pv-ledger",
}
every_way = pytest.mark.parametrize("way", ["always", "own work", "approval"])


def retain(story, operator, way):
    if way == "own work":
        volume = create_bound_pvc(story.world, **OWN_WORK)
        story.update_spec("protectedenvironments", "default", ownWork="24h")
    else:
        volume = create_bound_pvc(story.world)
        {"always": retain_always, "approval": request_and_approve_deletion}[way](story)
    settle(operator)
    return volume


def change_claim(world, spec=(), **metadata):
    def write(claim):
        claim["metadata"].update(metadata)
        claim["spec"].update(spec)

    world.update(CLAIMS, "ledger", write, namespace="payments")


def annotate_namespace(world, annotations):
    world.update(
        "namespaces", "payments", lambda it: it["metadata"].update(annotations=annotations)
    )


def edit_annotation(world, volume, edit):
    saved = json.loads(get_annotation(world, volume))
    edit(saved["always"])
    note = {RETENTION_KEY: json.dumps(saved)}
    world.update("persistentvolumes", volume, lambda it: it["metadata"].update(annotations=note))


def restart(world):
    """An operator that has not seen the deleted PVCs."""
    operator = OperatorHarness(world)
    operator.watches.listeners.pop("/api/v1/persistentvolumeclaims")
    return operator


@every_way
@pytest.mark.parametrize("is_operator_down", [False, True])
def test_pvc_is_saved_as_last_seen(story, operator, way, is_operator_down):
    volume = retain(story, operator, way)
    wanted = {"cnpg.io/nodeSerial": "1", "janitor/ttl": "forever"}
    unwanted = {
        "pv.kubernetes.io/bind-completed": "yes",
        "kubectl.kubernetes.io/last-applied-configuration": "{}",
        "kube-countersign.dev/reason": "none",
        "janitor/expires": "2020-01-01",
        "argocd.argoproj.io/tracking-id": "shop:/PersistentVolumeClaim:payments/ledger",
    }
    labels = {"role": "primary", "cleanup.kyverno.io/ttl": "1h"}
    change_claim(
        story.world, SPEC, labels=labels, annotations=wanted | unwanted, ownerReferences=[OWNER]
    )
    if is_operator_down:
        settle(operator)
        operator = restart(story.world)
    delete_pvc(story.world, volume)
    story.world.create(CLAIMS, "ledger", namespace="payments", spec={"volumeName": "newer"})
    settle(operator)
    details, [claim] = read_record(story.world)
    assert claim["metadata"] == {
        "name": "ledger",
        "namespace": "payments",
        "labels": {"role": "primary"},
        "annotations": wanted,
        "ownerReferences": [OWNER],
    }
    assert claim["spec"] == SPEC
    assert details["omitted"] == []


@pytest.mark.parametrize("way", ["always", "own work"])
def test_namespace_is_saved_as_last_seen_even_after_its_pvc_is_gone(story, operator, way):
    delete_pvc(story.world, retain(story, operator, way))
    settle(operator)
    user_ids = {"openshift.io/sa.scc.uid-range": "1000/10"}
    annotate_namespace(story.world, {**user_ids, "janitor/ttl": "1h", "big": "x" * 5000})
    story.world.delete("namespaces", "payments")
    story.world.create("namespaces", "payments")
    settle(operator)
    details, _ = read_record(story.world)
    assert details["namespace"]["annotations"] == user_ids
    assert details["omitted"] == ["annotation big of the namespace payments"]


@every_way
def test_record_names_what_was_too_large_at_the_deletion(story, operator, way):
    volume = retain(story, operator, way)
    change_claim(story.world, annotations={"earlier": "x" * 5000})
    settle(operator)
    spec = {
        "selector": {"matchLabels": {f"key-{number}": "x" for number in range(500)}},
        "accessModes": ["ReadWriteOnce"] * 500,
    }
    change_claim(story.world, spec, annotations={"big": "ü" * 1000, "small": "1"})
    delete_pvc(story.world, volume)
    settle(operator)
    details, [claim] = read_record(story.world)
    assert claim["metadata"]["annotations"] == {"small": "1"}
    assert details["omitted"] == [
        "annotation big of the PVC payments/ledger",
        "field selector of the PVC payments/ledger",
    ]


def test_many_large_pvcs_fit_into_one_record(story, operator):
    create_bound_pvc(story.world, annotations={"serial": "1"})
    for number in range(200):
        noise = shake_128(bytes([number])).hexdigest(2000)
        create_bound_pvc(story.world, f"noisy-{number}", annotations={"noise": noise})
    request_and_approve_deletion(story)
    settle(operator)
    details, claims = read_record(story.world)
    assert len(json.dumps(get_only_record(story.world))) < 400_000
    assert len(claims) == 201
    assert claims[0]["metadata"]["annotations"] == {"serial": "1"}
    assert details["omitted"][50:] == ["parts of more PVCs"]


def test_volume_without_space_for_the_copies_is_retained(story, operator, monkeypatch):
    patch = operator.api.patch

    async def reject_large_patch(path, body, **options):
        if "persistentvolumes" in path and len(json.dumps(body)) > 2000:
            raise ApiError(422, "metadata.annotations: Too long")
        return await patch(path, body, **options)

    monkeypatch.setattr(operator.api, "patch", reject_large_patch)
    volume = create_bound_pvc(story.world, annotations={"note": "x" * 3000})
    retain_always(story)
    settle(operator)
    assert get_retention_state(story.world, volume) == HELD
    delete_pvc(story.world, volume)
    settle(restart(story.world))
    assert "all annotations of the PVC payments/ledger" in read_record(story.world)[0]["omitted"]


@every_way
@pytest.mark.parametrize("is_operator_down", [False, True])
def test_often_changing_annotation_causes_few_writes(story, operator, way, is_operator_down):
    volume = retain(story, operator, way)
    operator.api.calls.clear()
    for number in range(20):
        change_claim(story.world, annotations={"heartbeat": str(number)})
        annotate_namespace(story.world, {"heartbeat": str(number)})
        settle(operator, after=timedelta(seconds=1))
    assert sum("dryRun" not in path for _, path in operator.api.writes()) <= 3
    if is_operator_down:
        settle(operator, after=15 * MINUTE)
        operator = restart(story.world)
    delete_pvc(story.world, volume)
    settle(operator)
    _, [claim] = read_record(story.world)
    assert claim["metadata"]["annotations"] == {"heartbeat": "19"}


def test_record_of_a_volume_that_an_earlier_version_retained_lacks_omitted(story, operator):
    def keep_only_labels(always):
        del always["claimCopy"], always["namespaceCopy"]

    volume = retain(story, operator, "always")
    change_claim(story.world, SPEC, labels={"app": "ledger"})
    settle(operator)
    edit_annotation(story.world, volume, keep_only_labels)
    delete_pvc(story.world, volume)
    settle(restart(story.world))
    details, [claim] = read_record(story.world)
    assert "omitted" not in details
    assert details["namespace"]["labels"]["tier"] == "production"
    assert claim["metadata"]["labels"] == {"app": "ledger"}
    assert claim["spec"]["resources"] == {"requests": {"storage": "50Gi"}}


def test_edited_annotation_cannot_name_another_volume_or_add_our_keys(story, operator):
    edited = {**OWN_WORK, "name": "other", "finalizers": ["x"], "spec": {"volumeName": "other"}}
    volume = retain(story, operator, "always")
    edit_annotation(story.world, volume, lambda always: always.update(claimCopy=edited))
    delete_pvc(story.world, volume)
    settle(restart(story.world))
    _, [claim] = read_record(story.world)
    assert claim["metadata"] == {"name": "ledger", "namespace": "payments"}
    assert claim["spec"]["volumeName"] == volume
