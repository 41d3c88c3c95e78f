"""Explains to a waiting user why a deletion does not finish, as when a pod still mounts a PVC."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Final

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.cli.console.printed_commands import format_kubectl
from countersign.features.undo.cli.read.claims import mounts_claim
from countersign.features.undo.cli.read.live import list_all_pages
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_name,
    get_namespace,
    get_string,
    is_terminating,
)
from countersign.kube.words import format_truncated_list

_MAX_LISTED: Final = 5


def list_blocking_pods(cluster: KubectlClient, claim: ObjectLocation) -> list[str]:
    """Returns the scheduled pods that mount the PVC and are not stopping. Raises KubectlError."""
    pods = list_all_pages(cluster, claim._replace(resource="pods").collection_path)
    mounting = (pod for pod in pods if mounts_claim(pod, claim) and not is_terminating(pod))
    return [get_name(pod) for pod in mounting if get_string(pod, "spec", "nodeName")]


def explain_awaited_pods(cluster: KubectlClient, documents: Iterable[JsonObject]) -> Iterator[str]:
    """Yields a line for each of these terminating namespaces whose pods the user can see.

    Kubernetes deletes nothing else there until the pods are gone, and no condition says so.
    """
    for document in filter(is_terminating, documents):
        if get_string(document, "kind") == "Namespace":
            name = get_name(document)
            path = ObjectLocation("", "v1", "pods", name, "").collection_path
            with suppress(KubectlError):
                if pods := sorted(map(get_name, list_all_pages(cluster, path))):
                    names = format_truncated_list(pods, _MAX_LISTED)
                    yield f"Namespace {name} is waiting for its pods to stop: {names}."


def explain_blocked_deletions(
    cluster: KubectlClient, documents: Iterable[JsonObject]
) -> Iterator[str]:
    """Yields a line for each thing that keeps one of the objects terminating."""
    for document in filter(is_terminating, documents):
        kind = get_string(document, "kind")
        name = get_name(document)
        namespace = get_namespace(document)
        if kind == "Namespace":
            yield from explain_awaited_pods(cluster, [document])
            for condition in get_list(document, "status", "conditions"):
                if get_string(condition, "status") == "True":
                    message = get_string(condition, "message")
                    yield f"Namespace {name} is still terminating: {message}"
        pods = []
        if kind == "PersistentVolumeClaim":
            claim = ObjectLocation("", "v1", CLAIMS, namespace, name)
            with suppress(KubectlError):
                pods = list_blocking_pods(cluster, claim)
        for pod in pods:
            yield (
                f"Pod {pod} still uses PVC {name}. "
                "To continue, run in another terminal: "
                f"{format_kubectl('-n', namespace, 'delete', 'pod', pod)}"
            )
        finalizers = get_list(document, "metadata", "finalizers")
        if pods:
            continue
        if finalizers == ["kubernetes.io/pvc-protection"]:
            yield f"PVC {name} is waiting for the pods that use it to stop."
        elif finalizers:
            yield f"{kind} {name} is waiting for its finalizers: {', '.join(finalizers)}"
