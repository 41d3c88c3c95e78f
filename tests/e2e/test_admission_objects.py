"""docs/security/admission-objects.yaml shows what the operator writes in a new cluster."""

import difflib
import os

import pytest
import yaml

from tests.controlplane import binaries, chart, people, waiting
from tests.controlplane.api import path
from tests.controlplane.paths import ROOT
from tests.docs.enforced import CA_BUNDLE, FILE, KEY, OWNER_UID, REVIEWERS
from tests.e2e import _life
from tests.support.person import ShellUser

IS_NEWER = os.environ.get("KUBERNETES_VERSION") in binaries.NEWER
pytestmark = [
    pytest.mark.local_only(reason="needs a new installation"),
    pytest.mark.kubernetes_1_36(reason="older versions get a webhook for the mutating policy"),
    pytest.mark.skipif(IS_NEWER, reason="the file names the built-in roles of Kubernetes 1.36"),
]
API = "/apis/admissionregistration.k8s.io/v1"
ADDED_METADATA = ("uid", "resourceVersion", "generation", "creationTimestamp", "managedFields")


def install_as_the_file_says(cluster, home):
    # The harness's agents have permissions that would make them privileged ServiceAccounts.
    for binding in cluster.api.list(path("clusterrolebindings")):
        if any(each.get("namespace") == people.AGENTS for each in binding.get("subjects", ())):
            cluster.api.delete(path("clusterrolebindings", binding["metadata"]["name"]))
    values = {"outOfCluster": _life.get_chart_values(cluster)["outOfCluster"]}
    chart.install(cluster.paths, cluster.paths.bin / "helm", values)
    for name in REVIEWERS:
        keys = {"main": cluster.paths.ssh / name}
        cluster.api.create(path("reviewers"), people.reviewer(name, [f"{name}@example.com"], keys))
    cluster.namespace(name="payments")
    _life.run_processes(cluster, values)
    alice = ShellUser.at(cluster.paths, "alice", home)
    added = alice.run("kubectl countersign add agent kiro --sponsor alice -n payments --yes")
    assert added.code == 0, added.text


def read_admission_objects(cluster):
    """The policies `countersign-guards` quote the webhook's address, certificate and owner in their
    CEL. These get the file's values, since a cluster without pods calls a URL and not the Service.
    """
    url = _life.get_chart_values(cluster)["outOfCluster"]["url"].removesuffix("validate")
    is_our_url = f'hook.clientConfig.?url.orValue("").startsWith("{url}")'
    is_our_service = (
        'hook.clientConfig.?service.namespace.orValue("") == "countersign"'
        ' && hook.clientConfig.?service.name.orValue("") == "countersign-webhook"'
    )
    owner = cluster.api.get(path("clusterroles", "countersign-operator"))
    replacements = {
        is_our_url: is_our_service,
        url: "countersign countersign-webhook 443 /",
        owner["metadata"]["uid"]: OWNER_UID,
    }
    for webhook in chart.get_webhook_entries(cluster.api):
        replacements[webhook["clientConfig"]["caBundle"]] = CA_BUNDLE
    names = cluster.list_admission_objects(with_hold=True)
    objects = [cluster.api.get(f"{API}/{name}") for name in names]
    for each in objects:
        for validation in each.get("spec", {}).get("validations", ()):
            for real, shown in replacements.items():
                validation["expression"] = validation["expression"].replace(real, shown)
    return objects


def list_comparable_lines(objects):
    """Leaves out certificates, addresses, owners, and what the API server adds."""
    for each in objects:
        each.pop("status", None)
        for field in ("ownerReferences", *ADDED_METADATA):
            each["metadata"].pop(field, None)
        for webhook in each.get("webhooks", ()):
            del webhook["clientConfig"]
    ordered = sorted(objects, key=lambda each: (each["kind"], each["metadata"]["name"]))
    return yaml.dump(ordered, Dumper=yaml.CSafeDumper).splitlines()


def test_file_has_all_admission_objects_of_a_new_cluster_and_kubectl_rejects_it(tmp_path):
    documented = list_comparable_lines(yaml.load((ROOT / FILE).read_text(), yaml.CSafeLoader)[KEY])
    with _life.bare_cluster(tmp_path / "cluster") as cluster:
        install_as_the_file_says(cluster, tmp_path / "alice")

        def describe_difference():
            live = list_comparable_lines(read_admission_objects(cluster))
            return "\n".join(difflib.unified_diff(documented, live, FILE, "cluster", lineterm=""))

        waiting.until_no_obstacle(
            describe_difference,
            "the cluster was to match the file. Run `make generate`, or correct tests/docs/enforced.py",
            timeout=30,
            pause=0.5,
        )

        applied = cluster.kubectl("admin", "apply", "--dry-run=server", "-f", str(ROOT / FILE))
        assert applied.returncode != 0
        assert "apiVersion not set, kind not set" in applied.stderr
