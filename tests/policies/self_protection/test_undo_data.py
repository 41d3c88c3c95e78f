"""What `undo` needs is not deleted by accident, nor stored without the keys by which it is found."""

from copy import deepcopy
from dataclasses import replace

import pytest

from countersign.api.history import DISCARD_OPTION, ENTRY_KEY, METADATA_DROPPED
from countersign.api.names import ANNOTATION_ENVIRONMENTS, GROUP, LABEL_KEPT, RBAC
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


DEVELOPERS = {"apiGroup": RBAC, "kind": "Group", "name": "developers"}
INTERNS = DEVELOPERS | {"name": "interns"}
EXCLUDE_BOTH = "Exclude the namespaces countersign and countersign-history"


def build_binding(role, *subjects):
    """`role` is written as in `ClusterRole/edit`. The API server omits an empty list of subjects."""
    kind, _, name = role.partition("/")
    binding = build_object("team") | {"roleRef": {"apiGroup": RBAC, "kind": kind, "name": name}}
    return binding | ({"subjects": list(subjects)} if subjects else {})


def bind(new, old=None, *, namespace="countersign-history", group=RBAC):
    operation = "CREATE" if old is None else "DELETE" if new is None else "UPDATE"
    request = SimulatedRequest(ALICE, operation, "rolebindings", new, old, group, namespace)
    return " ".join(collect_denials(AGENTS_ONLY, request))


@pytest.mark.parametrize(
    "role",
    [
        "ClusterRole/edit",
        "ClusterRole/countersign-agent-secrets",
        "Role/developer",
        "Role/countersigned",
        "Role/system:deployer",
    ],
)
def test_foreign_role_is_not_bound_in_the_historys_namespace(role):
    binding = build_binding(role, DEVELOPERS)
    assert EXCLUDE_BOTH in bind(binding)
    assert bind(binding, namespace="countersign") == "", "monitoring needs bindings there"
    assert bind(binding, namespace="shop") == ""


@pytest.mark.parametrize(
    "role",
    [
        "Role/countersign-history-reader",
        "Role/countersign-incident-response",
        "ClusterRole/system:deployer",
        "ClusterRole/system:image-builder",
        "ClusterRole/system:image-puller",
    ],
)
def test_our_roles_and_openshifts_are_bound_in_the_historys_namespace(role):
    assert bind(build_binding(role, DEVELOPERS)) == ""


@pytest.mark.parametrize(
    ("before", "after", "is_denied"),
    [
        ([], [DEVELOPERS], True),
        ([DEVELOPERS], [DEVELOPERS, INTERNS], True),
        ([DEVELOPERS], [INTERNS], True),
        ([DEVELOPERS], [DEVELOPERS | {"kind": "User"}], True),
        ([DEVELOPERS, INTERNS], [INTERNS, DEVELOPERS], False),
        ([DEVELOPERS, INTERNS], [INTERNS], False),
        ([DEVELOPERS], [], False),
    ],
)
def test_existing_foreign_binding_only_loses_subjects(before, after, is_denied):
    old = build_binding("ClusterRole/edit", *before)
    new = build_binding("ClusterRole/edit", *after)
    assert (EXCLUDE_BOTH in bind(new, old)) is is_denied
    assert bool(bind(new, old)) is is_denied
    assert bind(None, old) == ""


def test_custom_resource_of_the_same_name_is_no_role_binding():
    assert bind(build_binding("ClusterRole/edit", DEVELOPERS), group="example.com") == ""
