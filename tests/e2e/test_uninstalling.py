"""Compares full cluster inventories to check what an uninstall leaves, whichever processes were
down.

Countersign has no Helm hooks, so none of its processes needs to run. Helm deletes what the chart
created. The garbage collector deletes what the operator created, along with the chart's
ClusterRole. The CRDs and their records stay on purpose (docs/installation/upgrade.md).
"""

import json
import re
import subprocess
import time

import pytest

from countersign.cli.agent_setup import build_agent_manifests
from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.chart import CHART
from tests.controlplane.cluster import Cluster
from tests.controlplane.paths import ROOT
from tests.e2e import _life
from tests.e2e._life import Inventory, survives_uninstall

pytestmark = pytest.mark.local_only(
    reason="takes inventories of a control plane of its own; test_uninstall uninstalls on kind"
)
REST = ROOT / "deploy" / "remove-records"


ONE_ROW = pytest.mark.nightly(reason="uninstalling while other processes are dead")
ROWS = [
    pytest.param("both", (), id="both dead"),
    *(
        pytest.param(dead, (), id=f"{dead} dead", marks=ONE_ROW)
        for dead in ("nothing", "operator", "webhook")
    ),
    pytest.param("both", ("--no-hooks",), id="both dead, --no-hooks", marks=ONE_ROW),
]


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    with _life.bare_cluster(tmp_path_factory.mktemp("uninstalling") / "cluster") as cluster:
        # Helm creates the release's namespace and leaves it behind, as it does for every chart.
        cluster.api.create(
            path("namespaces"),
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "countersign"}},
        )
        waiting.until(
            lambda: "configmaps countersign/kube-root-ca.crt" in Inventory.of(cluster.api).objects,
            "the namespace was to be filled",
            timeout=30,
        )
        yield cluster


@pytest.fixture(scope="module")
def before(own):
    """The cluster's inventory before Countersign is first installed.

    It includes users' objects. Tests remove the objects that they create.
    """
    return Inventory.of(own.api)


def generate_activity(cluster):
    """Produces denials, approvals and a deletion, so that the uninstall has something to leave
    behind.
    """
    name = cluster.namespace("used", user="kiro")
    other = cluster.namespace("lost")
    request = cluster.delete_namespace("rogue", other).held()
    assert cluster.sign_and_submit(request, "bob").ok
    cluster.delete_namespace("rogue", other).passed()
    for each in (name, other):
        cluster.kubectl("admin", "delete", "namespace", each, "--ignore-not-found")


def stop_selected_processes(cluster, dead):
    if dead in ("operator", "both"):
        cluster.stop_operator()
    if dead in ("webhook", "both"):
        cluster.stop_webhook()


def list_leftovers(cluster, before):
    return {
        each
        for each in Inventory.of(cluster.api).objects - before.objects
        if not survives_uninstall(each)
    }


@pytest.mark.parametrize(("dead", "flags"), ROWS)
def test_uninstall_leaves_only_countersigns_stored_records_and_the_agent_roles(
    own, before, dead, flags
):
    """Each case begins with an installation, so all but the first install over the leftovers of an
    earlier one.
    """
    _life.install(own)
    generate_activity(own)
    requests = {each["metadata"]["name"] for each in own.api.list(path("changerequests"))}
    stop_selected_processes(own, dead)
    done = _life.run_helm_on_release(own, "alice", "uninstall", *flags)
    try:
        assert done.returncode == 0, done.stderr
        waiting.until(
            lambda: not list_leftovers(own, before),
            "all was to go",
            timeout=30,
            explain=lambda: str(sorted(list_leftovers(own, before))),
        )
        if dead == "nothing":
            # No kubelet has stopped the processes yet. They must not recreate the deleted objects.
            time.sleep(3)
        assert not list_leftovers(own, before)
        assert own.guards() == set()
        assert before.objects <= Inventory.of(own.api).objects, "what was there before is there"
    finally:
        _life.stop_processes(own)
    assert own.api_as("kiro").request("GET", path("configmaps", namespace="default")).ok, (
        "agents keep the rights that a team gave them"
    )
    other = own.helm(
        "alice", "install", "other", CHART, "--namespace", "countersign", "--dry-run=server"
    )
    assert (
        "Let this release adopt them: kubectl annotate clusterroles countersign-agent "
        in other.stderr
    )
    name = own.namespace("free")
    waiting.until_allowed(
        lambda: own.delete_namespace("rogue", name, dry_run=True),
        "an agent's deletion, with nothing installed",
    )
    own.delete_namespace("rogue", name).passed()
    own.kubectl("admin", "delete", "namespace", name, "--ignore-not-found")
    assert {
        each["metadata"]["name"] for each in own.api.list(path("changerequests"))
    } == requests, "the records are kept"
    assert "bob" in {each["metadata"]["name"] for each in own.api.list(path("reviewers"))}


