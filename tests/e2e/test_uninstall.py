"""Who can uninstall Countersign, what that leaves, and installing it again.

None of our processes needs to run. Helm deletes what the chart created. The garbage collector
deletes what the operator created, along with the chart's ClusterRole. The CRDs and their records
stay on purpose (docs/installation/upgrade.md).
"""

import json
import re
import subprocess
import time

import pytest

from countersign.api.crds import build_crds
from countersign.cli.registering.agent_setup import build_agent_manifests
from tests.controlplane import chart, waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.chart import CHART, NAMESPACE, RELEASE
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import DEFAULT, manifest, unique_name, volume
from tests.controlplane.paths import ROOT
from tests.e2e import _life
from tests.e2e._life import Inventory, survives_uninstall

OWN_CLUSTER = pytest.mark.local_only(reason="needs a control plane of its own")
REMOVE_RECORDS = ROOT / "deploy" / "remove-records"
HOME = path("namespaces", NAMESPACE)


def run_as(cluster, user, *command, answer="", home=None):
    """Without an answer, the command's stdin is at EOF."""
    env = {
        "PATH": f"{cluster.paths.bin}:/usr/bin:/bin",
        "HOME": str(home or cluster.paths.state),
        "KUBECONFIG": str(cluster.paths.user(user)),
    }
    return subprocess.run(
        command, capture_output=True, text=True, input=answer, check=False, env=env, timeout=180
    )


def list_names(cluster, plural):
    return {each["metadata"]["name"] for each in cluster.api.list(path(plural))}


def may_agent_read(cluster):
    return cluster.api_as("kiro").request("GET", path("configmaps", namespace="default")).ok


def assert_protection_active(cluster):
    cluster.delete_namespace("rogue", cluster.namespace("guarded")).held()


def wait_until_unprotected(cluster):
    name = cluster.namespace("free")
    waiting.until_allowed(
        lambda: cluster.delete_namespace("rogue", name, dry_run=True),
        "an agent's deletion, with nothing installed",
    )
    cluster.delete_namespace("rogue", name).passed()
    cluster.api.wait_gone(path("namespaces", name), timeout=60)


def force_deletion(cluster, user, target):
    """The operator must be down, or it would bind the admission policies again."""
    for name in ("countersign-guards", "countersign-guards-2"):
        cluster.api.delete(path("validatingadmissionpolicybindings", name))
    waiting.until(lambda: cluster.delete(user, target).ok, "the policies were to be out of force")
    cluster.api.wait_gone(target, timeout=60)


# --- one release, from its installation to its removal ---


@OWN_CLUSTER
@pytest.mark.nightly(reason="three installations, with upgrades and rollbacks")
@pytest.mark.timeout(900)
def test_release_is_reinstalled_upgraded_and_rolled_back_and_only_a_human_removes_it(tmp_path):
    another = _life.copy_chart_with_other_crds(tmp_path)
    with _life.bare_cluster(tmp_path / "cluster") as own:
        own.namespace("before", user="rogue")
        install_another_version(own, another)
        delete_namespace_after_uninstalling(own)
        # Helm 4 applies the CRDs on every install, and fails if another field manager owns them.
        install_another_version(own, another)
        upgrade_as_documented(own)
        roll_back_with_processes_down(own)
        for profile in ("standard", "hardened"):
            check_agent_cannot_uninstall(own, profile, alive=True)
            check_agent_cannot_uninstall(own, profile, alive=False)
        uninstall_under_protect_from_people(own)
        install_another_version(own, another)
        recover_after_namespace_was_deleted_first(own, tmp_path)


def install_another_version(own, folder):
    """The chart in this folder has other CRDs, which the operator must replace."""
    values = {**_life.get_chart_values(own), "default": {"ownWork": "3h"}}
    arguments = (RELEASE, folder, "--namespace", NAMESPACE, "--create-namespace")
    done = own.helm("alice", "install", *arguments, values=values)
    assert done.returncode == 0, done.stderr
    _life.run_processes(own, values)
    _life.build_user_registrar(own).register()
    own.wait_in_force()

    def is_applied(crd):
        """The operator gives up its fields in a second write."""
        live = own.api.get(path("customresourcedefinitions", crd["metadata"]["name"]))
        managers = {each["manager"] for each in live["metadata"]["managedFields"]}
        return live["spec"] == crd["spec"] and "countersign-operator" not in managers

    crds = build_crds()
    waiting.until(lambda: all(map(is_applied, crds)), "the operator was to apply its CRDs")


def delete_namespace_after_uninstalling(own):
    """Both commands run back to back, because users do not wait for the garbage collector."""
    refused = own.kubectl("alice", "delete", "namespace", NAMESPACE)
    assert refused.returncode != 0
    command = f"helm uninstall countersign --namespace {NAMESPACE}"
    assert f"uninstall it first: {command}" in refused.stderr
    done = _life.run_helm_on_release(own, "alice", "uninstall")
    assert done.returncode == 0, done.stderr
    deleted = own.kubectl("alice", "delete", "namespace", NAMESPACE)
    _life.stop_processes(own)
    assert deleted.returncode == 0, deleted.stderr
    _life.wait_until_uninstalled(own)


