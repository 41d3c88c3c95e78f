"""A human's `helm uninstall` removes everything even while all our processes are down, and
reinstalling restores protection.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.objects import manifest, unique_name
from tests.e2e import _life
from tests.e2e._life import Inventory, survives_uninstall


@pytest.fixture(scope="module")
def before(cluster):
    """A namespace with a pending deletion request from an agent."""
    name = cluster.namespace("before")
    cluster.delete_namespace("rogue", name).held()
    return name


@pytest.fixture(scope="class")
def uninstalled(cluster, before):
    try:
        _life.uninstall(cluster)
        yield
    finally:
        _life.install(cluster)
        cluster.wait_in_force()


ON_KIND = pytest.mark.nightly(
    reason="uninstalling as on any cluster; test_uninstalling.py takes inventories of a control plane of its own"
)


@ON_KIND
@pytest.mark.usefixtures("uninstalled")
class TestAfterUninstalling:
    def test_uninstall_leaves_only_the_objects_that_are_meant_to_survive_it(self, cluster):
        """Checks every kind that the API server lists. On kind, this includes pods, endpoints and
        PodDisruptionBudgets.

        Helm leaves the namespace, as it does for every chart.
        """
        kept = {f"namespaces /{NAMESPACE}"}

        def list_leftovers():
            return {
                each
                for each in Inventory.of(cluster.api).ours - kept
                if not survives_uninstall(each)
            }

        waiting.until(
            lambda: not list_leftovers(),
            "all was to go",
            timeout=60,
            explain=lambda: str(sorted(list_leftovers())),
        )

    def test_nobody_is_denied_after_uninstall(self, cluster, before):
        """This includes agents, which is what an uninstall is meant to do.

        The API server drops deleted policies only at its next refresh.
        """
        probe = manifest("ConfigMap", unique_name("probe"))
        collection = path("configmaps", namespace=NAMESPACE)
        waiting.until(
            lambda: (
                cluster.api_as("rogue").request("POST", collection, probe, {"dryRun": "All"}).ok
            ),
            "the policies were to be let go of",
        )
        cluster.api_as("rogue").create(
            path("configmaps", namespace=NAMESPACE), manifest("ConfigMap", unique_name("mine"))
        )
        cluster.delete_namespace("rogue", before).passed()
        cluster.api.wait_gone(path("namespaces", before), timeout=60)
        made = cluster.api_as("rogue").create(
            path("namespaces"), manifest("Namespace", unique_name("after"))
        )
        assert not [key for key in (made["metadata"].get("labels") or {}) if key.startswith(OURS)]
        for name in ("countersign", "anything"):
            body = manifest("ValidatingWebhookConfiguration", name, webhooks=[])
            with cluster.api_as("rogue").kept(path("validatingwebhookconfigurations"), body):
                pass

    def test_stored_records_survive_uninstall_and_an_admin_can_delete_them(self, cluster):
        """Helm leaves the CRDs, and with them every Approval. An admin may now delete them."""
        assert cluster.api.list(path("changerequests"))
        cluster.delete("admin", path("changerequests"), dry_run=True).passed()
        cluster.delete(
            "admin", path("customresourcedefinitions", f"approvals.{OURS}"), dry_run=True
        ).passed()


@ON_KIND
def test_reinstall_restores_protection(cluster):
    assert cluster.guards()
    cluster.delete_namespace("rogue", cluster.namespace("again")).held()
    assert "bob" in {each["metadata"]["name"] for each in cluster.api.list(path("reviewers"))}


@pytest.mark.nightly(reason="definitions removed by force")
def test_operator_recreates_a_deleted_crd(cluster):
    """An admin can delete a CRD while the admission policies are unbound and the operator is down.

    The Approvals are permanently lost, but protection remains.
    """
    definition = path("customresourcedefinitions", f"approvals.{OURS}")
    cluster.stop_operator()
    try:
        for name in ("countersign-guards", "countersign-guards-2"):
            cluster.api.delete(path("validatingadmissionpolicybindings", name))
        waiting.until(
            lambda: cluster.delete("admin", definition).ok, "the guard was to be out of force"
        )
        cluster.api.wait_gone(definition)
        # The webhook cannot list Approvals, so it allows no protected request.
        answer = cluster.delete_namespace("kiro", cluster.namespace("meanwhile", user="kiro"))
        assert not answer.ok
    finally:
        cluster.start_operator()
    waiting.until(
        lambda: cluster.api.exists(definition), "the operator was to make the definition again"
    )
    waiting.until(
        lambda: cluster.api.request("GET", path("approvals")).ok, "the API server was to serve it"
    )
    name = cluster.namespace("afterwards")
    request = cluster.delete_namespace("kiro", name).held()

    def try_approval():
        return cluster.sign_and_submit(request).ok

    waiting.until(try_approval, "signatures were to be taken again")
    cluster.delete_namespace("kiro", name).passed()
