"""Runs one version of Countersign on a local control plane, and lets it store one of everything."""

import json
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass, replace
from pathlib import Path

import yaml

from tests.controlplane import chart, people, waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import claim, deployment, manifest, volume
from tests.controlplane.paths import ROOT
from tests.controlplane.sentinel import wait_for_admission_reload
from tests.e2e import _life
from tests.support.person import ShellUser

HISTORY = "countersign-history"
KINDS = ("agentidentities", "reviewers", "protectedenvironments", "changerequests", "approvals")
LEDGER = "3 million rows"
OLD = {"value": "b2xk"}  # These are base64, so they suit both ConfigMaps and Secrets.
NEW = {"value": "bmV3"}


class Plugin:
    """The plugin in `source`, which any user of the cluster can run."""

    def __init__(self, cluster, source, folder):
        self.cluster = cluster
        self.source = source
        self.folder = folder
        found = self.run_script("bob", "import countersign; print(countersign.__file__)")
        assert found.startswith(str(source)), f"another package shadows it: {found}"

    def person(self, user):
        person = ShellUser.at(self.cluster.paths, user, self.folder / user)
        extra = {"PYTHONPATH": str(self.source), "PYTHONUNBUFFERED": "1"}
        return replace(person, environment={**person.environment, **extra})

    def run(self, user, command, **how):
        return self.person(user).run(f"python -m countersign {command}", **how)

    def succeed(self, user, command, **how):
        ran = self.run(user, command, **how)
        assert ran.code == 0, f"{command}: {ran.text}"
        return ran.text

    def start_script(self, user, script, *arguments):
        return subprocess.Popen(
            [sys.executable, "-c", script, *arguments],
            env=dict(self.person(user).environment),
            cwd=self.folder,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run_script(self, user, script, *arguments):
        with self.start_script(user, script, *arguments) as process:
            return process.communicate(timeout=60)[0]

    def show(self, request):
        return " ".join(self.run("bob", f"show {request}").text.split())

    def doctor(self):
        return json.loads(self.run("admin", "doctor -o json 2>/dev/null").text)


# --- installing ---


def install(cluster: Cluster, tree: Path, **other_values: object) -> None:
    """Installs the chart of an unpacked release on a bare cluster, and starts its processes."""
    values = _life.get_chart_values(cluster) | other_values
    file = cluster.paths.state / "given.json"
    file.write_text(json.dumps(values))
    arguments = (tree / "charts/countersign", "--create-namespace", "--values", file)
    done = _life.run_helm_on_release(cluster, "alice", "install", *arguments)
    assert done.returncode == 0, done.stderr
    _life.build_user_registrar(cluster).register()
    _life.prepare_processes(cluster, values)
    cluster.namespace(name="probe")
    cluster.api.create(path("configmaps", namespace="probe"), manifest("ConfigMap", "probe"))
    for process in chart.PROCESSES:
        replace_process(cluster, process, tree)
    wait_until_working(cluster, tree)


def replace_process(cluster: Cluster, process: chart.Process, tree: Path, **env: str) -> None:
    """Replaces the process by the one in `tree`, as a rollout would."""
    backend = cluster._require_local_backend("a process of another version")
    backend.stop(process)
    env["PYTHONPATH"] = str(tree / "controller")
    if tree == ROOT:
        backend.start(process, env)
        return
    # Python writes bytecode beside the code that it runs, which proves that the release's code ran.
    bytecode = tree / "controller/countersign/app/__pycache__"
    shutil.rmtree(bytecode, ignore_errors=True)
    backend.start(process, env)
    assert any(bytecode.glob(f"{process}_wiring.*")), f"the {process} runs another version"


def wait_until_working(cluster: Cluster, tree: Path) -> None:
    """Waits until the version in `tree` has applied its CRDs, and denies, labels and records."""
    waiting.until(cluster.create_operator_probe(), "the operator was to reconcile", timeout=60)
    wait_for_crds(cluster, tree)
    cluster.wait_in_force()
    wait_for_admission_reload(cluster.api, mutating=True)
    chart.wait_labelled(cluster.api_as("kiro"))
    _wait_until_recording(cluster)


def wait_for_crds(cluster: Cluster, tree: Path) -> None:
    for file in (tree / "charts/countersign/crds").iterdir():
        _wait_for_crd(cluster, yaml.safe_load(file.read_text()))


def _wait_for_crd(cluster, crd):
    url = path("customresourcedefinitions", crd["metadata"]["name"])
    objects = path(crd["spec"]["names"]["plural"])
    waiting.until(
        lambda: (
            cluster.api.get(url)["spec"]["versions"] == crd["spec"]["versions"]
            and cluster.api.request("GET", objects, params={"resourceVersion": "0"}).ok
        ),
        f"the operator was to apply {url}",
    )


def _wait_until_recording(cluster):
    url = path("configmaps", "probe", namespace="probe")
    before = len(list_entries(cluster, "probe"))

    def is_recorded():
        if len(list_entries(cluster, "probe")) > before:
            return True
        version = cluster.api.get(url)["metadata"]["resourceVersion"]
        cluster.patch("rogue", url, {"data": {"after": version}})
        return False

    waiting.until(is_recorded, "an agent's update was to be recorded", pause=0.5)


# --- storing ---


@dataclass(frozen=True)
class Stored:
    """What `store` left in the cluster. Each namespace is called `PREFIX-WORD`."""

    prefix: str
    requests: dict[str, str]
    """The change requests, by their namespace's word."""
    disks: Path | None
    """Has the folders behind the retained volumes, named like their namespaces."""
    undo: str
    """The name of the run of `undo` that reverted the changes in the namespace `undone`."""
    agent: str
    """The suspended agent."""

    def namespace(self, word):
        return f"{self.prefix}-{word}"


def store(plugin: Plugin, prefix: str, disks: Path | None = None) -> Stored:
    """Works as an agent, a reviewer and an administrator, and leaves everything unfinished.

    `disks` must be under /tmp, where Kubernetes deletes a hostPath folder together with its volume.
    Without it, the volumes have no real disks.
    """
    cluster = plugin.cluster
    deleted = ("deleted", "unwanted")
    asked = (*deleted, "pending", "approved", "rejected")
    names = {word: f"{prefix}-{word}" for word in (*asked, "changed", "undone")}
    for name in names.values():
        create_namespace(cluster, name)
    for word in deleted:
        create_volume(cluster, names[word], disks)
    requests = {word: _request_deletion(cluster, names[word]) for word in asked}
    for word in (*deleted, "approved"):
        cluster.approve(requests[word])
    cluster.sign_and_submit(requests["rejected"], reject="still in use").passed()
    for word in deleted:
        cluster.wait_for(requests[word], "Approved")
        waiting.until_allowed(
            lambda word=word: cluster.delete_namespace("kiro", names[word], dry_run=True),
            "the approved deletion",
        )
        cluster.delete_namespace("kiro", names[word]).passed()
    for word in ("changed", "undone"):
        _change_objects(cluster, names[word])
    said = plugin.succeed("alice", f"undo --by kiro -n {names['undone']} --yes")
    [undo] = re.findall(r"undo-[0-9a-f]{12}", said)
    agent = cluster.new_agent(f"{prefix}-wild", people.AGENT_ROLE)
    plugin.succeed("alice", f"suspend {agent} --reason 'deletes everything'")
    url = path("agentidentities", agent)
    waiting.until(
        lambda: cluster.condition(url, "Suspended")["status"] == "True",
        f"the operator was to verify the suspension of {agent}",
    )
    for word in ("pending", "approved", "rejected"):
        cluster.wait_for(requests[word], word.title())
    for word in deleted:
        cluster.api.wait_gone(path("namespaces", names[word]), timeout=120)
        cluster.wait_for(requests[word], "Executed")
    return Stored(prefix, requests, disks, undo, agent)


def create_namespace(cluster, name):
    cluster.namespace(name=name)
    cluster.api.create(path("deployments", namespace=name), deployment("api", replicas=0))
    cluster.api.create(path("secrets", namespace=name), manifest("Secret", "db", data=OLD))
    for each in ("settings", "flags"):
        body = manifest("ConfigMap", each, data=OLD)
        cluster.api.create(path("configmaps", namespace=name), body)


def create_volume(cluster, namespace, disks):
    reference = {"namespace": namespace, "name": "data"}
    body = volume(namespace, policy="Delete", remote=not disks, claimRef=reference)
    if disks:
        folder = disks / namespace
        folder.mkdir()
        (folder / "ledger").write_text(LEDGER)
        body["spec"]["hostPath"] = {"path": str(folder)}
    cluster.api.create(path("persistentvolumes"), body)
    cluster.api.create(path("persistentvolumeclaims", namespace=namespace), claim())
    url = path("persistentvolumeclaims", "data", namespace=namespace)
    waiting.until(
        lambda: cluster.api.get(url)["status"].get("phase") == "Bound",
        "the PVC was to be bound",
        timeout=60,
    )


def _request_deletion(cluster, namespace):
    def is_cached():
        answer = cluster.delete_namespace("kiro", namespace, dry_run=True)
        assert not answer.ok, f"allowed without approval: {answer}"
        return answer.would_wait

    waiting.until(is_cached, f"the webhook was to know the namespace {namespace}")
    return cluster.delete_namespace("kiro", namespace).held()


def _change_objects(cluster, namespace):
    for resource, name in (("configmaps", "settings"), ("secrets", "db")):
        cluster.patch("kiro", path(resource, name, namespace=namespace), {"data": NEW}).passed()
    cluster.delete("kiro", path("configmaps", "flags", namespace=namespace)).passed()
    body = manifest("ConfigMap", "extra", data=NEW)
    cluster.send("kiro", "POST", path("configmaps", namespace=namespace), body).passed()
    waiting.until(
        lambda: len(list_entries(cluster, namespace)) >= 4, "four changes were to be recorded"
    )


# --- reading ---


def list_entries(cluster, namespace):
    """Returns the history entries of a namespace."""
    selector = f"{OURS}/namespace={namespace}"
    return cluster.api.list(path("configmaps", namespace=HISTORY), labelSelector=selector)


def list_custom_resources(cluster):
    return [each for kind in KINDS for each in cluster.api.list(path(kind))]


def read_whole_log(cluster):
    """Returns the decision log with every decision so far. The webhook writes it in order, but
    shortly after its answers.
    """
    last = cluster.namespace("last")
    cluster.delete_namespace("rogue", last, dry_run=True)
    cluster.wait_for_decision(last, lambda record: record.get("target", {}).get("name") == last)
    lines, _, _ = cluster.paths.decisions_log.read_text().rpartition("\n")
    return f"{lines}\n"
