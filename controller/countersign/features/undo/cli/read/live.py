"""Reads objects as they are now, with the caller's own permissions.

`plan_reads` chooses between gets and lists, so that many objects take few requests. A *collection*
is an `ObjectLocation` without a name: one kind in one namespace, or in the whole cluster.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Final, NamedTuple

from countersign.api.names import LABEL_KEPT
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.cluster.paged_list import PagedList
from countersign.features.undo.cli.read.kinds import ServedKinds
from countersign.features.undo.cli.read.presence import (
    Absent,
    Live,
    LiveObjects,
    Present,
    Unreadable,
    is_server_error,
)
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kinds import DEFINITIONS
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_name,
    get_namespace,
    get_string,
    is_terminating,
)

_PAGE_SIZE: Final = 500
MAX_NAMESPACED_LISTS: Final = 5  # With more namespaces than this, one cluster-wide list is faster
# For more names than this, one list is faster than a request for each.
_MAX_NAMED_GETS: Final = 10
# A list of one of these kinds can take hundreds of MiB, so a few objects are read one by one.
LARGE_KINDS: Final = ("secrets", "configmaps", DEFINITIONS)
_MAX_LARGE_GETS: Final = 25
# The messages of a 404 for a kind or version that is not served (the second in Kubernetes 1.38).
# If only the object is missing, the message names that object instead.
_NOT_SERVED: Final = ("the server could not find the requested resource", "404 page not found")

VOLUMES: Final = ObjectLocation("", "v1", "persistentvolumes", "", "")


class LiveObjectCache(ABC):
    """A client that remembers the objects that it has read (cache.py)."""

    @abstractmethod
    def read_objects(self, places: Collection[ObjectLocation]) -> LiveObjects: ...


def get_object_or_empty(cluster: KubectlClient, path: str) -> JsonObject:
    """Returns the object, or {} if it or its kind does not exist. Raises KubectlError."""
    try:
        document: JsonObject = cluster.send_raw_request("get", path)
    except KubectlError as error:
        if error.is_not_found:
            return {}
        raise
    return document


def list_all_pages(
    cluster: KubectlClient,
    collection_path: str,
    selector: str = "",
    *,
    limit: int = _PAGE_SIZE,
    **parameters: str,
) -> Iterator[JsonObject]:
    """Yields the objects of a collection, or none if the kind does not exist. Raises KubectlError.

    `limit` is the size of a page. `parameters` are added to the query, such as `fieldSelector`.
    """
    pages = PagedList(cluster, collection_path, limit, labelSelector=selector, **parameters)
    try:
        for page in pages:
            yield from list_items(page)
    except KubectlError as error:
        if not error.is_not_found:
            raise


def list_items(page: JsonObject) -> Iterator[JsonObject]:
    """Returns a page's items with `apiVersion` and `kind`, which lists of built-in kinds omit."""
    head = {
        "apiVersion": get_string(page, "apiVersion"),
        "kind": get_string(page, "kind").removesuffix("List"),
    }
    return ({**head, **item} for item in get_list(page, "items"))


def read_live_objects(cluster: KubectlClient, places: Iterable[ObjectLocation]) -> LiveObjects:
    """Returns each object's state. Raises KubectlError for any failed read except a denied one."""
    live = try_reading_live_objects(cluster, places)
    for place, state in live.items():
        if is_server_error(state):
            raise KubectlError(f"Cannot read {place.display_name}: {state.error}")
    return live


def try_reading_live_objects(
    cluster: KubectlClient, places: Iterable[ObjectLocation]
) -> LiveObjects:
    """Returns each object's state. A failed read makes only its own objects `Unreadable`."""
    if isinstance(cluster, LiveObjectCache):
        return cluster.read_objects(list(places))
    calls = [partial(try_reading_collection, cluster, *read) for read in plan_reads(places)]
    live: dict[ObjectLocation, Live] = {}
    for part in run_concurrently(*calls):
        live |= part
    return live


class PlannedRead(NamedTuple):
    """The objects to read with one get, or with one list of their collection."""

    collection: ObjectLocation
    places: set[ObjectLocation]


def plan_reads(places: Iterable[ObjectLocation]) -> Iterator[PlannedRead]:
    """Groups the objects into as few requests as is efficient, and yields one group for each."""
    kinds: dict[ObjectLocation, dict[str, set[ObjectLocation]]] = {}
    for place in places:
        by_namespace = kinds.setdefault(place._replace(namespace="", name=""), {})
        by_namespace.setdefault(place.namespace, set()).add(place)
    for kind, by_namespace in kinds.items():
        collections = by_namespace
        is_large = kind.qualified_resource in LARGE_KINDS
        if len(by_namespace) > MAX_NAMESPACED_LISTS and not is_large:
            collections = {"": set[ObjectLocation]().union(*by_namespace.values())}
        for namespace, requested in collections.items():
            collection = kind._replace(namespace=namespace)
            if is_large and len(requested) <= _MAX_LARGE_GETS:
                yield from (PlannedRead(collection, {place}) for place in requested)
            else:
                yield PlannedRead(collection, requested)


