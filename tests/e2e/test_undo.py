"""`kubectl countersign undo` restores an approved deletion with its data: the folder behind a
volume whose reclaim policy is `Delete`.
"""

import json
import re
import shutil
from functools import partial
from ipaddress import ip_address
from pathlib import Path

import pytest

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import claim, deployment, manifest, unique_name, volume
from tests.support.person import ShellUser

pytestmark = pytest.mark.local_only(reason="the disks are folders of this machine")
YES = "Restore it? [y/N] "


@pytest.fixture
def disk():
    """Kubernetes deletes a hostPath folder under /tmp together with its volume."""
    folder = Path("/tmp", unique_name("undone"))
    folder.mkdir()
    (folder / "ledger").write_text("3 million rows")
    yield folder
    shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture
def namespace(cluster, disk):
    """A namespace with a PVC on that disk, a Deployment and a ConfigMap."""
    name = cluster.namespace("ledger")
    body = volume(disk.name, policy="Delete", claimRef={"namespace": name, "name": "data"})
    body["spec"]["hostPath"] = {"path": str(disk)}
    cluster.api.create(path("persistentvolumes"), body)
    cluster.api.create(path("persistentvolumeclaims", namespace=name), claim())
    cluster.api.create(path("deployments", namespace=name), deployment("api", replicas=0))
    cluster.api.create(
        path("configmaps", namespace=name),
        manifest("ConfigMap", "settings", data={"currency": "EUR"}),
    )
    waiting.until(lambda: get_pvc_phase(cluster, name) == "Bound", "the claim was to be bound")
    return name


def get_pvc_phase(cluster, namespace):
    found = cluster.api.request("GET", path("persistentvolumeclaims", "data", namespace=namespace))
    return str(found.body["status"].get("phase")) if found.ok else ""


def delete_with_approval(cluster, namespace):
    """kiro requests the deletion, bob approves it, and kiro deletes. Returns the change request."""
    request = cluster.delete_namespace("kiro", namespace).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    cluster.delete_namespace("kiro", namespace).passed()
    cluster.api.wait_gone(path("namespaces", namespace), timeout=60)
    return request


@pytest.mark.timeout(300)
def test_undo_restores_a_deleted_namespace_with_its_data(cluster, namespace, disk, tmp_path):
    alice, kiro = (ShellUser.at(cluster.paths, name, tmp_path / name) for name in ("alice", "kiro"))
    assert namespace not in alice.run("kubectl countersign undo").text
    request = delete_with_approval(cluster, namespace)
    listed = alice.run("kubectl countersign undo").text
    [row] = [line for line in listed.splitlines() if namespace in line]
    assert re.match(r"\d+s ago +system:serviceaccount:agents:kiro \(approved by bob\) ", row), row
    assert " and 1 volume, 1 MiB " in row
    assert row.endswith(f" kubectl countersign undo {namespace}")
    refused = kiro.run(f"kubectl countersign undo {namespace} --yes")
    assert (
        f"Agents may not run this command. Ask the person you work for to run: kubectl countersign undo {namespace}\n"
        in refused.text
    )
    assert not cluster.api.request("GET", path("namespaces", namespace)).ok

    ran = alice.run(f"kubectl countersign undo {namespace}", answers=[(YES, "y")])
    assert ran.code == 0, ran.text
    assert (disk / "ledger").read_text() == "3 million rows"
    bound = cluster.api.get(path("persistentvolumeclaims", "data", namespace=namespace))
    assert (bound["status"]["phase"], bound["spec"]["volumeName"]) == ("Bound", disk.name)
    assert cluster.api.get(path("configmaps", "settings", namespace=namespace))["data"] == {
        "currency": "EUR"
    }
    assert cluster.api.get(path("deployments", "api", namespace=namespace))["spec"]["replicas"] == 0

    cluster.api.delete(path("namespaces", namespace))  # Alice starts over.
    ran = alice.run(f"kubectl countersign undo {namespace} --yes")
    assert (ran.code, get_pvc_phase(cluster, namespace), (disk / "ledger").exists()) == (
        0,
        "Bound",
        True,
    ), ran.text
    again = cluster.delete_namespace("kiro", namespace).held()
    assert again != request, "what came back is nobody's own work"
    cluster.delete("kiro", path("persistentvolumeclaims", "data", namespace=namespace)).held()


