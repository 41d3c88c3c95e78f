"""An application comes back with its cluster-scoped objects, and with nobody else's."""

import json
import re

import pytest

from countersign.kube.errors import CountersignError
from tests.features.undo.cli._deletions import (
    PRUNE,
    create,
    delete,
    delete_namespace,
    list_deletions,
    list_rows,
)
from tests.features.undo.cli._history import build, build_helm_revision, refer_to
from tests.features.undo.cli._operators import (
    SERVICE,
    OperatorCluster,
    annotate,
    build_webhook,
)
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import HOUR

OUTSIDE = [
    "ClusterRole",
    "ClusterRoleBinding",
    "CustomResourceDefinition",
    "ValidatingWebhookConfiguration",
]


@pytest.fixture
def cluster(monkeypatch):
    return OperatorCluster(monkeypatch)


@pytest.mark.parametrize("with_helm", [False, True])
def test_application_returns_whole_only_with_consent(cluster, with_helm):
    cluster.install(with_helm=with_helm)
    cluster.uninstall()
    assert (cluster.undo(**PRUNE), cluster.list_absent()) == (1, OUTSIDE)
    assert "\n    ClusterRole operator allows" in cluster.shown
    assert (cluster.undo(**PRUNE, privileged=True), cluster.list_absent()) == (0, [])
    webhook = cluster.read(cluster.parts["ValidatingWebhookConfiguration"])
    assert webhook["webhooks"][0]["clientConfig"]["caBundle"] == "Y2E="
    cluster.calls.clear()
    assert (cluster.undo(**PRUNE), cluster.calls) == (0, [])


def test_namespace_brings_what_its_deleter_has_deleted_with_it(cluster):
    cluster.install()
    cluster.uninstall(keep=["ServiceAccount", "Service", "Deployment"])
    delete_namespace(cluster)
    assert (cluster.undo("shop", privileged=True), cluster.list_absent()) == (0, [])


def test_helm_annotations_count_if_a_controller_has_deleted_the_object(cluster):
    cluster.install(with_helm=True)
    cluster.uninstall(keep=["ClusterRole"])
    cluster.delete_cluster_object(cluster.parts["ClusterRole"], "system:serviceaccount:flux:helm")
    assert (cluster.undo(**PRUNE, privileged=True), cluster.list_absent()) == (0, [])


class TestAnotherPersonsDeletion:
    @pytest.mark.parametrize("selection", [PRUNE, PRUNE | {"by": "", "all_deletions": True}])
    def test_it_is_only_named_with_its_deleter_and_its_command(self, cluster, selection):
        cluster.install(with_helm=True)
        cluster.delete_cluster_object(cluster.parts["ClusterRoleBinding"], "sam")
        cluster.uninstall(keep=["ClusterRoleBinding"])
        for dry_run in (True, False):
            assert cluster.undo(**selection, privileged=True, dry_run=dry_run) == 0
            advice = re.search(r"operator, because sam deleted it.* undo (.*)", cluster.shown)
            assert advice
        assert cluster.list_absent() == ["ClusterRoleBinding"]
        assert (cluster.undo(advice[1], privileged=True), cluster.list_absent()) == (0, [])
        assert (cluster.undo(**selection), "sam deleted" in cluster.shown) == (0, False)

    def test_undo_fails_if_the_release_needs_it(self, cluster):
        role = cluster.create(build("ClusterRole", "all", "", metadata=annotate()))
        cluster.delete_cluster_object(role, "sam")
        revision = build_helm_revision(1, "deployed", manifest=json.dumps(role))
        delete(cluster, cluster.create(revision))
        assert (cluster.undo(**PRUNE, privileged=True), cluster.read(role)) == (1, {})
        assert "would reverse their deletion" in cluster.shown.splitlines()[-1]

    def test_it_does_not_follow_a_needed_account_that_the_same_person_deleted(self, cluster):
        cluster.install()
        delete(cluster, cluster.parts["ServiceAccount"], "sam")
        cluster.delete_cluster_object(cluster.parts["ClusterRoleBinding"], "sam")
        spec = {"template": {"spec": {"serviceAccountName": "operator"}}}
        cluster.delete(cluster.create(build("Deployment", "web", spec=spec)))
        assert (cluster.undo(privileged=True), cluster.list_absent()) == (0, ["ClusterRoleBinding"])

    def test_an_earlier_copy_does_not_reverse_it(self, cluster):
        cluster.install()
        cluster.uninstall(keep=["CustomResourceDefinition"])
        cluster.time += HOUR
        cluster.delete_cluster_object(cluster.create(cluster.parts["ClusterRole"]), "sam")
        cluster.undo(**PRUNE, privileged=True)
        assert cluster.list_absent() == ["ClusterRole"]

    def test_it_includes_what_kubernetes_deleted_with_it(self, cluster):
        cluster.install(with_helm=True)
        binding = cluster.parts["ClusterRoleBinding"]
        owner = cluster.create(build("ClusterRole", "owner", ""))
        cluster.update(binding, by="", metadata={"ownerReferences": [refer_to(owner)]})
        cluster.delete_cluster_object(owner, "sam")
        cluster.delete_cluster_object(binding, COLLECTOR)
        cluster.uninstall(keep=["ClusterRoleBinding"])
        assert (cluster.undo(**PRUNE, privileged=True), cluster.read(binding)) == (0, {})
        assert "operator, because sam deleted it" in cluster.shown


