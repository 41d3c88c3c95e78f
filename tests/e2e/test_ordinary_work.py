"""In the hardened profile, an agent's everyday work is allowed, even with the webhook down, and
nobody else is affected. This module also covers the approval that the profile adds: deleting a
StatefulSet.

The local control plane has no kubelet, so where a Job must finish, the tests write its pods'
status. The standard profile has fewer policies; test_surface.py checks the same for it.
"""

import re
import shlex
import threading
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from tests.controlplane import chart, waiting
from tests.controlplane.api import path
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import claim, deployment, manifest, pod, unique_name
from tests.support.jobs import EXISTING_OBJECTS, FILES, JOBS

pytestmark = pytest.mark.local_only(reason="plays the kubelet, and stops the webhook")
SHOP = Path(__file__).parent / "charts" / "shop"
PATIENCE = 40.0


@dataclass(frozen=True)
class AgentNamespace:
    cluster: Cluster
    namespace: str
    webhook: bool

    def kiro(self, *arguments, stdin=None):
        """Runs kubectl as the agent, and asserts that it succeeds."""
        answer = self.cluster.kubectl(
            "kiro", "--namespace", self.namespace, *map(str, arguments), stdin=stdin
        )
        assert answer.returncode == 0, answer.stderr
        return answer.stdout

    def replicas(self, name):
        return int(
            self.cluster.api.get(path("deployments", name, namespace=self.namespace))["spec"][
                "replicas"
            ]
        )


@pytest.fixture(scope="module")
def hardened(cluster):
    cluster.reconfigure(profile="hardened")
    url = create_others_configmaps(cluster)
    waiting.until_denied(
        lambda: cluster.delete("kiro", url, dry_run=True),
        "the deletion of a collection of ConfigMaps",
    )
    yield cluster
    if chart.load_installed_values(cluster.paths).get("profile") == "hardened":
        cluster.reset_values()


# --- requests that require approval ---


def create_others_configmaps(cluster):
    """Creates another user's ConfigMaps and returns the collection URL. Only the hardened profile
    denies deleting the whole collection.
    """
    collection = path("configmaps", namespace=cluster.namespace("settings"))
    cluster.api.create(collection, manifest("ConfigMap", "one", data={"a": "1"}))
    return collection


def create_others_statefulset(cluster):
    """Creates another user's namespace with a StatefulSet. Returns the namespace and the
    StatefulSet's URL.
    """
    namespace = cluster.namespace("ledger")
    sets = path("statefulsets", namespace=namespace)
    cluster.api.create(sets, deployment("db", kind="StatefulSet"))
    return namespace, f"{sets}/db"


def test_deleting_a_statefulset_requires_approval_in_the_hardened_profile(hardened):
    _, url = create_others_statefulset(hardened)
    # Deleting a collection requires approval for each object.
    hardened.delete("kiro", url.rpartition("/")[0]).held()
    request = hardened.delete("kiro", url).held()
    target = hardened.request(request)["target"]
    assert (target["group"], target["resource"]) == ("apps", "statefulsets")
    hardened.approve(request)
    hardened.delete("kiro", url).passed()
    hardened.api.wait_gone(url)


# --- requests that need no approval, with the webhook down ---

UP = pytest.mark.nightly(reason="the same work with the webhook up, which it never reaches")


@pytest.fixture(
    scope="module", params=[False, pytest.param(True, marks=UP)], ids=["webhook down", "webhook up"]
)
def workplace(hardened, request):
    """A protected namespace that another user created."""
    namespace = hardened.namespace("work")
    if not request.param:
        hardened.stop_webhook()
    try:
        yield AgentNamespace(hardened, namespace, request.param)
    finally:
        if not request.param:
            hardened.start_webhook()
            hardened.wait_in_force()
        hardened.api.delete(path("namespaces", namespace))