@pytest.mark.timeout(300)
@pytest.mark.nightly(reason="another restore of a namespace")
def test_undo_into_a_recreated_namespace_requires_the_into_existing_flag(
    cluster, namespace, disk, tmp_path
):
    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    delete_with_approval(cluster, namespace)
    cluster.namespace(name=namespace, user="kiro")
    settings = path("configmaps", namespace=namespace)
    cluster.api.create(settings, manifest("ConfigMap", "settings", data={"currency": "USD"}))
    held = alice.run(f"kubectl countersign undo {namespace} --yes")
    assert (held.code, "To continue without a prompt, add --into-existing" in held.text) == (
        1,
        True,
    ), held.text
    assert get_pvc_phase(cluster, namespace) == ""
    ran = alice.run(
        f"kubectl countersign undo {namespace}",
        answers=[(YES, "y"), ("Restore into it? [y/N] ", "y")],
    )
    assert ran.code == 1, ran.text  # The existing ConfigMap differs from the deleted one.
    assert (
        f"system:serviceaccount:agents:kiro created a new namespace named {namespace} " in ran.text
    )
    assert get_pvc_phase(cluster, namespace) == "Bound"
    assert (disk / "ledger").exists()
    assert f"ConfigMap {namespace}/settings, because a newer object has its name" in ran.text
    assert cluster.api.get(f"{settings}/settings")["data"] == {"currency": "USD"}
    assert cluster.api.exists(path("deployments", "api", namespace=namespace))
    for url in (
        path("persistentvolumeclaims", "data", namespace=namespace),
        path("namespaces", namespace),
    ):
        cluster.delete("kiro", url).held()


@pytest.mark.timeout(300)
@pytest.mark.nightly(reason="another restore of a namespace")
def test_kubectl_apply_still_works_on_a_restored_pvc(cluster, namespace, tmp_path):
    """Otherwise the next deployment from Git would fail, because a PVC's spec is immutable."""
    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    (tmp_path / "data.json").write_text(json.dumps(claim()))
    apply = f"kubectl -n {namespace} apply -f data.json"
    assert alice.run(apply).code == 0
    delete_with_approval(cluster, namespace)
    assert alice.run(f"kubectl countersign undo {namespace} --yes").code == 0
    again = alice.run(apply)
    assert again.code == 0, again.text


def create_service(cluster, namespace, name, **spec):
    ports = [{"port": 80, "nodePort": spec.pop("port")}] if "port" in spec else [{"port": 80}]
    url = path("services", namespace=namespace)
    spec["selector"] = {"app": name}
    return cluster.api.create(
        url, manifest("Service", name, {"type": "NodePort", "ports": ports, **spec})
    )["spec"]


@pytest.mark.timeout(300)
@pytest.mark.nightly(reason="another restore of a namespace")
def test_restored_services_keep_their_ips_and_ports_unless_taken(cluster, tmp_path, request):
    """Systems outside the cluster, such as a load balancer, know only the node ports."""
    alice, name, other = (
        ShellUser.at(cluster.paths, "alice", tmp_path),
        cluster.namespace("ledger"),
        cluster.namespace("other"),
    )
    # Kubernetes allocates the lowest addresses and ports last, so no other Service gets these.
    lowest = ip_address(
        cluster.api.get(path("services", "kubernetes", namespace="default"))["spec"]["clusterIP"]
    )
    before = ("web", "port", "address", "both")
    port = {each: 30001 + number for number, each in enumerate(before)}
    address = {each: str(lowest + 1 + number) for number, each in enumerate(before)}
    for namespace in (name, other):
        services = path("services", namespace=namespace)
        request.addfinalizer(partial(cluster.api.request, "DELETE", services))
    for each in before:
        create_service(cluster, name, each, port=port[each], clusterIP=address[each])
    delete_with_approval(cluster, name)
    create_service(cluster, other, "port", port=port["port"])
    create_service(cluster, other, "address", clusterIP=address["address"])
    create_service(cluster, other, "both", port=port["both"], clusterIP=address["both"])
    ran = alice.run(f"kubectl countersign undo {name} --yes")
    assert ran.code == 0, ran.text
    after = {
        each: cluster.api.get(path("services", each, namespace=name))["spec"] for each in before
    }
    assert {each for each, spec in after.items() if spec["ports"][0]["nodePort"] == port[each]} == {
        "web",
        "address",
    }
    assert {each for each, spec in after.items() if spec["clusterIP"] == address[each]} == {
        "web",
        "port",
    }
    ports = f"node port {after['port']['ports'][0]['nodePort']} instead of {port['port']}"
    assert f"Service {name}/port was restored with {ports}, because another" in ran.text


