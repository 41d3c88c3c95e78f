"""Fills a HistoryCluster with the entries of `recordDeletions: Always`."""

import re
import shlex
from datetime import datetime
from itertools import pairwise

from countersign.api.names import API_VERSION
from countersign.cli.cluster.kubectl import KubectlError
from countersign.features.undo.cli.listing.restorable import print_restorable_deletions
from countersign.features.undo.cli.read.cache import CachingClient
from countersign.kube.document import get_owner_uids
from tests.features.undo.cli._history import (
    FORBIDDEN,
    build,
    refer_to,
)
from tests.features.undo.history._recorded import COLLECTOR
from tests.support.objects import NOW

SHOP = build("Namespace", "shop", "")
PRUNE = {"namespace": "shop", "by": "argo", "since": NOW}


def record_always(cluster, **namespaces):
    spec = {"protectFrom": "Agents", "recordDeletions": "Always", "namespaces": namespaces}
    cluster.create(
        build("ProtectedEnvironment", "all", "", spec=spec) | {"apiVersion": API_VERSION}
    )


def create(cluster, name, kind="Secret", owner=None, by="", value="b2xk"):
    metadata = {"ownerReferences": [refer_to(owner)]} if owner else {}
    return cluster.create(build(kind, name, metadata=metadata, data={"a": value}), by)


def attempt(cluster, document, by="argo", **header):
    old = cluster.read(document)
    owners = tuple(get_owner_uids(old))
    return cluster.record("DELETE", old, {}, by, always=True, owners=owners, **header)


def delete(cluster, document, by="argo", **header):
    name = attempt(cluster, document, by, **header)
    cluster.delete(document, by="")
    return name


def delete_namespace(cluster, namespace="shop"):
    document = build("Namespace", namespace, "")
    cluster.create(build("ServiceAccount", "default", namespace))
    name = attempt(cluster, document)
    for each in [each for key, each in cluster.objects.items() if key[1] == namespace]:
        delete(cluster, each, COLLECTOR)
    cluster.delete(document, by="")
    return name


def list_names(cluster):
    return sorted(key[2] for key in cluster.objects if key[1] == "shop" and key[2] != "default")


def list_deletions(cluster, **options):
    print_restorable_deletions(
        CachingClient(cluster), cluster._open_terminal(None), cluster.now(), **options
    )
    return " ".join(cluster.shown.split())


def find_arguments(listed):
    """Those of the command in each row of the list."""
    return re.findall(r"(?m) ago .* undo (.+)$", listed)


def list_rows(cluster, **options):
    list_deletions(cluster, **options)
    return find_arguments(cluster.shown)


def run_printed(cluster, arguments):
    words = shlex.split(arguments)
    if "--since" not in words:
        return cluster.undo(*words, privileged=True)
    values = dict(pairwise(words))
    return cluster.undo(
        namespace=values.get("-n", ""),
        by=values.get("--by", ""),
        since=datetime.fromisoformat(values["--since"]),
        all_deletions="--all-deletions" in words,
        privileged=True,
    )


def spy_on_reads(cluster, is_denied=lambda _path: False):
    """Returns a list that gets the path of each request, and the objects of its answer."""
    reads = []
    send = cluster.send_raw_request

    def send_and_note(verb, path, document=None):
        objects = []
        reads.append((path, objects))
        if is_denied(path):
            raise KubectlError(FORBIDDEN, FORBIDDEN)
        answer = send(verb, path, document)
        objects += answer.get("items", [answer])
        return answer

    cluster.send_raw_request = send_and_note
    return reads