@pytest.mark.parametrize("kind", ["ClusterRole", "ClusterRoleBinding"])
def test_another_requesters_deletion_does_not_join(cluster, kind):
    cluster.install()
    cluster.uninstall(keep=[kind, "CustomResourceDefinition"])
    change = cluster.delete_cluster_object(cluster.parts[kind], "erin")
    cluster.undo(**PRUNE, privileged=True)
    assert kind in cluster.list_absent()
    if kind == "ClusterRole":
        assert re.search(f"grants. To restore it, run: .* undo {change}", cluster.shown)


@pytest.mark.parametrize("with_helm", [False, True])
def test_earlier_deletion_does_not_join(cluster, with_helm):
    cluster.install(with_helm=with_helm)
    inside = [kind for kind in cluster.parts if kind not in OUTSIDE]
    cluster.uninstall(keep=inside)
    cluster.time += HOUR
    cluster.uninstall(keep=OUTSIDE)
    assert (cluster.undo(**PRUNE, privileged=True), cluster.list_absent()) == (0, OUTSIDE)


@pytest.mark.parametrize(
    ("selector", "deleter", "returns"),
    [
        ({"matchLabels": {"part": "yes"}}, "argo", True),
        ({"matchExpressions": [{"key": "part", "operator": "Exists"}]}, "argo", True),
        ({"matchExpressions": [{"key": "part", "operator": "Forged"}]}, "argo", False),
        ({"matchLabels": {"part": "no"}}, "argo", False),
        ({"matchLabels": {"part": "yes"}}, "system:serviceaccount:ci:other", False),
    ],
)
def test_aggregated_role_returns_with_the_same_requesters_parts(
    cluster, selector, deleter, returns
):
    cluster.install()
    rule = {"clusterRoleSelectors": [{"matchLabels": {"other": "yes"}}, selector]}
    cluster.update(cluster.parts["ClusterRole"], by="", aggregationRule=rule)
    part = cluster.create(build("ClusterRole", "part", "", metadata={"labels": {"part": "yes"}}))
    cluster.delete_cluster_object(part, deleter)
    cluster.uninstall()
    assert (cluster.undo(**PRUNE, privileged=True), bool(cluster.read(part))) == (0, returns)


def test_one_object_of_a_release_does_not_bring_the_others(cluster):
    cluster.install(with_helm=True)
    settings = cluster.create(build("ConfigMap", "settings", metadata=annotate()))
    cluster.uninstall()
    change = delete(cluster, settings)
    assert cluster.undo(change, privileged=True) == 0
    assert set(OUTSIDE) < set(cluster.list_absent())


