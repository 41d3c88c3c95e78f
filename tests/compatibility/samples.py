"""Lets the latest release store one of everything on a real API server, and saves it in stored/.

Run `python -m tests.compatibility.samples` once for each release.
"""

import asyncio
import base64
import json
import os
import shutil
from collections.abc import Iterable
from pathlib import Path
from tempfile import TemporaryDirectory

from countersign.features.undo.history.entry import ObjectLocation, parse_history_entry
from tests.compatibility._stored import STORED
from tests.compatibility.released import LATEST, unpack
from tests.controlplane import people, waiting
from tests.controlplane.api import OURS, Json, path
from tests.controlplane.apiproxy import ApiProxy
from tests.controlplane.chart import NAMESPACE
from tests.controlplane.cluster import Cluster
from tests.controlplane.objects import DEFAULT, build_crd, deployment, manifest, pod
from tests.e2e import _life, _versions, _write_access
from tests.e2e._disks import wait_until_marked
from tests.e2e._recording import (
    find_webhook_entry,
    wait_for_evidence,
    wait_until_recording,
    webhook_frozen,
)
from tests.e2e._store import AS_DISCARD

PREFIX = "shop"
PRUNED = f"{PREFIX}-pruned"
BOUND = f"{PREFIX}-bound"
FULL = f"{PREFIX}-full"
TENANT = f"{PREFIX}-tenant"
DATABASE = f"{PREFIX}-database"
GROUP = f"{PREFIX}.example.com"
HISTORY_MIB = 8


def store_deletion_by_a_person(plugin: _versions.Plugin) -> None:
    """Records and retains everything in two namespaces, and deletes one of them."""
    cluster = plugin.cluster
    for name in (PRUNED, BOUND):
        _versions.create_namespace(cluster, name)
        _versions.create_volume(cluster, name, None)
        pvc = path("persistentvolumeclaims", "data", namespace=name)
        cluster.api.patch(pvc, {"metadata": {"annotations": {"serial": "1"}}})
        always = "--retain-volumes Always --record-deletions Always"
        plugin.succeed("alice", f"protect {name} --required 1 {always} --yes")
        wait_until_recording(cluster, name)
        wait_until_marked(cluster, name)
    cluster.delete_namespace("admin", PRUNED).passed()
    cluster.api.wait_gone(path("namespaces", PRUNED), timeout=120)
    waiting.until(
        lambda: any(
            record["metadata"]["name"].startswith("released-")
            for record in _list(cluster, "ConfigMap", NAMESPACE)
        ),
        "the released volume was to get its record",
    )


def store_work_of_a_shared_agent(cluster: Cluster) -> None:
    """Leaves an `exec`, and a request with dependents that has one of its two approvals."""
    namespace = f"{PREFIX}-shared"
    _versions.create_namespace(cluster, namespace)
    identity = people.identity("team")
    identity["spec"]["shared"] = True
    cluster.api.create(path("agentidentities"), identity)
    agent = cluster.new_agent("team")
    request = cluster.delete(agent, path("deployments", "api", namespace=namespace)).held()
    cluster.approve(request)
    cluster.wait_for_status(request, lambda status: status.get("approvals"), "an approval")

    pods = path("pods", namespace=namespace)
    cluster.api.create(pods, pod("shell"))
    # This fails only after admission, because the pod has no node.
    cluster.send(agent, "POST", f"{pods}/shell/exec", command="sh", stdout="true")
    waiting.until(lambda: _versions.list_entries(cluster, namespace), "the exec was to be recorded")


def store_request_for_pod_security(cluster: Cluster) -> None:
    label = "pod-security.kubernetes.io/enforce"
    namespace = cluster.namespace(name=f"{PREFIX}-restricted", labels={label: "restricted"})
    change = {"metadata": {"labels": {label: "baseline"}}}
    request = cluster.patch("kiro", path("namespaces", namespace), change).held()
    cluster.wait_for(request, "Pending")


def store_write_access(plugin: _versions.Plugin) -> None:
    """Leaves an agent with approved write access, which it has used once."""
    cluster = plugin.cluster
    namespace = cluster.namespace(name=f"{PREFIX}-access")
    plugin.succeed("alice", f"protect {namespace} --required 1 --agent-writes OnApproval --yes")
    kiro = cluster.api_as("kiro")
    _write_access.grant_access(cluster, kiro, namespace)
    _write_access.write(kiro, namespace).passed()


