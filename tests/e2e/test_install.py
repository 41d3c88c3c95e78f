"""A rejected installation changes nothing, a successful one protects the cluster within a minute,
and the self-test distinguishes the two.
"""

import json
import os
import subprocess
import sys
import time

import pytest
import yaml

from countersign.api.names import derive_cluster_name
from countersign.app.selftest import AGENT_ACCOUNT, NAME
from tests.chart.rendering import Chart
from tests.controlplane import chart, people, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE, RELEASE
from tests.controlplane.paths import ROOT
from tests.e2e import _life

pytestmark = pytest.mark.local_only(
    reason="installs on a control plane of its own, which has no pods; tests/e2e/test_install_pods.py has some"
)
CONFIGURATION = path("validatingwebhookconfigurations", "countersign")
TRACES = ("serviceaccounts", "secrets", "configmaps", "leases", "services")


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    with _life.bare_cluster(tmp_path_factory.mktemp("install") / "cluster") as cluster:
        _life.install(cluster)
        yield cluster


def helm(cluster, *arguments, namespace=NAMESPACE, user="admin", values=None):
    return cluster.helm(user, *arguments, "--namespace", namespace, values=values)


def build_minimal_values(cluster):
    """Returns only the values that a control plane without pods needs."""
    return {"outOfCluster": chart.load_installed_values(cluster.paths)["outOfCluster"]}


def list_release_objects(cluster, namespace):
    """Lists the objects whose names mention Countersign or Helm."""
    found = [
        f"{kind}/{obj['metadata']['name']}"
        for kind in TRACES
        for obj in cluster.api.list(path(kind, namespace=namespace))
    ]
    return sorted(each for each in found if "countersign" in each or "helm" in each)


def test_second_release_is_rejected_with_the_name_of_the_first(own):
    answer = helm(
        own,
        "install",
        "another",
        chart.CHART,
        "--create-namespace",
        namespace="elsewhere",
        values=build_minimal_values(own),
    )
    assert answer.returncode != 0
    said = f"the release {RELEASE} in the namespace {NAMESPACE}, and a cluster can have only one. Upgrade that (helm upgrade {RELEASE} -n {NAMESPACE})"
    assert said in answer.stderr
    assert not own.api.exists(path("namespaces", "elsewhere"))


def test_upgrade_with_invalid_values_changes_nothing(own):
    before = list_release_objects(own, NAMESPACE)
    refused = (
        ({"requestTLL": "1h"}, "requestTLL"),
        ({"networkPolicy": {"from": ["10.0.0.1/32"]}}, "networkPolicy.from"),
    )
    for values, said in refused:
        answer = helm(
            own, "upgrade", RELEASE, chart.CHART, values={**build_minimal_values(own), **values}
        )
        assert answer.returncode != 0, answer.stdout
        assert said in answer.stderr
    assert list_release_objects(own, NAMESPACE) == before, "not even a release that failed"


# --- the self-test ----------------------------------------------------------------------------


@pytest.fixture
def hooks(own):
    """The objects that `helm test` creates in addition to the pod."""
    made = Chart(own.paths.bin / "helm").hooks(build_minimal_values(own))
    text = yaml.safe_dump_all(made)
    applied = own.kubectl("admin", "apply", "-f", "-", stdin=text)
    assert applied.returncode == 0, applied.stderr
    yield
    own.kubectl("admin", "delete", "-f", "-", stdin=text)


def run_selftest(cluster, *arguments):
    token = cluster.paths.state / "selftest-token"
    token.write_text(people.request_token(cluster.api, NAMESPACE, NAME))
    environment = {
        "PATH": os.environ["PATH"],
        "COUNTERSIGN_API_SERVER": cluster._backend.server.url,
        "COUNTERSIGN_API_CA_FILE": str(cluster.paths.pki / "ca.crt"),
        "COUNTERSIGN_TOKEN_FILE": str(token),
        "COUNTERSIGN_NAMESPACE": NAMESPACE,
    }
    command = [sys.executable, "-m", "countersign", "selftest", *arguments]
    return subprocess.run(
        command, cwd=ROOT, env=environment, capture_output=True, text=True, timeout=120, check=False
    )


def list_selftest_leftovers(cluster):
    def is_namespace_gone():
        return not cluster.api.exists(path("namespaces", NAME))

    waiting.until(is_namespace_gone, "the throw-away namespace was to go", timeout=30)
    return [
        obj["metadata"]["name"]
        for obj in cluster.api.list(path("agentidentities"))
        if obj["metadata"]["name"] == NAME
    ]


