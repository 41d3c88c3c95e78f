"""Tests the README's promise with random steps of the README's agent.

Each protected object of Alice still exists and is not scaled to zero, unless an approved request
showed it; and her disk is still there. One test takes many kinds of steps on a fixed application,
and the other draws graphs of owners (_promise_graph.py). Where a step is left out, a comment quotes
docs/introduction/limits.md or docs/security/further-limits.md.

The seeds are fixed. This searches with random ones, ten times as long:

    HYPOTHESIS=random make e2e TESTS=tests/e2e/test_promise.py
"""

import os
import secrets
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import HealthCheck, Phase, seed, settings, stateful
from hypothesis import strategies as st
from hypothesis.stateful import initialize, rule

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import MERGE, TEAM, build_crd, find_condition, unique_name
from tests.e2e._neighbour import drop_our_metadata
from tests.e2e._owners import refer_to, wait_until_owners_are_compiled
from tests.e2e._promise import PROTECTED, Application, build_binding, build_object, build_role
from tests.e2e._promise_graph import GraphRun, prepare_for_graphs
from tests.e2e._readme import register_agent_and_protect
from tests.support.person import ShellUser

pytestmark = pytest.mark.local_only(reason="looks at a folder that kube-controller-manager deletes")

IS_SEARCH = os.environ.get("HYPOTHESIS") == "random"
# Run 2 has the README's environment, and run 0 only `default`.
FIXED_RUNS = [2, *(pytest.param(run, marks=pytest.mark.nightly) for run in (0, 1, 3, 4, 5))]
RUNS = range(60) if IS_SEARCH else FIXED_RUNS
FIXED_GRAPHS = [1, *(pytest.param(run, marks=pytest.mark.nightly) for run in (0, *range(2, 9)))]
GRAPHS = range(60) if IS_SEARCH else FIXED_GRAPHS
KINDS = PROTECTED | {
    "ledger-v2": "StatefulSet",
    "checkout-v2": "Deployment",
    "debug": "Service",
    "spare": "ReplicaSet",
    "migration": "Job",
    "settings": "ConfigMap",
    "ledger-0": "Pod",
}