def store_ended_access(plugin: _versions.Plugin) -> None:
    """Leaves write access that its sponsor has ended, and another that has lost its quorum."""
    cluster = plugin.cluster
    namespace = cluster.namespace(name=f"{PREFIX}-ended")
    plugin.succeed("alice", f"protect {namespace} --required 1 --agent-writes OnApproval --yes")
    withdrawn = _write_access.grant_access(cluster, cluster.api_as("rogue"), namespace)
    _write_access.withdraw_as_sponsor(cluster, withdrawn).passed()
    cluster.wait_for(withdrawn, "Expired")

    request = _write_access.grant_access(cluster, cluster.api_as("kiro"), namespace)
    stricter = {"spec": {"approvals": {"required": 2}}}
    cluster.patch("alice", path("protectedenvironments", namespace), stricter).passed()
    cluster.wait_for(request, "Pending")


def store_request_with_a_used_pvc(cluster: Cluster) -> None:
    """Leaves an approved deletion of a database that uses a PVC, but does not own it."""
    api = cluster.api
    namespace = cluster.namespace(name=DATABASE)
    _versions.create_volume(cluster, namespace, None)
    kind, group = "ScyllaCluster", "scylla.scylladb.com"
    api.create(path("customresourcedefinitions"), build_crd(kind, group))
    databases = f"/apis/{group}/v1/namespaces/{namespace}/scyllaclusters"
    waiting.until(lambda: api.exists(databases), f"{databases} was to be served")
    uid = api.create(databases, manifest(kind, "db", api=f"{group}/v1"))["metadata"]["uid"]
    owner = {"apiVersion": f"{group}/v1", "kind": kind, "name": "db", "uid": uid}
    mount = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    workload = deployment("db", kind="StatefulSet", replicas=0)
    workload["metadata"]["ownerReferences"] = [owner]
    workload["spec"]["template"]["spec"]["volumes"] = [mount]
    api.create(path("statefulsets", namespace=namespace), workload)
    request = cluster.delete("rogue", f"{databases}/db").held()
    cluster.approve(request)
    cluster.wait_for(request, "Approved")


def store_deletion_beside_approval(cluster: Cluster) -> None:
    """That database's operator deletes its key, in a namespace without `recordDeletions`."""
    secrets = path("secrets", namespace=DATABASE)
    cluster.api.create(secrets, manifest("Secret", "key", data=_versions.OLD))
    operator = cluster.new_service_account("scylla", people.ADMIN_ROLE, namespace="operators")
    cluster.delete(operator, f"{secrets}/key").passed()
    waiting.until(lambda: _versions.list_entries(cluster, DATABASE), "the key was to be copied")


def store_evictions(plugin: _versions.Plugin) -> None:
    """Fills the pools of agents' deletions and of recorded deletions, until both evict a copy."""
    cluster = plugin.cluster
    cluster.namespace(name=FULL)
    plugin.succeed("alice", f"protect {FULL} --required 1 --record-deletions Always --yes")
    wait_until_recording(cluster, FULL)
    # The agents' pool holds two of these. The other also uses all free space: at most twelve.
    for user, count in (("rogue", 3), ("alice", 13)):
        for number in range(count):
            name = f"{user}-{number}"
            noise = base64.b64encode(os.urandom(900_000)).decode()
            body = manifest("ConfigMap", name, binaryData={"noise": noise})
            cluster.send(user, "POST", path("configmaps", namespace=FULL), body).passed()
            cluster.delete(user, path("configmaps", name, namespace=FULL)).passed()
    reach = path("configmaps", "reach", namespace=_versions.HISTORY)

    def has_evicted_from_both() -> bool:
        if not cluster.api.exists(reach):
            return False
        pools = json.loads(cluster.api.get(reach).get("data", {}).get("reach", "{}"))
        return "namespaces" in pools and ("always" in pools or "routine" in pools)

    waiting.until(has_evicted_from_both, "both pools were to evict a copy")
    # The remaining copies are too large for a sample.
    entries = path("configmaps", namespace=_versions.HISTORY)
    cluster.api.delete(entries, AS_DISCARD, labelSelector=f"{OURS}/namespace={FULL}")


