"""`helm uninstall` by a human takes everything away with all of our processes dead, and installing
again protects again.
"""

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.objects import manifest, unique
from tests.e2e import _life
from tests.e2e._life import Inventory, is_kept


@pytest.fixture(scope="module")
def before(cluster):
    """A namespace whose deletion by an agent waits."""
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
    def test_nothing_at_all_is_left_but_the_records(self, cluster):
        """Of every kind that the API server lists: on kind, pods, endpoints and budgets too.

        Helm leaves the namespace, as for every chart.
        """
        kept = {f"namespaces /{NAMESPACE}"}

        def left():
            return {each for each in Inventory.of(cluster.api).ours - kept if not is_kept(each)}

        waiting.until(
            lambda: not left(), "all was to go", timeout=60, explain=lambda: str(sorted(left()))
        )

    def test_nothing_of_ours_stands_in_anybodys_way(self, cluster, before):
        """Agents neither: who uninstalls wants that.

        The API server lets go of policies in ticks.
        """
        probe = manifest("ConfigMap", unique("probe"))
        collection = path("configmaps", namespace=NAMESPACE)
        waiting.until(
            lambda: (
                cluster.api_as("rogue").request("POST", collection, probe, {"dryRun": "All"}).ok
            ),
            "the policies were to be let go of",
        )
        cluster.api_as("rogue").create(
            path("configmaps", namespace=NAMESPACE), manifest("ConfigMap", unique("mine"))
        )
        cluster.delete_namespace("rogue", before).passed()
        cluster.api.wait_gone(path("namespaces", before), timeout=60)
        made = cluster.api_as("rogue").create(
            path("namespaces"), manifest("Namespace", unique("after"))
        )
        assert not [key for key in (made["metadata"].get("labels") or {}) if key.startswith(OURS)]
        for name in ("countersign", "anything"):
            body = manifest("ValidatingWebhookConfiguration", name, webhooks=[])
            with cluster.api_as("rogue").kept(path("validatingwebhookconfigurations"), body):
                pass

    def test_the_records_are_kept_for_whoever_wants_them(self, cluster):
        """Helm leaves CRDs, and with them every signature; an admin may remove them now."""
        assert cluster.api.list(path("changerequests"))
        cluster.delete("admin", path("changerequests"), dry_run=True).passed()
        cluster.delete(
            "admin", path("customresourcedefinitions", f"approvals.{OURS}"), dry_run=True
        ).passed()


@ON_KIND
def test_installed_again_it_protects_again(cluster):
    assert cluster.guards()
    cluster.delete_namespace("rogue", cluster.namespace("again")).held()
    assert "bob" in {each["metadata"]["name"] for each in cluster.api.list(path("reviewers"))}


@pytest.mark.nightly(reason="definitions removed by force")
def test_definitions_that_somebody_removed_come_back(cluster):
    """With the guard opened, and nobody there to repair it, an admin can.

    The Approvals are gone for good; protection is not.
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
        # Which signatures there are cannot be told, so nothing is let through.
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

    def signed():
        return cluster.sign_off(request).ok

    waiting.until(signed, "signatures were to be taken again")
    cluster.delete_namespace("kiro", name).passed()
