"""What `undo` needs is not deleted by accident, nor stored without the keys by which it is found."""

from copy import deepcopy
from dataclasses import replace

import pytest

from countersign.api.history import DISCARD_OPTION, ENTRY_KEY, METADATA_DROPPED
from countersign.api.names import ANNOTATION_ENVIRONMENTS, GROUP, LABEL_KEPT
from countersign.features.undo.history.entry import DELETE, HistoryEntry, ObjectLocation
from countersign.features.undo.history.storage import (
    build_entry_config_map,
    build_secret_for_entry_body,
    generate_entry_name,
)
from countersign.features.undo.volumes.record import (
    DeletionRecord,
    RecordedVolume,
    render_deletion_record,
)
from countersign.kube.document import render_canonical_json
from tests.policies._cluster import AGENTS_ONLY, ALICE, OPERATOR, WEBHOOK, build_object
from tests.support.admission import SimulatedRequest, collect_denials
from tests.support.objects import NOW

# A cluster-scoped object's entry has an empty label `namespace`.
PLACE = ObjectLocation("storage.k8s.io", "v1", "storageclasses", "", "fast")
ENTRY = build_entry_config_map(
    HistoryEntry(generate_entry_name(), NOW, NOW, DELETE, PLACE), b"", "", {}
)
BODY = build_secret_for_entry_body(ENTRY, b"body", {})
VOLUME = RecordedVolume("pv-1", "shop/data", "1Gi", "uid", "Delete")
DELETION = DeletionRecord("delete-namespace-shop-1", PLACE, "uid", "kiro", NOW, NOW, [VOLUME])
RECORD = build_object(
    DELETION.name,
    labels={LABEL_KEPT: "true"},
    annotations={ANNOTATION_ENVIRONMENTS: ""},
) | {"data": {"record": render_canonical_json(render_deletion_record(DELETION))}}


def write(user, new, old=None):
    resource = "secrets" if new.get("kind") == "Secret" else "configmaps"
    namespace = "countersign" if "record" in new.get("data", {}) else "countersign-history"
    request = SimulatedRequest(
        user, "UPDATE" if old else "CREATE", resource, new, old, "", namespace
    )
    return " ".join(collect_denials(AGENTS_ONLY, request))


def drop(document, member, key):
    changed = deepcopy(document)
    del changed["metadata"][member][key]
    return changed


@pytest.mark.parametrize(
    ("user", "document", "member", "key"),
    [
        (WEBHOOK, ENTRY, "labels", f"{GROUP}/history"),
        (WEBHOOK, ENTRY, "labels", f"{GROUP}/namespace"),
        (WEBHOOK, ENTRY, "labels", f"{GROUP}/second"),
        (WEBHOOK, ENTRY, "annotations", ENTRY_KEY),
        (WEBHOOK, ENTRY, "annotations", ANNOTATION_ENVIRONMENTS),
        (WEBHOOK, BODY, "labels", ENTRY_KEY),
        (ALICE, ENTRY, "labels", f"{GROUP}/history"),
        (OPERATOR, RECORD, "labels", LABEL_KEPT),
        (OPERATOR, RECORD, "annotations", ANNOTATION_ENVIRONMENTS),
    ],
)
def test_write_that_loses_a_key_is_denied(user, document, member, key):
    without = drop(document, member, key)
    assert write(user, document) == write(user, document, document) == ""
    assert METADATA_DROPPED in write(user, without)
    assert METADATA_DROPPED in write(user, without, document)
    assert write(user, without, without) == "", "what an earlier version stored can be updated"


@pytest.mark.parametrize("name", ["reach", "change-log"])
def test_other_config_maps_need_no_labels(name):
    assert write(OPERATOR, build_object(name)) == ""


@pytest.mark.parametrize(
    ("document", "resource", "namespace"),
    [
        (ENTRY, "configmaps", "countersign-history"),
        (BODY, "secrets", "countersign-history"),
        (RECORD, "configmaps", "countersign"),
    ],
    ids=["entry", "body", "record"],
)
def test_only_discard_the_operator_and_kubernetes_delete_undo_data(document, resource, namespace):
    deletion = SimulatedRequest(ALICE, "DELETE", resource, None, document, "", namespace)
    for user in (ALICE, "system:admin", "system:serviceaccount:ci:cleaner"):
        request = replace(deletion, user=user)
        assert "countersign discard" in " ".join(collect_denials(AGENTS_ONLY, request))
        assert not collect_denials(AGENTS_ONLY, replace(request, options={DISCARD_OPTION: False}))
    controllers = ("namespace-controller", "generic-garbage-collector")
    for user in (OPERATOR, *(f"system:serviceaccount:kube-system:{name}" for name in controllers)):
        assert not collect_denials(AGENTS_ONLY, replace(deletion, user=user))
