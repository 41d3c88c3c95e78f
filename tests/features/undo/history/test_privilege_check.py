"""An undo lends no agent a person's rights unasked."""

import pytest

from countersign.cli.kubectl import KubectlError
from countersign.features.undo.cli.privilege_check import powerful
from countersign.features.undo.history.entry import Place
from countersign.features.undo.history.plan import Action, Step

RBAC = "rbac.authorization.k8s.io"
EVERYTHING = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]
WEB = Place("apps", "v1", "deployments", "payments", "web")


def binding(role, account):
    subjects = [{"kind": "ServiceAccount", "namespace": "payments", "name": account}]
    return {"roleRef": {"kind": "ClusterRole", "name": role}, "subjects": subjects}


@pytest.fixture
def cluster(kept):
    kept.world.put(f"/apis/{RBAC}/v1/clusterroles/all", {"rules": EVERYTHING})
    kept.world.put(f"/apis/{RBAC}/v1/clusterrolebindings/all", binding("all", "strong"))
    return kept


def workload(image="a", **pod):
    return {"spec": {"template": {"spec": {"containers": [{"image": image}], **pod}}}}


def said(cluster, place, wanted, live=None, signed=()):
    step = Step(Action.CHANGE_BACK if live else Action.BRING_BACK, place, (), wanted, live or {})
    return "".join(powerful(cluster, [step], signed))


@pytest.mark.parametrize(
    ("place", "wanted", "why"),
    [
        (WEB, workload(serviceAccountName="strong"), "the agent rule Workload"),
        (WEB, workload(serviceAccount="strong"), "the agent rule Workload"),
        (WEB, workload(serviceAccountName="", serviceAccount="strong"), "the agent rule Workload"),
        (WEB._replace(namespace="agents"), workload(serviceAccountName="kiro"), "Workload"),
        (WEB, workload(hostPID=True), "the agent rule NodeAccess"),
        (Place(RBAC, "v1", "rolebindings", "payments", "x"), binding("all", "mine"), "Binding"),
        (Place(RBAC, "v1", "roles", "payments", "x"), {"rules": EVERYTHING}, "the agent rule Role"),
        (
            Place("", "v1", "secrets", "payments", "x"),
            {
                "type": "kubernetes.io/service-account-token",
                "metadata": {"annotations": {"kubernetes.io/service-account.name": "strong"}},
            },
            "the agent rule TokenSecret",
        ),
        (
            Place("sparkoperator.k8s.io", "v1", "sparkapplications", "payments", "x"),
            {"spec": {"serviceAccountName": "weak", "driver": {"serviceAccount": "strong"}}},
            "its ServiceAccount",
        ),
        (Place(RBAC, "v1", "clusterrolebindings", "", "x"), {}, "the whole cluster"),
        (Place("", "v1", "configmaps", "kube-system", "x"), {}, "the whole cluster"),
    ],
)
def test_what_the_table_refuses_agents_is_named(cluster, place, wanted, why):
    assert why in said(cluster, place, wanted)


def test_the_account_of_the_live_object_counts(cluster):
    live = workload(serviceAccountName="strong")
    assert "Workload" in said(cluster, WEB, workload("evil", serviceAccountName="strong"), live)
    assert not said(cluster, WEB, {"spec": {**live["spec"], "replicas": 3}}, live)


def test_ordinary_objects_are_not(cluster):
    assert not said(cluster, WEB, workload())
    assert not said(cluster, WEB, workload(serviceAccountName="weak", hostPID=False))
    assert not said(cluster, Place("", "v1", "secrets", "payments", "x"), {"data": {"a": "YQ=="}})


@pytest.mark.parametrize("signed", ["payments", "deployments.apps payments/web"])
def test_what_people_signed_away_gets_its_account_back_but_no_node(cluster, signed):
    assert not said(cluster, WEB, workload(serviceAccountName="strong"), signed=[signed])
    assert said(cluster, WEB._replace(namespace="agents"), workload(hostPID=True), signed=[signed])
    assert said(cluster, WEB, workload(hostPID=True), signed=[signed])


def test_unknown_rights_count_as_strong(cluster, monkeypatch):
    def forbidden(*_):
        raise KubectlError("", "(Forbidden)")

    monkeypatch.setattr(cluster, "raw", forbidden)
    assert "you may not list roles" in said(cluster, WEB, workload())
    assert not said(cluster, Place("", "v1", "configmaps", "payments", "x"), {})
