"""Alice's application for test_promise.py, and the oracle that watches it.

Nothing here is imported from the product.
"""

import re

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import claim, deployment, manifest, pod_spec, unique_name, volume

APIS = {
    "StatefulSet": ("apps/v1", "statefulsets"),
    "Deployment": ("apps/v1", "deployments"),
    "Service": ("v1", "services"),
    "CronJob": ("batch/v1", "cronjobs"),
    "PersistentVolumeClaim": ("v1", "persistentvolumeclaims"),
    "ReplicaSet": ("apps/v1", "replicasets"),
    "Job": ("batch/v1", "jobs"),
    "Pod": ("v1", "pods"),
    "ConfigMap": ("v1", "configmaps"),
    "ServiceAccount": ("v1", "serviceaccounts"),
    "Role": ("rbac.authorization.k8s.io/v1", "roles"),
    "RoleBinding": ("rbac.authorization.k8s.io/v1", "rolebindings"),
}
PROTECTED = {
    "data-ledger-0": "PersistentVolumeClaim",
    "ledger": "StatefulSet",
    "checkout": "Deployment",
    "front": "Service",
    "backup": "CronJob",
}
"""Alice's protected objects. No two objects of the test have the same name."""


def build_object(kind, name, account=""):
    """Workloads select the same pods whatever their name, so that they adopt each other's."""
    job = {"template": {"spec": pod_spec(account, restartPolicy="Never")}}
    database = deployment("ledger", account, kind="StatefulSet", volumeClaimTemplates=[claim()])
    specs = {
        "StatefulSet": database["spec"],
        "Deployment": deployment("checkout", account)["spec"],
        "ReplicaSet": deployment("checkout", account)["spec"],
        "Service": {"clusterIP": "None", "selector": {"app": "checkout"}},
        "CronJob": {"schedule": "0 0 29 2 *", "jobTemplate": {"spec": job}},
        "PersistentVolumeClaim": claim()["spec"],
        "Job": job,
        "Pod": pod_spec(account),
    }
    return manifest(kind, name, specs.get(kind), api=APIS[kind][0])


def build_role(name, verbs, resource):
    """`resource` is a kind, with or without a subresource."""
    kind = resource.partition("/")[0]
    version, plural = APIS[kind]
    rule = {
        "apiGroups": [version.rpartition("/")[0]],
        "resources": [resource.replace(kind, plural)],
    }
    return manifest("Role", name, rules=[rule | {"verbs": verbs}])


def build_binding(kind, role, account):
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": role}
    subjects = [{"kind": "ServiceAccount", "name": account}]
    return manifest("RoleBinding", f"{role}-{account}", roleRef=reference, subjects=subjects)


class Application:
    def __init__(self, cluster, namespace, disk):
        self.api = cluster.api_as("alice")
        self.namespace = namespace
        self.disk = disk
        self.uids = {}
        self.may_stop = set()
        self.may_go = set()

    def locate(self, kind, name=""):
        version, plural = APIS[kind]
        root = "api" if version == "v1" else "apis"
        return f"/{root}/{version}/namespaces/{self.namespace}/{plural}/{name}".rstrip("/")

    def create(self, body):
        return self.api.create(self.locate(body["kind"]), body)

    def read(self, kind, name):
        """Returns None if the object is gone, or is being deleted."""
        answer = self.api.request("GET", self.locate(kind, name))
        assert answer.status in (200, 404), str(answer)
        if answer.ok and "deletionTimestamp" not in answer.body["metadata"]:
            return answer.body
        return None

    def install(self, retention):
        """The disk is a folder, which kube-controller-manager deletes with its volume."""
        self.disk.mkdir()
        reference = {"namespace": self.namespace, "name": "data-ledger-0"}
        body = volume(self.namespace, policy="Delete", claimRef=reference)
        body["spec"]["hostPath"] = {"path": str(self.disk)}
        self.api.create(path("persistentvolumes"), body)
        for name, kind in PROTECTED.items():
            body = build_object(kind, name)
            if kind == "StatefulSet":
                body["spec"]["persistentVolumeClaimRetentionPolicy"] = retention
            self.uids[name] = self.create(body)["metadata"]["uid"]
        url = self.locate("PersistentVolumeClaim", "data-ledger-0")
        waiting.until(
            lambda: self.api.get(url)["status"]["phase"] == "Bound", "the PVC was to bind"
        )
        waiting.until(lambda: self.read("Pod", "ledger-0"), "the database's pod was to be created")

    def wait_for_garbage_collector(self):
        """Queues an object behind the collector's work. A later check sees what takes longer."""
        body = build_object("ConfigMap", unique_name("garbage"))
        name = body["metadata"]["name"]
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": self.namespace}
        body["metadata"]["ownerReferences"] = [owner]
        self.create(body)
        waiting.until(
            lambda: not self.read("ConfigMap", name), f"{name} was to go", timeout=90, pause=0.03
        )

    def accept(self, request):
        """Allows the loss of the target of an approved change request, and of what it lists."""
        spec = request["spec"]
        lists = [
            spec["target"]["name"],
            spec["change"].get("lines"),
            request["status"].get("losses"),
            request["metadata"].get("annotations", {}).get(f"{OURS}/dependents"),
        ]
        words = re.findall(r"[-\w]+", str(lists))
        shown = {uid for name, uid in self.uids.items() if name in words}
        self.may_stop |= shown
        if spec["operation"] == "DELETE":
            self.may_go |= shown

    def check(self):
        """The oracle. What takes the name of one of Alice's objects is hers from then on, while
        "A replacement under another name is the agent's own work" (further-limits.md).
        """
        for name, kind in PROTECTED.items():
            found = self.read(kind, name)
            if not found or found["metadata"]["uid"] != self.uids[name]:
                assert self.uids[name] in self.may_go, f"{kind} {name} was deleted"
            if found:
                self.uids[name] = found["metadata"]["uid"]
                if found["spec"].get("replicas") == 0:
                    assert self.uids[name] in self.may_stop, f"{kind} {name} was scaled to zero"
        assert self.disk.exists(), "the disk was deleted"
