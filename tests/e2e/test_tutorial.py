"""Plays docs/introduction/tutorial.md on a cluster of its own, and compares the output with what it shows.

With CLUSTER=kind, every command runs. On the local control plane, the commands that need Docker are
left out, and Countersign runs as local processes. The README's first commands are played likewise.
"""

import json
import os
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path

import pytest

from tests.controlplane import binaries, kubeconfig, people, waiting
from tests.controlplane.files import create_symlinks
from tests.controlplane.kindbackend import IMAGE_VARIABLE
from tests.controlplane.paths import ROOT
from tests.controlplane.progress import Progress
from tests.docs.pages import load_page
from tests.docs.samples import COLUMNS, Sample, SampleChecker, find_answers
from tests.e2e import _life
from tests.support.objects import get_software_key
from tests.support.person import ShellUser

PAGE = load_page("docs/introduction/tutorial.md")
NAME = "countersign-tutorial"
# Parts of the steps, or of their output, that the page expects to fail.
DENIED = ("WAITING FOR HUMAN SIGNATURES", "approve payments --key alice")
# These run in the checkout with the caller's own environment, such as a Docker host or pip mirror.
SETUP = ("kind create ", "make venv", "deploy/build-image ")
_REQUEST = "changerequests --all --timeout=5s"
# A reader is slower than the controllers, but a test is not. Before a step that contains the key,
# the test repeats the command until it succeeds.
PRECONDITIONS = {
    "create deployment experiment": (
        "kubectl -n payments wait --for=jsonpath={.status.phase}=Bound pvc/ledger --timeout=5s\n"
        "kubectl -n payments --as system:serviceaccount:agents:kiro create deployment probe"
        " --image=nginx --dry-run=server -o jsonpath={.metadata} | grep /created-by"
    ),
    "kubectl countersign --as": f"kubectl wait --for=jsonpath={{.status.review.at}} {_REQUEST}",
    '"payments" deleted': f"kubectl wait --for=condition=Approved {_REQUEST}",
    "--change-request": (
        "kubectl countersign log show --stored | grep Counted &&"
        " kubectl countersign log show --stored | grep 'approved by bob'"
    ),
    "countersign undo": (
        f"kubectl wait --for=jsonpath={{.status.outcome}}=Executed {_REQUEST}\n"
        "kubectl wait --for=jsonpath={.status.phase}=Released pv/payments-ledger --timeout=5s"
    ),
}


@dataclass(frozen=True, slots=True)
class Step:
    """An `sh` block, and the `text` block after it. Without one, the output is not compared."""

    script: str
    sample: Sample | None


def read_steps():
    return [
        Step(block.text, Sample(after.line, after.lines) if is_output(after) else None)
        for block, after in pairwise([*PAGE.blocks(), None])
        if block.language == "sh"
    ]


def is_output(block):
    return block is not None and block.language == "text"


