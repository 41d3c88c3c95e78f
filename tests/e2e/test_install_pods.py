"""Installs as the README says, with only the image value and the chart's own pods. Protection
becomes active, and `helm test` confirms it.
"""

import time

import pytest
import yaml

from countersign.api.names import derive_cluster_name
from tests.chart.reference import CHART
from tests.chart.rendering import IMAGE
from tests.controlplane import chart, docker, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE, RELEASE
from tests.controlplane.kindbackend import KindBackend
from tests.e2e import _life
from tests.e2e._helm_test import helm, list_selftest_leftovers

pytestmark = pytest.mark.kind_only(
    reason="needs pods; tests/e2e/test_install.py has what a control plane without nodes can show"
)


def tag_image_on_nodes(cluster):
    """Tags the image on every node with the name that the README uses, as if it came from a
    registry.
    """
    backend = cluster._backend
    assert isinstance(backend, KindBackend)
    wanted = f"{IMAGE}:{yaml.safe_load((CHART / 'Chart.yaml').read_text())['appVersion']}"
    own = f"docker.io/library/{docker.REPOSITORY}:{chart.load_installed_values(cluster.paths)['image']['tag']}"
    for node in backend.nodes():
        backend._run_docker(
            "exec", node, "ctr", "--namespace", "k8s.io", "images", "tag", "--force", own, wanted
        )


@pytest.fixture(scope="class")
def seconds(cluster):
    """The seconds from `helm install` until protection is active, on a cluster whose
    AgentIdentities already exist.
    """
    tag_image_on_nodes(cluster)
    _life.uninstall(cluster)
    try:
        began = time.monotonic()
        named = f"image.repository={IMAGE}"
        answer = cluster.helm(
            "alice",
            "install",
            RELEASE,
            CHART,
            "--namespace",
            NAMESPACE,
            "--create-namespace",
            "--set",
            named,
        )
        assert answer.returncode == 0, answer.stderr
        cluster.wait_in_force(120)
        yield time.monotonic() - began
    finally:
        cluster.reset_values()


def test_approved_namespace_deletion_is_executed(cluster):
    """The core flow, through the chart's own Service and pods."""
    name, request = cluster.create_approved_deletion()
    cluster.delete_namespace("kiro", name).passed()
    cluster.api.wait_gone(path("namespaces", name))
    cluster.wait_for(request, "Executed")


class TestInstallWithOnlyAnImage:
    def test_install_with_only_an_image_protects_the_cluster(self, cluster, seconds):
        print(f"\nfrom helm install to in force: {seconds:.1f} s")
        message = str(
            cluster.api_as("kiro")
            .request("DELETE", path("namespaces", "agents"), params={"dryRun": "All"})
            .body["message"]
        )
        assert f'namespace "agents" on {derive_cluster_name(cluster.uid)} ' in message

    @pytest.mark.usefixtures("seconds")
    @pytest.mark.parametrize(
        "flags",
        [
            pytest.param((), id="as documented"),
            # This common flag fails if a hook's name differs from its pod's name.
            pytest.param(
                ("--logs",), id="with its logs", marks=pytest.mark.nightly(reason="the same again")
            ),
        ],
    )
    def test_helm_test_passes_and_cleans_up(self, cluster, flags):
        began = time.monotonic()
        answer = helm(cluster, "test", RELEASE, *flags)
        print(f"\nhelm test: {time.monotonic() - began:.1f} s\n{answer.stdout}{answer.stderr}")
        assert answer.returncode == 0, answer.stdout + answer.stderr
        assert "IN FORCE after " in answer.stdout + answer.stderr
        waiting.until(
            lambda: not list_selftest_leftovers(cluster),
            "all of the test was to go",
            explain=lambda: str(list_selftest_leftovers(cluster)),
        )
