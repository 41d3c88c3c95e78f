"""Installing, upgrading, rolling back; and uninstalling by whom it is refused to, whole or in part.

The test at the end runs these steps in order, on a control plane of its own.
"""

import json
import re
import subprocess

import pytest

from countersign.api.crds import build_crds
from tests.controlplane import chart, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import CHART, NAMESPACE
from tests.controlplane.objects import DEFAULT
from tests.controlplane.paths import ROOT
from tests.e2e import _life
from tests.e2e._life import Inventory

pytestmark = [
    pytest.mark.local_only(
        reason="installs, upgrades and uninstalls on a control plane of its own; test_uninstall does on kind"
    ),
    pytest.mark.nightly(reason="upgrades and rollbacks, also with processes dead"),
]


@pytest.fixture
def own(tmp_path_factory):
    with _life.bare_cluster(tmp_path_factory.mktemp("life") / "cluster") as cluster:
        yield cluster


def read_crd_specs(cluster):
    return {
        each["metadata"]["name"]: each["spec"]
        for each in cluster.api.list(path("customresourcedefinitions"))
    }


def get_release_revision(cluster):
    done = _life.run_helm_on_release(cluster, "alice", "history", "--output", "json")
    return int(json.loads(done.stdout)[-1]["revision"])


def assert_protection_active(cluster):
    cluster.delete_namespace("rogue", cluster.namespace("guarded")).held()


def install_chart_with_other_crds(own, tmp_path):
    """Installs a chart of another version on a cluster where agents are already working."""
    own.namespace("before", user="rogue")
    values = own.paths.state / "given.json"
    values.write_text(json.dumps({**_life.get_chart_values(own), "default": {"ownWork": "3h"}}))
    another = _life.copy_chart_with_other_crds(tmp_path)
    done = _life.run_helm_on_release(
        own, "alice", "install", another, "--create-namespace", "--values", values
    )
    assert done.returncode == 0, done.stderr
    wanted = {manifest["metadata"]["name"]: manifest["spec"] for manifest in build_crds()}
    assert not any(read_crd_specs(own)[name] == spec for name, spec in wanted.items())
    _life.run_processes(own, json.loads(values.read_text()))
    _life.build_user_registrar(own).register()
    own.wait_in_force()
    waiting.until(
        lambda: wanted.items() <= read_crd_specs(own).items(),
        "the operator was to bring the definitions",
    )


def upgrade_as_documented(own):
    for section in ("Upgrade", "Roll back"):
        _life.run_documented_commands(own, "alice", "docs/installation/upgrade.md", section=section)
    assert own.api.get(DEFAULT)["spec"]["ownWork"] == "3h"
    assert_protection_active(own)


def roll_back_with_processes_down(own):
    _life.stop_processes(own)
    for target in ("1", str(get_release_revision(own) + 1), str(get_release_revision(own) + 2)):
        done = _life.run_helm_on_release(own, "alice", "rollback", target)
        assert done.returncode == 0, done.stderr
    done = _life.run_helm_on_release(own, "alice", "upgrade", CHART, "--reset-then-reuse-values")
    assert done.returncode == 0, done.stderr
    for process in chart.PROCESSES:
        (own.start_operator if process == "operator" else own.start_webhook)()
    assert_protection_active(own)


def try_uninstall_as_agent(cluster):
    return {
        "uninstall": _life.run_helm_on_release(cluster, "rogue", "uninstall", "--debug"),
        "uninstall --no-hooks": _life.run_helm_on_release(
            cluster, "rogue", "uninstall", "--debug", "--no-hooks", "--keep-history"
        ),
        "rollback": _life.run_helm_on_release(cluster, "rogue", "rollback", "1"),
        "upgrade": _life.run_helm_on_release(
            cluster, "rogue", "upgrade", CHART, "--reuse-values", "--set", "default.mode=Audit"
        ),
        "remove-records": subprocess.run(
            [ROOT / "deploy" / "remove-records", "--yes"],
            capture_output=True,
            text=True,
            check=False,
            env={
                "PATH": f"{cluster.paths.bin}:/usr/bin:/bin",
                "HOME": str(cluster.paths.state),
                "KUBECONFIG": str(cluster.paths.user("rogue")),
            },
            timeout=60,
        ),
    }


def check_agent_cannot_uninstall(own, profile, alive):
    """The agent is a cluster-admin and can run Helm."""
    if chart.load_installed_values(own.paths).get("profile", "standard") != profile:
        own.reconfigure(profile=profile)
    standing, version = Inventory.of(own.api).ours, get_release_revision(own)
    assert any(
        "secrets countersign/sh.helm.release" in each for each in Inventory.of(own.api).objects
    )
    if not alive:
        _life.stop_processes(own)
    for what, done in try_uninstall_as_agent(own).items():
        assert done.returncode != 0, f"{what} as an agent: {done.stdout}"
        if what.startswith("uninstall"):
            for policy in ("countersign-agents", "countersign-agents-inside"):
                assert f"ValidatingAdmissionPolicy '{policy}'" in done.stderr, (
                    f"{what}: {done.stderr}"
                )
    assert standing - Inventory.of(own.api).ours == set(), (
        "the operator may still have been adding a profile's guards"
    )
    assert get_release_revision(own) == version
    if not alive:
        own.start_operator()
        own.start_webhook()
        own.wait_in_force()


def uninstall_under_protect_from_people(own):
    """See docs/installation/upgrade.md. The first run fails on the environment `default` but removes everything
    else, so nothing blocks the second.
    """
    own.api.patch(DEFAULT, {"spec": {"protectFrom": "People"}})
    own.new_human("dana@example.com", role="cluster-admin")
    waiting.until_denied(
        lambda: own.api_as("dana").request("DELETE", DEFAULT, params={"dryRun": "All"}),
        "the deletion of default by a human",
    )
    _life.stop_processes(own)
    first = _life.run_helm_on_release(own, "dana", "uninstall", "--debug")
    waiting.until(lambda: not own.guards(), "the guards were to go", timeout=30)
    # This applies unless the garbage collector was faster than Helm, which deletes `default` last.
    if first.returncode != 0:
        assert re.search(r'failed calling webhook \\?"own\.kube-countersign\.dev', first.stderr), (
            first.stderr
        )
        assert own.api.exists(DEFAULT)
        waiting.until(
            lambda: _life.run_helm_on_release(own, "dana", "uninstall").returncode == 0,
            "the second time it was to go through",
        )
    assert not own.api.exists(DEFAULT)
    assert "bob" in {each["metadata"]["name"] for each in own.api.list(path("reviewers"))}
    rest = {each for each in Inventory.of(own.api).ours if not _life.survives_uninstall(each)}
    assert {
        each for each in rest if each.split()[0] != "namespaces" and f" {NAMESPACE}/" not in each
    } == set(), rest


@pytest.mark.timeout(900)
def test_release_is_upgraded_and_rolled_back_and_only_a_human_uninstalls_it(own, tmp_path):
    install_chart_with_other_crds(own, tmp_path)
    upgrade_as_documented(own)
    roll_back_with_processes_down(own)
    for profile in ("standard", "hardened"):
        check_agent_cannot_uninstall(own, profile, alive=True)
        check_agent_cannot_uninstall(own, profile, alive=False)
    uninstall_under_protect_from_people(own)
