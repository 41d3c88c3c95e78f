"""What a deleted Flux or Argo CD object had deployed is compared, and not assumed to be gone."""

import re
import shlex

import pytest

from countersign.kube.times import parse_time
from tests.features.undo.cli._deletions import PRUNE, create, delete
from tests.features.undo.cli._history import build, build_helm_revision

ARGO = {"finalizers": ["resources-finalizer.argocd.argoproj.io"]}


def build_deployer(tool, kind="Secret"):
    if tool == "argo":
        listed = {"kind": kind, "version": "v1", "namespace": "bank", "name": "data"}
        return build("Application", "all", metadata=ARGO, status={"resources": [listed]})
    inventory = {"entries": [{"id": f"bank_data__{kind}", "v": "v1"}]}
    return build("Kustomization", "all", spec={"prune": True}, status={"inventory": inventory})


def follow_advice(cluster):
    words = shlex.split(re.search(r"Next.* run: .*? undo (.+)", cluster.shown)[1])
    assert words[2] == "--all-deletions"
    return cluster.undo(namespace=words[1], all_deletions=True, since=parse_time(words[4]))


@pytest.fixture
def cluster(shop):
    shop.add_namespace("bank")
    return shop


@pytest.mark.parametrize("tool", ["argo", "flux"])
def test_absent_object_is_named_until_the_advice_has_restored_it(cluster, tool):
    data = cluster.create(build("Secret", "data", "bank"))
    delete(cluster, cluster.create(build_deployer(tool)))
    delete(cluster, data, "controller")
    for _ in range(2):
        assert (cluster.undo(**PRUNE, privileged=True), cluster.read(data)) == (1, {})
    assert (follow_advice(cluster), bool(cluster.read(data))) == (0, True)
    assert cluster.undo(**PRUNE, privileged=True) == 0


@pytest.mark.parametrize("tool", ["argo", "flux"])
@pytest.mark.parametrize("is_new", [False, True])
def test_pvc_counts_only_if_it_has_survived(cluster, tool, is_new):
    claim = build("PersistentVolumeClaim", "data", "bank")
    cluster.create(claim)
    delete(cluster, cluster.create(build_deployer(tool, "PersistentVolumeClaim")))
    if is_new:
        cluster.create(claim)
    assert cluster.undo(**PRUNE, privileged=True) == int(is_new)
    assert ("created again without its data" in cluster.shown) is is_new


@pytest.mark.parametrize(
    ("kind", "spec", "status"),
    [
        ("Kustomization", {"prune": True}, 1),
        ("Kustomization", {"prune": False}, 0),
        ("Kustomization", {"prune": False, "deletionPolicy": "Delete"}, 1),
        ("Kustomization", {"prune": True, "deletionPolicy": "Orphan"}, 0),
        ("ApplicationSet", {}, 1),
        ("ApplicationSet", {"syncPolicy": {"preserveResourcesOnDeletion": True}}, 0),
    ],
)
def test_without_a_list_it_cannot_tell_unless_nothing_was_pruned(cluster, kind, spec, status):
    delete(cluster, cluster.create(build(kind, "all", spec=spec)))
    assert cluster.undo(**PRUNE, privileged=True) == status
    assert ("cannot tell what" in cluster.shown) is bool(status)


@pytest.mark.parametrize(
    ("spec", "release"),
    [({}, "web"), ({"releaseName": "other"}, "other"), ({"targetNamespace": "bank"}, "bank-web")],
)
def test_helm_release_is_complete_with_its_revisions(cluster, spec, release):
    revision = cluster.create(build_helm_revision(1, "uninstalling", release))
    delete(cluster, cluster.create(build("HelmRelease", "web", spec=spec)))
    delete(cluster, revision, "controller")
    delete(cluster, create(cluster, "key"), "controller")
    assert cluster.undo(**PRUNE, privileged=True) == 1
    assert f"Missing: the Helm release shop/{release}," in cluster.shown
    cluster.undo(namespace="shop", all_deletions=True, since=PRUNE["since"], privileged=True)
    assert "Missing" not in cluster.shown
    assert cluster.undo(**PRUNE, privileged=True) == 0


def test_helm_release_that_was_never_uninstalled_is_complete(cluster):
    cluster.create(build_helm_revision(1, "deployed"))
    delete(cluster, cluster.create(build("HelmRelease", "web")))
    assert cluster.undo(**PRUNE, privileged=True) == 0


@pytest.mark.parametrize(
    ("namespace", "lookalike"),
    [
        ("bank", build_helm_revision(1, "uninstalling")),
        ("shop", build_helm_revision(1, "uninstalling", "web.v2")),
        ("shop", build("Secret", "sh.helm.release.v1.web.v1-backup")),
        ("shop", build("ServiceAccount", "sh.helm.release.v1.web.v1")),
    ],
    ids=["other namespace", "longer release name", "copy of a revision", "other kind"],
)
def test_only_its_own_revisions_show_that_a_release_was_uninstalled(cluster, namespace, lookalike):
    cluster.create(build_helm_revision(1, "deployed"))
    metadata = lookalike["metadata"] | {"namespace": namespace}
    other = cluster.create(lookalike | {"metadata": metadata})
    spec = {"releaseName": "web", "targetNamespace": "bank"}
    delete(cluster, cluster.create(build("HelmRelease", "web", spec=spec)))
    delete(cluster, other, "somebody-else")
    status = cluster.undo(**PRUNE, privileged=True)
    assert "Missing: the Helm release" not in cluster.shown
    assert status == 0