@pytest.mark.timeout(300)
@pytest.mark.parametrize("plural", ["deployments", "services"])
def test_undo_restores_a_single_deleted_object(cluster, tmp_path, plural):
    name = cluster.namespace("ledger")
    body = (
        deployment("api", replicas=0)
        if plural == "deployments"
        else manifest("Service", "api", {"ports": [{"port": 80}], "selector": {"app": "api"}})
    )
    cluster.api.create(path(plural, namespace=name), body)
    url = path(plural, "api", namespace=name)
    request = cluster.delete("kiro", url).held()
    cluster.approve(request)
    assert cluster.wait_for(request, "Approved")["kept"].endswith(": a copy of it.")
    cluster.delete("kiro", url).passed()
    ran = ShellUser.at(cluster.paths, "alice", tmp_path).run(
        f"kubectl countersign undo {name}/api --yes"
    )
    assert ran.code == 0, ran.text
    assert cluster.api.exists(url)


@pytest.mark.timeout(300)
def test_discard_deletes_retained_data_immediately(cluster, namespace, disk, tmp_path):
    alice = ShellUser.at(cluster.paths, "alice", tmp_path)
    delete_with_approval(cluster, namespace)
    assert (disk / "ledger").exists()
    ran = alice.run(
        f"kubectl countersign discard {namespace}",
        answers=[(f"type the name {namespace}: ", namespace)],
    )
    assert ran.code == 0, ran.text
    assert not disk.exists()
    nothing = alice.run(f"kubectl countersign undo {namespace} --yes")
    assert (nothing.code, "No recorded change or retained deletion matches" in nothing.text) == (
        1,
        True,
    ), nothing.text


def test_undo_restores_an_emptied_namespace_and_ends_the_approval(cluster, namespace, tmp_path):
    request = cluster.delete_namespace("kiro", namespace).held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")
    url = path("deployments", "api", namespace=namespace)
    cluster.delete("kiro", url).passed()
    ran = ShellUser.at(cluster.paths, "alice", tmp_path).run(
        f"kubectl countersign undo {namespace} --yes"
    )
    assert ran.code == 0, ran.text
    cluster.delete("kiro", url).held()


@pytest.mark.nightly(reason="test_undo_safety has its rule")
def test_undo_with_the_replace_flag_saves_the_newer_objects_that_it_replaces(
    cluster, namespace, disk, tmp_path
):
    alice, newer = ShellUser.at(cluster.paths, "alice", tmp_path), unique_name("newer")
    delete_with_approval(cluster, namespace)
    cluster.namespace(name=namespace, user="kiro")
    cluster.api.create(
        path("persistentvolumes"),
        volume(newer, policy="Delete", claimRef={"namespace": namespace, "name": "data"}),
    )
    cluster.api.create(path("persistentvolumeclaims", namespace=namespace), claim())
    user = deployment("api", replicas=0)
    user["spec"]["template"]["spec"]["volumes"] = [
        {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    ]
    cluster.api.create(path("deployments", namespace=namespace), user)
    cluster.api.create(
        path("configmaps", namespace=namespace),
        manifest("ConfigMap", "settings", data={"currency": "USD"}, immutable=True),
    )
    waiting.until(lambda: get_pvc_phase(cluster, namespace) == "Bound", "the claim was to be bound")
    ran = alice.run(f"kubectl countersign undo {namespace} --replace --yes")
    assert ran.code == 0, ran.text
    assert (
        cluster.api.get(path("persistentvolumeclaims", "data", namespace=namespace))["spec"][
            "volumeName"
        ]
        == disk.name
    )
    assert (
        cluster.api.get(path("persistentvolumes", newer))["spec"]["persistentVolumeReclaimPolicy"]
        == "Retain"
    )
    assert (
        "volumes"
        not in cluster.api.get(path("deployments", "api", namespace=namespace))["spec"]["template"][
            "spec"
        ]
    )
    assert cluster.api.get(path("configmaps", "settings", namespace=namespace))["data"] == {
        "currency": "EUR"
    }
    assert "-  currency: USD" in alice.run(f"kubectl countersign changes {namespace}/settings").text
