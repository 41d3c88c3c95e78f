"""Finds what the garbage collector would delete with an object."""

from collections.abc import Collection, Sequence
from functools import cache, partial

from countersign.api.ephemeral import is_ephemeral_object
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.features.undo.cli.read.kinds import ServedKinds
from countersign.features.undo.cli.read.live import get_existing_objects, list_all_pages
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import CLAIMS
from countersign.kube.document import (
    JsonObject,
    get_name,
    get_namespace,
    get_owner_uids,
    get_uid,
)
from countersign.kube.owner_references import OwnerReference, list_owners


class LiveOwnership:
    """Binds two functions below to a cluster, for plan/losses.py. Caches the owners of PVCs."""

    def __init__(self, cluster: KubectlClient) -> None:
        self.find_owners_of_claims = cache(partial(find_owners_of_claims, cluster))
        self.read_dependents = partial(read_dependents, cluster)


def read_owner(cluster: KubectlClient, namespace: str, owner: OwnerReference) -> JsonObject:
    """Returns the object with an owner's kind and name, or {}. Raises KubectlError."""
    owners = get_existing_objects(cluster, owner.qualified_kind, [owner.name], namespace)
    return owners[0] if owners else {}


def find_owners_of_claims(
    cluster: KubectlClient, namespace: str, *, ignored: Collection[str] = ()
) -> set[str] | None:
    """Returns the UIDs of the direct and indirect owners of the PVCs in a namespace.

    A `namespace` of "" means all namespaces. Returns None if a PVC or an owner cannot be read,
    since any object could then be an owner. `ignored` has the UIDs of PVCs to leave out.
    """
    claims = ObjectLocation("", "v1", CLAIMS, namespace, "")
    uids: set[str] = set()
    followed: set[tuple[str, OwnerReference]] = set()
    try:
        listed = list_all_pages(cluster, claims.collection_path)
        dependents = [claim for claim in listed if get_uid(claim) not in ignored]
        while dependents:
            dependent = dependents.pop()
            for owner in list_owners(dependent):
                # Skip pods: a PVC that a pod owns is an ephemeral volume, meant to go with the pod.
                if owner.kind == "Pod":
                    continue
                uids.add(owner.uid)
                key = (get_namespace(dependent), owner)
                if key not in followed:
                    followed.add(key)
                    dependents.append(read_owner(cluster, get_namespace(dependent), owner))
    except KubectlError:
        return None
    return uids


def read_dependents(
    cluster: KubectlClient, owners: Sequence[JsonObject]
) -> dict[ObjectLocation, JsonObject]:
    """Returns what these objects own, directly or not, except what controllers recreate.

    It lists every kind in their namespaces. Raises KubectlError.
    """
    by_owner_uid: dict[str, dict[ObjectLocation, JsonObject]] = {}

    def index(collection: ObjectLocation) -> None:
        for document in list_all_pages(cluster, collection.collection_path):
            place = collection._replace(name=get_name(document))
            for uid in get_owner_uids(document):
                by_owner_uid.setdefault(uid, {})[place] = document

    kinds = ServedKinds(cluster).list_namespaced()
    for namespace in set(map(get_namespace, owners)):
        run_concurrently(*(partial(index, kind._replace(namespace=namespace)) for kind in kinds))
    owned: dict[ObjectLocation, JsonObject] = {}
    waiting = list(owners)
    while waiting:
        dependents = by_owner_uid.pop(get_uid(waiting.pop()), {})
        owned |= dependents
        waiting += dependents.values()
    return {place: item for place, item in owned.items() if not is_ephemeral_object(place, item)}