def try_reading_collection(
    cluster: KubectlClient, collection: ObjectLocation, places: set[ObjectLocation]
) -> LiveObjects:
    """Returns the state of each of the `places`, which is `Unreadable` if the read fails."""
    try:
        documents = read_collection(cluster, collection, places)
    except KubectlError as error:
        spans_namespaces = not collection.namespace and all(place.namespace for place in places)
        if error.is_forbidden and spans_namespaces:
            return _try_reading_each_namespace(cluster, places)
        return dict.fromkeys(places, Unreadable(error))
    by_name = {(get_namespace(item), get_name(item)): Present(item) for item in documents}
    return {place: by_name.get((place.namespace, place.name), Absent()) for place in places}


def _try_reading_each_namespace(cluster: KubectlClient, places: set[ObjectLocation]) -> LiveObjects:
    """Reads one namespace at a time, for a user who may not list the kind in the whole cluster."""
    collections: dict[ObjectLocation, set[ObjectLocation]] = {}
    for place in places:
        collections.setdefault(place._replace(name=""), set()).add(place)
    calls = [partial(try_reading_live_objects, cluster, group) for group in collections.values()]
    live: dict[ObjectLocation, Live] = {}
    for part in run_concurrently(*calls):
        live |= part
    return live


def read_collection(
    cluster: KubectlClient, collection: ObjectLocation, places: set[ObjectLocation]
) -> list[JsonObject]:
    """Returns the requested objects that exist, from one get or one list. Raises KubectlError."""
    try:
        if len(places) == 1:
            [place] = places
            return [cluster.send_raw_request("get", place.api_path)]
        names = {place.name for place in places}
        pages = PagedList(cluster, collection.collection_path, _PAGE_SIZE)
        listed = chain.from_iterable(map(list_items, pages))
        return [document for document in listed if get_name(document) in names]
    except KubectlError as error:
        if not error.is_not_found:
            raise
        if collection.group and error.status.message.startswith(_NOT_SERVED):
            _check_no_other_version_is_served(cluster, collection)
    return []


def _check_no_other_version_is_served(cluster: KubectlClient, kind: ObjectLocation) -> None:
    """Raises KubectlError if the objects may still exist, in a version that the history lacks."""
    served = ServedKinds(cluster).find(kind.group, kind.resource)
    if served and served.version != kind.version:
        raise KubectlError(
            f"the history has it in the version {kind.version}, "
            f"but the API server serves {served.version}. Apply what `changes` shows with kubectl"
        )


def get_existing_objects(
    cluster: KubectlClient, resource: str, names: Iterable[str], namespace: str = ""
) -> Sequence[JsonObject]:
    """Gets the named objects, and omits those that do not exist. Raises KubectlError.

    `resource` has a form such as `configmaps`, `deployments.apps` or `Deployment.apps`.
    """
    names = dict.fromkeys(name for name in names if name)
    plural, _, group = resource.partition(".")
    kind: ObjectLocation | None = ObjectLocation("", "v1", plural, namespace, "")
    is_core_plural = not group and plural.islower()
    if names and not is_core_plural:
        kind = ServedKinds(cluster).find(group, plural, namespace)
    if kind is None:
        return ()
    if len(names) > _MAX_NAMED_GETS:
        listed = list_all_pages(cluster, kind.collection_path)
        return [document for document in listed if get_name(document) in names]
    paths = [kind._replace(name=name).api_path for name in names]
    documents = run_concurrently(*(partial(get_object_or_empty, cluster, path) for path in paths))
    return [document for document in documents if document]


def read_volumes(cluster: KubectlClient, names: Iterable[str]) -> Mapping[str, JsonObject]:
    """Returns the PersistentVolumes that exist, by name. Raises KubectlError."""
    volumes = get_existing_objects(cluster, VOLUMES.resource, names)
    return {get_name(volume): volume for volume in volumes}


def list_retained_volumes(cluster: KubectlClient) -> Mapping[str, JsonObject]:
    """Returns the PersistentVolumes that Countersign retains for any reason, by name.

    A terminating volume is left out, since no PVC can bind it again.
    """
    volumes = list_all_pages(cluster, VOLUMES.collection_path, LABEL_KEPT)
    return {get_name(volume): volume for volume in volumes if not is_terminating(volume)}


def read_username(cluster: KubectlClient) -> str:
    """Returns the caller's username, as the API server sees it. Raises KubectlError."""
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    path = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
    answer = cluster.send_raw_request("create", path, review)
    return get_string(answer, "status", "userInfo", "username")
