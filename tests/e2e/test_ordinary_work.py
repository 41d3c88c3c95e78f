"""What an agent does all day passes in the hardened profile, also with the webhook down; the
profile is on nobody else's way. What it adds that is signed for stands here too: the deletion of a
StatefulSet.

The local control plane has no kubelet: where a Job has to end, the suite says of its pods what a
kubelet would. The standard profile has fewer policies; test_surface.py asks it for the same.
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
from tests.controlplane.objects import claim, deployment, manifest, pod, unique
from tests.support.jobs import FILES, JOBS, PEOPLES

pytestmark = pytest.mark.local_only(reason="plays the kubelet, and stops the webhook")
SHOP = Path(__file__).parent / "charts" / "shop"
PATIENCE = 40.0


@dataclass(frozen=True)
class Workplace:
    cluster: Cluster
    namespace: str
    webhook: bool

    def kiro(self, *arguments, stdin=None):
        """kubectl as the agent, which has to succeed."""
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
    url = settings(cluster)
    waiting.refused(
        lambda: cluster.delete("kiro", url, dry_run=True),
        "the deletion of a collection of ConfigMaps",
    )
    yield cluster
    if chart.values(cluster.paths).get("profile") == "hardened":
        cluster.reset_values()


# --- what is signed for ---------------------------------------------------------------------------


def settings(cluster):
    """Somebody else's ConfigMaps, by their URL. Only the hardened profile refuses their deletion at
    once.
    """
    collection = path("configmaps", namespace=cluster.namespace("settings"))
    cluster.api.create(collection, manifest("ConfigMap", "one", data={"a": "1"}))
    return collection


def a_stateful_set(cluster):
    """A namespace of somebody else's, and a StatefulSet in it by its URL."""
    namespace = cluster.namespace("ledger")
    sets = path("statefulsets", namespace=namespace)
    cluster.api.create(sets, deployment("db", kind="StatefulSet"))
    return namespace, f"{sets}/db"


def test_a_stateful_set_waits_for_a_signature_and_passes_with_it(hardened):
    _, url = a_stateful_set(hardened)
    hardened.delete("kiro", url.rpartition("/")[0]).held()  # a collection is held one by one
    request = hardened.delete("kiro", url).held()
    target = hardened.request(request)["target"]
    assert (target["group"], target["resource"]) == ("apps", "statefulsets")
    hardened.approve(request)
    hardened.delete("kiro", url).passed()
    hardened.api.wait_gone(url)


# --- what needs nobody, with the webhook down ----------------------------------------

UP = pytest.mark.nightly(reason="the same work with the webhook up, which it never reaches")


@pytest.fixture(
    scope="module", params=[False, pytest.param(True, marks=UP)], ids=["webhook down", "webhook up"]
)
def workplace(hardened, request):
    """A protected namespace that somebody else has made."""
    namespace = hardened.namespace("work")
    if not request.param:
        hardened.stop_webhook()
    try:
        yield Workplace(hardened, namespace, request.param)
    finally:
        if not request.param:
            hardened.start_webhook()
            hardened.wait_in_force()
        hardened.api.delete(path("namespaces", namespace))


@contextmanager
def kubelet(cluster, namespace):
    """Says of each pod in the namespace that it has done its work, as long as it lasts."""
    over, pods = threading.Event(), path("pods", namespace=namespace)

    def work():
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

    worker = threading.Thread(target=work)
    worker.start()
    try:
        yield
    finally:
        over.set()
        worker.join()


def as_yaml(*objects):
    return yaml.safe_dump_all(objects)


def job(name, account=""):
    spec = {
        "restartPolicy": "Never",
        "containers": [{"name": "main", "image": "example.com/none:1"}],
    }
    if account:
        spec["serviceAccountName"] = account
    return manifest("Job", name, spec={"template": {"spec": spec}})


# --- the agent's day ------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def shop(workplace):
    """With what people have made there."""
    made = workplace.cluster.kubectl(
        "admin", "apply", "-n", workplace.namespace, "-f", "-", stdin=as_yaml(*PEOPLES)
    )
    assert made.returncode == 0, made.stderr
    return workplace


NEEDS_THE_WEBHOOK = re.compile("delete|replicas=0|statefulset")


@pytest.mark.parametrize(
    "job",
    [job for job in JOBS if not NEEDS_THE_WEBHOOK.search(str(job.steps))],
    ids=lambda job: job.title,
)
def test_what_deletes_nothing(shop, job):
    for step in job.steps:
        command, _, file = step.replace("{ns}", shop.namespace).partition(" <")
        shop.kiro(*shlex.split(command), stdin=FILES[file] if file else None)


