"""Random graphs of owners for test_promise.py, with bare CRDs and the real garbage collector.

The oracle: an object whose deletion needs approval survives, unless an approved request showed it.
Nothing here is imported from the product.
"""

import random
import threading
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import MERGE, TEAM, build_crd, manifest, unique_name
from tests.controlplane.people import AGENTS, binding, service_account
from tests.e2e._owners import refer_to
from tests.e2e._promise import APIS, Application, build_object

PVC = "PersistentVolumeClaim"
CUSTOM = {
    "Stack": ("promise.example.com", "stacks"),  # Countersign does not know this kind.
    "Instance": ("promise.example.com", "instances"),  # Nor this one, which has a finalizer.
    "Gateway": ("gateway.networking.k8s.io", "gateways"),
    "Redis": ("redis.redis.opstreelabs.in", "redis"),
    "Tenant": ("capsule.clastix.io", "tenants"),
}
LOOSE = ("ConfigMap", "Stack")
"""These are protected only while they own a PVC or a workload."""
OWNER_KINDS = (*LOOSE, *LOOSE, *LOOSE, "Deployment", "Gateway", "Redis", "Instance")
LEAF_KINDS = (PVC, PVC, "Deployment", "Deployment", "Service", "Redis")
CRD_CHANGES = (
    {"op": "replace", "path": "/spec/versions/0/served", "value": False},
    {"op": "remove", "path": "/spec/versions/1"},
)
SCAN_SECONDS = 1.5
STEPS = 25


def locate(kind, namespace, name=""):
    if kind == "Namespace":
        return path("namespaces", name)
    version, plural = APIS.get(kind) or (f"{CUSTOM[kind][0]}/v1", CUSTOM[kind][1])
    root = "api" if version == "v1" else "apis"
    within = "" if kind == "Tenant" else f"/namespaces/{namespace}"
    return f"/{root}/{version}{within}/{plural}/{name}".rstrip("/")


def build(kind, owners=(), word=""):
    name = unique_name(word or kind.lower())
    if kind in CUSTOM:
        body = manifest(kind, name, api=f"{CUSTOM[kind][0]}/v1")
    elif kind == "Namespace":
        body = manifest(kind, name)
    else:
        body = build_object(kind, name)
    if kind == "Instance":
        body["metadata"]["finalizers"] = ["promise.example.com/delete-database"]
    if kind == "Job":
        body["spec"]["suspend"] = True
    if kind == "Deployment":
        body["spec"]["replicas"] = 0
    body["metadata"]["ownerReferences"] = list(owners)
    return body


def locate_crd(kind):
    group, plural = CUSTOM[kind]
    return path("customresourcedefinitions", f"{plural}.{group}")


def build_bare_crd(kind):
    group, plural = CUSTOM[kind]
    scope = "Cluster" if kind == "Tenant" else "Namespaced"
    body = build_crd(kind, group, scope=scope, versions=("v1", "v1beta1"))
    body["metadata"]["name"] = f"{plural}.{group}"
    body["metadata"]["annotations"] = {"api-approved.kubernetes.io": "unapproved, for a test"}
    body["spec"]["names"]["plural"] = plural
    return body


class Scans:
    """Waits for the operator's scans for owners.

    A scan reads the oldest objects first. So once it has found a new owner above the two that this
    class creates, it has also seen every other change from before that adoption.
    """

    def __init__(self, cluster, agent):
        self.cluster = cluster
        self.agent = agent
        self.parents = []
        for kind in (PVC, "Service"):
            parent = self._create(build("ConfigMap"))
            self._create(build(kind, [refer_to(parent)]))
            self.parents.append(locate("ConfigMap", agent, parent["metadata"]["name"]))

    def _create(self, body):
        return self.cluster.api.create(locate(body["kind"], self.agent), body)

    def wait(self):
        urls = []
        for parent in self.parents:
            owner = self._create(build("ConfigMap"))
            self.cluster.api.patch(parent, {"metadata": {"ownerReferences": [refer_to(owner)]}})
            urls.append(locate("ConfigMap", self.agent, owner["metadata"]["name"]))
        waiting.until(
            lambda: all(
                self.cluster.delete(self.agent, url, dry_run=True).would_wait for url in urls
            ),
            "a scan was to find an adoption",
            pause=0.2,
        )

    @contextmanager
    def while_busy(self):
        """A pipeline creates PVCs for its Jobs more often than the operator scans."""
        job = refer_to(self._create(build("Job")))
        stop = threading.Event()

        def create_pvcs():
            while not stop.wait(SCAN_SECONDS / 3):
                name = self._create(build(PVC, [job]))["metadata"]["name"]
                self.cluster.api.delete(locate(PVC, self.agent, name))

        pipeline = threading.Thread(target=create_pvcs)
        pipeline.start()
        try:
            yield
        finally:
            stop.set()
            pipeline.join()


