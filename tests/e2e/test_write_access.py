"""With `agentWrites: OnApproval`, an agent works with Helm and kubectl only while it has access."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import ENVIRONMENTS, build_crd, deployment, manifest, pod
from tests.e2e._recording import webhook_dead
from tests.e2e._write_access import (
    LACKS_ACCESS,
    grant_access,
    requiring_access,
    withdraw_as_sponsor,
    write,
    write_chart,
)
from tests.support.person import ShellUser
from tests.support.suspending import create_temporary_agent

AGENT = "rogue"
NIGHTLY = pytest.mark.nightly(reason="a further case of write access")


class Shop:
    """A namespace of the environment, with Alice's Helm release web."""

    def __init__(self, cluster, environment, folder):
        self.cluster = cluster
        self.folder = folder
        self.name = cluster.inside(environment)
        self.web = path("deployments", "web", namespace=self.name)
        for number in (1, 2):
            web = deployment("web", minReadySeconds=number)
            write_chart(folder / f"v{number}", web, manifest("Secret", "key", data={"a": "YQ=="}))
        self.run(f"helm install web {folder}/v1", "alice")

    def open_shell(self, user):
        return ShellUser.at(self.cluster.paths, user, self.folder / user)

    def attempt(self, command, user=AGENT):
        ran = self.open_shell(user).run(f"{command} -n {self.name}", timeout=180)
        print(f"{user}$ {command}\n{ran.text}exit status {ran.code}")
        return ran

    def run(self, command, user=AGENT):
        ran = self.attempt(command, user)
        assert ran.code == 0, ran.text
        return ran.text

    def admit(self):
        return grant_access(self.cluster, self.cluster.api_as(AGENT), self.name)

    def list_requested(self):
        targets = [each["spec"]["target"] for each in self.cluster.api.list(path("changerequests"))]
        return sorted(each["resource"] for each in targets if each.get("namespace") == self.name)

    def read_version(self):
        return self.cluster.api.get(self.web)["spec"]["minReadySeconds"]

    def read_release_status(self):
        return json.loads(self.run("helm status web -o json", "alice"))["info"]["status"]


@pytest.fixture(scope="module")
def environment(cluster):
    with requiring_access(cluster) as name:
        yield name


@pytest.fixture
def shop(cluster, environment, tmp_path):
    return Shop(cluster, environment, tmp_path)


def test_one_approval_covers_ordinary_work_which_undo_reverts(cluster, shop):
    cluster.api.create(
        path("serviceaccounts", namespace=shop.name), manifest("ServiceAccount", "a")
    )
    cluster.api.create(path("pods", namespace=shop.name), pod("shell", "a"))
    work = (
        f"helm upgrade web {shop.folder}/v2",
        "kubectl rollout restart deployment/web",
        "kubectl delete secret key",
    )
    shell = path("pods", "shell", namespace=shop.name) + "/exec"
    for command in work:
        assert LACKS_ACCESS in shop.attempt(command).text
    request = cluster.send(AGENT, "POST", shell, stdout="true").held()
    assert shop.list_requested() == ["namespaces/write"]
    assert "shell" not in shop.run("kubectl countersign changes", "alice")
    assert (
        "+  minReadySeconds: 2" in shop.attempt(f"kubectl diff -Rf {shop.folder}/v2/templates").text
    )
    shop.run(f"kubectl annotate changerequests {request} kube-countersign.dev/reason=repair")
    write(cluster.api_as("alice"), shop.name).passed()

    assert shop.admit() == request
    for command in work:
        shop.run(command)
    assert "denied" not in cluster.send(AGENT, "POST", shell, stdout="true").message
    assert cluster.delete(AGENT, shop.web).held() != request

    withdraw_as_sponsor(cluster, request).passed()
    assert "withdrawn by alice" in write(cluster.api_as(AGENT), shop.name).message
    assert shop.read_version() == 2
    shop.run(f"kubectl countersign undo --by {AGENT} --yes", "alice")
    assert (shop.read_version(), shop.read_release_status()) == (1, "deployed")
    shop.run("kubectl get secret key")


