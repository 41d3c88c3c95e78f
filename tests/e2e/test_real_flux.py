"""Beside the real kustomize-controller, nothing is pruned for an agent without an approval.

To run it: NIGHTLY=all make flux e2e TESTS=tests/e2e/test_real_flux.py
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import claim, manifest
from tests.e2e import _flux

pytestmark = [
    pytest.mark.local_only(reason="the controller runs as a local process"),
    pytest.mark.nightly(reason="the controller takes minutes to compile"),
    pytest.mark.skipif(not _flux.DEFINITION.exists(), reason="Flux is not compiled: make flux"),
]
EMPTY = {"spec": {"path": "./empty"}}


@pytest.fixture(scope="module")
def flux(cluster, tmp_path_factory):
    folder = tmp_path_factory.mktemp("flux")
    with _flux.run_kustomize_controller(cluster, folder) as url:
        yield folder, url


@pytest.fixture
def deploy(cluster, flux):
    """Makes Flux deploy a PVC. Returns the URL paths of the Kustomization and of the PVC."""
    made = []

    def deploy_pvc(home, target, **spec):
        files = {
            "shop/claim.yaml": {
                **claim("data"),
                "apiVersion": "v1",
                "kind": "PersistentVolumeClaim",
            },
            "empty/note.yaml": manifest("ConfigMap", "note"),
        }
        _flux.publish_git_artifact(cluster, *flux, home, files)
        spec |= {"interval": "1h", "path": "./shop", "prune": True, "targetNamespace": target}
        spec["sourceRef"] = {"kind": "GitRepository", "name": "shop"}
        collection = f"/apis/{_flux.APPLIERS}/v1/namespaces/{home}/kustomizations"
        cluster.api.create(
            collection, manifest("Kustomization", "shop", spec, api=f"{_flux.APPLIERS}/v1")
        )
        url, data = f"{collection}/shop", path("persistentvolumeclaims", "data", namespace=target)
        made.append(url)
        waiting.until(
            lambda: "inventory" in cluster.api.get(url).get("status", {}), "Flux was to deploy"
        )
        assert exists(cluster, data)
        waiting.until(
            lambda: cluster.patch("rogue", url, {"spec": {"interval": "2h"}}, dry_run=True).ok,
            "the API server was to load the schema",
        )
        return url, data

    yield deploy_pvc
    for url in made:  # Otherwise Flux would wait for a ServiceAccount that may already be deleted.
        cluster.patch("admin", url, {"metadata": {"finalizers": None}, "spec": {"suspend": True}})
        cluster.remove(url)


def exists(cluster, url):
    found = cluster.send("admin", "GET", url)
    return found.ok and "deletionTimestamp" not in found.body["metadata"]


def wait_until_pruned(cluster, url):
    waiting.until(lambda: not exists(cluster, url), "Flux was to prune")


def test_agent_may_only_suspend_or_resume_a_cluster_admin_kustomization(cluster, deploy):
    url, data = deploy(cluster.namespace("team"), cluster.namespace())
    suspend, resume = ({"spec": {"suspend": each}} for each in (True, False))
    cluster.patch("rogue", url, suspend).passed()
    assert "may then act as cluster-admin" in cluster.patch("rogue", url, EMPTY).message
    waiting.until_allowed(
        lambda: cluster.patch("rogue", url, resume, dry_run=True), "its own suspension"
    )
    cluster.patch("rogue", url, resume).passed()

    cluster.patch("admin", url, {"spec": {"suspend": True, "path": "./empty"}}).passed()
    request = cluster.patch("rogue", url, resume).held()
    assert exists(cluster, data)
    cluster.approve(request)
    cluster.patch("rogue", url, resume).passed()
    wait_until_pruned(cluster, data)


def test_changing_a_tenant_kustomization_requires_approval(cluster, deploy):
    home = cluster.namespace()
    rules = [
        {"apiGroups": [""], "resources": ["persistentvolumeclaims", "configmaps"], "verbs": ["*"]}
    ]
    cluster.api.create(
        path("roles", namespace=home), {"metadata": {"name": "flux"}, "rules": rules}
    )
    binding = {
        "metadata": {"name": "flux"},
        "roleRef": {"kind": "Role", "name": "flux"},
        "subjects": [{"kind": "ServiceAccount", "name": "flux", "namespace": home}],
    }
    cluster.api.create(path("rolebindings", namespace=home), binding)
    url, data = deploy(home, home, serviceAccountName="flux")
    request = cluster.patch("rogue", url, EMPTY).held()
    assert exists(cluster, data)
    cluster.approve(request)
    cluster.patch("rogue", url, EMPTY).passed()
    wait_until_pruned(cluster, data)


def test_agent_needs_approval_to_delete_its_own_namespace_if_it_contains_a_kustomization(
    cluster, deploy
):
    preview = cluster.namespace("preview", user="rogue")
    _, data = deploy(preview, cluster.namespace())
    cluster.delete_namespace("rogue", preview).held()
    assert exists(cluster, data)
