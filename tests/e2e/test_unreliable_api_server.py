"""An upgrade, the main job, `undo`, `reject` and `suspend`, through an API server that is slow and
unreliable (tests/controlplane/unreliable.py).

The webhook, the operator, the agent and the plugin all suffer from the faults. People repeat a
command that fails, and a command that succeeds must have told the truth. The test's own checks go
straight to the API server. FAULT_SEED=2 chooses other faults.
"""

import os
import shutil
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace

import httpx
import pytest

from tests.compatibility import released
from tests.controlplane import chart, kubeconfig, people, waiting
from tests.controlplane.api import Api, path
from tests.controlplane.objects import manifest
from tests.controlplane.paths import ROOT
from tests.controlplane.unreliable import Fault, UnreliableProxy
from tests.e2e import _life, _versions
from tests.e2e._versions import NEW, OLD, Plugin

pytestmark = [
    pytest.mark.nightly(reason="waits for many retries"),
    pytest.mark.local_only(
        reason="puts a proxy before the API server of a control plane of its own"
    ),
]

SEED = os.environ.get("FAULT_SEED", "1")
LOGS = ROOT / "build" / "logs-unreliable"
PATIENCE = 180
ATTEMPTS = 5


class Overload(Plugin):
    """The cluster as its users and our processes see it, each through their own proxy."""

    def __init__(self, cluster, folder, stack):
        self.backend = cluster._require_local_backend("a proxy before the API server")
        self.proxies = {}
        self._folder = folder
        for process in chart.PROCESSES:
            self._start_proxy(stack, process, None)
        for user in ("alice", "bob", "carol", "kiro"):
            credentials = kubeconfig.load(cluster.paths.user(user))
            proxy = self._start_proxy(stack, user, credentials.pair)
            server = replace(credentials.server, url=proxy.url)
            kubeconfig.save(self._get_kubeconfig(user), replace(credentials, server=server))
        self.kiro = stack.enter_context(Api(kubeconfig.load(self._get_kubeconfig("kiro"))))
        super().__init__(cluster, ROOT / "controller", folder)

    def _start_proxy(self, stack, name, client):
        pair = self.backend.authority.server(["localhost"], ["127.0.0.1"])
        server = self.backend.server
        proxy = UnreliableProxy(
            server.url, server.authority, pair, seed=f"{SEED} {name}", client=client
        )
        self.proxies[name] = stack.enter_context(proxy)
        return proxy

    def _get_kubeconfig(self, user):
        return self._folder / f"{user}.kubeconfig"

    def person(self, user):
        person = super().person(user)
        file = str(self._get_kubeconfig(user))
        return replace(person, environment={**person.environment, "KUBECONFIG": file})

    def launch_processes(self):
        """Starts those that do not run, as a kubelet would. The operator exits without its Lease."""
        for process in chart.PROCESSES:
            self.backend.launch(process, {"COUNTERSIGN_API_SERVER": self.proxies[process].url})

    def until(self, condition, what):
        def holds():
            self.launch_processes()
            with suppress(httpx.TransportError):
                return condition()
            return False

        waiting.until(holds, what, timeout=PATIENCE, pause=0.5)

    def repeat(self, user, command, **how):
        """Runs a command until it succeeds. One of many requests rarely does, so the user's own
        faults end after a few attempts.
        """
        proxy = self.proxies[user]
        for attempt in range(2 * ATTEMPTS):
            proxy.is_healthy = attempt >= ATTEMPTS
            self.launch_processes()
            ran = self.run(user, command, timeout=PATIENCE, **how)
            print(f"{user}$ {command}\n{ran.text}exit status {ran.code}")
            assert "Traceback" not in ran.text
            if ran.code == 0:
                proxy.is_healthy = False
                return
        pytest.fail(f"{command} kept failing")

    def request_deletion(self, namespace):
        requests = []

        def is_pending():
            answer = self.kiro.request("DELETE", path("namespaces", namespace))
            assert not answer.ok, f"allowed without approval: {answer}"
            requests.append(answer.request)
            return answer.outcome == "Pending"

        self.until(is_pending, f"the deletion of {namespace} was to wait for approval")
        return requests[-1]

    def wait_for_outcome(self, request, outcome):
        url = path("changerequests", request)
        self.until(
            lambda: self.cluster.api.get(url).get("status", {}).get("outcome") == outcome,
            f"{request} was to be {outcome}",
        )


@contextmanager
def deleting_all_the_time(cluster, namespaces):
    """The agent keeps trying to delete these namespaces. The caller may add more."""
    done = threading.Event()

    def keep_deleting():
        with Api(kubeconfig.load(cluster.paths.user("kiro"))) as kiro:
            while not done.wait(1):
                for name in list(namespaces):
                    assert not kiro.request("DELETE", path("namespaces", name)).ok, name

    with ThreadPoolExecutor(1) as pool:
        deleting = pool.submit(keep_deleting)
        try:
            yield
        finally:
            done.set()
        deleting.result()


