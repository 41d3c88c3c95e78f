"""Without explicit consent, an undo never uses a human's permissions to write what an agent may
not.
"""

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.plan.privileges import find_privileged_steps
from countersign.features.undo.cli.plan.step import UndoAction, UndoStep
from countersign.features.undo.cli.read.access import LiveAccess
from countersign.features.undo.history.entry import ObjectLocation

RBAC = "rbac.authorization.k8s.io"
EVERYTHING = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]
WEB = ObjectLocation("apps", "v1", "deployments", "payments", "web")


def binding(role, account):
    subjects = [{"kind": "ServiceAccount", "namespace": "payments", "name": account}]
    return {"roleRef": {"kind": "ClusterRole", "name": role}, "subjects": subjects}


@pytest.fixture
def cluster(harness):
    harness.world.put(f"/apis/{RBAC}/v1/clusterroles/all", {"rules": EVERYTHING})
    harness.world.put(f"/apis/{RBAC}/v1/clusterrolebindings/all", binding("all", "strong"))
    return harness


def workload(image="a", **pod):
    return {"spec": {"template": {"spec": {"containers": [{"image": image}], **pod}}}}


def describe_privileges(cluster, place, wanted, live=None):
    step = UndoStep(
        UndoAction.REVERT if live else UndoAction.RESTORE, place, (), wanted, live or {}
    )
    return "".join(find_privileged_steps(LiveAccess(cluster), [step], (), ["countersign"]).values())


@pytest.mark.parametrize(
    ("place", "wanted", "why"),
    [
        (WEB, workload(serviceAccountName="strong"), "access to a ServiceAccount"),
        (WEB, workload(serviceAccount="strong"), "access to a ServiceAccount"),
        (
            WEB,
            workload(serviceAccountName="", serviceAccount="strong"),
            "access to a ServiceAccount",
        ),
        (
            WEB._replace(namespace="agents"),
            workload(serviceAccountName="kiro"),
            "access to a ServiceAccount",
        ),
        (WEB, workload(hostPID=True), "node"),
        (
            ObjectLocation(RBAC, "v1", "rolebindings", "payments", "x"),
            binding("all", "mine"),
            "it grants permissions",
        ),
        (
            ObjectLocation(RBAC, "v1", "roles", "payments", "x"),
            {"rules": EVERYTHING},
            "it grants permissions",
        ),
        (
            ObjectLocation("", "v1", "secrets", "payments", "x"),
            {
                "type": "kubernetes.io/service-account-token",
                "metadata": {"annotations": {"kubernetes.io/service-account.name": "strong"}},
            },
            "access to a ServiceAccount",
        ),
        (
            ObjectLocation("sparkoperator.k8s.io", "v1", "sparkapplications", "payments", "x"),
            {"spec": {"serviceAccountName": "weak", "driver": {"serviceAccount": "strong"}}},
            "its ServiceAccount",
        ),
        (ObjectLocation(RBAC, "v1", "clusterrolebindings", "", "x"), {}, "the whole cluster"),
        (ObjectLocation("", "v1", "configmaps", "kube-system", "x"), {}, "the whole cluster"),
        (ObjectLocation("", "v1", "namespaces", "", "kube-system"), {}, "the whole cluster"),
        (ObjectLocation("", "v1", "configmaps", "countersign", "x"), {}, "the whole cluster"),
        (
            ObjectLocation("kube-countersign.dev", "v1alpha1", "reviewers", "", "x"),
            {},
            "the whole cluster",
        ),
        (
            ObjectLocation("authorization.openshift.io", "v1", "rolebindings", "payments", "x"),
            {},
            "the whole cluster",  # The history records nothing of this group, so it is forged.
        ),
        (WEB, {"spec": {"template": {"spec": "text"}}}, "its contents cannot be checked"),
    ],
)
def test_undo_flags_objects_that_an_agent_would_be_forbidden_to_write(cluster, place, wanted, why):
    assert why in describe_privileges(cluster, place, wanted)


def test_privilege_check_considers_the_live_objects_serviceaccount(cluster):
    live = workload(serviceAccountName="strong")
    assert "access to a ServiceAccount" in describe_privileges(
        cluster, WEB, workload("evil", serviceAccountName="strong"), live
    )
    assert not describe_privileges(cluster, WEB, {"spec": {**live["spec"], "replicas": 3}}, live)


def test_ordinary_objects_are_not_flagged_as_privileged(cluster):
    assert not describe_privileges(cluster, WEB, workload())
    assert not describe_privileges(cluster, WEB, workload(serviceAccountName="weak", hostPID=False))
    assert not describe_privileges(
        cluster, ObjectLocation("", "v1", "secrets", "payments", "x"), {"data": {"a": "YQ=="}}
    )


READ = {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}


@pytest.mark.parametrize(
    ("resource", "wanted", "live", "is_flagged"),
    [
        ("rolebindings", binding("view", "a"), binding("view", "b"), True),
        ("rolebindings", binding("edit", "a"), binding("view", "a"), True),
        ("rolebindings", binding("view", "a") | {"subjects": []}, binding("view", "a"), False),
        ("roles", {"rules": [READ]}, {"rules": None}, True),
        ("roles", {"rules": None}, {"rules": [READ]}, False),
        ("roles", {"rules": [READ], "metadata": {"labels": {"a": "b"}}}, {"rules": [READ]}, False),
    ],
)
def test_reverting_a_role_or_binding_is_flagged_only_if_it_adds_a_grant(
    cluster, resource, wanted, live, is_flagged
):
    place = ObjectLocation(RBAC, "v1", resource, "payments", "x")
    assert bool(describe_privileges(cluster, place, wanted, live)) == is_flagged


def test_workload_is_flagged_as_privileged_if_roles_cannot_be_listed(cluster, monkeypatch):
    def forbidden(*_):
        raise KubectlError("", "Error from server (Forbidden)")

    monkeypatch.setattr(cluster, "send_raw_request", forbidden)
    assert "you may not list roles" in describe_privileges(cluster, WEB, workload())
    assert not describe_privileges(
        cluster, ObjectLocation("", "v1", "configmaps", "payments", "x"), {}
    )
