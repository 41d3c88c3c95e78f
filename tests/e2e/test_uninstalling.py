"""What uninstalling leaves, whatever was dead: on a control plane that a full inventory was taken
of.

Countersign has no Helm hooks, so that nothing of it has to run: what the chart made goes by Helm,
what the operator made goes with the chart's ClusterRole by the garbage collector. What stays is on
purpose: the definitions and with them the records (docs/upgrade.md).
"""

import json
import re
import subprocess
import time

import pytest

from countersign.cli.agent_setup import agent_documents
from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.chart import CHART
from tests.controlplane.cluster import Cluster
from tests.controlplane.paths import ROOT
from tests.e2e import _life
from tests.e2e._life import Inventory, is_kept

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
        # Helm makes the release's namespace and leaves it, as it does for every chart.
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
    """What lies in the cluster before Countersign is first installed.

    People's objects are there; those that tests make, they remove.
    """
    return Inventory.of(own.api)


def use(cluster):
    """Agents are held, people sign, something is deleted: so that there is something to be left."""
    name = cluster.namespace("used", user="kiro")
    other = cluster.namespace("lost")
    request = cluster.delete_namespace("rogue", other).held()
    assert cluster.sign_off(request, "bob").ok
    cluster.delete_namespace("rogue", other).passed()
    for each in (name, other):
        cluster.kubectl("admin", "delete", "namespace", each, "--ignore-not-found")


def kill(cluster, dead):
    if dead in ("operator", "both"):
        cluster.stop_operator()
    if dead in ("webhook", "both"):
        cluster.stop_webhook()


def left(cluster, before):
    return {
        each for each in Inventory.of(cluster.api).objects - before.objects if not is_kept(each)
    }


@pytest.mark.parametrize(("dead", "flags"), ROWS)
def test_nothing_is_left_but_the_records_and_the_rights_of_agents(own, before, dead, flags):
    """Each row begins with an installation, so that all but the first install into what an earlier
    one has left.
    """
    _life.install(own)
    use(own)
    requests = {each["metadata"]["name"] for each in own.api.list(path("changerequests"))}
    kill(own, dead)
    done = _life.release(own, "alice", "uninstall", *flags)
    try:
        assert done.returncode == 0, done.stderr
        waiting.until(
            lambda: not left(own, before),
            "all was to go",
            timeout=30,
            explain=lambda: str(sorted(left(own, before))),
        )
        if dead == "nothing":
            time.sleep(3)  # no node has ended them yet: they must not make again what went
        assert not left(own, before)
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
    waiting.allowed(
        lambda: own.delete_namespace("rogue", name, dry_run=True),
        "an agent's deletion, with nothing installed",
    )
    own.delete_namespace("rogue", name).passed()
    own.kubectl("admin", "delete", "namespace", name, "--ignore-not-found")
    assert {
        each["metadata"]["name"] for each in own.api.list(path("changerequests"))
    } == requests, "the records are kept"
    assert "bob" in {each["metadata"]["name"] for each in own.api.list(path("reviewers"))}


def shell(cluster, *command, answer=""):
    """A command that alice types. Without an answer, its input is at an end."""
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
def test_the_page_on_uninstalling_takes_the_rest_too(own: Cluster, before: Inventory) -> None:
    """After docs/upgrade.md, and what its last command prints, nothing is left of Countersign,
    marks on people's objects included.
    """
    _life.install(own)
    made = own.namespace("made", user="kiro")
    added = {
        "apiVersion": "v1",
        "kind": "List",
        "items": agent_documents("scout", ["alice"], only_in=["default"]),
    }
    own.kubectl("admin", "apply", "-f", "-", stdin=json.dumps(added)).check_returncode()
    touch = {"metadata": {"annotations": {"touched": "yes"}}}
    marks = {f"namespaces /{made} {OURS}/{mark}" for mark in ("agent", "created-by")}

    def marked():
        own.api_as("kiro").patch(path("namespaces", made), touch)
        return marks <= Inventory.of(own.api).marks

    waiting.until(marked, "there were to be marks to remove")
    standing = Inventory.of(own.api)
    done = shell(own, REST, "--yes")
    assert done.returncode != 0, "it does nothing while Countersign is installed"
    assert "helm uninstall" in done.stderr
    assert Inventory.of(own.api).ours == standing.ours
    with pytest.raises(AssertionError, match="Nothing was deleted"):
        # Its last command asks, and nobody answers.
        _life.typed(own, "alice", "docs/upgrade.md", section="Uninstall")
    _life.stop_processes(own)
    assert "bob" in {each["metadata"]["name"] for each in own.api.list(path("reviewers"))}
    done = shell(own, REST, answer="y\n")
    assert done.returncode == 0, done.stderr
    assert f"on {shell(own, 'kubectl', 'config', 'current-context').stdout.strip()}." in done.stdout
    assert not [
        each
        for each in Inventory.of(own.api).objects
        if "countersign-reviewer" in each or "agent-scout-requests" in each
    ]
    assert own.api_as("kiro").request("GET", path("configmaps", namespace="default")).ok, (
        "agents keep their rights until somebody removes them"
    )
    printed = [line for line in done.stdout.splitlines() if line.startswith("  kubectl delete ")]
    removed = shell(own, "bash", "-euc", "\n".join(printed))
    assert removed.returncode == 0, removed.stderr
    assert "kubectl delete" not in shell(own, REST, "--yes").stdout
    own.api.delete(path("namespaces", made))
    own.api.wait_gone(path("namespaces", made), timeout=60)
    after = Inventory.of(own.api)
    assert after.marks == set()
    assert after.objects - before.objects == set()
    # The harness had made them before the first installation.
    of_agents_and_reviewers = re.compile(r"\b(agents|countersign)\b")
    assert {
        each for each in before.objects - after.objects if not of_agents_and_reviewers.search(each)
    } == set()