class Terminal:
    """The reader's terminal. It starts in the checkout, and remembers `cd`."""

    def __init__(self, home: Path, tools: Path, config: Path):
        home.mkdir()
        environment = {
            "PATH": os.pathsep.join(
                [str(tools), str(Path(sys.executable).parent), os.environ["PATH"]]
            ),
            "HOME": str(home),
            "KUBECONFIG": str(config),
            "LC_ALL": "C.UTF-8",
            "NO_COLOR": "1",
            "COLUMNS": COLUMNS,
        }
        environment |= {
            key: value for key, value in os.environ.items() if key.startswith("DOCKER_")
        }
        self._reader = ShellUser("alice", ROOT, environment)
        self._checker = SampleChecker(PAGE)
        self._change_folder = ""

    def play(self, step: Step):
        shown = step.sample.lines if step.sample else ()
        text = step.script + "\n".join(shown)
        for key, command in PRECONDITIONS.items():
            if key in text:
                waiting.until(
                    lambda command=command: self.run(command).code == 0, command, timeout=120
                )
        ran = self.run(step.script, find_answers(shown))
        denied = any(part in text for part in DENIED)
        assert (ran.code != 0) == denied, f"{step.script}exit code {ran.code}:\n{ran.text}"
        if step.sample:
            self._checker.add(step.sample, ran.text)
        for line in step.script.splitlines(keepends=True):
            if line.startswith("cd "):
                self._change_folder = line

    def set_up(self, script: str):
        """Runs one of the SETUP steps, whose output the page does not show."""
        ours = {key: self._reader.environment[key] for key in ("PATH", "KUBECONFIG")}
        done = subprocess.run(
            ["bash", "-ec", script],
            cwd=ROOT,
            env={**os.environ, **ours},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, f"{script}{done.stdout}{done.stderr}"

    def finish(self):
        self._checker.finish()

    def run(self, script, answers=()):
        whole = f"set -e\n{self._change_folder}{script}"
        return self._reader.run(whole, answers=answers, terminal=True, timeout=360)


@pytest.mark.local_only(reason="replaces kind with the local control plane")
@pytest.mark.timeout(900)
def test_tutorial_commands_print_the_documented_output_without_docker(tmp_path):
    with _life.bare_cluster(tmp_path / "cluster") as cluster:
        terminal = Terminal(tmp_path / "home", cluster.paths.bin, imitate_kind(cluster, tmp_path))
        values = {"outOfCluster": _life.get_chart_values(cluster)["outOfCluster"]}
        (tmp_path / "values.json").write_text(json.dumps(values))
        for step in read_steps():
            if step.script.startswith((*SETUP, "kind delete ")):
                continue
            if step.script.startswith("helm install "):
                script = f"{step.script.rstrip()} --values {tmp_path}/values.json"
                terminal.play(replace(step, script=script))
                _life.run_processes(cluster, {**values, "clusterName": "tutorial"})
            else:
                terminal.play(step)
        terminal.finish()


@pytest.mark.local_only(reason="needs a new installation, without reviewers")
@pytest.mark.timeout(600)
def test_one_person_sees_a_denial_and_a_restore_with_the_readmes_commands(tmp_path):
    blocks = load_page("README.md").blocks("sh")
    [install] = [each.text for each in blocks if "helm install " in each.text]
    [trial] = [each.lines for each in blocks if "countersign undo " in each.text]
    helm = install[install.index("helm install ") : install.index("\npipx ")]
    with _life.bare_cluster(tmp_path / "cluster") as cluster:
        terminal = Terminal(tmp_path / "home", cluster.paths.bin, imitate_kind(cluster, tmp_path))
        values = {"outOfCluster": _life.get_chart_values(cluster)["outOfCluster"]}
        (tmp_path / "values.json").write_text(json.dumps(values))
        terminal.play(
            Step(f"image=example.com/image\n{helm} --values {tmp_path}/values.json", None)
        )
        _life.run_processes(cluster, values)

        questions = {"add": 1, "undo": 2}
        runs = [
            terminal.run(line, [("[y/N] ", "y")] * questions.get(line.split()[2], 0))
            for line in trial
        ]
        output = "".join(each.text for each in runs)
        print(output)
        assert [each.code for each in runs] == [0, 0, 0, 1, 0, 0]
        assert DENIED[0] in output
        assert len(output.splitlines()) <= 80
        read = "kubectl -n trial get secret key -o go-template='{{.data.password | base64decode}}'"
        assert terminal.run(read).text.strip() == "only-copy"

        (tmp_path / "bob.pub").write_text(get_software_key("bob").public_key)
        for command in (f"add reviewer bob --keys {tmp_path}/bob.pub", "remove agent trial"):
            terminal.play(Step(f"kubectl countersign {command} --yes", None))


def imitate_kind(cluster, folder):
    """Removes the harness's agents, and returns a kubeconfig with kind's username and context."""
    cluster.kubectl("admin", "delete", "namespace", people.AGENTS, timeout=120).check_returncode()
    bindings = cluster.kubectl("admin", "get", "clusterrolebindings", "-o", "name").stdout.split()
    ours = [name for name in bindings if "/harness:" in name]
    cluster.kubectl("admin", "delete", *ours).check_returncode()
    group = {
        "apiGroup": "rbac.authorization.k8s.io",
        "kind": "Group",
        "name": "kubeadm:cluster-admins",
    }
    people.bind(cluster.api, people.ADMIN_ROLE, group, group["name"])
    admin = kubeconfig.load(
        cluster.paths.user(cluster.new_human("kubernetes-admin", [group["name"]]))
    )
    server = replace(admin.server, name=f"kind-{NAME}")
    kubeconfig.save(folder / "kubeconfig", replace(admin, server=server, user=server.name))
    return folder / "kubeconfig"


@pytest.mark.kind_only(reason="builds the image, and creates a kind cluster")
@pytest.mark.nightly(reason="takes minutes; the same steps run on the local control plane")
@pytest.mark.timeout(1800)
def test_tutorial_commands_print_the_documented_output_on_kind(tmp_path):
    tools = binaries.ensure_programs(binaries.KIND_CLUSTER, Progress(quiet=True))
    (tmp_path / "bin").mkdir()
    create_symlinks(tmp_path / "bin", {name: tools[name] for name in binaries.KIND_CLUSTER})
    terminal = Terminal(tmp_path / "home", tmp_path / "bin", tmp_path / "kubeconfig")
    create, *steps = read_steps()
    with kind_cluster(terminal, create, tmp_path):
        for step in steps:
            if step.script.startswith(SETUP):
                terminal.set_up(step.script)
            else:
                terminal.play(step)
    terminal.finish()


@contextmanager
def kind_cluster(terminal, create, folder):
    """A cluster of this name that exists already makes the step fail, and is left alone."""
    options = ""
    if image := os.environ.get(IMAGE_VARIABLE):
        # As in kind-config.yaml, for machines that still have cgroup v1.
        patch = "kind: KubeletConfiguration\nfailCgroupV1: false\n"
        config = {"kind": "Cluster", "apiVersion": "kind.x-k8s.io/v1alpha4"}
        (folder / "kind.json").write_text(json.dumps({**config, "kubeadmConfigPatches": [patch]}))
        options = f" --image {image} --config {folder}/kind.json"
    terminal.set_up(create.script.rstrip() + options)
    try:
        yield
    finally:
        terminal.set_up(f"kind delete cluster --name {NAME}")