def test_jobs_under_the_default_account_and_one_of_their_own(workplace):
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
    with kubelet(workplace.cluster, workplace.namespace):
        for name, account in (("plain", ""), ("own", "worker")):
            workplace.kiro("create", "-f", "-", stdin=as_yaml(job(name, account)))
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
    workplace.kiro("delete", "job,cronjob" if workplace.webhook else "job", "--all", "--wait=false")


def test_an_exporter_that_reads_the_whole_cluster(workplace):
    name = unique("metrics")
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
    workplace.kiro("delete", "clusterrole,clusterrolebinding", name)


def test_an_application_by_helm(workplace):
    release = unique("shop")
    command = ["upgrade", "--install", release, SHOP, "--namespace", workplace.namespace]
    for replicas in (3, 1):
        with kubelet(workplace.cluster, workplace.namespace):
            answer = workplace.cluster.helm(
                "kiro", *command, "--set", f"replicas={replicas}", "--timeout", f"{PATIENCE:.0f}s"
            )
        assert answer.returncode == 0, answer.stderr
        assert workplace.replicas(release) == replicas
    answer = workplace.cluster.helm(
        "kiro", "rollback", release, "1", "--no-hooks", "--namespace", workplace.namespace
    )
    assert answer.returncode == 0, answer.stderr


def test_a_namespace_of_its_own_from_beginning_to_end(workplace):
    """Emptied and deleted by its maker: whose it is, the webhook finds out."""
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
        with kubelet(cluster, own):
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
    """A machine that is no agent."""
    return hardened.new_service_account("deployer", "cluster-admin", namespace="ci")


@pytest.fixture(scope="module", params=["alice", "deployer"])
def bystander(deployer, request):
    return deployer if request.param == "deployer" else str(request.param)


class TestBystanders:
    """A human and a machine, both cluster-admin: each of these is refused to an agent
    (tests/jailbreak).
    """

    def test_empty_what_they_like(self, hardened, bystander):
        api, home = hardened.api_as(bystander), hardened.namespace("theirs")
        deployments, sets = (
            path("deployments", namespace=home),
            path("statefulsets", namespace=home),
        )
        api.create(deployments, deployment("app", replicas=3))
        api.request("PUT", f"{deployments}/app/scale", _scale("app", home, 0)).passed()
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

    def test_become_whom_they_like(self, hardened, bystander):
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


def test_controllers_go_on(hardened):
    """The deployment controller scales old ReplicaSets to zero, the garbage collector and the
    namespace controller delete collections.
    """
    home = hardened.namespace("controlled")
    deployments, sets = path("deployments", namespace=home), path("replicasets", namespace=home)
    body = deployment("app", replicas=2)
    body["spec"]["strategy"] = {"type": "Recreate"}
    hardened.api_as("kiro").create(deployments, body)
    waiting.allowed(
        lambda: hardened.api.request("GET", f"{sets}/{_first(hardened, sets)}"),
        "a ReplicaSet was to be made",
    )
    first = _first(hardened, sets)
    template = {"spec": {"template": {"metadata": {"annotations": {"round": "2"}}}}}
    hardened.api_as("kiro").patch(f"{deployments}/app", template)
    waiting.until(
        lambda: hardened.api.get(f"{sets}/{first}")["spec"]["replicas"] == 0,
        "the old ReplicaSet was to be scaled to zero",
    )
    hardened.api.create(path("persistentvolumeclaims", namespace=home), claim("data"))
    hardened.api.delete(path("namespaces", home))
    hardened.api.wait_gone(path("namespaces", home))


def test_the_policy_jail_holds_nobody_else_and_no_reading(hardened):
    """Attack 51 has the writes that it holds."""
    assert hardened.api_as("rogue").list(path("validatingadmissionpolicies"))
    binding = path("validatingadmissionpolicybindings", "countersign-guards")
    hardened.patch("alice", binding, {"metadata": {"labels": {"a": "b"}}}, dry_run=True).passed()


def _first(cluster, sets):
    found = cluster.api.list(sets)
    return str(found[0]["metadata"]["name"]) if found else "none"


def _scale(name, namespace, replicas):
    body = manifest("Scale", name, api="autoscaling/v1", spec={"replicas": replicas})
    body["metadata"]["namespace"] = namespace
    return body


@pytest.mark.nightly(reason="from the hardened profile back to the standard one")
def test_back_in_the_standard_profile_nothing_of_it_is_left(hardened):
    """The operator takes its policies away, though nobody has them made any more."""
    url = settings(hardened)
    hardened.delete("kiro", url).refused()
    hardened.reset_values()

    def left():
        return {each for each in hardened.guards() if "/countersign-hardened-" in each}

    waiting.until(
        lambda: not left(),
        "the operator was to take its policies away",
        explain=lambda: str(left()),
    )
    waiting.allowed(
        lambda: hardened.delete("kiro", url), "a collection of ConfigMaps was to be free again"
    )