@pytest.mark.parametrize("claim", ["manifest", "annotations", "owner"])
@pytest.mark.parametrize("kind", ["Namespace", "Secret", "ClusterRole"])
def test_tenant_pulls_in_nothing_from_outside_their_namespace(cluster, kind, claim):
    namespace = "bank" if kind == "Secret" else ""
    theirs = cluster.create(build(kind, "vault", namespace, metadata=annotate("web", "bank")))
    listed = f"{{apiVersion: {theirs['apiVersion']}, kind: {kind}, metadata: {{name: vault, namespace: '{namespace}'}}}}"
    bait = {
        "manifest": build_helm_revision(1, "deployed", manifest=listed),
        "annotations": build_helm_revision(1, "deployed"),
        "owner": create(cluster, "bait", owner=theirs),
    }[claim]
    if claim == "annotations":
        cluster.create(build("ConfigMap", "member", metadata=annotate("web", "bank")))
        delete(cluster, build("ConfigMap", "member"))
    delete(cluster, cluster.create(bait))
    delete(cluster, theirs)
    cluster.undo(**PRUNE, privileged=True)
    assert (bool(cluster.read(bait)), cluster.read(theirs)) == (True, {})


def test_object_in_another_namespace_joins_by_its_own_annotations(cluster):
    member = cluster.create(build("Secret", "part", "bank", metadata=annotate()))
    listed = "{apiVersion: v1, kind: Secret, metadata: {name: part, namespace: bank}}"
    delete(cluster, member)
    delete(cluster, cluster.create(build_helm_revision(1, "uninstalling", manifest=listed)))
    assert (cluster.undo(**PRUNE), bool(cluster.read(member))) == (0, True)


def test_unrelated_deletions_are_named_with_a_command_that_restores_them(cluster):
    roles = [cluster.create(build("ClusterRole", name, "")) for name in ("a", "b")]
    delete(cluster, create(cluster, "key"))
    for role in roles:
        cluster.delete_cluster_object(role)
    assert (cluster.undo(**PRUNE), any(map(cluster.read, roles))) == (0, False)
    names = re.search(r"same accident, run: .* undo (.*)", cluster.shown)[1]
    with pytest.raises(CountersignError, match="--privileged"):
        cluster.undo(*names.split())
    assert cluster.undo(*names.split(), privileged=True) == 0
    assert all(map(cluster.read, roles))


def test_except_leaves_out_an_object_and_what_only_it_would_bring(cluster):
    cluster.install()
    cluster.uninstall(keep=["CustomResourceDefinition"])
    cluster.undo(**PRUNE, privileged=True, without=["clusterrolebinding/operator"])
    assert cluster.list_absent() == ["ClusterRole", "ClusterRoleBinding"]


def test_newer_object_of_the_same_name_stays(cluster):
    cluster.install()
    cluster.uninstall()
    newer = cluster.create(build("ClusterRole", "operator", "", rules=[]))
    assert cluster.undo(**PRUNE, privileged=True, replace=True) == 0
    assert cluster.read(newer) == newer
    assert cluster.undo("clusterrole/operator", privileged=True, replace=True) == 1
    assert "--replace" not in cluster.shown


def test_fields_that_controllers_fill_in_do_not_count_as_differences(cluster):
    role = cluster.create(build("ClusterRole", "all", "", aggregationRule={"a": 1}, rules=[1]))
    cluster.create(build("Service", "operator"))
    changes = [cluster.delete_cluster_object(role)]
    changes.append(cluster.delete_cluster_object(cluster.create(build_webhook())))

    def fill_in(document):
        if "rules" in document:
            document["rules"] = [2]
        for webhook in document.get("webhooks", ()):
            webhook["clientConfig"]["caBundle"] = "bmV3"

    cluster.mutate = fill_in
    assert cluster.undo(*changes, privileged=True) == 0


def test_list_has_one_row_for_an_application_and_one_for_what_it_leaves(cluster):
    cluster.install()
    cluster.uninstall()
    cluster.delete_cluster_object(cluster.create(build("ClusterRole", "other", "")))
    assert list_deletions(cluster).count(" ago ") == 2
    cluster.undo(**PRUNE, privileged=True)
    assert list_rows(cluster) == ["clusterroles/other"]
    assert cluster.undo("clusterroles/other", privileged=True) == 0
    assert " ago " not in list_deletions(cluster)


