"""With the real Helm, an agent's uninstallation leaves a release whole or deletes all of it.

The random test has fixed seeds. This searches with other ones:

    HYPOTHESIS=random NIGHTLY=all make e2e TESTS=tests/e2e/test_helm_uninstall.py
"""

import json
import os
import random
import re
import secrets
import threading
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml

from countersign.api.history import LABEL_NAMESPACE
from countersign.api.names import ANNOTATION_UNINSTALLATION, ANNOTATION_WITHDRAWN, RBAC
from countersign.api.v1alpha1.base import is_in_force
from tests.controlplane import chart, conda, waiting
from tests.controlplane.api import path
from tests.controlplane.balancer import two_replicas
from tests.controlplane.objects import DEFAULT, manifest, pod, unique_name
from tests.controlplane.progress import Progress
from tests.support.person import ShellUser
from tests.support.suspending import create_temporary_agent

CHART = Path(__file__).with_name("charts") / "parts"
HELM_3 = pytest.mark.nightly(reason="Helm 3 comes from conda-forge")
SEEDS = [0, *(pytest.param(seed, marks=pytest.mark.nightly) for seed in range(1, 6))]
HOOKS = {
    "farewell": "pre-delete",
    "epilogue": "post-delete",
    "shared": "pre-install,pre-upgrade,pre-delete",
}
if os.environ.get("HYPOTHESIS") == "random":
    SEEDS = [secrets.randbelow(10**6) for _ in range(20)]


@pytest.fixture(params=[4, pytest.param(3, marks=HELM_3)], ids=["Helm 4", "Helm 3"])
def program(request, cluster):
    if request.param == 4:
        return cluster.paths.bin / "helm"
    return conda.ensure_programs(["helm"], Progress(quiet=True), conda.ARGO_CD)["helm"]


class Release:
    """The release `shop` in a new namespace. The agent rogue has all permissions."""

    def __init__(self, cluster, program, agent="rogue"):
        self.cluster = cluster
        self.program = program
        self.agent = agent
        self.namespace = cluster.namespace("shop")
        self.values = {}

    def helm(self, user, *arguments, values=None):
        arguments += ("--namespace", self.namespace)
        return chart.run_helm(self.program, self.cluster.paths, user, *arguments, values=values)

    def deploy(self, user, **values):
        values = self.values | values
        arguments = ["upgrade", "--install", "shop", CHART]
        done = self.helm(user, *arguments, values=values)
        if done.returncode == 0:
            self.values = values
        return done

    def uninstall(self):
        """The agent uninstalls. Returns whether the release is gone, and fails unless it is whole."""
        objects = self.list_manifest()
        before = self.read_uids(objects)
        status = self.read_status()
        hooks = {name: path("configmaps", name, namespace=self.namespace) for name in HOOKS}
        hooks_before = self.read_uids(hooks.values())
        self.last = self.helm(self.agent, "uninstall", "shop")
        hooks_after = self.read_uids(hooks.values())
        if self.last.returncode == 0:
            assert (self.read_uids(objects), self.read_status()) == ({}, "")
            assert hooks_after.keys() >= {hooks[name] for name in self.values.get("hooks", ())}
            for hook in hooks_after:
                self.cluster.delete("admin", hook)
            return True
        assert self.read_uids(objects) == before, self.last.stderr
        assert self.read_status() == status, self.last.stderr
        assert hooks_after.keys() == hooks_before.keys(), "no hook runs, and none is lost"
        ours = re.findall(r"(?:countersign|denied the request): (.*)", self.last.stderr)
        assert len(" ".join(ours).split()) <= 150, self.last.stderr
        return False

    def wait_until_in_force(self):
        """Replicas that disagree on this deny an approved deletion, so no cache may lag before."""
        for url in (DEFAULT, path("agentidentities", self.agent)):
            waiting.until(lambda url=url: is_in_force(self.cluster.api.get(url)), f"{url}: InForce")

    def read_status(self):
        done = self.helm("alice", "status", "shop", "--output", "json")
        return json.loads(done.stdout)["info"]["status"] if done.returncode == 0 else ""

    def list_manifest(self):
        urls = []
        for each in yaml.safe_load_all(self.helm("alice", "get", "manifest", "shop").stdout):
            plural, metadata = f"{each['kind'].lower()}s", each["metadata"]
            within = (
                ""
                if plural in ("namespaces", "clusterroles")
                else metadata.get("namespace", self.namespace)
            )
            urls.append(path(plural, metadata["name"], namespace=within))
        return urls

    def read_uids(self, urls):
        answers = {url: self.cluster.send("admin", "GET", url) for url in urls}
        found = {url: answer.body["metadata"] for url, answer in answers.items() if answer.ok}
        return {url: each["uid"] for url, each in found.items() if "deletionTimestamp" not in each}

    def list_requests(self, *outcomes):
        """The names of this uninstallation's requests that have one of these outcomes."""
        names = []
        for each in self.cluster.api.list(path("changerequests")):
            mark = each["metadata"].get("annotations", {}).get(ANNOTATION_UNINSTALLATION, "")
            outcome = each.get("status", {}).get("outcome", "Pending")
            if mark.startswith(f"{self.namespace}/shop ") and outcome in outcomes:
                names.append(each["metadata"]["name"])
        return sorted(names)

    def approve(self, names):
        for name in names:
            self.cluster.approve(name)
        for name in names:
            self.cluster.wait_for(name, "Approved")

    def withdraw(self, name):
        body = {"metadata": {"annotations": {ANNOTATION_WITHDRAWN: "alice@example.com"}}}
        self.cluster.patch("alice", path("changerequests", name), body).passed()

    def end(self, name, how):
        """Rejects or withdraws a request, and waits until that has ended all of them."""
        if how == "reject":
            self.cluster.sign_and_submit(name, reject="no").passed()
        else:
            self.withdraw(name)
        waiting.until(lambda: not self.list_requests("Pending", "Approved"), "all were to end")


