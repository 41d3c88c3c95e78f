"""Installs Countersign without Helm, using the commands in the header of
deploy/manifests/countersign.yaml.
"""

import re
import shlex

import pytest
import yaml

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.paths import ROOT
from tests.e2e import _life

pytestmark = [
    pytest.mark.local_only(
        reason="installs Countersign without Helm, on a control plane of its own"
    ),
    pytest.mark.nightly(reason="installing without Helm"),
]
FOLDER = ROOT / "deploy" / "manifests"
MANIFEST = FOLDER / "countersign.yaml"
COMMANDS = re.findall(r"^#     kubectl (.*)$", MANIFEST.read_text(), re.MULTILINE)


@pytest.fixture
def own(tmp_path_factory):
    with _life.bare_cluster(tmp_path_factory.mktemp("manifests") / "cluster") as cluster:
        yield cluster


def kubectl(cluster, command):
    arguments = [
        str(ROOT / word) if word.startswith("deploy/") else word for word in shlex.split(command)
    ]
    answer = cluster.kubectl("admin", *arguments)
    assert answer.returncode == 0, f"kubectl {command}: {answer.stdout}{answer.stderr}"
    return answer.stdout


def install_with_documented_commands(own):
    assert [command.split()[0] for command in COMMANDS] == ["apply", "wait", "apply"]
    for command in COMMANDS:
        kubectl(own, command)
    _life.run_processes(own, _life.get_chart_values(own))
    _life.build_user_registrar(own).register()
    own.wait_in_force()
    refused = own.delete_namespace("rogue", own.namespace("shop"))
    refused.held()


def check_reapplying_changes_nothing(own):
    """The file contains no field that the operator or a controller writes, so applying it from a
    repository shows no drift.
    """
    for file in (FOLDER / "definitions.yaml", MANIFEST):
        difference = own.kubectl("admin", "diff", "--server-side", "-f", str(file))
        assert (difference.returncode, difference.stdout) == (0, ""), difference.stderr


def switch_to_hardened_and_back(own):
    kubectl(own, "apply --server-side -f deploy/manifests/countersign-hardened.yaml")
    ours = yaml.safe_load_all((FOLDER / "countersign-hardened.yaml").read_text())
    assert {obj["kind"] for obj in ours} >= {
        "Deployment",
        "ClusterRole",
        "ProtectedEnvironment",
        "Namespace",
    }
    kubectl(own, "apply --server-side -f deploy/manifests/countersign.yaml")
    own.wait_in_force()


def check_only_a_human_can_uninstall(own):
    refused = own.kubectl(
        "rogue",
        "delete",
        "--ignore-not-found",
        "-f",
        str(MANIFEST),
        "--dry-run=server",
        "--wait=false",
    )
    assert refused.returncode != 0
    assert "denied" in refused.stderr
    kubectl(own, "delete -f deploy/manifests/countersign.yaml --wait=false")
    waiting.until(
        lambda: not own.list_admission_objects(),
        "all guards were to go with their owner",
        timeout=30,
    )
    waiting.until(
        lambda: not own.api.request("GET", path("namespaces", NAMESPACE)).ok,
        "the namespace was to go",
        timeout=60,
    )
    name = own.namespace("after")
    waiting.until(
        lambda: own.delete_namespace("rogue", name, dry_run=True).ok,
        "agents were to be free again",
        timeout=20,
    )
    own.delete_namespace("rogue", name).passed()


def test_manifests_can_be_installed_reapplied_switched_and_deleted(own):
    install_with_documented_commands(own)
    check_reapplying_changes_nothing(own)
    switch_to_hardened_and_back(own)
    check_only_a_human_can_uninstall(own)