@pytest.mark.timeout(1800)
def test_nothing_is_wrongly_allowed_and_everything_settles(tmp_path):
    release = released.unpack(released.LATEST, tmp_path / "release")
    with _life.bare_cluster(tmp_path / "cluster") as cluster, ExitStack() as stack:
        _versions.install(cluster, release)
        for name in ("precious", "shop", "billing", "changed"):
            _versions.create_namespace(cluster, name)
        _versions.create_volume(cluster, "shop", None)
        overload = Overload(cluster, tmp_path, stack)
        stack.callback(shutil.copytree, cluster.paths.logs, LOGS, dirs_exist_ok=True)
        stack.callback(_life.stop_processes, cluster)
        protected = ["precious"]
        with deleting_all_the_time(cluster, protected):
            upgrade(overload)
            delete_with_approval_and_undo(overload, "shop")
            protected.append(approve_and_reject(overload, "billing"))
            undo_an_update(overload, "changed")
            register_and_suspend(overload, "wild")
            for proxy in overload.proxies.values():
                proxy.is_healthy = True
            assert_settled(overload)
        faults = sum((proxy.faults for proxy in overload.proxies.values()), Counter())
        print(f"seed {SEED}: {dict(faults)}")
        assert {Fault.DELAY, Fault.THROTTLED, Fault.LOST, Fault.LATE} <= faults.keys()


def upgrade(overload):
    cluster = overload.cluster
    _life.run_documented_commands(
        cluster, "alice", "docs/installation/upgrade.md", section="Upgrade", only="helm upgrade"
    )
    for process in chart.PROCESSES:
        overload.backend.stop(process)
        overload.launch_processes()
    overload.until(cluster.create_operator_probe(), "the new operator was to reconcile")


def delete_with_approval_and_undo(overload, namespace):
    api = overload.cluster.api
    url = path("namespaces", namespace)
    request = overload.request_deletion(namespace)
    approve(overload, request, namespace)

    def is_deleted():
        overload.kiro.request("DELETE", url)
        return not api.exists(url)

    overload.until(is_deleted, "the approved deletion was to pass")
    overload.wait_for_outcome(request, "Executed")
    # If the creation of the namespace times out, `undo` does not know that it has created it.
    overload.repeat("alice", f"undo {namespace} --yes --into-existing")
    pvc = api.get(path("persistentvolumeclaims", "data", namespace=namespace))
    assert (pvc["status"]["phase"], pvc["spec"]["volumeName"]) == ("Bound", namespace)
    assert api.exists(path("deployments", "api", namespace=namespace))
    assert api.get(path("secrets", "db", namespace=namespace))["data"] == OLD
    assert api.get(path("configmaps", "settings", namespace=namespace))["data"] == OLD


def approve(overload, request, namespace):
    """Bob types the target's name ahead, which answers either form of the question."""
    overload.repeat("bob", f"approve {request}", answers=[("", namespace)])
    overload.wait_for_outcome(request, "Approved")


def approve_and_reject(overload, namespace):
    request = overload.request_deletion(namespace)
    approve(overload, request, namespace)
    overload.repeat("carol", f"reject {request} --comment 'still in use'")
    assert not overload.cluster.delete_namespace("kiro", namespace).ok
    overload.wait_for_outcome(request, "Rejected")
    return namespace


def undo_an_update(overload, namespace):
    """Ordinary work fails open, so the agent tries again until the history has its change."""
    cluster = overload.cluster
    url = path("configmaps", "settings", namespace=namespace)

    def is_recorded():
        if _versions.list_entries(cluster, namespace):
            return True
        cluster.api.patch(url, {"data": OLD})
        cluster.patch("kiro", url, {"data": NEW}).passed()
        return bool(_versions.list_entries(cluster, namespace))

    overload.until(is_recorded, "the update was to be recorded")
    assert cluster.api.get(url)["data"] == NEW
    overload.repeat("alice", f"undo --by kiro -n {namespace} --yes")
    assert cluster.api.get(url)["data"] == OLD


def register_and_suspend(overload, agent):
    """Each new agent makes the operator write the webhook configuration and several policies."""
    cluster = overload.cluster
    for name in ("one", "two", "three", agent):
        url = path("agentidentities", name)
        account = {"kind": "ServiceAccount", "namespace": people.AGENTS, "name": name}
        body = people.identity(name, [account, {"kind": "User", "name": name}])
        overload.until(
            lambda body=body: cluster.api.request("POST", path("agentidentities"), body).ok,
            f"{name} was to be registered",
        )
        overload.until(
            lambda url=url: cluster.condition(url, "InForce")["status"] == "True",
            f"{name} was to be in force",
        )
    cluster.new_service_account(agent, people.AGENT_ROLE, namespace=people.AGENTS)
    assert not cluster.delete_namespace(agent, "probe").ok
    overload.repeat("alice", f"suspend {agent} --reason 'deletes everything'")
    note = manifest("ConfigMap", "note")
    cluster.send(agent, "POST", path("configmaps", namespace="probe"), note).refused("SUSPENDED")


def assert_settled(overload):
    cluster = overload.cluster
    for url, condition in (
        (path("protectedenvironments", "default"), "InForce"),
        (path("protectedenvironments", "default"), "HistoryWritable"),
        (path("agentidentities", "wild"), "Suspended"),
    ):
        overload.until(
            lambda url=url, kind=condition: cluster.condition(url, kind)["status"] == "True",
            f"{condition} was to hold",
        )
    _versions.wait_until_working(cluster, ROOT)
    assert cluster.delete_namespace("kiro", "billing").outcome == "Rejected"
    assert cluster.delete_namespace("kiro", "precious").outcome == "Pending"
    assert len(cluster.list_requests_for_target("precious")) == 1
    # The operator has taken none of its own writes for an attack.
    names = {each.get("objectRef", {}).get("name", "") for each in cluster.audit()}
    assert "countersign-guards" in names
    assert [name for name in names if "stand-in" in name] == []
    events = cluster.api.list(path("events", namespace="default"))
    assert [each["message"] for each in events if each["reason"] == "GuardRepaired"] == []