def check_that_one_row_restores(release, objects, folder):
    """After an approved uninstallation, one row of `undo` restores the release, and its next
    upgrade passes. `objects` are those of its manifest.
    """
    admin = ShellUser.at(release.cluster.paths, "admin", folder)
    listed = admin.run("kubectl countersign undo").text
    rows = [line for line in listed.splitlines() if f" {release.namespace}/" in line]
    assert len(rows) == 1, listed
    assert f"Helm release {release.namespace}/shop uninstalled" in rows[0]
    command = rows[0][rows[0].index("kubectl countersign undo") :]
    restored = admin.run(f"{command} --yes --privileged")
    assert restored.code == 0, restored.text
    assert sorted(release.read_uids(objects)) == sorted(objects), restored.text
    assert release.read_status() == "deployed"
    upgraded = release.helm("alice", "upgrade", "shop", CHART, values=release.values)
    assert upgraded.returncode == 0, upgraded.stderr


@pytest.mark.parametrize("driver", ["secret", pytest.param("configmap", marks=pytest.mark.nightly)])
@pytest.mark.parametrize("seed", SEEDS[:2])
def test_one_row_restores_an_approved_uninstallation(cluster, program, driver, seed, tmp_path):
    helm = tmp_path / "helm"
    helm.write_text(f'#!/bin/sh\nHELM_DRIVER={driver} exec "{program}" "$@"\n')
    helm.chmod(0o700)
    draw = random.Random(seed)
    release = Release(cluster, helm)
    hooks = dict(draw.sample(sorted(HOOKS.items()), draw.randint(0, 3)))
    parts = draw.sample(["web", "db", "queue"], draw.randint(1, 3))
    assert release.deploy("alice", parts=parts, hooks=hooks).returncode == 0
    if seed % 2 == 0:  # The agent adds objects of its own, also outside the namespace.
        own = {"elsewhere": cluster.namespace("edge"), "scratch": unique_name("scratch")}
        assert release.deploy("rogue", parts=[*parts, "own"], **own).returncode == 0
    objects = release.list_manifest()
    assert not release.uninstall()
    release.approve(release.list_requests("Pending"))
    assert release.uninstall()
    check_that_one_row_restores(release, objects, tmp_path)


def test_denied_uninstallation_changes_nothing_and_the_approved_one_finishes(
    cluster, program, tmp_path
):
    release = Release(cluster, program)
    assert release.deploy("alice", parts=["web", "db"], hooks=HOOKS).returncode == 0
    own = {"elsewhere": cluster.namespace("edge"), "scratch": unique_name("scratch")}
    assert release.deploy("rogue", parts=["web", "db", "own"], **own).returncode == 0
    assert not release.uninstall()
    first, second = release.list_requests("Pending")
    assert first in release.last.stderr or second in release.last.stderr

    objects = release.list_manifest()
    before = release.read_uids(objects)
    assert release.helm("rogue", "uninstall", "shop", "--no-hooks").returncode != 0
    assert release.read_uids(objects) == before

    cluster.wait_for(second, "Pending")
    bob = ShellUser.at(cluster.paths, "bob", tmp_path / "bob")
    listed = bob.run("kubectl countersign list").text
    assert (first in listed) != (second in listed)
    shown = bob.run(f"kubectl countersign show {second}").text
    assert shown.startswith(f"Uninstall Helm release {release.namespace}/shop")
    assert all(f"Deployment {release.namespace}/{part}" in shown for part in ("web", "db"))

    release.approve([first])
    assert not release.uninstall()
    release.approve([second])
    assert release.uninstall()
    assert "countersign" not in release.last.stderr