def store_cluster_copies(cluster: Cluster) -> None:
    """Alice deletes what an operator has outside its namespace, and two CRDs with their objects.

    Countersign may list the Ledgers, but not the Vaults.
    """
    api = cluster.api
    cluster.namespace(name=TENANT)
    api.patch(DEFAULT, {"spec": {"recordDeletions": "Always"}})
    wait_until_recording(cluster, TENANT)
    rule = {"apiGroups": [GROUP], "resources": ["ledgers"], "verbs": ["list"]}
    _allow_listing(cluster, "lister", rule)

    urls = _create_objects_of_an_operator(cluster, rule)
    urls += [_create_crd_with_objects(cluster, kind) for kind in ("Ledger", "Vault")]
    for url in urls:
        cluster.delete("alice", url).passed()
        api.wait_gone(url)

    def are_copied() -> bool:
        places = _list_copied_places(cluster)
        outside = [place for place in places if PREFIX in place.name]
        ledgers = [place for place in places if place.namespace == TENANT]
        return (len(outside), len(ledgers)) == (len(urls), 2)

    waiting.until(are_copied, "the deletions were to be recorded")


class _FirstPagesProxy(ApiProxy):
    """Never answers the request for the second page of the Invoices."""

    async def _exchange(
        self, head: bytes, body: asyncio.StreamReader, client: asyncio.StreamWriter | None
    ) -> None:
        if b"/invoices?" in head and b"continue=" in head:
            await body.read()
        else:
            await super()._exchange(head, body, client)


def store_incomplete_copies(cluster: Cluster, tree: Path) -> None:
    """Alice deletes a CRD with ten objects, and the webhook can list only the first eight in time."""
    rule = {"apiGroups": [GROUP], "resources": ["invoices"], "verbs": ["list"]}
    _allow_listing(cluster, "invoice-lister", rule)
    url = _create_crd_with_objects(cluster, "Invoice", [f"invoice-{n}" for n in range(10)])

    def are_copied() -> bool:
        places = _list_copied_places(cluster)
        copies = [place for place in places if place.name.startswith("invoice")]
        return len(copies) == 1 + 8

    backend = cluster._require_local_backend("a proxy before the API server")
    pair = backend.authority.server(["localhost"], ["127.0.0.1"])
    with _FirstPagesProxy(backend.server.url, backend.server.authority, pair) as proxy:
        _versions.replace_process(cluster, "webhook", tree, COUNTERSIGN_API_SERVER=proxy.url)
        wait_until_recording(cluster, TENANT)
        cluster.delete("alice", url).passed()
        cluster.api.wait_gone(url)
        waiting.until(are_copied, "the CRD and its first page were to be recorded")
        _versions.replace_process(cluster, "webhook", tree)


def store_gap(cluster: Cluster) -> None:
    """The webhook hangs until the operator has noticed it, and then records again."""
    wait_for_evidence(cluster)
    usual = find_webhook_entry(cluster)["timeoutSeconds"]
    with webhook_frozen(cluster):
        waiting.until(
            lambda: find_webhook_entry(cluster)["timeoutSeconds"] != usual,
            "the operator was to notice the outage",
            timeout=90,
        )
    wait_for_evidence(cluster)


def store_removal(cluster: Cluster) -> None:
    """Alice removes an agent, which needs no approval."""
    name = f"{PREFIX}-retired"
    cluster.api.create(path("agentidentities"), people.identity(name))
    cluster.delete("alice", path("agentidentities", name)).passed()


def _allow_listing(cluster: Cluster, role: str, rule: Json) -> None:
    api = cluster.api
    labels = {f"{OURS}/aggregate-to-webhook": "true"}
    api.create(path("clusterroles"), manifest("ClusterRole", role, labels=labels, rules=[rule]))
    aggregate = path("clusterroles", "countersign-webhook-listed")
    waiting.until(lambda: rule in api.get(aggregate)["rules"], "the role was to be aggregated")


def _list_copied_places(cluster: Cluster) -> set[ObjectLocation]:
    entries = map(parse_history_entry, _list(cluster, "ConfigMap", _versions.HISTORY))
    return {entry.place for entry in entries if entry and entry.is_cluster_copy}


