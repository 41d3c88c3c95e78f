"""Installing, upgrading, rolling back; and uninstalling by whom it is refused to, whole or in part.

The test at the end runs these steps in order, on a control plane of its own.
"""

import json
import re
import subprocess

import pytest

from countersign.api.crds import manifests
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


def definitions(cluster):
    return {
        each["metadata"]["name"]: each["spec"]
        for each in cluster.api.list(path("customresourcedefinitions"))
    }


def number(cluster):
    done = _life.release(cluster, "alice", "history", "--output", "json")
    return int(json.loads(done.stdout)[-1]["revision"])


def in_force(cluster):
    cluster.delete_namespace("rogue", cluster.namespace("guarded")).held()


def install_chart_with_other_crds(own, tmp_path):
    """Installed by a chart of another version, where agents are at work already."""
    own.namespace("before", user="rogue")
    values = own.paths.state / "given.json"
    values.write_text(json.dumps({**_life.values_of(own), "default": {"ownWork": "3h"}}))
    another = _life.with_other_definitions(tmp_path)
    done = _life.release(own, "alice", "install", another, "--create-namespace", "--values", values)
    assert done.returncode == 0, done.stderr
    wanted = {manifest["metadata"]["name"]: manifest["spec"] for manifest in manifests()}
    assert not any(definitions(own)[name] == spec for name, spec in wanted.items())
    _life.run_processes(own, json.loads(values.read_text()))
    _life.people_of(own).register()
    own.wait_in_force()
    waiting.until(
        lambda: wanted.items() <= definitions(own).items(),
        "the operator was to bring the definitions",
    )


def upgrade_as_documented(own):
    _life.typed(own, "alice", "docs/upgrade.md", section="Upgrade")
    assert own.api.get(DEFAULT)["spec"]["ownWork"] == "3h"
    in_force(own)


def roll_back_with_processes_down(own):
    _life.stop_processes(own)
    for target in ("1", str(number(own) + 1), str(number(own) + 2)):
        done = _life.release(own, "alice", "rollback", target)
        assert done.returncode == 0, done.stderr
    done = _life.release(own, "alice", "upgrade", CHART, "--reset-then-reuse-values")
    assert done.returncode == 0, done.stderr
    for process in chart.PROCESSES:
        (own.start_operator if process == "operator" else own.start_webhook)()
    in_force(own)


def attempts(cluster):
    return {
        "uninstall": _life.release(cluster, "rogue", "uninstall", "--debug"),
        "uninstall --no-hooks": _life.release(
            cluster, "rogue", "uninstall", "--debug", "--no-hooks", "--keep-history"
        ),
        "rollback": _life.release(cluster, "rogue", "rollback", "1"),
        "upgrade": _life.release(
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
    """As cluster-admin, with Helm at hand."""
    if chart.values(own.paths).get("profile", "standard") != profile:
        own.reconfigure(profile=profile)
    standing, version = Inventory.of(own.api).ours, number(own)
    assert any(
        "secrets countersign/sh.helm.release" in each for each in Inventory.of(own.api).objects
    )
    if not alive:
        _life.stop_processes(own)
    for what, done in attempts(own).items():
        assert done.returncode != 0, f"{what} as an agent: {done.stdout}"
        if what.startswith("uninstall"):
            for policy in ("countersign-agents", "countersign-agents-inside"):
                assert f"ValidatingAdmissionPolicy '{policy}'" in done.stderr, (
                    f"{what}: {done.stderr}"
                )
    assert standing - Inventory.of(own.api).ours == set(), (
        "the operator may still have been adding a profile's guards"
    )
    assert number(own) == version
    if not alive:
        own.start_operator()
        own.start_webhook()
        own.wait_in_force()


def uninstall_under_protect_from_people(own):
    """docs/upgrade.md. Everything else is gone after the first, so nothing stands in anybody's
    way.
    """
    own.api.patch(DEFAULT, {"spec": {"protectFrom": "People"}})
    own.new_human("dana@example.com", role="cluster-admin")
    waiting.refused(
        lambda: own.api_as("dana").request("DELETE", DEFAULT, params={"dryRun": "All"}),
        "the deletion of default by a human",
    )
    _life.stop_processes(own)
    first = _life.release(own, "dana", "uninstall", "--debug")
    waiting.until(lambda: not own.guards(), "the guards were to go", timeout=30)
    # Unless the garbage collector was quicker than Helm, which comes to `default` last.
    if first.returncode != 0:
        assert re.search(r'failed calling webhook \\?"own\.kube-countersign\.dev', first.stderr), (
            first.stderr
        )
        assert own.api.exists(DEFAULT)
        waiting.until(
            lambda: _life.release(own, "dana", "uninstall").returncode == 0,
            "the second time it was to go through",
        )
    assert not own.api.exists(DEFAULT)
    assert "bob" in {each["metadata"]["name"] for each in own.api.list(path("reviewers"))}
    rest = {each for each in Inventory.of(own.api).ours if not _life.is_kept(each)}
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
