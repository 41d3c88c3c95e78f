"""Installs a drawn application, and plays the kubelet, the storage driver and the autoscaler."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.controlplane.objects import DEFAULT, MERGE, build_crd, manifest, pod_spec, volume
from tests.e2e._applications import (
    FLUX_GROUP,
    READABLE_GROUP,
    STORAGE_CLASS,
    UNREADABLE_GROUP,
    get_collection,
    get_name,
    get_resource,
    is_cluster_scoped,
)
from tests.e2e._disks import is_marked
from tests.e2e._recording import find_webhook_entry, recording_by_default, wait_until_recording
from tests.e2e._undo_facts import erase_entries, list_unready, read_objects, wait_until_recorded

DRIVER = "disk.example.com"
_HOOK = {
    "helm.sh/hook": "pre-install,pre-upgrade",
    "helm.sh/hook-delete-policy": "before-hook-creation,hook-succeeded",
}


@contextmanager
def recording_environment(cluster):
    """A CRD holds each API group open, so that no story waits until the operator discovers it."""
    api = cluster.api
    rule = {"apiGroups": [READABLE_GROUP], "resources": ["*"], "verbs": ["get", "list"]}
    labels = {f"{OURS}/aggregate-to-webhook": "true"}
    reader = manifest("ClusterRole", "stories", labels=labels, rules=[rule])
    storage = manifest("StorageClass", STORAGE_CLASS, api="storage.k8s.io/v1", provisioner=DRIVER)
    definitions = (
        build_crd("Anchor", READABLE_GROUP),
        build_crd("Anchor", UNREADABLE_GROUP),
        build_crd("HelmRelease", FLUX_GROUP, versions=("v2",)),
    )
    with ExitStack() as stack:
        stack.enter_context(api.temporary(path("clusterroles"), reader))
        stack.enter_context(api.temporary("/apis/storage.k8s.io/v1/storageclasses", storage))
        for definition in definitions:
            if not api.exists(path("customresourcedefinitions", definition["metadata"]["name"])):
                stack.enter_context(api.temporary(path("customresourcedefinitions"), definition))
        stack.enter_context(recording_by_default(cluster))
        name = stack.enter_context(cluster.protected("recorded", required=1))
        always = {"recordDeletions": "Always", "retainVolumes": "Always"}
        api.patch(path("protectedenvironments", name), {"spec": always})
        for group in (READABLE_GROUP, UNREADABLE_GROUP, FLUX_GROUP):
            waiting.until(
                lambda group=group: f"'{group}'" in str(find_webhook_entry(cluster)),
                f"the operator was to discover {group}",
            )
        yield name


@contextmanager
def default_values(cluster):
    """Inside `recording_environment`, the environment `default` records only approved deletions."""
    cluster.api.patch(DEFAULT, {"spec": {"recordDeletions": None}})
    wait_until_recording(cluster, "default", is_recording=False)
    try:
        yield
    finally:
        cluster.api.patch(DEFAULT, {"spec": {"recordDeletions": "Always"}})
        wait_until_recording(cluster, "default")


@contextmanager
def installed(cluster, application, operator, folder):
    with ExitStack() as stack:
        # Other tests must not meet its cluster-scoped objects, nor its rows in the list.
        for namespace in (application.namespace, application.record_namespace):
            stack.callback(erase_entries, cluster.api, namespace)
        for url in filter(is_cluster_scoped, application.paths):
            stack.callback(cluster.delete, "admin", url)
        stack.enter_context(playing_controllers(cluster.api, application))
        _install(cluster, application, operator, folder)
        yield


def _install(cluster, application, operator, folder):
    if application.release:
        _install_release(cluster, application, folder)
    for url, document in application.objects.items():
        if url == application.database:
            install_database(cluster, application, operator, "b2xk")
        elif url not in (*application.release, *application.children):
            cluster.api_as("alice").create(get_collection(url), document)
    wait_until_running(cluster.api, application, application.paths)


def install_database(cluster, application, operator, password):
    collection = get_collection(application.database)
    waiting.until(lambda: cluster.api.exists(collection), "the CRD was to be served")
    database = cluster.api_as("alice").create(collection, application.objects[application.database])
    owner = {"apiVersion": database["apiVersion"], "kind": database["kind"], "name": "db"}
    owner |= {"uid": database["metadata"]["uid"], "controller": True}
    for url in application.children:
        child = dict(application.objects[url])
        if "data" in child:
            child["data"] = {"key": password}
        if "owners" in application.story:
            child["metadata"] = child["metadata"] | {"ownerReferences": [owner]}
        cluster.api_as(operator).create(get_collection(url), child)


def _install_release(cluster, application, folder):
    documents = [application.objects[url] for url in application.release]
    if "hooks" in application.story:
        job = {"template": {"spec": pod_spec(restartPolicy="Never")}}
        for hook in (manifest("ConfigMap", "migrate"), manifest("Job", "migrate", job)):
            hook["metadata"]["annotations"] = _HOOK
            documents.append(hook)
    (folder / "templates").mkdir(parents=True)
    (folder / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")

    def run_helm(verb):
        texts = [json.dumps(document, indent=1) for document in documents]
        (folder / "templates/all.yaml").write_text("\n---\n".join(texts))
        return cluster.helm("alice", verb, "shop", folder, "-n", application.namespace)

    installed = run_helm("install")
    assert installed.returncode == 0, installed.stderr
    if "failed upgrade" in application.story:
        documents.append(manifest("Service", "invalid", {"ports": [{"port": 99999}]}))
        assert "99999" in run_helm("upgrade").stderr
    if "record elsewhere" in application.story:
        _move_records(cluster, application)


def _move_records(cluster, application):
    """With `targetNamespace`, Flux stores them beside the HelmRelease."""
    cluster.namespace(name=application.record_namespace)
    for url in application.records:
        source = path("secrets", get_name(url), namespace=application.namespace)
        record = cluster.api.get(source)
        metadata = {"name": get_name(url), "labels": record["metadata"]["labels"]}
        cluster.api.create(get_collection(url), record | {"metadata": metadata})
        cluster.api.delete(source)
        uid = record["metadata"]["uid"]
        wait_until_recorded(cluster.api, [application.namespace], {uid})
        erase_entries(cluster.api, application.namespace, uid)


def wait_until_running(api, application, urls):
    """Waits until the objects exist, the workloads are ready, and the disks are retained."""
    must_be_marked = "default values" not in application.story

    def find_obstacle():
        live = read_objects(api, urls)
        waited_for = [*(set(urls) - live.keys()), *list_unready(live)]
        for url, document in live.items():
            is_claim = get_resource(url) == "persistentvolumeclaims"
            if is_claim and not _is_disk_ready(api, document, must_be_marked):
                waited_for.append(url)
        if application.autoscaler in live:
            minimum = live[application.autoscaler]["spec"]["minReplicas"]
            if live[application.web]["spec"]["replicas"] < minimum:
                waited_for.append(application.autoscaler)
        return ", ".join(waited_for)

    waiting.until_no_obstacle(find_obstacle, "the application was to run", timeout=90, pause=0.5)


def _is_disk_ready(api, claim, must_be_marked):
    if claim["status"].get("phase") != "Bound":
        return False
    disk = api.get(path("persistentvolumes", claim["spec"]["volumeName"]))
    return is_marked(disk) == must_be_marked


@contextmanager
def playing_controllers(api, application):
    """Their writes may fail, as when an object has just gone. The next round makes up for that."""
    has_ended = threading.Event()

    def play():
        while not has_ended.wait(0.4):
            _start_pods(api, application.namespace)
            if any("/persistentvolumeclaims/" in url for url in application.paths):
                _provision_disks(api, application.namespace)
                _delete_released_disks(api, application.namespace)
            if application.autoscaler:
                _scale_to_minimum(api, application)

    with ThreadPoolExecutor(1) as pool:
        playing = pool.submit(play)
        try:
            yield
        finally:
            has_ended.set()
        playing.result()


def _start_pods(api, namespace):
    pods = path("pods", namespace=namespace)
    for pod in api.list(pods, fieldSelector="status.phase=Pending"):
        ready = {"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}
        status = {"phase": "Running", "conditions": [ready]}
        if pod["spec"]["restartPolicy"] == "Never":
            status = {"phase": "Succeeded"}
        url = f"{pods}/{pod['metadata']['name']}/status"
        api.request("PATCH", url, {"status": status}, content_type=MERGE)


def _provision_disks(api, namespace):
    for claim in api.list(path("persistentvolumeclaims", namespace=namespace)):
        metadata = claim["metadata"]
        is_requested = "volume.kubernetes.io/storage-provisioner" in metadata.get("annotations", {})
        if is_requested and not claim["spec"].get("volumeName"):
            reference = {field: metadata[field] for field in ("namespace", "name", "uid")}
            disk = volume(
                f"pvc-{metadata['uid']}", policy="Delete", remote=True, claimRef=reference
            )
            disk["spec"]["storageClassName"] = STORAGE_CLASS
            disk["metadata"]["annotations"] = {"pv.kubernetes.io/provisioned-by": DRIVER}
            api.request("POST", path("persistentvolumes"), disk)


def _delete_released_disks(api, namespace):
    for disk in api.list(path("persistentvolumes")):
        spec = disk["spec"]
        state = (disk["status"].get("phase"), spec["persistentVolumeReclaimPolicy"])
        if state == ("Released", "Delete") and spec["claimRef"]["namespace"] == namespace:
            api.request("DELETE", path("persistentvolumes", disk["metadata"]["name"]))


def _scale_to_minimum(api, application):
    """Kubernetes does the same, but only every 15 seconds."""
    scale = api.request("GET", f"{application.web}/scale")
    autoscaler = api.request("GET", application.autoscaler)
    if not (scale.ok and autoscaler.ok):
        return
    minimum = autoscaler.body["spec"]["minReplicas"]
    if scale.body["spec"]["replicas"] < minimum:
        body = scale.body | {"spec": {"replicas": minimum}}
        manager = {"fieldManager": "kube-controller-manager"}
        api.request("PUT", f"{application.web}/scale", body, manager)