@pytest.mark.usefixtures("hooks")
class TestSelfTest:
    @pytest.mark.nightly(reason="what else the self-test tells apart")
    def test_selftest_passes_when_protection_is_active(self, own):
        ran = run_selftest(own)
        assert (ran.returncode, ran.stderr) == (0, ""), ran.stdout + ran.stderr
        assert ran.stdout.startswith("IN FORCE after ")
        assert len(ran.stdout.splitlines()) == 1
        assert list_selftest_leftovers(own) == []

    def test_agent_cannot_use_the_selftest_account_to_create_identities(self, own):
        """No agent may act as the ServiceAccount that creates AgentIdentities."""
        answer = own.api_as("rogue").request(
            "POST",
            path("serviceaccounts", NAME, namespace=NAMESPACE) + "/token",
            {"kind": "TokenRequest"},
        )
        assert answer.status == 403, answer.body


# --- before Countersign is installed ---


@pytest.mark.nightly(reason="starts a control plane that has never had the CRDs")
def test_documented_preview_works_on_a_new_cluster_and_the_installation_follows(tmp_path):
    with _life.bare_cluster(tmp_path / "cluster") as cluster:

        def preview(*command):
            image = "--set=image.repository=registry.example.com/countersign:1"
            return helm(cluster, *command, RELEASE, chart.CHART, image, "--dry-run=server")

        commands = (["install", "--create-namespace"], ["template"], ["template", "--is-upgrade"])
        for command in commands:
            assert "ensure CRDs are installed first" in preview(*command).stderr

        _life.run_documented_commands(
            cluster, "admin", "docs/installation/install.md", section="Preview the installation"
        )
        for command in commands:
            shown = preview(*command)
            assert shown.returncode == 0, shown.stderr
            assert "kind: ProtectedEnvironment" in shown.stdout
        assert cluster.api.list(path("protectedenvironments")) == []
        _life.install(cluster)


def check_namespace_of_agents_is_rejected(own):
    own.api.create(path("namespaces"), {"metadata": {"name": "sandbox"}})
    subjects = [{"kind": "ServiceAccount", "namespace": "sandbox", "name": "*"}]
    sandboxed = own.identity("sandboxed", subjects)
    waiting.until(
        lambda: own.api.request("POST", path("agentidentities"), sandboxed).ok,
        "the API server was to forget the webhook",
    )
    answer = helm(
        own, "install", RELEASE, chart.CHART, namespace="sandbox", values=build_minimal_values(own)
    )
    assert answer.returncode != 0
    assert (
        "The ServiceAccounts of the namespace sandbox are registered as agents (AgentIdentity sandboxed)"
        in answer.stderr
    )
    assert list_release_objects(own, "sandbox") == []


def check_protection_is_active_within_a_minute(own):
    """The agents are registered before the installation. Any namespace would work, but the test
    harness's ServiceAccounts depend on this one.
    """
    began = time.monotonic()
    chart.install(own.paths, own.paths.bin / "helm", {**build_minimal_values(own), **chart.ROOMY})
    for process in chart.PROCESSES:
        token = people.request_token(own.api, NAMESPACE, f"countersign-{process}")
        (own.paths.tokens / process).write_text(token)
    own.start_operator()
    own.start_webhook()
    own.wait_in_force(60)
    print(f"\nfrom helm install to in force: {time.monotonic() - began:.1f} s")
    name = derive_cluster_name(own.uid)  # The default name, since none was configured.
    assert (
        f'namespace "agents" on {name} '
        in own.delete_namespace("kiro", "agents", dry_run=True).message
    )
    notes = helm(own, "get", "notes", RELEASE).stdout
    assert f"is installed on {name}." in notes
    assert f"Reviewers see this cluster as {name}. To give it a better name" in notes
    assert AGENT_ACCOUNT not in json.dumps(
        own.api.list(path("serviceaccounts", namespace=NAMESPACE))
    ), "only while the test runs"


def test_install_fails_in_an_agent_namespace_and_elsewhere_protects_within_a_minute(own):
    """It leaves Countersign installed, as the other tests expect."""
    assert helm(own, "uninstall", RELEASE).returncode == 0
    own.stop_operator()
    own.stop_webhook()
    check_namespace_of_agents_is_rejected(own)
    check_protection_is_active_within_a_minute(own)