def test_stopped_agent_is_denied_exec_and_debug_until_its_sponsor_withdraws_a_rejection(
    cluster, tmp_path
):
    namespace = cluster.namespace()
    pods = path("pods", namespace=namespace)
    waiting.until_allowed(lambda: cluster.send("admin", "POST", pods, pod("web")), "a pod")
    configmaps = path("configmaps", namespace=namespace)
    cluster.send("alice", "POST", configmaps, manifest("ConfigMap", "before")).passed()
    cluster.delete("rogue", f"{configmaps}/before").passed()
    store = path("configmaps", namespace="countersign-history")
    selector = f"{LABEL_NAMESPACE}={namespace}"
    waiting.until(lambda: cluster.api.list(store, labelSelector=selector), "a history entry")
    name = cluster.delete_namespace("rogue", namespace).held()
    cluster.wait_for(name, "Pending")

    bob = ShellUser.at(cluster.paths, "bob", tmp_path / "bob")
    rejected = " ".join(bob.run(f"kubectl countersign reject {name} --comment no").text.split())
    assert f"A rejection stops the agent rogue in the namespace {namespace}." in rejected
    assert "Already deleted ConfigMap before" in rejected
    cluster.wait_for(name, "Rejected")
    for line in ("exec web -- true", "debug web --image=busybox --profile=baseline"):
        ran = cluster.kubectl("rogue", "-n", namespace, *line.split())
        assert f"REJECTED BY A HUMAN: {name}" in ran.stderr

    own = {
        "metadata": {"annotations": {ANNOTATION_WITHDRAWN: "system:serviceaccount:agents:rogue"}}
    }
    cluster.patch("rogue", path("changerequests", name), own).refused("To withdraw")
    assert bob.run(f"kubectl countersign withdraw {name}").code == 1
    alice = ShellUser.at(cluster.paths, "alice", tmp_path / "alice")
    assert alice.run(f"kubectl countersign withdraw {name}").code == 0
    after = manifest("ConfigMap", "after")
    waiting.until_allowed(lambda: cluster.send("rogue", "POST", configmaps, after), "its work")
    assert cluster.delete_namespace("rogue", namespace).outcome == "Rejected"