def get_release_revision(cluster):
    done = _life.run_helm_on_release(cluster, "alice", "history", "--output", "json")
    return int(json.loads(done.stdout)[-1]["revision"])


def upgrade_as_documented(own):
    """Runs the page's commands for the chart. Those for the plugin need pipx and a package index."""
    for command in ("helm upgrade", "helm rollback"):
        page = "docs/installation/upgrade.md"
        [_] = _life.run_documented_commands(own, "alice", page, only=command)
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
        "remove-records": run_as(cluster, "rogue", REMOVE_RECORDS, "--yes"),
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
    waiting.until(lambda: not own.list_admission_objects(), "the guards were to go", timeout=30)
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
    assert "bob" in list_names(own, "reviewers")
    _life.wait_until_uninstalled(own)


def recover_after_namespace_was_deleted_first(own, tmp_path):
    """Simulates a release whose admission policies did not deny deleting Countersign's namespace.

    This user's kubectl defaults also prompt before each deletion.
    """
    _life.stop_processes(own)
    force_deletion(own, "alice", HOME)
    lost = _life.run_helm_on_release(own, "alice", "uninstall")
    assert "release: not found" in lost.stderr
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/kuberc").write_text(
        "apiVersion: kubectl.config.k8s.io/v1beta1\nkind: Preference\n"
        "defaults:\n- command: delete\n  options:\n  - {name: interactive, default: 'true'}\n"
    )
    done = run_as(own, "alice", REMOVE_RECORDS, "--yes", home=tmp_path)
    assert done.returncode == 0, f"{done.stdout}{done.stderr}"

    def describe_leftovers():
        ours = Inventory.of(own.api).ours
        return ", ".join(each for each in ours if OURS in each or not survives_uninstall(each))

    waiting.until_no_obstacle(describe_leftovers, "all was to go")
    wait_until_unprotected(own)


# --- full inventories before and after, whichever processes were down ---

ONE_ROW = pytest.mark.nightly(reason="uninstalling while other processes are dead")
ROWS = [
    pytest.param("both", (), id="both dead"),
    pytest.param("nothing", (), id="nothing dead", marks=ONE_ROW),
    pytest.param("webhook", (), id="webhook dead", marks=ONE_ROW),
    pytest.param("operator", ("--no-hooks",), id="operator dead, --no-hooks", marks=ONE_ROW),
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


@OWN_CLUSTER
@pytest.mark.parametrize(("dead", "flags"), ROWS)
def test_uninstall_leaves_only_countersigns_stored_records(own, before, dead, flags):
    """Each case begins with an installation, so all but the first install over the leftovers of an
    earlier one.
    """
    _life.install(own)
    assert may_agent_read(own), "its binding has survived any earlier uninstallation"
    generate_activity(own)
    requests = list_names(own, "changerequests")
    stop_selected_processes(own, dead)
    delete_history = ("delete", "namespace", f"{NAMESPACE}-history", "--dry-run=server")
    assert "holds the copies" in own.kubectl("alice", *delete_history).stderr
    done = _life.run_helm_on_release(own, "alice", "uninstall", *flags)
    try:
        assert done.returncode == 0, done.stderr
        deleted = own.kubectl("alice", *delete_history)
        assert deleted.returncode == 0, deleted.stderr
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
        left = own.list_admission_objects(with_hold=True)
        assert [name.partition("/")[2] for name in left] == ["countersign-volume-hold"] * 2
        assert before.objects <= Inventory.of(own.api).objects, "what was there before is there"
    finally:
        _life.stop_processes(own)
    assert not may_agent_read(own), "the permissions that we grant end with our protection"
    wait_until_unprotected(own)
    assert list_names(own, "changerequests") == requests
    assert "bob" in list_names(own, "reviewers")


@OWN_CLUSTER
@pytest.mark.usefixtures("before")
@pytest.mark.nightly(reason="one more installation")
def test_operator_reports_the_uninstallation_when_its_role_binding_is_deleted(own):
    """Helm would take the operator's other permissions a tenth of a second later, which a busy
    machine can miss. So this test takes Helm's first step alone.
    """
    _life.install(own)
    urls = [DEFAULT, path("agentidentities", "kiro"), path("agentidentities", "rogue")]

    def wait_for_conditions(status):
        waiting.until(
            lambda: all(own.condition(url, "InForce")["status"] == status for url in urls),
            f"InForce was to be {status}",
        )

    try:
        wait_for_conditions("True")
        own.api.delete(path("rolebindings", "countersign-operator", namespace=NAMESPACE))
        wait_for_conditions("Unknown")
    finally:
        _life.uninstall(own)


@OWN_CLUSTER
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
        "items": build_agent_manifests(
            "scout",
            ["alice"],
            allowed_namespaces=["default"],
            read_namespaces=["kube-public"],
            users_who_may_run=["alice"],
        ),
    }
    own.kubectl("admin", "apply", "-f", "-", stdin=json.dumps(added)).check_returncode()
    touch = {"metadata": {"annotations": {"touched": "yes"}}}
    marks = {f"namespaces /{made} {OURS}/{mark}" for mark in ("agent", "created-by")}

    def list_labelled_objects():
        own.api_as("kiro").patch(path("namespaces", made), touch)
        return marks <= Inventory.of(own.api).marks

    waiting.until(list_labelled_objects, "there were to be marks to remove")
    standing = Inventory.of(own.api)
    done = run_as(own, "alice", REMOVE_RECORDS, "--yes")
    assert done.returncode != 0, "it does nothing while Countersign is installed"
    assert "helm uninstall" in done.stderr
    assert Inventory.of(own.api).ours == standing.ours
    with pytest.raises(AssertionError, match="Nothing was deleted"):
        # The last command prompts for confirmation, and gets no answer.
        _life.run_documented_commands(
            own, "alice", "docs/installation/upgrade.md", section="Uninstall"
        )
    _life.stop_processes(own)
    assert "bob" in list_names(own, "reviewers")
    retained = volume("left-behind")
    retained["metadata"]["labels"] = {f"{OURS}/kept": "true"}
    waiting.until(
        lambda: own.api.request("POST", path("persistentvolumes"), retained).ok,
        "no policy was left",
    )
    done = run_as(own, "alice", REMOVE_RECORDS, answer="y\n")
    assert done.returncode == 0, done.stderr
    assert "left-behind" in done.stdout
    own.api.delete(path("persistentvolumes", "left-behind"))
    assert (
        f"on {run_as(own, 'alice', 'kubectl', 'config', 'current-context').stdout.strip()}."
        in done.stdout
    )
    assert not [
        each
        for each in Inventory.of(own.api).objects
        if "countersign-reviewer" in each or "/agent-scout" in each
    ]
    printed = [line for line in done.stdout.splitlines() if line.startswith("  kubectl delete ")]
    removed = run_as(own, "alice", "bash", "-euc", "\n".join(printed))
    assert removed.returncode == 0, removed.stderr
    again = run_as(own, "alice", REMOVE_RECORDS, "--yes")
    assert again.returncode == 0, again.stderr
    assert "kubectl delete" not in again.stdout
    assert "retained these volumes" not in again.stdout
    assert "skipped" not in again.stderr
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


