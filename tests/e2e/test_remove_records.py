"""deploy/remove-records beside names that a shell would misread. Kubernetes accepts them all.

test_uninstall.py runs the script after a real installation.
"""

import os
import re
import shutil
import subprocess

import pytest

from countersign.policies.volume_hold import build_volume_hold
from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import manifest, volume
from tests.controlplane.paths import ROOT
from tests.e2e import _life
from tests.policies._hardened import SITE

pytestmark = pytest.mark.local_only(reason="needs a control plane of its own")

OF_THE_CHART = {"app.kubernetes.io/part-of": "countersign"}
UNSAFE = (
    "a\nvictim\nforged",
    "a\ncountersign-agent x;forged",
    # dash's `echo` turns these into line feeds and a slash.
    r"a\ncountersign-gone namespace\0057victim\nforged",
    r"a\c",
    "a victim",
    "a$(forged)",
    "*",
)
BYSTANDERS = (path("namespaces", "victim"), path("clusterroles", "victim"))


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    with _life.bare_cluster(tmp_path_factory.mktemp("records") / "cluster") as cluster:
        for name in ("tenant", "victim"):
            cluster.api.create(path("namespaces"), manifest("Namespace", name))
        cluster.api.create(path("clusterroles"), manifest("ClusterRole", "victim"))
        yield cluster


class Leftovers:
    """Creates the objects that the script finds. All get a label, by which they are cleaned up."""

    def __init__(self, cluster):
        self._api = cluster.api
        self._urls = set()

    def create(self, url, body):
        body["metadata"].setdefault("labels", {})["leftover"] = "true"
        self._api.create(url, body)
        self._urls.add(url)

    def create_role(self, name, *, labels=None, policy="", group=""):
        rule = {"apiGroups": [group], "resources": ["things"], "verbs": ["get"]}
        role = manifest("ClusterRole", name, labels=labels, rules=[rule])
        if policy:
            role["metadata"]["annotations"] = {"helm.sh/resource-policy": policy}
        self.create(path("clusterroles"), role)

    def bind(self, name, role, *, namespace="tenant", labels=None):
        kind = "RoleBinding" if namespace else "ClusterRoleBinding"
        reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role}
        binding = manifest(kind, name, labels=labels, roleRef=reference)
        self.create(path(f"{kind.lower()}s", namespace=namespace), binding)

    def list_names(self):
        return {
            each["metadata"]["name"]
            for url in self._urls
            for each in self._api.list(url, labelSelector="leftover")
        }

    def delete_all(self):
        for url in self._urls:
            self._api.request("DELETE", url, params={"labelSelector": "leftover"})
        waiting.until(lambda: not self.list_names(), "the leftovers were to go")


@pytest.fixture
def leftovers(own):
    made = Leftovers(own)
    yield made
    made.delete_all()


@pytest.fixture(params=["dash", "bash"])
def shell(request, own):
    """Runs the shell with these arguments, as an administrator. It must succeed."""
    program = shutil.which(request.param)
    if not program:
        pytest.skip(f"{request.param} is not installed")
    env = {
        "PATH": f"{own.paths.bin}:{os.defpath}",
        "HOME": str(own.paths.state),
        "KUBECONFIG": str(own.paths.user("admin")),
    }

    def run(*arguments):
        done = subprocess.run(
            [program, *arguments], capture_output=True, text=True, env=env, check=False
        )
        assert done.returncode == 0, done.stderr
        return done

    return run


