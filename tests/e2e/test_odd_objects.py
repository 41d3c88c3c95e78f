"""One odd object harms nobody else.

A person, and then an agent, writes each oddity into each kind that Countersign watches or copies.
Afterwards the main job, the retention of disks, `suspend` and `undo` work, also after a restart.
"""

import json
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import DEFAULT, MERGE, build_crd, manifest, unique_name
from tests.e2e._disks import Disk
from tests.e2e._kinds import Kind, get_root, list_writable_kinds
from tests.e2e._samples import build_sample
from tests.support.oddities import MANAGED_FIELDS, ODDITIES, plant
from tests.support.person import ShellUser
from tests.support.suspending import create_temporary_agent

pytestmark = pytest.mark.local_only(reason="looks at the folder of a volume")

TEMPLATE = ("template", *MANAGED_FIELDS)
RAW_CONTENTS = {
    "controllerrevisions": ("data", "raw"),
    "cronjobs": ("spec", "jobTemplate", *MANAGED_FIELDS),
    "podtemplates": TEMPLATE,
    "things": ("spec", "raw"),
    **dict.fromkeys(
        ("daemonsets", "deployments", "jobs", "replicasets", "statefulsets"), ("spec", *TEMPLATE)
    ),
}
"""Where the API server stores any JSON, besides an object's own `managedFields`."""
NOT_RECORDED = {"events", "leases", "certificatesigningrequests"}
NOT_RECREATED = {*NOT_RECORDED, "pods"}
OUR_OBJECTS = (DEFAULT, path("reviewers", "bob"), path("agentidentities", "kiro"))

SAMPLE = [
    ("persistentvolumeclaims", "byte", "managers"),
    ("roles", "byte", "managers"),
    ("namespaces", "byte", "managers"),
    ("persistentvolumes", "deeper", "managers"),
    ("configmaps", "deep", "managers"),
    ("secrets", "deeper", "managers"),
    ("pods", "deeper", "managers"),
    ("statefulsets", "surrogate", "contents"),
    ("things", "deeper", "contents"),
    ("roles", "long name", ""),
    ("configmaps", "long UID", ""),
]
MANY = {
    "many": ("namespaces", "persistentvolumeclaims", "roles"),
    "many in a workload": ("statefulsets",),
    "many in a custom resource": ("things",),
}
"""The API server needs up to half a minute for each write of these, so one test gets only a few."""


def list_cases(kinds, oddity):
    resources = [kind.resource for kind in kinds]
    if oddity == "sample":
        return SAMPLE
    if oddity in MANY:
        resources, oddity = MANY[oddity], "many"
    if oddity == "long name":
        return [(each, oddity, "") for each in resources if "role" in each]
    if oddity == "long UID":
        return [(each, oddity, "") for each in resources if each != "namespaces"]
    return [
        *((each, oddity, "managers") for each in resources),
        *((each, oddity, "contents") for each in resources if each in RAW_CONTENTS),
    ]


def render(kind, name, namespace, oddity, part):
    """Returns the object's name, and its JSON."""
    document = build_sample(kind.resource, name, namespace)
    document |= {"apiVersion": kind.api_version, "kind": kind.kind}
    metadata = document["metadata"]
    if "roleRef" in document:  # An agent may bind only a role that exists.
        document["roleRef"] = {"kind": "ClusterRole", "name": "system:discovery"}
    if oddity == "long name":
        metadata["name"] = name.ljust(5000, "n")
    elif oddity == "long UID":  # Kubernetes cannot find out that such an owner is missing.
        owner = {"apiVersion": "example.com/v1", "kind": "None", "name": "a", "uid": "u" * 300_000}
        metadata["ownerReferences"] = [owner]
    else:
        place = MANAGED_FIELDS if part == "managers" else RAW_CONTENTS[kind.resource]
        return metadata["name"], plant(document, place, ODDITIES[oddity])
    return metadata["name"], json.dumps(document).encode()


