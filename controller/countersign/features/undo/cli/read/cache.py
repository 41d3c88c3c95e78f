"""Reads each live object only once, for `changes` and for the list that a bare `undo` prints.

An answer may be as old as the command, so never use the cache to write, verify or wait.

A full list of a *large kind* (Secrets, ConfigMaps or CRDs) can take hundreds of MiB. To find many
such objects, the cache first tries a *short list*: it reads a few small pages, and then gives up.
"""

import json
from collections.abc import Collection, Iterable
from contextlib import suppress
from functools import partial
from itertools import islice
from math import ceil
from typing import Any, Final, override

from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.cli.cluster.paged_list import PagedList
from countersign.features.undo.cli.read.history_store import find_history_store
from countersign.features.undo.cli.read.live import (
    LARGE_KINDS,
    MAX_NAMESPACED_LISTS,
    LiveObjectCache,
    list_items,
    plan_reads,
    try_reading_collection,
)
from countersign.features.undo.cli.read.presence import (
    Absent,
    Live,
    LiveObjects,
    Present,
    Unreadable,
)
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import JsonObject, get_name, get_namespace

_MAX_PAGE_SIZE: Final = 100
_FIRST_PAGE_SIZE: Final = 20
_PAGE_BYTES: Final = 500_000
"""A page has about this size, if its objects are like those of the page before."""
_NAMES_PER_PAGE: Final = 10
"""A short list reads at most one page for this many requested objects: 3 pages for 30 objects."""
# A short list is tried only for at least this many requested objects.
_MIN_NAMES_IN_NAMESPACE: Final = 5
_MIN_NAMES_IN_CLUSTER: Final = 100


class CachingClient(LiveObjectCache):
    """A `KubectlClient` that remembers objects, discovery and failed reads, but no lists."""

    def __init__(self, cluster: KubectlClient) -> None:
        self._cluster = cluster
        self._answers: dict[str, JsonObject | KubectlError] = {}
        self._objects: dict[ObjectLocation, Present | Absent] = {}

    def __getattr__(self, name: str) -> Any:
        return getattr(self._cluster, name)

    def send_raw_request(self, verb: str, path: str, document: JsonObject | None = None) -> Any:
        if verb != "get":
            return self._cluster.send_raw_request(verb, path, document)
        answer = self._answers.get(path)
        if answer is None:
            try:
                answer = self._cluster.send_raw_request(verb, path)
            except KubectlError as error:
                answer = error.with_traceback(None)
            is_list = "?" in path  # Only lists have a query, such as `?limit=500`.
            if isinstance(answer, KubectlError) or not is_list:
                self._answers[path] = answer
        if isinstance(answer, KubectlError):
            raise KubectlError(str(answer), answer.answer, answer.status)
        return answer

    @override
    def read_objects(self, places: Collection[ObjectLocation]) -> LiveObjects:
        """Returns the live state of each object, from the cache if possible.

        An object that the short lists do not find is read as if there were no cache. So a user who
        may get Secrets but not list them, for example, still gets an answer.
        """
        self._list_large_kinds_in_cluster(places)
        self._list_large_kinds_in_namespaces(places)
        reads = [
            partial(try_reading_collection, self, read.collection, read.places)
            for read in plan_reads(places)
            if not self._objects.keys() >= read.places
        ]
        live: dict[ObjectLocation, Live] = {}
        for part in run_concurrently(*reads):
            live |= part
        for place, state in live.items():
            if not isinstance(state, Unreadable):
                self._objects.setdefault(place, state)
        return {place: self._objects.get(place) or live[place] for place in places}

    def _list_large_kinds_in_cluster(self, places: Iterable[ObjectLocation]) -> None:
        """Caches objects of a large kind from a cluster-wide list, if many namespaces need it."""
        by_kind: dict[ObjectLocation, set[ObjectLocation]] = {}
        for place in self._select_uncached_of_large_kinds(places):
            by_kind.setdefault(place._replace(namespace="", name=""), set()).add(place)
        for kind, requested in by_kind.items():
            namespaces = {place.namespace for place in requested}
            if len(requested) < _MIN_NAMES_IN_CLUSTER or len(namespaces) <= MAX_NAMESPACED_LISTS:
                continue
            with suppress(KubectlError):
                # Skip the history, whose entries are ConfigMaps and Secrets too.
                store = find_history_store(self).namespace
                outside = {place for place in requested if place.namespace != store}
                self._list_few_pages(kind, outside, fieldSelector=f"metadata.namespace!={store}")

    def _list_large_kinds_in_namespaces(self, places: Iterable[ObjectLocation]) -> None:
        by_collection: dict[ObjectLocation, set[ObjectLocation]] = {}
        for place in self._select_uncached_of_large_kinds(places):
            by_collection.setdefault(place._replace(name=""), set()).add(place)
        lists = [
            partial(self._list_few_pages, collection, requested)
            for collection, requested in by_collection.items()
            if len(requested) >= _MIN_NAMES_IN_NAMESPACE
        ]
        run_concurrently(*lists)

    def _select_uncached_of_large_kinds(
        self, places: Iterable[ObjectLocation]
    ) -> list[ObjectLocation]:
        large = (place for place in places if place.qualified_resource in LARGE_KINDS)
        return [place for place in large if place not in self._objects]

    def _list_few_pages(
        self, collection: ObjectLocation, requested: set[ObjectLocation], **parameters: str
    ) -> None:
        """Caches the requested objects from a few pages. Only a complete list proves absence."""
        pages = PagedList(self, collection.collection_path, _FIRST_PAGE_SIZE, **parameters)
        max_pages = ceil(len(requested) / _NAMES_PER_PAGE)
        with suppress(KubectlError):
            for page in islice(pages, max_pages):
                for document in list_items(page):
                    name = get_name(document)
                    place = collection._replace(namespace=get_namespace(document), name=name)
                    if place in requested:
                        self._objects[place] = Present(document)
                page_bytes = len(json.dumps(page))
                pages.limit = min(ceil(pages.limit * _PAGE_BYTES / page_bytes), _MAX_PAGE_SIZE)
        if pages.is_complete:
            for place in requested:
                self._objects.setdefault(place, Absent())
