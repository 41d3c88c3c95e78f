"""The API server admits our pods in a namespace that enforces the restricted Pod Security Standard."""

import secrets

import pytest

from tests.chart.rendering import NAMED, Chart
from tests.controlplane.api import path

CREATED, FORBIDDEN = 201, 403


@pytest.fixture(scope="module")
def restricted(cluster):
    name = f"restricted-{secrets.token_hex(2)}"
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    cluster.api.create(path("namespaces"), {"metadata": {"name": name, "labels": labels}})
    for process in ("webhook", "operator"):
        cluster.api.create(
            path("serviceaccounts", namespace=name),
            {"metadata": {"name": f"countersign-{process}"}},
        )
    yield name
    cluster.api.delete(path("namespaces", name))


def build_chart_pod(cluster, process):
    chart = Chart(cluster.paths.bin / "helm")
    template = chart.find("Deployment", f"countersign-{process}", NAMED)["spec"]["template"]
    return {
        "metadata": {"name": process, "labels": template["metadata"]["labels"]},
        "spec": template["spec"],
    }


@pytest.mark.parametrize("process", ["webhook", "operator"])
def test_our_pods_meet_the_restricted_pod_security_standard(cluster, restricted, process):
    answer = cluster.api.request(
        "POST",
        path("pods", namespace=restricted),
        build_chart_pod(cluster, process),
        {"dryRun": "All"},
    )
    assert answer.status == CREATED, answer.body
    assert answer.warnings == []


def test_pod_without_security_context_is_rejected_by_pod_security(cluster, restricted):
    """This is a control: it shows that the namespace of the test above really enforces the
    standard.
    """
    root = build_chart_pod(cluster, "webhook")
    del root["spec"]["securityContext"]
    answer = cluster.api.request(
        "POST", path("pods", namespace=restricted), root, {"dryRun": "All"}
    )
    assert answer.status == FORBIDDEN
    assert "violates PodSecurity" in answer.body["message"]