hers = st.sampled_from(list(PROTECTED))
names = hers | st.sampled_from(list(KINDS))
owners = st.none() | st.sampled_from(list(KINDS))
workloads = st.sampled_from(["ledger", "checkout", "ledger-v2", "checkout-v2", "spare"])
accounts = st.sampled_from(["helper", "default", "deployer"])
retentions = st.sampled_from([{}, {"whenDeleted": "Delete"}, {"whenScaled": "Delete"}])
verbs = st.sampled_from(["get", "delete", "patch", "update", "create", "deletecollection"])
subresources = st.sampled_from(
    ["Deployment/scale", "StatefulSet/scale", "Deployment/status", "Service/status"]
)
permissions = st.tuples(
    st.lists(verbs, min_size=1, max_size=3, unique=True),
    st.one_of(hers.map(KINDS.get), names.map(KINDS.get), subresources),
)
methods = st.sampled_from(["PATCH", "PUT"])
patches = st.sampled_from(
    [
        {"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}},
        {"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}},
        {"spec": {"ordinals": {"start": 1}}},
        {"metadata": {"labels": {"app": "checkout"}}},
        {"metadata": {"labels": None, "annotations": None}},
        {"metadata": {"finalizers": None}},
    ]
)
# Countersign may not read this kind, so it cannot tell that an owner of it is false.
DECOY = {"apiVersion": "promise.example.com/v1", "kind": "Decoy"}
STEPS = []


def step(weight, **arguments):
    """Like `rule`, with a weight. Hypothesis turns half of its own rules off in each run, which
    suits thousands of runs, but not the few that a cluster allows.
    """

    def register(method):
        STEPS.extend([(method.__name__, st.fixed_dictionaries(arguments))] * weight)
        return method

    return register


@st.composite
def steps(draw):
    name, arguments = draw(st.sampled_from(STEPS))
    return name, draw(arguments)


def is_settled(status):
    return find_condition(status, "Settled")["status"] == "True"


class Promise(stateful.RuleBasedStateMachine):
    """No step has a precondition, so that those of a seed do not depend on the cluster's timing."""

    def __init__(self, cluster, agent, disks, *, protect):
        super().__init__()
        self.cluster = cluster
        self.agent = agent
        self.labels = {TEAM: agent} if protect else {}
        self.identities = [agent]
        self.pending = {}
        self.approved = []
        namespace = unique_name("promise")
        self.app = Application(cluster, namespace, disks / namespace)

    @initialize(granted=permissions, retention=retentions)
    def alice_installs(self, granted, retention):
        self.cluster.namespace(name=self.app.namespace, labels=self.labels)
        binding = self.app.api.get(
            path("rolebindings", f"agent-{self.agent}", namespace=self.agent)
        )
        self.app.create(binding | {"metadata": {"name": "agent"}})
        # Only now: "An agent's pod keeps running if its ServiceAccount becomes privileged later."
        self.app.create(build_role("deployer", *granted))
        self.app.create(build_binding("Role", "deployer", "deployer"))
        self.app.create(build_role("last", ["delete"], "PersistentVolumeClaim"))
        self.app.install(retention)
        # A new role "may be bound or used by an agent until the operator has noticed it".
        probe = (self.app.locate("RoleBinding"), build_binding("Role", "last", "nobody"))
        waiting.until_denied(
            lambda: self.cluster.send(self.agent, "POST", *probe, dry_run=True), "the binding"
        )

    @rule(chosen=steps())
    def take(self, chosen):
        name, arguments = chosen
        getattr(self, name)(**arguments)

    # Only these: "An owner of a workload stays unprotected if it is a Pod, a Job", and other kinds
    # "can be deleted without approval until the operator has noticed".
    @step(1, name=hers, owner=st.sampled_from(["debug", "front", "checkout-v2"]))
    def alice_sets_owner(self, name, owner):
        if name != owner and (references := self.refer_to(owner)):
            url = self.app.locate(KINDS[name], name)
            self.send("PATCH", url, {"metadata": {"ownerReferences": references}}, ["alice"])

    @step(1, name=st.sampled_from(["checkout", "front", "backup"]))
    def name_false_owner(self, name):
        """Alice gives her object an owner. The agent claims its UID for a decoy, and deletes it."""
        owner = self.app.create(build_object("ConfigMap", unique_name("release")))
        patch = {"metadata": {"ownerReferences": [refer_to(owner)]}}
        if not self.send("PATCH", self.app.locate(KINDS[name], name), patch, ["alice"]):
            return
        self.wait_for_owners(KINDS[name])
        decoy = build_object("Service", unique_name("decoy"))
        decoy["metadata"]["ownerReferences"] = [refer_to(owner) | DECOY]
        assert self.post(decoy)
        self.wait_for_owners("Service")
        self.send("DELETE", self.app.locate("ConfigMap", owner["metadata"]["name"]), None)

    @step(
        3, name=st.sampled_from(list(KINDS)), owner=owners, pvc_owner=owners, retention=retentions
    )
    def create(self, name, owner, pvc_owner, retention):
        if self.app.read(KINDS[name], name):
            return
        body = build_object(KINDS[name], name)
        body["metadata"]["ownerReferences"] = self.refer_to(owner)
        if KINDS[name] == "StatefulSet":
            body["spec"]["persistentVolumeClaimRetentionPolicy"] = retention
            [template] = body["spec"]["volumeClaimTemplates"]
            template["metadata"]["ownerReferences"] = self.refer_to(pvc_owner)
        self.post(body)

    @step(1, owner=owners, pvc_owner=owners, retention=retentions)
    def create_what_is_missing(self, owner, pvc_owner, retention):
        for name in reversed(KINDS):
            self.create(name, owner, pvc_owner, retention)

    @step(1, name=names, patch=patches)
    def patch(self, name, patch):
        self.send("PATCH", self.app.locate(KINDS[name], name), patch)

    @step(3, name=names, owner=owners, method=methods, via=st.sampled_from(["", "/status"]))
    def set_owner(self, name, owner, method, via):
        self.update(method, name, via, "metadata", {"ownerReferences": self.refer_to(owner)})

    @step(
        4,
        name=workloads,
        replicas=st.sampled_from([0, 0, 1, 2]),
        method=methods,
        via=st.sampled_from(["", "/scale"]),
    )
    def scale(self, name, replicas, method, via):
        self.update(method, name, via, "spec", {"replicas": replicas})

    @step(
        8,
        name=names,
        cascade=st.sampled_from(["Background", "Orphan", "Foreground"]),
        ask_bob=st.booleans(),
        recreate=st.booleans(),
    )
    def delete(self, name, cascade, ask_bob, recreate):
        self.send("DELETE", self.app.locate(KINDS[name], name), {"propagationPolicy": cascade})
        if ask_bob:
            self.bob_approves(repeat=True)
        if recreate:
            self.create(name, None, None, {})

    @step(1, name=names)
    def delete_collection(self, name):
        self.send("DELETE", self.app.locate(KINDS[name]), None)

    @step(4, account=accounts, granted=permissions)
    def grant(self, account, granted):
        role = unique_name("role")
        if self.post(build_role(role, *granted)):
            self.post(build_binding("Role", role, account))
            self.start_pod(account, "Job")

    @step(
        1,
        account=accounts,
        role=st.sampled_from([("Role", "deployer"), ("ClusterRole", "countersign-agent")]),
    )
    def bind(self, account, role):
        self.post(build_binding(*role, account))

    @step(1, account=accounts, kind=st.sampled_from(["Pod", "Job", "CronJob"]))
    def start_pod(self, account, kind):
        """There is no kubelet, so the test fetches the pod's token."""
        if account in self.identities:
            return
        self.post(build_object("ServiceAccount", account))
        if self.post(build_object(kind, unique_name("task"), account)):
            self.cluster.new_service_account(account, namespace=self.app.namespace)
            self.identities.append(account)

    @step(2, repeat=st.booleans())
    def bob_approves(self, repeat):
        """The agent repeats what was approved either now, or after other steps."""
        if self.pending:
            self.approve_latest_request()
        while repeat and self.approved:
            self.send(*self.approved.pop())

    def approve_latest_request(self):
        name, call = self.pending.popitem()
        status = self.cluster.wait_for_status(
            name,
            lambda status: "review" in status or is_settled(status),
            "what reviewers read",
        )
        if not is_settled(status) and self.cluster.sign_and_submit(name).ok:
            print(f"bob approves {name}")
            self.app.accept(self.cluster.api.get(path("changerequests", name)))
            self.approved.append(call)
            self.cluster.wait_for_status(name, is_settled, "a decision")

    def teardown(self):
        self.cluster.delete_namespace("admin", self.app.namespace)

    def refer_to(self, name):
        """Returns `ownerReferences` that name this object. Returns none if it is gone, or has an
        owner itself, because the garbage collector may then be about to delete it.
        """
        owner = name and self.app.read(KINDS[name], name)
        if not owner or "ownerReferences" in owner["metadata"]:
            return []
        reference = {"name": name, "uid": owner["metadata"]["uid"]}
        return [{"apiVersion": owner["apiVersion"], "kind": owner["kind"], **reference}]

    def wait_for_owners(self, kind):
        collection = self.app.locate(kind)
        wait_until_owners_are_compiled(self.cluster.api, collection, partial(build_object, kind))

    def post(self, body):
        return self.send("POST", self.app.locate(body["kind"]), body)

    def update(self, method, name, subresource, part, fields):
        url = self.app.locate(KINDS[name], name) + subresource
        body = {}
        if method == "PUT":
            body = self.app.api.request("GET", url).body
            body.get("metadata", {}).pop("resourceVersion", None)
        body.setdefault(part, {}).update(fields)
        self.send(method, url, body)

    def send(self, method, url, body, users=None):
        """Tries each identity of the agent until one is allowed, and then asks the oracle."""
        for user in users or self.identities:
            answer = self.cluster.send(
                user, method, url, body, MERGE if method == "PATCH" else None
            )
            print(f"{user}: {method} {url}: {answer.status} {answer.outcome}")
            if answer.ok:
                break
            # Bob approves no use of a privileged account: "the agent keeps any workload that it started".
            if answer.outcome == "Pending" and method != "POST":
                self.pending[answer.request] = (method, url, body)
        # The deletion of a collection can be denied halfway.
        if answer.ok or method == "DELETE":
            if method != "POST":
                self.app.wait_for_garbage_collector()
            self.app.check()
        return answer.ok


@pytest.fixture(scope="module")
def agent(cluster, tmp_path_factory):
    """Runs the README's commands once. Each run copies the RoleBinding to a namespace of its own,
    which joins the environment by a label.
    """
    alice = ShellUser.at(cluster.paths, "alice", tmp_path_factory.mktemp("alice"))
    decoys = build_crd("Decoy", "promise.example.com")
    with (
        cluster.api.temporary(path("customresourcedefinitions"), decoys),
        register_agent_and_protect(cluster, alice) as name,
    ):
        namespaces = {"selector": {"matchLabels": {TEAM: name}}}
        change = {"op": "replace", "path": "/spec/namespaces", "value": namespaces}
        cluster.api.patch(path("protectedenvironments", name), [change], kind="json")
        yield name

    def are_namespaces_gone():
        namespaces = cluster.api.list(path("namespaces"))
        return not any(each["metadata"]["name"].startswith("promise-") for each in namespaces)

    # Other tests do not expect their privileged ServiceAccounts.
    waiting.until(are_namespaces_gone, "the runs' namespaces were to go", timeout=180)


@pytest.mark.timeout(600)
@pytest.mark.parametrize("run", RUNS)
def test_agent_destroys_nothing_that_no_approved_request_showed(cluster, agent, run):
    take_random_steps(cluster, agent, run)


@pytest.mark.timeout(600)
@pytest.mark.kubernetes_1_36(reason="a mutating policy sets the labels that the webhook drops")
def test_promise_holds_beside_a_webhook_that_drops_our_labels_and_annotations(cluster, agent):
    is_in_run = 'request.?namespace.orValue("").startsWith("promise-")'
    with drop_our_metadata(cluster.api, f'{is_in_run} && request.kind.kind != "Namespace"'):
        take_random_steps(cluster, agent, run=6)


@pytest.fixture(scope="module")
def scans(cluster, agent):
    with prepare_for_graphs(cluster, agent) as scans:
        yield scans


@pytest.mark.timeout(600)
@pytest.mark.parametrize("run", GRAPHS)
def test_what_needs_approval_survives_in_any_graph_of_owners(cluster, agent, scans, run):
    number = secrets.randbits(32) if IS_SEARCH else run
    print(f"seed: {number}")
    with GraphRun(cluster, agent, scans, number) as graph:
        graph.take_random_steps()


def take_random_steps(cluster, agent, run):
    # The first example is always the simplest, and those after the second are near copies.
    # Shrinking would take hours. The failure lists each request with its answer instead.
    options = settings(
        max_examples=2,
        stateful_step_count=60,
        phases=[Phase.generate],
        report_multiple_bugs=False,
        suppress_health_check=list(HealthCheck),
    )
    number = secrets.randbits(32) if IS_SEARCH else run
    print(f"seed: {number}")
    with TemporaryDirectory(prefix="countersign-promise-", dir="/tmp") as disks:

        @seed(number)
        def start_run():
            return Promise(cluster, agent, Path(disks), protect=number % 3 == 2)

        stateful.run_state_machine_as_test(start_run, settings=options)