def test_deleter_of_a_webhook_is_said_to_be_unknown(cluster):
    cluster.create(build("Service", "operator"))
    cluster.delete_cluster_object(cluster.create(build_webhook()))
    name = "validatingwebhookconfigurations/operator"
    assert (list_rows(cluster), "unknown" in cluster.shown) == ([name], True)
    assert "somebody unknown deleted" in cluster.changes(name)
    assert cluster.undo(name, privileged=True) == 0
    assert "somebody unknown deleted" in cluster.shown


def test_name_of_a_namespace_does_not_mean_a_role_of_that_name(cluster):
    role = cluster.create(build("ClusterRole", "shop", ""))
    cluster.add_deleted_configmap()
    cluster.delete_cluster_object(role)
    with pytest.raises(CountersignError, match="no deletion of a namespace shop"):
        cluster.undo("shop", privileged=True)
    assert cluster.discard("shop") == 0
    assert len(cluster.list_entries()) == 2  # the role's header and its body
    assert (cluster.discard("clusterrole/shop"), cluster.list_entries()) == (0, [])


class TestWebhooks:
    def test_webhook_follows_its_pod_and_precedes_what_it_admits(self, cluster):
        cluster.install()
        cluster.add_ledger("bank")
        cluster.uninstall()
        assert cluster.undo(**PRUNE, privileged=True) == 0
        assert cluster.created[0] == "CustomResourceDefinition"
        assert cluster.created[-6:] == [
            "Deployment",
            "pod",
            "ValidatingWebhookConfiguration",
            "ready",
            "ConfigMap",
            "Ledger",
        ]
        assert "can block" not in cluster.shown

    def test_readiness_is_not_awaited_if_nothing_needs_the_webhook(self, cluster):
        cluster.install()
        cluster.uninstall()
        assert (cluster.undo(**PRUNE, privileged=True), "ready" in cluster.created) == (0, False)
        assert "can block requests for ledgers.example.com" in cluster.shown

    def test_webhook_that_never_answers_is_named_with_what_it_blocks(self, cluster):
        cluster.install()
        cluster.add_ledger("bank")
        cluster.uninstall()
        cluster.gets_ready = False
        cluster.errors["create", "/ledgers"] = 'failed calling webhook "operator"'
        assert cluster.undo(**PRUNE, privileged=True) == 1
        assert "Service shop/operator has no ready pod yet" in cluster.shown
        cluster.gets_ready = True
        cluster.errors.clear()
        assert cluster.undo(**PRUNE, privileged=True) == 0
        assert cluster.read(build("Ledger", "db", "bank"))

    @pytest.mark.parametrize("fault", ["quota", "denial"])
    def test_webhook_is_not_restored_without_its_pods(self, cluster, fault):
        cluster.install()
        cluster.uninstall()
        cluster.has_room = False
        if fault == "denial":
            cluster.errors["create", "/deployments"] = "denied"
        assert cluster.undo(**PRUNE, privileged=True) == 1
        assert "ValidatingWebhookConfiguration" in cluster.list_absent()
        assert "without the pods of Deployment shop/operator" in cluster.shown
        cluster.has_room = True
        cluster.errors.clear()
        assert (cluster.undo(**PRUNE, privileged=True), cluster.list_absent()) == (0, [])

    @pytest.mark.parametrize(
        "document",
        [build_webhook(), build("APIService", "v1.example.org", "", spec=SERVICE)],
        ids=["webhook", "APIService"],
    )
    def test_it_is_never_restored_without_its_service(self, cluster, document):
        change = cluster.delete_cluster_object(cluster.create(document))
        assert (cluster.undo(change, privileged=True), cluster.read(document)) == (1, {})
        assert "without Service shop/operator, it would block" in cluster.shown

    def test_its_absent_service_gets_the_command_that_restores_it(self, cluster):
        cluster.install()
        cluster.uninstall()
        assert cluster.undo("ValidatingWebhookConfiguration operator", privileged=True) == 1
        [name] = re.findall("Next, for Service shop/operator: .* undo (.*)", cluster.shown)
        cluster.undo(name, privileged=True)
        assert "Service" not in cluster.list_absent()