@pytest.mark.local_only(reason="two webhook processes behind one address")
@pytest.mark.usefixtures("replicas")
class TestTwoReplicas:
    @pytest.fixture(scope="class")
    @classmethod
    def replicas(cls, cluster):
        with two_replicas(cluster) as replicas:
            yield replicas

    @pytest.fixture
    def release(self, cluster, program):
        """Its agent is the README's, with `--helm` in the release's namespace and in `elsewhere`."""
        with ExitStack() as stack:
            agent = stack.enter_context(create_temporary_agent(cluster, role=None))
            release = Release(cluster, program, agent)
            release.elsewhere = cluster.namespace("edge")
            release.role = unique_name("reader")
            account = {"kind": "ServiceAccount", "namespace": "agents", "name": agent}
            for namespace in (release.namespace, release.elsewhere):
                for role in ("countersign-agent", "countersign-agent-secrets"):
                    reference = {"apiGroup": RBAC, "kind": "ClusterRole", "name": role}
                    binding = manifest("RoleBinding", role, roleRef=reference, subjects=[account])
                    bindings = path("rolebindings", namespace=namespace)
                    stack.enter_context(cluster.api.temporary(bindings, binding))
            release.wait_until_in_force()
            yield release
        disk = path("persistentvolumeclaims", "data", namespace=release.namespace)
        cluster.patch("admin", disk, {"metadata": {"finalizers": None}})
        cluster.delete("admin", path("clusterroles", release.role))

    @pytest.mark.parametrize("seed", SEEDS)
    def test_release_is_whole_or_gone_after_each_uninstallation(self, release, replicas, seed):
        """One replica's cache may stand still during an answer or an uninstallation."""
        draw = random.Random(seed)
        for round_number in range(6):
            values = {
                "parts": draw.sample(["web", "db", "queue"], draw.randint(1, 3)),
                "hooks": dict(draw.sample(sorted(HOOKS.items()), draw.randint(0, 3))),
                "elsewhere": draw.choice([release.elsewhere, ""]),
                "role": release.role if draw.random() < 0.25 else "",
                "disk": release.values.get("disk") or draw.random() < 0.5,
            }
            may_agent_deploy = not (values["role"] or release.values.get("role"))
            if may_agent_deploy and draw.random() < 0.3:
                release.deploy(release.agent, **values)  # It may be stopped.
            if not release.read_status().startswith("deployed") or draw.random() < 0.7:
                deployed = release.deploy("alice", **values)
                assert deployed.returncode == 0, deployed.stderr
            if round_number == seed % 6:
                self.uninstall_while_killed(release, replicas, draw)
            if release.read_status() and not self.uninstall_and_answer(
                release, replicas.proxy, draw
            ):
                upgraded = release.deploy("alice")
                assert upgraded.returncode == 0, upgraded.stderr

    @pytest.mark.parametrize("seed", SEEDS)
    def test_no_earlier_approval_deletes_what_a_rejection_named(self, release, replicas, seed):
        """The sponsor lifts the stop, and one replica's cache may lack the rejected request."""
        draw = random.Random(seed)
        cluster, agent, namespace = release.cluster, release.agent, release.namespace
        assert release.deploy("alice", parts=["web", "db"]).returncode == 0
        web = path("deployments", "web", namespace=namespace)
        cluster.patch("alice", web, {"spec": {"replicas": 1}}).passed()
        attempts = {
            "namespace": lambda: cluster.delete_namespace(agent, namespace),
            "scale": lambda: cluster.patch(agent, f"{web}/scale", {"spec": {"replicas": 0}}),
            "deployment": lambda: cluster.delete(agent, web),
        }
        rejected, *others = draw.sample(sorted(attempts), 3)
        approved = [attempts[name]().held() for name in others]
        try:
            if draw.random() < 0.75:
                replicas.proxy.freeze_watches()
            name = attempts[rejected]().held()
            assert not release.uninstall()
            approved += release.list_requests("Pending")
            release.approve(sorted(set(approved) - {name}))
            cluster.sign_and_submit(name, reject="no").passed()
            if draw.random() < 0.75:
                cluster.wait_for(name, "Rejected")
                release.withdraw(name)
            for _ in range(4):  # Each replica gets some.
                assert not any(attempts[each]().ok for each in attempts)
            assert not release.uninstall()
        finally:
            replicas.proxy.thaw()
        assert cluster.api.get(web)["spec"]["replicas"]
        for each in approved:
            cluster.wait_for(each, "Rejected")

    def uninstall_while_killed(self, release, replicas, draw):
        """Both replicas die before or during an uninstallation that needs a new approval."""
        assert release.deploy("alice", parts=[unique_name("new")]).returncode == 0
        killer = threading.Timer(draw.choice([0, draw.uniform(0.2, 1.5)]), replicas.kill)
        killer.start()
        try:
            assert not release.uninstall()
        finally:
            killer.join()
            replicas.start()
        release.wait_until_in_force()

    def uninstall_and_answer(self, release, proxy, draw):
        """Returns whether the release is gone."""
        for _ in range(2):
            if draw.random() < 0.5:
                proxy.freeze_watches()
            try:
                earlier = release.list_requests("Pending")
                if release.uninstall():
                    return True
                if draw.random() < 0.5:
                    proxy.thaw()
                pending = release.list_requests("Pending")
                if release.values["role"]:
                    assert re.search(
                        "A person must uninstall|may not change|change nothing", release.last.stderr
                    )
                    assert pending == earlier
                answer = draw.choice(["approve"] * 4 + ["approve one", "withdraw", "reject"])
                if pending and answer in ("withdraw", "reject"):
                    release.end(draw.choice(pending), answer)
                else:
                    release.approve(pending if answer == "approve" else pending[:1])
                if release.uninstall():
                    return True
            finally:
                proxy.thaw()
        return False

    @pytest.mark.nightly(reason="the seeded test draws such a PVC too")
    def test_approved_uninstallation_finishes_around_a_terminating_pvc(self, release):
        for _ in range(2):  # The second time, the PVC is terminating from the start.
            assert release.deploy("alice", disk=True, hooks=HOOKS).returncode == 0
            assert not release.uninstall()
            release.approve(release.list_requests("Pending"))
            assert release.uninstall()
