"""Entries can be forged: none gets a grant past the second question, and none stops the others."""

import shlex
from datetime import datetime

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._agents import ACCOUNT, register
from tests.features.undo.cli._history import RBAC, STORE, HistoryCluster, build, build_binding
from tests.support.objects import NOW

COLLECTOR = "system:serviceaccount:kube-system:namespace-controller"


def forge_deletion(shop, document, **header):
    document["metadata"]["uid"] = "forged"
    return shop.record("DELETE", document, {}, **header)


@pytest.mark.parametrize("header", [{}, {"username": ""}, {"username": "alice@example.com"}])
@pytest.mark.parametrize(
    "grant",
    [
        build_binding(role="cluster-admin"),
        build_binding(role="view"),
        build_binding(kind="ClusterRoleBinding", namespace=""),
        build(
            "Role", "reader", rules=[{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]
        ),
    ],
)
def test_grant_is_skipped_without_consent_and_the_rest_is_restored(shop, grant, header):
    lost = shop.add_deleted_configmap()
    forge_deletion(shop, grant, **header)
    assert shop.undo() == 1
    assert (bool(shop.read(lost)), shop.read(grant)) == (True, {})
    assert "needs --privileged" in shop.shown
    assert shop.undo(privileged=True) == 0
    assert shop.read(grant)


def test_privileged_namespace_is_not_created_without_consent_nor_without_its_labels(shop):
    labels = {"pod-security.kubernetes.io/enforce": "privileged"}
    namespace = shop.create(build("Namespace", "nodes", "", metadata={"labels": labels}))
    lost = shop.add_deleted_configmap(namespace="nodes")
    shop.delete(namespace)
    assert (shop.undo(), shop.calls, "needs --privileged" in shop.shown) == (1, [], True)
    assert (shop.undo(privileged=True), bool(shop.read(lost))) == (0, True)
    assert shop.read(namespace)["metadata"]["labels"] == labels


@pytest.mark.parametrize(("answer", "status"), [("y", 0), ("n", 1)])
def test_second_question_decides_only_about_the_privileged_objects(shop, answer, status):
    register(shop, ACCOUNT)
    lost = shop.add_deleted_configmap()
    forge_deletion(shop, build_binding())
    assert shop.undo(answers=["y", answer]) == status
    assert "Because it grants permissions" in shop.shown
    assert "grants view to ServiceAccount kiro" in shop.shown
    assert (bool(shop.read(lost)), bool(shop.read(build_binding()))) == (True, answer == "y")


def test_undo_with_only_privileged_steps_changes_nothing_without_consent(shop):
    forge_deletion(shop, build_binding())
    with pytest.raises(CountersignError, match="add --privileged"):
        shop.undo()
    assert shop.calls == []


def test_forged_update_cannot_add_a_subject(shop):
    binding = shop.create(build_binding() | {"subjects": []})
    shop.record(
        "UPDATE", binding | {"subjects": build_binding()["subjects"]}, binding, based_on="1"
    )
    with pytest.raises(CountersignError, match="add --privileged"):
        shop.undo()
    assert shop.read(binding)["subjects"] == []


def test_approved_deletion_vouches_only_for_what_the_operator_saw(shop):
    register(shop, ACCOUNT)
    namespace = shop.read(build("Namespace", "shop", ""))
    real = shop.create(build_binding("real"))
    swapped = shop.create(build_binding("swapped"))
    shop.approve_deletion(namespace, seen=[real, swapped])
    shop.update(swapped, by="", roleRef={"kind": "ClusterRole", "name": "cluster-admin"})
    planted = build_binding("planted", "cluster-admin")
    forge_deletion(shop, planted, by=COLLECTOR)
    for each in (real, swapped):
        shop.delete(each, by=COLLECTOR)
    shop.delete(namespace)
    assert shop.undo("shop") == 1
    assert [bool(shop.read(each)) for each in (real, swapped, planted)] == [True, False, False]


PLACE = ObjectLocation("", "v1", "configmaps", "shop", "bad")


@pytest.mark.parametrize(
    "header",
    [
        {
            "place": PLACE._replace(
                group=f"{RBAC}/v1", version="namespaces", resource="shop/rolebindings"
            )
        },
        {"place": PLACE._replace(group="RBAC.authorization.k8s.io")},
        {"place": PLACE._replace(group="apps", resource="watch")},
        {"place": PLACE._replace(name="../secrets/db")},
        {"place": PLACE._replace(name="..")},
        {"place": PLACE._replace(name="")},
        {"place": PLACE._replace(namespace="Shop")},
        {"place": ObjectLocation("", "v1", "namespaces", "", "a,b")},
        {"name": "x" * 64, "sealed": True},
        {"until": datetime.max.replace(tzinfo=NOW.tzinfo)},
        {"owners": ({},)},
        {"based_on": "1" * 5000},
    ],
)
def test_entry_with_an_invalid_header_is_named_and_ignored(shop, header):
    lost = shop.add_deleted_configmap()
    name = forge_deletion(shop, build("ConfigMap", "bad"), **header)
    warning = f"not valid, and are ignored: {name}."
    assert warning in shop.changes()
    assert (shop.undo(), shop.calls, warning in shop.shown) == (0, [("create", "settings")], True)
    assert shop.read(lost)


@pytest.mark.parametrize(
    ("old", "new"), [('Z","lost', '","lost'), ('"DELETE"', '"CONNECT"'), ("{", "")]
)
def test_entry_without_a_time_zone_or_operation_is_ignored(shop, old, new):
    shop.add_deleted_configmap()
    name = forge_deletion(shop, build("ConfigMap", "bad"))
    annotations = shop.objects["configmaps", STORE, name]["metadata"]["annotations"]
    header = annotations["kube-countersign.dev/change"]
    assert old in header
    annotations["kube-countersign.dev/change"] = header.replace(old, new)
    assert (shop.undo(), shop.calls) == (0, [("create", "settings")])


@pytest.mark.parametrize(
    "body",
    [
        {"fields": {}},
        {"fields": [{}]},
        {"fields": [{"path": []}]},
        {"fields": [{"path": ["data", {"name": "a", "at": 2**70}], "old": 1}]},
        {"fields": [{"path": ["data", 1], "old": 1}]},
        {"fields": [{"path": ["metadata", "labels", "kube-countersign.dev/agent"], "old": "kiro"}]},
        {
            "fields": [
                {"path": ["metadata", "labels"], "old": {"kube-countersign.dev/agent": "kiro"}}
            ]
        },
        {"fields": [{"path": ["status"], "old": {}}]},
        {"fields": [], "generation": ["1"]},
    ],
)
def test_update_that_the_webhook_would_not_record_is_not_applied(shop, body):
    shop.add_deleted_configmap()
    target = shop.create(build("ConfigMap", "target"))
    shop.record("UPDATE", target, target, body=body, based_on="1")
    assert (shop.undo(), shop.calls) == (1, [("create", "settings")])
    assert (
        "shop/target, because its previous version is not available: its history entry is not valid"
        in shop.shown
    )


def test_object_that_cannot_be_planned_is_named(shop):
    shop.add_deleted_configmap()
    policy = {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}
    ledger = shop.create(build("Ledger", "odd", spec={**policy, "replicas": "many"}))
    shop.update(ledger, spec={**policy, "replicas": 1})
    assert "it cannot be checked" in shop.changes()
    assert (shop.undo(), shop.calls) == (1, [("create", "settings")])
    assert "shop/odd, because its contents or its history entries are malformed" in shop.shown


def test_object_whose_finalizer_never_ends_does_not_stop_the_others(shop):
    lost = shop.add_deleted_configmap()
    stuck = shop.create(build("ConfigMap", "stuck"))
    shop.record("DELETE", stuck, {})
    shop.update(stuck, by="", metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})
    assert (shop.undo(), bool(shop.read(lost))) == (1, True)
    assert "ConfigMap shop/stuck, because it is still terminating" in shop.shown