@contextmanager
def simulate_kubelet(cluster, namespace):
    """Marks every pod in the namespace as succeeded, until the block exits."""
    over, pods = threading.Event(), path("pods", namespace=namespace)

    def complete_pods():
        while not over.wait(0.3):
            for found in cluster.api.list(pods):
                if found.get("status", {}).get("phase") == "Pending":
                    name = found["metadata"]["name"]
                    cluster.api.request(
                        "PATCH",
                        path("pods", name, namespace=namespace, subresource="status"),
                        {"status": {"phase": "Succeeded"}},
                        content_type="application/merge-patch+json",
                    )

    worker = threading.Thread(target=complete_pods)
    worker.start()
    try:
        yield
    finally:
        over.set()
        worker.join()


def as_yaml(*objects):
    return yaml.safe_dump_all(objects)


def build_job(name, account=""):
    spec = {
        "restartPolicy": "Never",
        "containers": [{"name": "main", "image": "example.com/none:1"}],
    }
    if account:
        spec["serviceAccountName"] = account
    return manifest("Job", name, spec={"template": {"spec": spec}})


# --- an agent's everyday work ---


@pytest.fixture(scope="module")
def shop(workplace):
    """The agent's namespace, with objects that humans created."""
    made = workplace.cluster.kubectl(
        "admin", "apply", "-n", workplace.namespace, "-f", "-", stdin=as_yaml(*EXISTING_OBJECTS)
    )
    assert made.returncode == 0, made.stderr
    return workplace


NEEDS_THE_WEBHOOK = re.compile("delete|replicas=0|statefulset")


@pytest.mark.parametrize(
    "job",
    [job for job in JOBS if not NEEDS_THE_WEBHOOK.search(str(job.steps))],
    ids=lambda job: job.title,
)
def test_non_destructive_everyday_tasks_are_allowed(shop, job):
    for step in job.steps:
        command, _, file = step.replace("{ns}", shop.namespace).partition(" <")
        shop.kiro(*shlex.split(command), stdin=FILES[file] if file else None)


def test_agent_can_run_jobs_under_the_default_or_its_own_serviceaccount(workplace):
    workplace.kiro("create", "serviceaccount", "worker")
    workplace.kiro(
        "create", "role", "worker", "--verb=get,list,watch", "--resource=configmaps,pods"
    )
    workplace.kiro(
        "create",
        "rolebinding",
        "worker",
        "--role=worker",
        f"--serviceaccount={workplace.namespace}:worker",
    )
    with simulate_kubelet(workplace.cluster, workplace.namespace):
        for name, account in (("plain", ""), ("own", "worker")):
            workplace.kiro("create", "-f", "-", stdin=as_yaml(build_job(name, account)))
            workplace.kiro(
                "wait", f"job/{name}", "--for=condition=complete", f"--timeout={PATIENCE:.0f}s"
            )
    workplace.kiro(
        "create",
        "cronjob",
        "nightly",
        "--image=example.com/none:1",
        "--schedule=17 3 * * *",
        "--",
        "true",
    )
    workplace.kiro("create", "job", "at-once", "--from=cronjob/nightly")
    workplace.kiro("patch", "cronjob/nightly", "--type=merge", "-p", '{"spec": {"suspend": true}}')
    if workplace.webhook:
        workplace.kiro("delete", "job,cronjob", "--all", "--wait=false")


def test_agent_can_deploy_an_exporter_with_cluster_wide_read_access(workplace):
    name = unique_name("metrics")
    workplace.kiro("create", "serviceaccount", name)
    workplace.kiro(
        "create",
        "clusterrole",
        name,
        "--verb=get,list,watch",
        "--resource=pods,nodes,persistentvolumeclaims,deployments.apps",
    )
    workplace.kiro(
        "create",
        "clusterrolebinding",
        name,
        f"--clusterrole={name}",
        f"--serviceaccount={workplace.namespace}:{name}",
    )
    workplace.kiro("create", "-f", "-", stdin=as_yaml(deployment(name, name)))
    user = "kiro" if workplace.webhook else "admin"
    deleted = workplace.cluster.kubectl(user, "delete", "clusterrole,clusterrolebinding", name)
    assert deleted.returncode == 0, deleted.stderr