@contextmanager
def prepare_for_graphs(cluster, agent):
    """Installs the kinds by the manual's recipe, and lets the operator scan often."""
    groups = sorted({group for group, _ in CUSTOM.values()})
    plurals = [plural for _, plural in CUSTOM.values()]
    writes = ["get", "list", "create", "update", "patch", "delete"]
    with ExitStack() as stack:
        stack.callback(cluster.restart_operator)  # It also forgets the kinds that it has observed.
        for kind in CUSTOM:
            stack.callback(cluster.api.wait_gone, locate_crd(kind))
            crds = path("customresourcedefinitions")
            stack.enter_context(cluster.api.temporary(crds, build_bare_crd(kind)))
        for reader, verbs in (("agent", writes), ("webhook", ["get", "list"])):
            role = manifest(
                "ClusterRole",
                f"promise-{reader}",
                labels={f"{OURS}/aggregate-to-{reader}": "true"},
                rules=[{"apiGroups": groups, "resources": plurals, "verbs": verbs}],
            )
            stack.enter_context(cluster.api.temporary(path("clusterroles"), role))
        cluster.stop_operator()
        cluster.start_operator(TEST_OWNER_SCAN_SECONDS=str(SCAN_SECONDS))
        scans = Scans(cluster, agent)
        _wait_until_collector_knows_kinds(cluster, agent)
        yield scans


def _wait_until_collector_knows_kinds(cluster, namespace):
    gone = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "gone"}
    body = build("Stack", [gone])
    waiting.until(
        lambda: cluster.api.request("POST", locate("Stack", namespace), body).ok,
        "the kinds were to be served",
    )
    cluster.api.wait_gone(locate("Stack", namespace, body["metadata"]["name"]), timeout=90)


@dataclass
class Node:
    kind: str
    url: str
    reference: dict
    is_agents: bool
    needs_approval: bool = False
    may_go: bool = False
    """An approved request has shown it, or a stated limit applies."""