def test_approved_deletion_that_never_ends_does_not_stop_the_others(shop):
    lost = shop.add_deleted_configmap()
    stuck = shop.create(build("Deployment", "stuck"))
    record = shop.approve_deletion(stuck)
    shop.record("DELETE", stuck, {})
    shop.update(stuck, by="", metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})
    assert (shop.undo(), bool(shop.read(lost))) == (1, True)
    assert "shop/stuck, because its deletion must end first: Timed out" in shop.shown
    assert shop.get_objects_by_name("configmaps")[record]["metadata"]["annotations"] == {}


def test_namespace_that_cannot_be_created_does_not_stop_the_others(shop):
    lost = shop.add_deleted_configmap()
    forge_deletion(shop, build("ConfigMap", "bad", "nowhere"))

    def deny_namespaces(document):
        if document["kind"] == "Namespace":
            raise KubectlError("denied", "denied")

    shop.mutate = deny_namespaces
    assert (shop.undo(), bool(shop.read(lost))) == (1, True)
    assert "nowhere/bad, because its namespace could not be created" in shop.shown


def test_entry_from_an_earlier_namespace_needs_consent_and_does_not_stop_the_others(shop):
    lost = shop.add_deleted_configmap()
    old = build("ConfigMap", "old")
    forge_deletion(shop, old, namespace_uid="earlier")
    assert (shop.undo(), bool(shop.read(lost)), shop.read(old)) == (1, True, {})
    assert "undo --by kiro --into-existing" in shop.shown
    assert (shop.undo(into_existing=True), bool(shop.read(old))) == (0, True)