def run_as_alice(cluster, *command, answer=""):
    """Runs a command as alice. Without an answer, its stdin is at EOF."""
    env = {
        "PATH": f"{cluster.paths.bin}:/usr/bin:/bin",
        "HOME": str(cluster.paths.state),
        "KUBECONFIG": str(cluster.paths.user("alice")),
    }
    return subprocess.run(
        command, capture_output=True, text=True, input=answer, check=False, env=env, timeout=180
    )


@pytest.mark.timeout(900)
@pytest.mark.nightly(reason="the page on uninstalling, to its last command")
def test_documented_uninstall_steps_remove_every_trace(own: Cluster, before: Inventory) -> None:
    """After the steps in docs/installation/upgrade.md and the commands that the last step prints, nothing of
    Countersign is left, not even labels and annotations on users' objects.
    """
    _life.install(own)
    made = own.namespace("made", user="kiro")
    added = {
        "apiVersion": "v1",
        "kind": "List",
        "items": build_agent_manifests("scout", ["alice"], allowed_namespaces=["default"]),
    }
    own.kubectl("admin", "apply", "-f", "-", stdin=json.dumps(added)).check_returncode()
    touch = {"metadata": {"annotations": {"touched": "yes"}}}
    marks = {f"namespaces /{made} {OURS}/{mark}" for mark in ("agent", "created-by")}

    def list_labelled_objects():
        own.api_as("kiro").patch(path("namespaces", made), touch)
        return marks <= Inventory.of(own.api).marks

    waiting.until(list_labelled_objects, "there were to be marks to remove")
    standing = Inventory.of(own.api)
    done = run_as_alice(own, REST, "--yes")
    assert done.returncode != 0, "it does nothing while Countersign is installed"
    assert "helm uninstall" in done.stderr
    assert Inventory.of(own.api).ours == standing.ours
    with pytest.raises(AssertionError, match="Nothing was deleted"):
        # The last command prompts for confirmation, and gets no answer.
        _life.run_documented_commands(
            own, "alice", "docs/installation/upgrade.md", section="Uninstall"
        )
    _life.stop_processes(own)
    assert "bob" in {each["metadata"]["name"] for each in own.api.list(path("reviewers"))}
    done = run_as_alice(own, REST, answer="y\n")
    assert done.returncode == 0, done.stderr
    assert (
        f"on {run_as_alice(own, 'kubectl', 'config', 'current-context').stdout.strip()}."
        in done.stdout
    )
    assert not [
        each
        for each in Inventory.of(own.api).objects
        if "countersign-reviewer" in each or "agent-scout-requests" in each
    ]
    assert own.api_as("kiro").request("GET", path("configmaps", namespace="default")).ok, (
        "agents keep their rights until somebody removes them"
    )
    printed = [line for line in done.stdout.splitlines() if line.startswith("  kubectl delete ")]
    removed = run_as_alice(own, "bash", "-euc", "\n".join(printed))
    assert removed.returncode == 0, removed.stderr
    assert "kubectl delete" not in run_as_alice(own, REST, "--yes").stdout
    own.api.delete(path("namespaces", made))
    own.api.wait_gone(path("namespaces", made), timeout=60)
    after = Inventory.of(own.api)
    assert after.marks == set()
    assert after.objects - before.objects == set()
    # The test harness created these before the first installation.
    of_agents_and_reviewers = re.compile(r"\b(agents|countersign)\b")
    assert {
        each for each in before.objects - after.objects if not of_agents_and_reviewers.search(each)
    } == set()