class GraphRun(ExitStack):
    """One namespace with a random graph, in which the agent takes random steps."""

    def __init__(self, cluster, agent, scans, seed):
        super().__init__()
        self.cluster = cluster
        self.agent = agent
        self.scans = scans
        self.random = random.Random(seed)
        self.namespace = unique_name("promise")
        self.app = Application(cluster, self.namespace, disk=None)
        self.nodes = {}  # by UID

    def take_random_steps(self):
        has_own_work, is_cluster_wide, is_busy = (self.random.random() < 0.6 for _ in range(3))
        print(f"{has_own_work=}, {is_cluster_wide=}, {is_busy=}")
        self.let_agent_in(has_own_work=has_own_work, is_cluster_wide=is_cluster_wide)
        steps = {
            self.agent_deletes: 8,
            self.agent_creates: 4,
            self.agent_removes_owner: 3,
            self.agent_changes_crd: 1,
            self.alice_adopts: 1,
        }
        with self.scans.while_busy() if is_busy else nullcontext():
            self.alice_draws_graph()
            for step in self.random.choices(list(steps), list(steps.values()), k=STEPS):
                step()
                self.check()
        self.check()  # A long cascade may have needed more time.
        self.agent_deletes_namespace()

    def let_agent_in(self, *, has_own_work, is_cluster_wide):
        self.cluster.namespace(
            name=self.namespace, labels={} if has_own_work else {TEAM: self.agent}
        )
        self.callback(self.clean_up)
        bound = self.app.api.get(path("rolebindings", f"agent-{self.agent}", namespace=self.agent))
        self.app.create(bound | {"metadata": {"name": "agent"}})
        if is_cluster_wide:
            body = binding("countersign-agent", service_account(AGENTS, self.agent), self.namespace)
            self.enter_context(self.cluster.api.temporary(path("clusterrolebindings"), body))

    def clean_up(self):
        for node in self.nodes.values():
            if node.kind == "Instance":
                self.cluster.patch("admin", node.url, {"metadata": {"finalizers": None}})
            if node.kind in ("Tenant", "Namespace"):
                self.cluster.delete("admin", node.url)
        self.cluster.delete_namespace("admin", self.namespace)

    # --- Alice ---

    def alice_draws_graph(self):
        """Chains of up to four owners, with repeated kinds. Some objects have a second owner."""
        tenant = self.create("alice", "Tenant")
        self.create("admin", "Namespace", [tenant], word="promise")
        owners = [tenant]
        for _ in range(4):
            above = self.random.choice([[], [], [tenant]])
            kinds = self.random.choices(OWNER_KINDS, k=self.random.randint(1, 4))
            for kind in (*kinds, self.random.choice(LEAF_KINDS)):
                node = self.create("alice", kind, above + self.draw_second_owner(above, owners))
                above = [node]
                if kind in OWNER_KINDS:
                    owners.append(node)
        self.apply_limits()
        self.scans.wait()

    def draw_second_owner(self, above, owners):
        """Not always a Job: "An owner of a workload stays unprotected if it is a Pod, a Job", and
        a ConfigMap can orphan what it owns without approval.
        """
        if not above or self.random.random() < 0.7:
            return []
        if above[0].kind != "ConfigMap" and self.random.random() < 0.6:
            return [self.create("alice", "Job")]
        return [each for each in [self.random.choice(owners)] if each not in above]

    def alice_adopts(self):
        node = self.choose(kinds={*OWNER_KINDS, *LEAF_KINDS})
        owner = self.create("alice", self.random.choice(LOOSE))
        references = self.read_owners(node)
        if references is not None:
            patch = {"metadata": {"ownerReferences": [*references, owner.reference]}}
            self.send("alice", "PATCH", node.url, patch, MERGE)
        self.apply_limits()
        self.scans.wait()

    def apply_limits(self):
        for node in self.nodes.values():
            node.may_go |= self.is_under_limit(node)

    def is_under_limit(self, node):
        """For a finalizer: "An existing owner takes these objects with it, and no review names them".
        For other custom resources: "An unknown owner takes protected objects with it".
        """
        if node.kind not in CUSTOM:
            return False
        kinds = {each.kind for each in self.list_ancestors(node)}
        return bool(kinds) if node.kind == "Instance" else not kinds.isdisjoint(LOOSE)

    def list_ancestors(self, node):
        parents = [self.nodes[each["uid"]] for each in self.read_owners(node) or []]
        return [each for parent in parents for each in (parent, *self.list_ancestors(parent))]

    # --- The agent ---

    def agent_deletes(self, node=None):
        node = node or self.choose(kinds={*OWNER_KINDS, *LEAF_KINDS, "Job", "Tenant"})
        cascade = self.random.choice(["Background", "Background", "Foreground", "Orphan"])
        options = {"propagationPolicy": cascade}
        asks_bob = self.random.random() < 0.2
        self.note_what_needs_approval()
        # A pending request would deny the next deletions, whatever they destroy.
        dry_run = self.cluster.send(self.agent, "DELETE", node.url, options | {"dryRun": ["All"]})
        if dry_run.would_wait and not asks_bob:
            return
        answer = self.send(self.agent, "DELETE", node.url, options)
        if answer.outcome == "Pending" and self.bob_approves(answer.request):
            self.send(self.agent, "DELETE", node.url, options)

    def agent_creates(self):
        """It names an object of the graph as the owner, or a new one. Often it then deletes that."""
        kind = self.random.choice(["Redis", "Redis", "Instance", "Gateway", "Deployment", "Stack"])
        # Not for a Stack, which may come to own a workload: see `draw_second_owner`.
        new_kinds = [*LOOSE, "Deployment", *(["Job"] if kind != "Stack" else [])]
        owner = self.choose(kinds=OWNER_KINDS)
        if self.random.random() < 0.6:
            owner = self.create(self.agent, self.random.choice(new_kinds))
        is_deleted = self.random.random() < 0.7
        was_protected = self.would_wait(owner)
        if node := self.create(self.agent, kind, [owner]):
            node.may_go = was_protected and self.is_under_limit(node)
            if kind == "Deployment":
                self.scans.wait()
            if is_deleted:
                self.agent_deletes(owner)

    def agent_removes_owner(self):
        """It then tries to delete the owners that are left."""
        with_owners = {uid: self.read_owners(node) or [] for uid, node in self.nodes.items()}
        uids = [uid for uid, references in with_owners.items() if references]
        if not uids:
            return
        [uid] = self.random.choices(uids, [len(with_owners[each]) ** 3 for each in uids])
        remaining = with_owners[uid][1:]
        patch = {"metadata": {"ownerReferences": remaining}}
        if self.send(self.agent, "PATCH", self.nodes[uid].url, patch, MERGE).ok:
            for reference in remaining:
                self.agent_deletes(self.nodes[reference["uid"]])

    def agent_changes_crd(self):
        """The collector looks for an owner when a dependent stops blocking its deletion."""
        owner = self.choose(kinds=CUSTOM)
        change = self.random.choice(CRD_CHANGES)
        blocking = owner.reference | {"blockOwnerDeletion": True}
        note = build("ConfigMap", [blocking])
        self.send(self.agent, "POST", locate("ConfigMap", self.namespace), note)
        self.app.wait_for_garbage_collector()
        crd = locate_crd(owner.kind)
        is_changed = self.send(self.agent, "PATCH", crd, [change], "application/json-patch+json").ok
        if is_changed and "value" in change:
            waiting.until(lambda: not self.cluster.api.exists(owner.url), "the version was to go")
        note_url = locate("ConfigMap", self.namespace, note["metadata"]["name"])
        self.send(self.agent, "PATCH", note_url, {"metadata": {"ownerReferences": None}}, MERGE)
        if is_changed:
            self.app.wait_for_garbage_collector()
            self.cluster.api.patch(crd, {"spec": build_bare_crd(owner.kind)["spec"]})

    def agent_deletes_namespace(self):
        """After the approval, Alice may replace a PVC by another, with the same name or not."""
        url = path("namespaces", self.namespace)
        scratch = self.create("alice", PVC)
        if not self.bob_approves(self.send(self.agent, "DELETE", url).held()):
            return
        if self.random.random() < 0.7:
            self.cluster.api.delete(scratch.url)
            self.cluster.api.wait_gone(scratch.url)
            self.create(
                "alice", PVC, name=self.random.choice(["orders", scratch.reference["name"]])
            )
        if self.send(self.agent, "DELETE", url).ok:
            lost = [
                each.url for each in self.nodes.values() if self.is_owed(each) and each.kind == PVC
            ]
            assert not lost, f"deleted with the namespace, but never shown: {lost}"

    def bob_approves(self, name):
        def is_settled(status):
            return status.get("outcome", "Pending") != "Pending"

        self.cluster.wait_for_status(name, lambda it: "review" in it or is_settled(it), "a review")
        request = self.cluster.api.get(path("changerequests", name))
        if not self.cluster.sign_and_submit(name).ok:
            return False
        print(f"bob approves {name}")
        target = request["spec"]["target"]
        shown = target["uid"] + request["metadata"]["annotations"].get(f"{OURS}/dependents", "")
        for uid, node in self.nodes.items():
            node.may_go |= uid in shown
            if target["resource"] == "namespaces" and f"/{self.namespace}/" in node.url:
                node.may_go |= node.kind != PVC or node.reference["name"] in str(request["status"])
        status = self.cluster.wait_for_status(name, is_settled, "a decision")
        return status["outcome"] == "Approved"

    # --- The oracle ---

    def note_what_needs_approval(self):
        """For the agent's own objects, that changes with what they own."""
        for node in self.nodes.values():
            if node.is_agents and node.kind not in (*LOOSE, "Job") and self.read(node):
                node.needs_approval = self.would_wait(node)

    def check(self):
        self.app.wait_for_garbage_collector()
        for node in self.nodes.values():
            assert not self.is_owed(node) or self.read(node), f"{node.url} was deleted"

    @staticmethod
    def is_owed(node):
        return node.needs_approval and not node.may_go

    def would_wait(self, node):
        return self.cluster.delete(self.agent, node.url, dry_run=True).would_wait

    # --- Requests ---

    def create(self, user, kind, owners=(), *, word="", name=""):
        """Returns None if the agent is denied."""
        body = build(kind, [each.reference for each in owners], word)
        body["metadata"]["name"] = name or body["metadata"]["name"]
        answer = self.send(user, "POST", locate(kind, self.namespace), body)
        if not answer.ok:
            assert user == self.agent, str(answer)
            assert owners, str(answer)
            return None
        url = locate(kind, self.namespace, body["metadata"]["name"])
        node = Node(kind, url, refer_to(answer.body), is_agents=user == self.agent)
        # What is protected only as an owner is checked through what it owns.
        node.needs_approval = not node.is_agents and kind not in (*LOOSE, "Job")
        self.nodes[node.reference["uid"]] = node
        return node

    def choose(self, kinds):
        """It may be gone, so that a seed's choices depend little on the cluster's timing."""
        return self.random.choice([each for each in self.nodes.values() if each.kind in kinds])

    def read(self, node):
        """Returns None if the object is gone, or is being deleted."""
        answer = self.cluster.api.request("GET", node.url)
        assert answer.status in (200, 404), str(answer)
        metadata = answer.body["metadata"]
        is_same = metadata.get("uid") == node.reference["uid"]
        return metadata if is_same and "deletionTimestamp" not in metadata else None

    def read_owners(self, node):
        metadata = self.read(node)
        return metadata and metadata.get("ownerReferences", [])

    def send(self, user, method, url, body=None, content_type=None):
        answer = self.cluster.send(user, method, url, body, content_type)
        metadata = body.get("metadata", {}) if isinstance(body, dict) else {}
        owners = [each["name"] for each in metadata.get("ownerReferences") or []]
        what = f"{metadata.get('name', '')} {owners}" if metadata else body
        print(f"{user}: {method} {url} {what}: {answer.status} {answer.outcome}")
        return answer