class Scene:
    """An agent with the chart's role, a namespace for odd objects, and another team's namespace."""

    def __init__(self, cluster, folder, stack):
        self.cluster = cluster
        self.stack = stack
        self.alice = ShellUser.at(cluster.paths, "alice", folder)
        self.disks = Path(stack.enter_context(TemporaryDirectory(dir="/tmp")))
        self.namespace = cluster.namespace("odd")
        self.other = cluster.namespace("other")
        group = f"{self.namespace}.example.com"
        crd = build_crd("Thing", group)
        stack.enter_context(cluster.api.temporary(path("customresourcedefinitions"), crd))
        self.agent = stack.enter_context(create_temporary_agent(cluster))
        rules = [
            {"apiGroups": [group], "resources": ["things"], "verbs": ["create"]},
            {"apiGroups": [""], "resources": ["secrets"], "verbs": ["create"]},
        ]
        binding = manifest(
            "RoleBinding",
            "writer",
            roleRef={"kind": "Role", "name": "writer"},
            subjects=[{"kind": "ServiceAccount", "namespace": "agents", "name": self.agent}],
        )
        role = manifest("Role", "writer", rules=rules)
        cluster.api.create(path("roles", namespace=self.namespace), role)
        cluster.api.create(path("rolebindings", namespace=self.namespace), binding)
        self.run(f"protect {self.other} --required 1 --retain-volumes Always --yes")
        stack.callback(cluster.api.request, "DELETE", path("protectedenvironments", self.other))
        kinds = list_writable_kinds(cluster, ["countersign-agent", "countersign-agent-secrets"])
        self.kinds = [*kinds, Kind(f"{group}/v1", "Thing", "things", namespaced=True)]
        waiting.until(
            lambda: self.write(self.agent, "things", "deep", "contents", dryRun="All")[2].outcome,
            "the history was to know the agent and its custom kind",
        )

    def run(self, command, code=0):
        ran = self.alice.run(f"kubectl countersign {command}", timeout=300)
        assert ran.code == code, ran.text
        return ran.text

    def write(self, user, resource, oddity, part, **params):
        """Returns the object's kind and URL, and the answer."""
        [kind] = [each for each in self.kinds if each.resource == resource]
        within = f"/namespaces/{self.namespace}" if kind.namespaced else ""
        collection = f"{get_root(kind.api_version)}{within}/{resource}"
        name, body = render(kind, unique_name("odd"), self.namespace, oddity, part)
        answer = self.cluster.api_as(user).request("POST", collection, body, params)
        if not kind.namespaced:
            self.stack.callback(self.cluster.api.request, "DELETE", f"{collection}/{name}")
        return kind, f"{collection}/{name}", answer

    def nest_our_own_objects(self):
        """kopf watches these."""
        for url in OUR_OBJECTS:
            patch = plant({"apiVersion": f"{OURS}/v1alpha1"}, MANAGED_FIELDS, ODDITIES["deeper"])
            self.cluster.api.request("PATCH", url, patch, None, MERGE).passed()
            assert '{"f:a":' * 3000 in self.cluster.api.text(url)
            self.stack.callback(self.cluster.api.patch, url, {"metadata": {"managedFields": [{}]}})

    def check_other_team_is_served(self):
        disk = Disk(self.cluster, self.disks, self.other)  # It waits until the disk is retained.
        self.cluster.api.delete(disk.claim)
        disk.wait_for("Released", "always")
        self.cluster.api.wait_gone(disk.claim)
        self.cluster.delete_namespace("kiro", self.cluster.namespace()).held()
        # The operator may still report the webhook's restart.
        waiting.until_no_obstacle(self._describe_doctors_failure, "doctor was to pass")

    def _describe_doctors_failure(self):
        ran = self.alice.run("kubectl countersign doctor")
        return ran.text if ran.code else ""


@pytest.mark.nightly(reason="tries some fifty kinds; attacks 160, 210 and 211 have its rule")
@pytest.mark.parametrize("oddity", ["sample", *(ODDITIES | MANY), "long name", "long UID"])
def test_odd_objects_harm_nobody_else(cluster, tmp_path, oddity):
    with ExitStack() as stack:
        scene = Scene(cluster, tmp_path, stack)
        # A quota blocks creations until its controller has counted, so it comes last.
        cases = sorted(list_cases(scene.kinds, oddity), key=lambda case: "quota" in case[0])
        restorable, lost = [], []
        for resource, how, part in cases:
            kind, url, answer = scene.write("admin", resource, how, part)
            answer.passed()
            is_repaired = (how, part) == ("surrogate", "managers") or (
                resource == "things" and how in ("byte", "surrogate")
            )  # by the API server
            is_lost = how == "long name" or (part == "contents" and not is_repaired)
            if kind.namespaced and resource not in NOT_RECREATED:
                (lost if is_lost and how != "many" else restorable).append(url)
            if resource not in NOT_RECORDED and not is_repaired:
                _, url, answer = scene.write(scene.agent, resource, how, part)
                assert "countersign" in answer.body.get("message", ""), (resource, how, part)
                assert not cluster.api.exists(url)
        scene.nest_our_own_objects()
        scene.check_other_team_is_served()
        cluster.restart_webhook()
        cluster.restart_operator()
        cluster.wait_in_force()
        scene.check_other_team_is_served()

        request = cluster.delete_namespace(scene.agent, scene.namespace).held()
        cluster.approve(request)
        waiting.until_allowed(
            lambda: cluster.delete_namespace(scene.agent, scene.namespace), "the deletion"
        )
        cluster.api.wait_gone(path("namespaces", scene.namespace), timeout=120)
        scene.run(f"suspend {scene.agent}")
        is_incomplete = lost or oddity == "long UID"  # Those objects lack their owner.
        said = scene.run(
            f"undo {scene.namespace} --yes --privileged", code=int(bool(is_incomplete))
        )
        assert [url for url in restorable if not cluster.api.exists(url)] == [], said
        assert [url for url in lost if url.rpartition("/")[2][:12] not in said] == [], said
        assert [url for url in lost if cluster.api.exists(url)] == [], "an altered copy was written"
        cluster.api.delete(path("namespaces", scene.namespace))
