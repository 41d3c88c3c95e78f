"""Finds what the garbage collector would delete with an object."""

from collections.abc import Collection, Sequence
from functools import partial

from countersign.cli.kubectl import KubectlClient, KubectlError, list_objects, run_concurrently
from countersign.features.undo.cli.read.live import get_existing_objects, list_all_pages
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS, is_ephemeral_object
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_name,
    get_namespace,
    get_owner_uids,
    get_string,
    get_uid,
)


def read_owner(cluster: KubectlClient, namespace: str, reference: JsonObject) -> JsonObject:
    """The object with the kind and the name of an ownerReference, if any. Raises KubectlError."""
    kind, name = identify_owner(reference)
    if kind.startswith("-") or name.startswith("-"):
        raise KubectlError(f"kubectl would take the owner {kind}/{name} for a flag.")
    return next(iter(get_existing_objects(cluster, kind, [name], namespace)), {})


def identify_owner(reference: JsonObject) -> tuple[str, str]:
    """The owner's kind, as kubectl accepts it, and its name."""
    group = get_string(reference, "apiVersion").rpartition("/")[0]
    return f"{get_string(reference, 'kind')}.{group}".rstrip("."), get_string(reference, "name")


def find_owners_of_claims(
    cluster: KubectlClient, namespace: str, *, ignored: Collection[str] = ()
) -> set[str] | None:
    """Returns the UIDs of the direct and indirect owners of the PVCs in a namespace.

    A `namespace` of "" means all namespaces. Returns None if a PVC or an owner cannot be read,
    since any object could then be an owner.
    """
    claims = ObjectLocation("", "v1", CLAIMS, namespace, "")
    uids: set[str] = set()
    try:
        listed = list_all_pages(cluster, claims.collection_path)
        dependents = [each for each in listed if get_uid(each) not in ignored]
        while dependents:
            dependent = dependents.pop()
            for owner in get_list(dependent, "metadata", "ownerReferences"):
                # The PVC of a pod is an ephemeral volume.
                if owner["uid"] not in uids and owner["kind"] != "Pod":
                    uids.add(owner["uid"])
                    dependents.append(read_owner(cluster, get_namespace(dependent), owner))
    except KubectlError:
        return None
    return uids


def read_dependents(
    cluster: KubectlClient, owners: Sequence[JsonObject]
) -> dict[ObjectLocation, JsonObject]:
    """What these objects own, directly or not, except what controllers recreate.

    It lists every kind in their namespaces. Raises KubectlError.
    """
    owned: dict[str, dict[ObjectLocation, JsonObject]] = {}

    def index(kind: str, namespace: str) -> None:
        resource, _, group = kind.partition(".")
        for document in list_objects(cluster, kind, f"--namespace={namespace}"):
            version = get_string(document, "apiVersion").rpartition("/")[2]
            place = ObjectLocation(group, version, resource, namespace, get_name(document))
            for uid in get_owner_uids(document):
                owned.setdefault(uid, {})[place] = document

    kinds = cluster.run_text("api-resources", "--namespaced", "--verbs=list,delete", "-o=name")
    for namespace in set(map(get_namespace, owners)):
        run_concurrently(*(partial(index, kind, namespace) for kind in kinds.split()))
    found: dict[ObjectLocation, JsonObject] = {}
    waiting = list(owners)
    while waiting:
        dependents = owned.pop(get_uid(waiting.pop()), {})
        found |= dependents
        waiting += dependents.values()
    return {place: each for place, each in found.items() if not is_ephemeral_object(place, each)}