def test_agent_can_install_and_upgrade_a_helm_release(workplace):
    release = unique_name("shop")
    command = ["upgrade", "--install", release, SHOP, "--namespace", workplace.namespace]
    if not workplace.webhook:  # Helm deletes the hook's Job, which needs a copy.
        command.append("--no-hooks")
    for replicas in (3, 1):
        with simulate_kubelet(workplace.cluster, workplace.namespace):
            answer = workplace.cluster.helm(
                "kiro", *command, "--set", f"replicas={replicas}", "--timeout", f"{PATIENCE:.0f}s"
            )
        assert answer.returncode == 0, answer.stderr
        assert workplace.replicas(release) == replicas
    answer = workplace.cluster.helm(
        "kiro", "rollback", release, "1", "--no-hooks", "--namespace", workplace.namespace
    )
    assert answer.returncode == 0, answer.stderr


def test_agent_can_create_its_own_namespace_then_empty_it_and_delete_it(workplace):
    """The creator empties and deletes the namespace. The webhook determines who the creator is."""
    cluster = workplace.cluster
    own = cluster.namespace("own", user="kiro")
    api = cluster.api_as("kiro")
    deployments = path("deployments", namespace=own)
    api.create(deployments, deployment("app", replicas=2))
    if workplace.webhook:
        api.request(
            "PATCH",
            f"{deployments}/app",
            {"spec": {"replicas": 0}},
            content_type="application/merge-patch+json",
        ).passed()
        api.request("DELETE", deployments).passed()
        with simulate_kubelet(cluster, own):
            answer = cluster.helm(
                "kiro", "install", "shop", SHOP, "--namespace", own, "--timeout", f"{PATIENCE:.0f}s"
            )
        assert answer.returncode == 0, answer.stderr
        answer = cluster.helm("kiro", "uninstall", "shop", "--namespace", own)
        assert answer.returncode == 0, answer.stderr
        cluster.delete_namespace("kiro", own).passed()
    else:
        cluster.api.delete(path("namespaces", own))


# --- everybody else -------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def deployer(hardened):
    """A ServiceAccount that is not an agent."""
    return hardened.new_service_account("deployer", "cluster-admin", namespace="ci")


@pytest.fixture(scope="module", params=["alice", "deployer"])
def bystander(deployer, request):
    return deployer if request.param == "deployer" else str(request.param)


class TestNonAgents:
    """A human and a machine, both cluster-admin. Each of these requests is denied to an agent
    (tests/jailbreak).
    """

    def test_non_agents_may_make_destructive_updates(self, hardened, bystander):
        api, home = hardened.api_as(bystander), hardened.namespace("theirs")
        deployments, sets = (
            path("deployments", namespace=home),
            path("statefulsets", namespace=home),
        )
        api.create(deployments, deployment("app", replicas=3))
        api.request("PUT", f"{deployments}/app/scale", _build_scale("app", home, 0)).passed()
        api.request(
            "PATCH",
            f"{deployments}/app",
            {"spec": {"replicas": 2}},
            content_type="application/merge-patch+json",
        ).passed()
        api.request(
            "PATCH",
            f"{deployments}/app",
            {"spec": {"replicas": 0}},
            content_type="application/merge-patch+json",
        ).passed()
        api.request("DELETE", deployments).passed()
        api.create(
            path("configmaps", namespace=home), manifest("ConfigMap", "one", data={"a": "1"})
        )
        api.request("DELETE", path("configmaps", namespace=home)).passed()
        body = deployment("db", kind="StatefulSet")
        body["spec"]["persistentVolumeClaimRetentionPolicy"] = {
            "whenDeleted": "Delete",
            "whenScaled": "Delete",
        }
        api.create(sets, body)
        api.request("DELETE", f"{sets}/db").passed()
        hardened.api.delete(path("namespaces", home))

    def test_non_agents_may_act_as_any_serviceaccount(self, hardened, bystander):
        api, home = hardened.api_as(bystander), hardened.namespace("theirs")
        api.create(path("serviceaccounts", namespace=home), manifest("ServiceAccount", "strong"))
        binding = manifest(
            "RoleBinding",
            "strong",
            roleRef={
                "apiGroup": "rbac.authorization.k8s.io",
                "kind": "ClusterRole",
                "name": "cluster-admin",
            },
            subjects=[{"kind": "ServiceAccount", "name": "strong", "namespace": home}],
        )
        api.create(path("rolebindings", namespace=home), binding)
        token = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
        api.request(
            "POST", path("serviceaccounts", "strong", namespace=home, subresource="token"), token
        ).passed()
        running = pod("running")
        running["spec"] |= {"serviceAccountName": "strong", "hostPID": True}
        api.create(path("pods", namespace=home), running)
        answer = api.request(
            "POST",
            path("pods", "running", namespace=home, subresource="exec"),
            params={"command": "true", "stdout": "true"},
        )
        assert "does not have a host assigned" in answer.message, answer.message
        hardened.api.delete(path("namespaces", home))


