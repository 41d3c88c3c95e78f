"""Applies the manual's example files to a real API server.

To run all of it: NIGHTLY=all make crds e2e TESTS=tests/e2e/test_examples.py
"""

import json
from http import HTTPStatus

import pytest
import yaml

from tests.controlplane import binaries, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import CHART, NAMESPACE
from tests.controlplane.objects import manifest
from tests.docs.pages import load_example_file
from tests.e2e._life import bare_cluster, render_chart

FOREIGN_CRDS = binaries.get_foreign_crds_file()


def apply(cluster, manifests):
    """Returns kubectl's errors and warnings."""
    listed = json.dumps(manifest("List", "examples", items=manifests))
    return cluster.kubectl("admin", "apply", "--validate=strict", "-f", "-", stdin=listed).stderr


def test_ingress_is_accepted(cluster):
    [ingress] = load_example_file("web-ui-ingress.yaml")
    url = f"/apis/networking.k8s.io/v1/namespaces/{NAMESPACE}/ingresses"
    cluster.send("admin", "POST", url, ingress, dry_run=True, fieldValidation="Strict").passed()


@pytest.mark.nightly(reason="the CRDs come from Go modules")
@pytest.mark.skipif(not FOREIGN_CRDS.exists(), reason="the CRDs are not downloaded: make crds")
@pytest.mark.local_only(reason="starts a control plane, since other tests define the same kinds")
def test_flux_and_gateway_examples_are_accepted_by_the_real_crds(tmp_path):
    with bare_cluster(tmp_path / "cluster") as cluster:
        created = cluster.kubectl("admin", "create", "-f", str(FOREIGN_CRDS))
        assert created.returncode == 0, created.stderr
        manifests = [*load_example_file("flux.yaml"), *load_example_file("web-ui-httproute.yaml")]
        homes = [manifest("Namespace", name) for name in ("flux-system", NAMESPACE)]
        waiting.until_no_obstacle(
            lambda: apply(cluster, [*homes, *manifests]), "the examples were to be accepted"
        )


@pytest.mark.nightly(reason="waits for several controllers")
@pytest.mark.local_only(reason="the test reports the pods' status in place of a kubelet")
def test_high_availability_values_keep_two_of_three_webhook_pods_in_a_drain(cluster):
    """Applies the chart's workloads, with the dashboard, beside the real installation."""
    namespace = cluster.namespace("available")
    values = yaml.safe_load((CHART / "examples/high-availability.yaml").read_text())
    values["image"] = {"repository": "example.com/none"}
    values["grafanaDashboard"] = {"enabled": True}
    rendered = render_chart(cluster, values, "--no-hooks", "--namespace", namespace)
    kinds = {"ConfigMap", "Deployment", "PodDisruptionBudget", "ResourceQuota", "ServiceAccount"}
    manifests = [each for each in yaml.safe_load_all(rendered) if each and each["kind"] in kinds]
    pods = path("pods", namespace=namespace)
    budget = f"/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets/countersign-webhook"

    def list_webhook_pods():
        found = cluster.api.list(pods, labelSelector="app.kubernetes.io/component=webhook")
        return [each["metadata"]["name"] for each in found]

    def evict(name):
        eviction = manifest("Eviction", name, api="policy/v1")
        return cluster.send("admin", "POST", f"{pods}/{name}/eviction", eviction)

    try:
        assert apply(cluster, manifests) == ""
        waiting.until(lambda: len(list_webhook_pods()) == 3, "three pods were to exist", timeout=60)
        names = list_webhook_pods()
        ready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        for name in names:
            cluster.api.patch(f"{pods}/{name}/status", {"status": ready})
        waiting.until(
            lambda: cluster.api.get(budget)["status"]["currentHealthy"] == 3,
            "the budget was to count the pods",
        )
        evict(names[0]).passed()
        assert evict(names[1]).status == HTTPStatus.TOO_MANY_REQUESTS
    finally:
        cluster.remove(path("namespaces", namespace))
        cluster.api.wait_gone(path("namespaces", namespace))