def _create_objects_of_an_operator(cluster: Cluster, rule: Json) -> list[str]:
    """Returns their URLs."""
    name = f"{PREFIX}-operator"
    operator = {"namespace": TENANT, "name": "operator"}
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name}
    subject = {"kind": "ServiceAccount", **operator}
    webhook = {
        "name": GROUP,
        "clientConfig": {"service": operator},
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    election = manifest("Role", name, labels={"app.kubernetes.io/managed-by": "Helm"})
    election["metadata"]["namespace"] = "kube-system"
    election["metadata"]["annotations"] = {
        "meta.helm.sh/release-name": name,
        "meta.helm.sh/release-namespace": TENANT,
    }
    urls = []
    for body in (
        manifest("ValidatingWebhookConfiguration", name, webhooks=[webhook]),
        manifest("ClusterRole", name, rules=[rule]),
        manifest("ClusterRoleBinding", name, roleRef=role, subjects=[subject]),
        election,
    ):
        url = path(f"{body['kind'].lower()}s", namespace=body["metadata"].get("namespace", ""))
        cluster.api.create(url, body)
        urls.append(f"{url}/{name}")
    return urls


def _create_crd_with_objects(
    cluster: Cluster, kind: str, names: Iterable[str] = ("sales", "wages")
) -> str:
    """Returns the CRD's URL."""
    crd = cluster.api.create(path("customresourcedefinitions"), build_crd(kind, GROUP))
    objects = f"/apis/{GROUP}/v1/namespaces/{TENANT}/{kind.lower()}s"
    waiting.until(lambda: cluster.api.exists(objects), f"{objects} was to be served")
    for name in names:
        cluster.api.create(objects, manifest(kind, name, {"of": name}, api=f"{GROUP}/v1"))
    return path("customresourcedefinitions", crd["metadata"]["name"])


def list_history(cluster: Cluster) -> list[Json]:
    """Returns what `undo` reads: records, volumes, history entries and the changed objects."""
    found = [
        cluster.api.get(path("clusterrolebindings", name))
        for name in ("countersign-operator", _versions.HISTORY)
    ]
    found += _list(cluster, "ConfigMap", NAMESPACE, f"{OURS}/kept")
    found += _list(cluster, "PersistentVolume")
    found += _list(cluster, "Namespace")
    found += _list(cluster, "PersistentVolumeClaim", BOUND)
    for namespace in (_versions.HISTORY, f"{PREFIX}-changed", f"{PREFIX}-undone"):
        found += _list(cluster, "ConfigMap", namespace, f"{OURS}/namespace!=probe")
        found += _list(cluster, "Secret", namespace)
    return [each for each in found if each["metadata"]["name"] != "kube-root-ca.crt"]


def _list(cluster: Cluster, kind: str, namespace: str = "", selector: str = "") -> list[Json]:
    items = cluster.api.list(path(f"{kind.lower()}s", namespace=namespace), labelSelector=selector)
    return [{"apiVersion": "v1", "kind": kind, **each} for each in items]


def _write(file: Path, objects: list[Json]) -> None:
    file.write_text("[\n" + ",\n".join(map(json.dumps, objects)) + "\n]\n")


def record_samples(scratch: Path) -> None:
    target = STORED / LATEST
    (target / "values").mkdir(parents=True)  # This fails if there are samples: never replace them.
    tree = unpack(LATEST, scratch / "release")
    shutil.copy(tree / "charts/countersign/values.yaml", target / "values/defaults.yaml")
    with _life.bare_cluster(scratch / "cluster") as cluster:
        _versions.install(cluster, tree, history={"sizeMiB": HISTORY_MIB})
        plugin = _versions.Plugin(cluster, tree / "controller", scratch)
        _versions.store(plugin, PREFIX)
        store_deletion_by_a_person(plugin)
        store_work_of_a_shared_agent(cluster)
        store_request_for_pod_security(cluster)
        store_write_access(plugin)
        store_ended_access(plugin)
        store_request_with_a_used_pvc(cluster)
        store_deletion_beside_approval(cluster)
        store_evictions(plugin)
        store_cluster_copies(cluster)
        store_incomplete_copies(cluster, tree)
        store_gap(cluster)
        store_removal(cluster)
        configuration = cluster.api.get(path("validatingwebhookconfigurations", _versions.HISTORY))
        _write(target / "webhooks.json", [configuration])
        _write(target / "history.json", list_history(cluster))
        _write(target / "objects.json", _versions.list_custom_resources(cluster))
        (target / "decisions.log").write_text(_versions.read_whole_log(cluster))
        shutil.copy(cluster.paths.logs / "operator-records.jsonl", target / "operator.log")


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        record_samples(Path(folder))