def test_only_safe_names_are_deleted_or_printed_as_commands(own, leftovers, shell):
    # These go at once.
    leftovers.create_role("--all", labels=OF_THE_CHART)
    leftovers.create_role("countersign-agent", labels=OF_THE_CHART, policy="keep")
    leftovers.bind("agent-kiro", "countersign-agent")
    leftovers.bind("--all-namespaces", "countersign-gone")
    leftovers.bind("oidc:Bob@example.com", "countersign-gone", namespace="")
    leftovers.bind("to-a-pattern", "countersign-agen.")
    leftovers.bind("to-an-odd-role", "countersign-gone\nforged")
    leftovers.bind("of the chart\nforged", "view", labels=OF_THE_CHART)  # by its label
    # These get a command.
    printed = {"countersign-agent-kiro-namespaces", "-A", "read-agent-kiro", "run-kiro"}
    leftovers.create_role("countersign-agent-kiro-namespaces")
    leftovers.bind("-A", "countersign-agent-kiro-namespaces")
    leftovers.bind("read-agent-kiro", "view")
    leftovers.create_role("run-kiro", group=OURS)
    # These are not ours.
    foreign = {"odd-group", "odd-role", "labelled\nforged"}
    leftovers.create_role("odd-group", group=f"x\nrun-forged {OURS}")
    leftovers.bind("odd-role", "x\ncountersign-gone")
    leftovers.bind("labelled\nforged", "view", labels={f"{OURS}/agent": "kiro"})
    before = leftovers.list_names()
    for name in UNSAFE:
        leftovers.create_role(name, labels=OF_THE_CHART)
        leftovers.create_role(f"countersign-agent{name}")
        leftovers.create_role(f"run-{name}", group=OURS)
        leftovers.bind(f"stale-{name}", "countersign-gone")
        leftovers.bind(f"agent-{name}", "countersign-agent", namespace="")
        leftovers.bind(f"read-agent-{name}", "view")
    skipped = leftovers.list_names() - before
    for name, reference in (("odd", {"namespace": "a\nforged", "name": r"b\n"}), ("free", None)):
        retained = volume(name, claimRef=reference)
        retained["metadata"]["labels"] = {f"{OURS}/kept": "true"}
        leftovers.create(path("persistentvolumes"), retained)

    done = shell(ROOT / "deploy/remove-records", "--yes")

    assert leftovers.list_names() == printed | foreign | skipped | {"odd", "free"}
    assert f"Warning: skipped {len(skipped)} of the roles and bindings" in done.stderr
    assert not re.search(r"^forged", done.stdout + done.stderr, re.MULTILINE)
    assert re.search(r"^odd +\w+ +Retain +a%0Aforged +b%5Cn$", done.stdout, re.MULTILINE)
    assert re.search(r"^free +\w+ +Retain +- +-$", done.stdout, re.MULTILINE)
    commands = [line for line in done.stdout.splitlines() if line.startswith("  kubectl ")]
    assert "forged" not in "".join(commands)
    # Deleting the harness's namespaces would only take time.
    shell("-ec", "\n".join(each for each in commands if " namespace/" not in each))
    assert leftovers.list_names() == foreign | skipped | {"odd", "free"}
    for url in BYSTANDERS:
        assert "deletionTimestamp" not in own.api.get(url)["metadata"]


def test_hold_stays_until_no_volume_depends_on_it(own, leftovers, shell):
    hold = [path("validatingadmissionpolicies"), path("validatingadmissionpolicybindings")]
    for url, admission_object in zip(hold, build_volume_hold(SITE), strict=True):
        leftovers.create(url, admission_object.body)
    held = volume("held", policy="Delete")
    held["metadata"]["labels"] = {f"{OURS}/kept": "always"}
    leftovers.create(path("persistentvolumes"), held)

    assert (
        "run kubectl countersign unretain" in shell(ROOT / "deploy/remove-records", "--yes").stdout
    )
    assert all(own.api.exists(f"{url}/countersign-volume-hold") for url in hold)
    assert own.api.list(path("persistentvolumes"), labelSelector=f"{OURS}/kept=always")

    retain = {"spec": {"persistentVolumeReclaimPolicy": "Retain"}}
    own.api.patch(path("persistentvolumes", "held"), retain)
    shell(ROOT / "deploy/remove-records", "--yes")
    assert leftovers.list_names() == {"held"}