# --- on the shared cluster, which has pods if it is kind ---


@pytest.mark.nightly(reason="uninstalls from the shared cluster")
def test_nobody_is_denied_after_uninstall_and_reinstall_restores_protection(cluster):
    requested = cluster.namespace("before")
    cluster.delete_namespace("rogue", requested).held()
    rogue = cluster.api_as("rogue")
    try:
        # This waits until only the objects that are meant to survive are left.
        _life.uninstall(cluster)
        rogue.create(
            path("configmaps", namespace=NAMESPACE), manifest("ConfigMap", unique_name("mine"))
        )
        cluster.delete_namespace("rogue", requested).passed()
        cluster.api.wait_gone(path("namespaces", requested), timeout=60)
        made = rogue.create(path("namespaces"), manifest("Namespace", unique_name("after")))
        assert not [key for key in made["metadata"]["labels"] if key.startswith(OURS)]
        for name in ("countersign", "anything"):
            body = manifest("ValidatingWebhookConfiguration", name, webhooks=[])
            with rogue.temporary(path("validatingwebhookconfigurations"), body):
                pass
        assert list_names(cluster, "changerequests")
        for records in (
            path("changerequests"),
            path("customresourcedefinitions", f"approvals.{OURS}"),
        ):
            cluster.delete("admin", records, dry_run=True).passed()
    finally:
        _life.install(cluster)
    assert cluster.list_admission_objects()
    assert_protection_active(cluster)


@pytest.mark.nightly(reason="definitions removed by force")
def test_operator_recreates_a_deleted_crd(cluster):
    """An admin can delete a CRD while the admission policies are unbound and the operator is down.

    The Approvals are permanently lost, but protection remains.
    """
    definition = path("customresourcedefinitions", f"approvals.{OURS}")
    cluster.stop_operator()
    try:
        force_deletion(cluster, "admin", definition)
        # The webhook cannot list Approvals, so it allows no protected request.
        answer = cluster.delete_namespace("kiro", cluster.namespace("meanwhile", user="kiro"))
        assert not answer.ok
    finally:
        cluster.start_operator()
    waiting.until(
        lambda: cluster.api.exists(definition), "the operator was to make the definition again"
    )
    waiting.until(
        lambda: cluster.api.request("GET", path("approvals")).ok, "the API server was to serve it"
    )
    name = cluster.namespace("afterwards")
    request = cluster.delete_namespace("kiro", name).held()

    def try_approval():
        return cluster.sign_and_submit(request).ok

    waiting.until(try_approval, "signatures were to be taken again")
    # Both processes must first watch Approvals again, each after its own backoff.
    cluster.wait_for(request, "Approved")
    waiting.until(
        lambda: cluster.delete_namespace("kiro", name, dry_run=True).ok,
        "the webhook was to see the Approval",
    )
    cluster.delete_namespace("kiro", name).passed()
