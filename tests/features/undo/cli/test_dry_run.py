"""`--dry-run` forecasts the same command with `--yes`, and changes nothing."""

from copy import deepcopy

import pytest

from countersign.cli.cluster.kubectl import KubectlError
from countersign.kube.errors import CountersignError
from tests.features.undo.cli._deletions import PRUNE, create, delete, delete_namespace
from tests.features.undo.cli._history import (
    FORBIDDEN,
    IMMUTABLE,
    STORE,
    build,
    build_binding,
)
from tests.features.undo.cli._operators import CRD, OperatorCluster, build_webhook
from tests.features.undo.cli._released import Cluster, replace_pvc_of_a_workload

DENIED = "Error from server (Forbidden): the tag latest is not allowed"
POD_DENIED = (
    'Error from server (Forbidden): pods "web-" is forbidden: violates PodSecurity "baseline"'
)
POD_WARNING = (
    'Warning: would violate PodSecurity "baseline"\nError from server (AlreadyExists): web'
)
QUOTA = "Error from server (Forbidden): x is forbidden: exceeded quota: q, requested: a=1, used: a=1, limited: a=1"


@pytest.fixture
def cluster(monkeypatch):
    return OperatorCluster(monkeypatch)


def forecast_and_run(cluster, *names, **options):
    """Returns the status, which both runs must have, and the output of the dry run."""
    before = deepcopy(cluster.objects)
    forecast = cluster.undo(*names, **options, dry_run=True)
    said = cluster.shown
    assert cluster.objects == before
    try:
        status = cluster.undo(*names, **options)
    except CountersignError:
        status = 1
    assert forecast == status, said
    return status, said


def replace_web(cluster):
    """Somebody deletes a Deployment, and creates another one of its name."""
    delete(
        cluster, cluster.create(build("Deployment", "web", spec={"template": {"spec": {"a": 1}}}))
    )
    return cluster.create(build("Deployment", "web", spec={"template": {"spec": {"a": 2}}}))


@pytest.mark.parametrize("answer", [DENIED, FORBIDDEN, QUOTA])
def test_refused_creation(cluster, answer):
    delete(cluster, create(cluster, "key"))
    delete(cluster, create(cluster, "settings", "ConfigMap"))
    cluster.errors["create", "/shop/secrets"] = answer
    status, said = forecast_and_run(cluster, **PRUNE)
    assert (status, "1 to restore, 1 that cannot be undone" in said) == (1, True)


@pytest.mark.parametrize(("verb", "created"), [("replace", False), ("delete", True)])
def test_refused_revert_or_deletion(cluster, verb, created):
    cluster.update(create(cluster, "settings", "ConfigMap"), data={"a": "new"})
    create(cluster, "new", "ConfigMap", by="system:serviceaccount:agents:kiro")
    cluster.errors[verb, "/shop/configmaps"] = DENIED
    assert forecast_and_run(cluster, created=created)[0] == 1


def test_deletions_are_not_counted_as_restores(cluster):
    create(cluster, "new", "ConfigMap", by="system:serviceaccount:agents:kiro")
    assert "Dry run: 1 to delete" in forecast_and_run(cluster, created=True)[1]
    assert "Result: 1 deleted" in cluster.shown


def test_privileged_copy_is_not_sent_without_consent(cluster):
    delete(cluster, cluster.create(build_binding()))
    sent = []
    cluster.admit = lambda _, document: sent.append(document["kind"])
    assert (forecast_and_run(cluster, **PRUNE)[0], sent) == (1, [])
    assert forecast_and_run(cluster, **PRUNE, privileged=True)[0] == 0


def test_recreated_namespace_needs_consent(cluster):
    create(cluster, "key")
    delete_namespace(cluster)
    cluster.add_namespace("shop")
    assert forecast_and_run(cluster, "shop")[0] == 1
    assert forecast_and_run(cluster, "shop", into_existing=True)[0] == 0


def test_contents_of_an_absent_namespace_or_kind_are_not_tried(cluster):
    cluster.install()
    cluster.add_ledger("bank")
    cluster.delete_definition()
    status, said = forecast_and_run(cluster, CRD, privileged=True)
    assert (status, "come first: Ledger bank/db." in said) == (0, True)
    delete_namespace(cluster)
    status, said = forecast_and_run(cluster, "shop", privileged=True)
    assert (status, "Not tried" in said) == (0, True)


def test_quota_that_an_earlier_deletion_frees_is_not_tried(cluster):
    cluster.add_deleted_configmap()
    new = create(cluster, "new", "ConfigMap", by="system:serviceaccount:agents:kiro")

    def count_objects(verb, _document):
        if verb == "create" and cluster.read(new):
            raise KubectlError(QUOTA, QUOTA)

    cluster.admit = count_objects
    status, said = forecast_and_run(cluster, created=True)
    assert (status, "Not tried" in said) == (0, True)


def test_quota_is_not_excused_by_a_step_on_another_kind(cluster):
    cluster.add_deleted_configmap()
    cluster.update(create(cluster, "key"), data={"a": "bmV3"})
    cluster.errors["create", "/shop/configmaps"] = QUOTA
    assert forecast_and_run(cluster)[0] == 1


def test_secret_that_cannot_be_saved(cluster):
    cluster.update(create(cluster, "key"), data={"a": "bmV3"})
    cluster.errors["create", STORE] = FORBIDDEN
    assert forecast_and_run(cluster)[0] == 1


def test_webhook_without_its_service(cluster):
    change = cluster.delete_cluster_object(cluster.create(build_webhook()))
    assert forecast_and_run(cluster, change, privileged=True)[0] == 1


@pytest.mark.parametrize("is_recreated", [False, True])
@pytest.mark.parametrize("may_create_pods", [False, True])
def test_running_workload_stays_if_the_old_pods_would_be_denied(
    cluster, is_recreated, may_create_pods
):
    newer = replace_web(cluster)
    cluster.errors["create", "/pods"] = POD_DENIED if may_create_pods else FORBIDDEN
    cluster.answers["try", "Deployment"] = KubectlError("exists", POD_WARNING)
    if is_recreated:
        cluster.errors["replace", "/deployments"] = IMMUTABLE
    status, said = forecast_and_run(cluster, "shop/web", replace=True)
    assert (status, "PodSecurity" in said, cluster.read(newer)) == (1, True, newer)


def test_warning_about_pods_that_are_accepted_stops_nothing(cluster):
    replace_web(cluster)
    cluster.answers["try", "Deployment"] = KubectlError("exists", POD_WARNING)
    assert forecast_and_run(cluster, "shop/web", replace=True)[0] == 0


def test_revert_to_denied_pods_is_not_made(cluster):
    web = cluster.create(build("Deployment", "web", spec={"template": {"spec": {"a": 1}}}))
    cluster.update(web, spec={"template": {"spec": {"a": 2}}})
    cluster.errors["create", "/pods"] = POD_DENIED
    assert (forecast_and_run(cluster)[0], cluster.calls) == (1, [])


@pytest.mark.parametrize(("owns", "status"), [("data-0", 0), ("data-1", 1)])
def test_workload_that_deletes_its_pvcs_is_replaced_only_with_all_of_them(
    monkeypatch, owns, status
):
    disks = Cluster(monkeypatch)
    policy = {"whenDeleted": "Delete"}
    assert (
        replace_pvc_of_a_workload(disks, owns, persistentVolumeClaimRetentionPolicy=policy)
        == status
    )
    assert ("would also delete PVC shop/data-1" in disks.shown) is bool(status)
    assert "whenDeleted" not in disks.shown
