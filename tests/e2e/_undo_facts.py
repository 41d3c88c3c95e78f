"""Reads from the cluster what the oracle judges by: objects, history entries and the audit log."""

import json
from contextlib import contextmanager
from datetime import datetime
from typing import NamedTuple

from tests.controlplane import waiting
from tests.controlplane.api import OURS, path
from tests.e2e._store import AS_DISCARD

_HISTORY = "countersign-history"
_WRITES = ("create", "update", "patch", "delete", "deletecollection")
_REVIEWS = ("/apis/authorization.k8s.io/", "/apis/authentication.k8s.io/")


class Entry(NamedTuple):
    name: str
    uid: str
    namespace: str
    username: str
    at: datetime
    owners: list[str]


def read_objects(api, urls):
    """Returns those that exist and are not terminating."""
    found = {}
    for url in urls:
        answer = api.request("GET", url)
        assert answer.status in (200, 404), answer
        if answer.ok and "deletionTimestamp" not in answer.body["metadata"]:
            found[url] = answer.body
    return found


def get_contents(document):
    """Leaves out what controllers own. No story deletes an object because of its replicas."""
    if document.get("type") == "helm.sh/release.v1":
        return document["metadata"]["labels"]["status"]
    spec = dict(document.get("spec", {}))
    for field in ("replicas", "clusterIP", "clusterIPs"):
        spec.pop(field, None)
    if "template" in spec:  # A restart changes its annotations.
        spec["template"] = spec["template"]["spec"]
    return [spec, *map(document.get, ("data", "subsets", "rules", "subjects"))]


def count_ready_pods(document):
    if "/apps/" not in f"/{document['apiVersion']}":
        return 0
    if document["status"].get("observedGeneration") != document["metadata"]["generation"]:
        return 0
    return document["status"].get("availableReplicas", 0)


def list_unready(live):
    unready = []
    for url, document in live.items():
        if "/apps/" in url:
            status = document["status"]
            counts = {
                count_ready_pods(document),
                status.get("replicas"),
                status.get("updatedReplicas"),
            }
            if counts != {document["spec"]["replicas"]}:
                unready.append(url)
    return unready


def read_entries(api, namespaces):
    """The namespace "" has the entries of cluster-scoped objects."""
    entries = []
    for namespace in dict.fromkeys(namespaces):
        selector = f"{OURS}/namespace={namespace}"
        for stored in api.list(path("configmaps", namespace=_HISTORY), labelSelector=selector):
            header = json.loads(stored["metadata"]["annotations"][f"{OURS}/change"])
            entry = Entry(
                name=stored["metadata"]["name"],
                uid=header["object"]["uid"],
                namespace=namespace,
                username=header["username"],
                at=datetime.fromisoformat(header["at"]),
                owners=header["owners"],
            )
            entries.append(entry)
    return entries


def wait_until_recorded(api, namespaces, uids):
    """The webhook writes its copies just after it has answered."""

    def list_unrecorded():
        return ", ".join(uids - {entry.uid for entry in read_entries(api, namespaces)})

    waiting.until_no_obstacle(list_unrecorded, "the changes were to be recorded", pause=0.3)


def erase_entries(api, namespace, uid=""):
    """Erases one object's entries, or else all of the namespace."""
    for entry in read_entries(api, [namespace]):
        if uid in ("", entry.uid):
            api.delete(path("configmaps", entry.name, namespace=_HISTORY), AS_DISCARD)


@contextmanager
def collecting_writes(cluster, username):
    """Yields a list, which in the end has the user's successful writes, except dry runs."""
    cluster.collect_logs()
    start = cluster.paths.audit_log.stat().st_size
    writes = []
    yield writes
    cluster.collect_logs()
    with cluster.paths.audit_log.open("rb") as log:
        log.seek(start)
        lines = [line for line in log if username.encode() in line]
    for line in lines:
        if line.startswith(b'{"kind":"Event"') and line.endswith(b"\n"):
            event = json.loads(line)
            if event["user"]["username"] == username and _is_write(event):
                name = event.get("objectRef", {}).get("name", "")
                writes.append(f"{event['verb']} {event['requestURI']} ({name})")


def _is_write(event):
    url = event["requestURI"]
    if event["verb"] not in _WRITES or url.startswith(_REVIEWS):
        return False
    is_dry_run = "dryRun=" in url or "dryRun" in event.get("requestObject", ())
    return not is_dry_run and event["responseStatus"]["code"] < 300