def test_forged_pvc_cannot_take_the_retained_volume_of_another(shop):
    shop.add_retained_deletion(claims=1)
    lost = shop.add_deleted_configmap()
    forge_deletion(
        shop, build("PersistentVolumeClaim", "mine", spec={"volumeName": "pv-payments-1-0"})
    )
    assert (shop.undo(), shop.calls, bool(shop.read(lost))) == (1, [("create", "settings")], True)


KEYS = st.sampled_from(
    [
        "metadata",
        "spec",
        "template",
        "containers",
        "ports",
        "status",
        "conditions",
        "ownerReferences",
        "labels",
        "annotations",
        "managedFields",
        "fieldsV1",
        "name",
        "replicas",
        "rules",
        "subjects",
        "roleRef",
        "data",
        "uid",
        "generation",
    ]
)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(0, 2) | st.sampled_from(["", "x", "\ud800"]),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(KEYS, inner, max_size=3),
    max_leaves=8,
)
STEPS = KEYS | st.fixed_dictionaries({"name": KEYS, "at": st.integers(0, 1)})
FIELDS = st.fixed_dictionaries(
    {"path": st.lists(STEPS, min_size=1, max_size=3)}, optional={"old": VALUES, "new": VALUES}
)
BODIES = st.tuples(st.just("DELETE"), st.dictionaries(KEYS, VALUES, max_size=4)) | st.tuples(
    st.just("UPDATE"),
    st.fixed_dictionaries(
        {"fields": st.lists(FIELDS, max_size=3)}, optional={"managedFields": VALUES}
    ),
)


@settings(
    suppress_health_check=[HealthCheck.function_scoped_fixture], deadline=None, max_examples=60
)
@given(
    kind=st.sampled_from(["Service", "Job", "Ledger", "Secret", "RoleBinding", "Deployment"]),
    exists=st.booleans(),
    bodies=st.lists(BODIES, min_size=1, max_size=2),
    flags=st.booleans(),
)
def test_no_contents_of_an_entry_stop_the_others(monkeypatch, kind, exists, bodies, flags):
    shop = HistoryCluster(monkeypatch)
    lost = shop.add_deleted_configmap()
    target = build(kind, "bad", spec={})
    if exists:
        shop.create(target)
    for operation, body in bodies:
        whole = {"object": target | body} if operation == "DELETE" else body
        shop.record(operation, target, target, body=whole, uid="forged", based_on="1")
    assert "shop/settings" in shop.changes("shop/settings", "shop/bad")
    shop.undo(privileged=flags, replace=flags)
    assert shop.read(lost)


def test_workload_is_not_started_while_its_pvc_is_still_terminating(shop):
    claim = shop.create(build("PersistentVolumeClaim", "data"))
    shop.record("DELETE", claim, {})
    shop.update(claim, by="", metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})
    pod = {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}
    shop.delete(shop.create(build("Deployment", "db", spec={"template": {"spec": pod}})))
    assert (shop.undo(privileged=True), shop.calls) == (1, [])
    assert "it would start without the data of PVC shop/data" in shop.shown


@pytest.mark.parametrize(
    "binding",
    [
        build_binding(),
        build_binding("team:a; b"),
        build_binding(namespace="", kind="ClusterRoleBinding"),
    ],
)
def test_second_question_names_a_command_that_shows_the_privileged_object(shop, binding):
    shop.delete(shop.create(binding))
    with pytest.raises(CountersignError, match="--privileged"):
        shop.undo()
    name, *flags = shlex.split(shop.shown.rpartition(" changes ")[2])
    assert "roleRef" in shop.changes(name, namespace="".join(flags[1:]))