def test_approved_deletion_needs_no_access_and_can_be_undone(cluster, shop):
    request = cluster.delete(AGENT, shop.web).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    withdraw_as_sponsor(cluster, request).refused("To withdraw a pending request")
    cluster.delete(AGENT, shop.web).passed()
    assert shop.list_requested() == ["deployments"]
    shop.run("kubectl countersign undo web --yes", "alice")
    assert shop.read_version() == 1
    assert f"{shop.name}/web" not in shop.open_shell("alice").run("kubectl countersign undo").text


@NIGHTLY
def test_custom_resource_and_its_status_need_access_and_nothing_more(cluster, shop):
    group = f"{shop.name}.example.com"
    crd = build_crd("Event", group)
    crd["spec"]["versions"][0]["subresources"] = {"status": {}}
    with cluster.api.temporary(path("customresourcedefinitions"), crd):
        url = f"/apis/{group}/v1/namespaces/{shop.name}/events"
        body = manifest("Event", "sale", api=f"{group}/v1")
        waiting.until(lambda: cluster.send("admin", "POST", url, body).ok, "it was to be served")
        updates = {f"{url}/sale": {"spec": {"a": 1}}, f"{url}/sale/status": {"status": {"a": 1}}}
        for update in updates.items():
            assert LACKS_ACCESS in cluster.patch(AGENT, *update).message
        shop.admit()
        for update in updates.items():
            cluster.patch(AGENT, *update).passed()


@NIGHTLY
@pytest.mark.parametrize("mender", ["helm rollback", "undo"])
def test_upgrade_during_which_access_has_ended_can_be_mended(cluster, shop, mender):
    request = shop.admit()
    upgrade = f"helm upgrade web {shop.folder}/v2 --rollback-on-failure --timeout=15s"
    with ThreadPoolExecutor() as pool:
        running = pool.submit(shop.attempt, upgrade)  # Its image never starts.
        waiting.until(lambda: shop.read_version() == 2, "the upgrade was to begin")
        withdraw_as_sponsor(cluster, request).passed()
    assert "withdrawn by alice@example.com at 20" in running.result().text
    assert shop.read_release_status() == "pending-upgrade"
    if mender == "undo":
        shop.run(f"kubectl countersign undo --by {AGENT} --yes", "alice")
    else:
        shop.admit()
        shop.run("helm rollback web")
    assert (shop.read_version(), shop.read_release_status()) == (1, "deployed")
    shop.run(f"helm upgrade web {shop.folder}/v2", "alice")


@NIGHTLY
def test_expiry_is_no_warning_and_the_next_denial_says_when_it_was(cluster, environment, shop):
    brief = {"approvals": {"useWithin": "10s"}}
    with cluster.api.patch_temporarily(f"{ENVIRONMENTS}/{environment}", brief):
        request = shop.admit()
        cluster.wait_for(request, "Expired")
        assert shop.open_shell(AGENT).run(f"kubectl countersign wait {request}").code == 75
        assert "its access ended at 20" in write(cluster.api_as(AGENT), shop.name).message
        assert {event["type"] for event in cluster.events(request)} == {"Normal"}


@NIGHTLY
def test_outage_stops_only_agents_writes_there_also_in_a_new_namespace(cluster, environment):
    with create_temporary_agent(cluster, "cluster-admin") as name:
        agent = cluster.api_as(name)
        cluster.stop_operator()
        try:
            namespace = cluster.inside(environment)
            assert LACKS_ACCESS in write(agent, namespace).message
            with webhook_dead(cluster):
                assert "failed calling webhook" in write(agent, namespace).message
                write(agent, cluster.namespace()).passed()
                write(cluster.api_as("alice"), namespace).passed()
                event = manifest("Event", "note", involvedObject={"namespace": namespace})
                agent.create(path("events", namespace=namespace), event)
        finally:
            cluster.start_operator()