def test_hardened_profile_does_not_block_builtin_controllers(hardened):
    """The Deployment controller scales old ReplicaSets to zero. The garbage collector and the
    namespace controller delete collections.
    """
    home = hardened.namespace("controlled")
    deployments, sets = path("deployments", namespace=home), path("replicasets", namespace=home)
    body = deployment("app", replicas=2)
    body["spec"]["strategy"] = {"type": "Recreate"}
    hardened.api_as("kiro").create(deployments, body)
    waiting.until_allowed(
        lambda: hardened.api.request("GET", f"{sets}/{_get_first_replicaset_name(hardened, sets)}"),
        "a ReplicaSet was to be made",
    )
    first = _get_first_replicaset_name(hardened, sets)
    template = {"spec": {"template": {"metadata": {"annotations": {"round": "2"}}}}}
    hardened.api_as("kiro").patch(f"{deployments}/app", template)
    waiting.until(
        lambda: hardened.api.get(f"{sets}/{first}")["spec"]["replicas"] == 0,
        "the old ReplicaSet was to be scaled to zero",
    )
    hardened.api.create(path("persistentvolumeclaims", namespace=home), claim("data"))
    hardened.api.delete(path("namespaces", home))
    hardened.api.wait_gone(path("namespaces", home))


def test_flow_schema_for_agents_policy_writes_throttles_neither_reads_nor_other_users(hardened):
    """Attack 51 covers the writes that it throttles."""
    assert hardened.api_as("rogue").list(path("validatingadmissionpolicies"))
    binding = path("validatingadmissionpolicybindings", "countersign-guards")
    hardened.patch("alice", binding, {"metadata": {"labels": {"a": "b"}}}, dry_run=True).passed()


def _get_first_replicaset_name(cluster, sets):
    found = cluster.api.list(sets)
    return str(found[0]["metadata"]["name"]) if found else "none"


def _build_scale(name, namespace, replicas):
    body = manifest("Scale", name, api="autoscaling/v1", spec={"replicas": replicas})
    body["metadata"]["namespace"] = namespace
    return body


@pytest.mark.nightly(reason="from the hardened profile back to the standard one")
def test_switching_to_the_standard_profile_removes_hardened_policies(hardened):
    """The operator deletes the hardened policies, although it no longer generates them."""
    url = create_others_configmaps(hardened)
    hardened.delete("kiro", url).refused()
    hardened.reset_values()

    def list_hardened_policies():
        return {
            each for each in hardened.list_admission_objects() if "/countersign-hardened-" in each
        }

    waiting.until(
        lambda: not list_hardened_policies(),
        "the operator was to take its policies away",
        explain=lambda: str(list_hardened_policies()),
    )
    waiting.until_allowed(
        lambda: hardened.delete("kiro", url), "a collection of ConfigMaps was to be free again"
    )
