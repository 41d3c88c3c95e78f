"""Installs the files that `make dist` has built, and plays the main job with them on kind.

They are copied out of the checkout first. Neither its chart nor its Python packages are used.
"""

import os
import shutil
import subprocess
import sys
from contextlib import closing
from dataclasses import replace

import pytest
import yaml

from tests.chart.rendering import VERSION
from tests.controlplane import binaries, up, waiting
from tests.controlplane.api import path
from tests.controlplane.chart import NAMESPACE, RELEASE
from tests.controlplane.cluster import Cluster
from tests.controlplane.paths import ROOT, Layout
from tests.controlplane.progress import Progress
from tests.support.person import ShellUser


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def run_as(user, command, answers=()):
    ran = user.run(command, answers=answers, timeout=360)
    assert ran.code == 0, f"{command}\n{ran.text}"
    return ran.text


def log_in(cluster, name, plugin, folder):
    """Returns a user whose PATH has only the plugin's folder, kubectl, helm and the system."""
    user = ShellUser.at(cluster.paths, name, folder / name)
    programs = f"{plugin}:{cluster.paths.bin}:{os.defpath}"
    return replace(user, environment={**user.environment, "PATH": programs})


@pytest.fixture(scope="module")
def dist(tmp_path_factory):
    return shutil.copytree(ROOT / "dist", tmp_path_factory.mktemp("release") / "dist")


@pytest.fixture(scope="module")
def plugins(dist):
    """The folder of `kubectl-countersign`, for each way to install it."""
    venv = dist.parent / "venv"
    [wheel] = dist.glob("*.whl")
    run(sys.executable, "-m", "venv", venv)
    run(venv / "bin/pip", "install", wheel)

    krew = binaries.ensure_krew(Progress(sys.stderr))
    root = dist.parent / "krew"
    [archive] = dist.glob("kubectl-countersign-*.tar.gz")
    files = [f"--manifest={dist}/countersign.yaml", f"--archive={archive}"]
    run(krew, "install", *files, env={"KREW_ROOT": str(root), "KREW_NO_UPGRADE_CHECK": "1"})
    return {"wheel": venv / "bin", "krew": root / "bin"}


@pytest.fixture(scope="module")
def bare_cluster(dist):
    """A kind cluster whose nodes have the image, under the name by which the chart would pull it."""
    layout = Layout(dist.parent / "cluster")
    progress = Progress(sys.stderr)
    try:
        backend = up.up(layout, "kind", progress, bare=True)
        archive = dist / "countersign-image.tar"
        run(layout.bin / "kind", "load", "image-archive", "--name", layout.kind_name, archive)
        [chart] = dist.glob("countersign-*.tgz")
        values = yaml.safe_load(run(layout.bin / "helm", "show", "values", chart))
        names = [f"localhost/countersign:{VERSION}", values["image"]["repository"]]
        for node in backend.nodes():
            run("docker", "exec", node, "ctr", "--namespace=k8s.io", "images", "tag", *names)
        with closing(Cluster(layout, "kind", backend)) as cluster:
            yield cluster
    finally:
        up.down(layout, progress)


@pytest.fixture(scope="module")
def installed(dist, plugins, bare_cluster):
    """That cluster after the steps of docs/installation/install.md, with the reviewer bob and the agent claude."""
    alice = log_in(bare_cluster, "alice", plugins["wheel"], dist.parent)
    keys = bare_cluster.paths.ssh
    for command in (
        f"helm install {RELEASE} {dist}/countersign-{VERSION}.tgz -n {NAMESPACE} --create-namespace --wait",
        f"helm test {RELEASE} -n {NAMESPACE}",
        f"kubectl countersign add reviewer alice@example.com --keys {keys}/alice.pub --yes",
        f"kubectl countersign add reviewer bob@example.com --keys {keys}/bob.pub --yes",
        "kubectl countersign add agent claude --sponsor alice --all-namespaces --yes",
    ):
        run_as(alice, command)
    return bare_cluster


@pytest.mark.parametrize("way", ["wheel", "krew"])
def test_agent_deletes_a_namespace_only_after_an_approval_with_the_plugin(
    installed, plugins, way, tmp_path
):
    alice = log_in(installed, "alice", plugins[way], tmp_path)
    bob = log_in(installed, "bob", plugins[way], tmp_path)
    versions = run_as(alice, "kubectl countersign version")
    assert f"Server Version: {VERSION}\n" in versions
    assert "countersign-webhook: localhost/countersign@sha256:" in versions

    namespace = installed.namespace()
    run_as(alice, "kubectl countersign kubeconfig claude > claude.kubeconfig")
    delete = f"kubectl --kubeconfig claude.kubeconfig delete namespace {namespace} --wait=false"
    assert "WAITING FOR HUMAN SIGNATURES" in alice.run(delete).text
    [request] = installed.list_requests_for_target(namespace)
    name = request["metadata"]["name"]
    installed.wait_for_status(name, lambda status: "review" in status, "its review")

    run_as(bob, f"kubectl countersign approve {name} --key ~/.ssh/id_ed25519", [("[y/N] ", "y")])
    installed.wait_for(name, "Approved")
    run_as(alice, delete)
    installed.api.wait_gone(path("namespaces", namespace))
    installed.wait_for(name, "Executed")
    waiting.until(
        lambda: name in alice.run("kubectl countersign log show --stored").text,
        f"the stored log was to show {name}",
        timeout=120,
        pause=2,
    )
