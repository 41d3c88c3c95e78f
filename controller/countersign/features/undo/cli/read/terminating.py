"""Finds the *held* objects: custom resources that are deleted, and that only a finalizer keeps.

Their operator would run that finalizer, which usually deletes the data that they stand for.
"""

import re
from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Final, NamedTuple

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.cli.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.read.kinds import ServedKinds
from countersign.features.undo.cli.read.live import list_all_pages, try_reading_live_objects
from countersign.features.undo.cli.read.presence import Present, Unreadable
from countersign.features.undo.history.entry import HistoryEntry, ObjectLocation
from countersign.features.undo.history.kinds import DEFINITIONS
from countersign.kube.document import (
    JsonObject,
    get_list,
    get_name,
    get_namespace,
    get_string,
    get_uid,
    is_terminating,
)
from countersign.kube.times import parse_time
from countersign.presentation.printable import sanitize_line
from countersign.rbac.evaluate import ANY

_DEFINITIONS_PATH: Final = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_DEFINITIONS_PER_PAGE: Final = "50"  # One can have a megabyte.
_COLLECTORS_FINALIZERS: Final = ("foregroundDeletion", "orphan")
# A namespace says what it still has only in the message of its condition NamespaceContentRemaining.
_REMAINING_KIND: Final = r"([-.a-z0-9]+) has \d+ resource instances"


class HeldObject(NamedTuple):
    place: ObjectLocation
    since: datetime
    """When the deletion began: its own, or that of its CRD or namespace."""
    uid: str = ""
    unreadable: Unreadable | None = None
    """If set, it only may be held. A `place` without a name then stands for a whole collection."""

    @property
    def display_name(self) -> str:
        if self.place.name:
            return self.place.display_name
        if self.place.group == ANY:
            return "the objects of a CRD"
        return sanitize_line(f"the {self.place.qualified_resource}")


class HeldObjectReader:
    """It raises nothing: what it cannot read is in its results, as `unreadable`."""

    def __init__(self, cluster: KubectlClient) -> None:
        self._cluster = cluster
        self._kinds = ServedKinds(cluster)

    def list_behind_definitions(self, now: datetime) -> list[HeldObject]:
        """Returns the held objects of all terminating CRDs, whoever has deleted those."""
        listed = list_all_pages(self._cluster, _DEFINITIONS_PATH, limit=_DEFINITIONS_PER_PAGE)
        try:
            terminating = list(filter(is_terminating, listed))
        except KubectlError as error:
            anything = ObjectLocation(ANY, "", ANY, "", "")
            return [HeldObject(anything, now, unreadable=Unreadable(error))]
        return self.list_behind(terminating)

    def list_behind_deletions(self, deletions: Iterable[HistoryEntry]) -> list[HeldObject]:
        """Returns the held objects for which these recorded deletions still wait."""
        times = {}
        for entry in deletions:
            if place := self._locate_if_it_may_wait(entry.place):
                times[place] = entry.at
        held = []
        for place, found in try_reading_live_objects(self._cluster, times).items():
            if isinstance(found, Present):
                held += self.list_behind([found.document])
            elif isinstance(found, Unreadable) and place.qualified_resource != "namespaces":
                held.append(HeldObject(_locate_contents(place), times[place], unreadable=found))
        return held

    def _locate_if_it_may_wait(self, place: ObjectLocation) -> ObjectLocation | None:
        """Discovery shows everybody that a kind has gone, and in which version it is served now."""
        contents = _locate_contents(place)
        if contents.group in BUILT_IN_GROUPS:
            return place if place.qualified_resource == "namespaces" else None
        try:
            served = self._kinds.find(contents.group, contents.resource, version=contents.version)
        except KubectlError:
            return place
        if served is None:
            return None
        return place._replace(version=served.version) if place == contents else place

    def list_behind(self, documents: Iterable[JsonObject]) -> list[HeldObject]:
        """Returns the held objects among these live ones, and those of their CRDs and namespaces."""
        held: list[HeldObject] = []
        for document in filter(is_terminating, documents):
            since = parse_time(get_string(document, "metadata", "deletionTimestamp"))
            api_version = get_string(document, "apiVersion")
            kind = get_string(document, "kind")
            name = get_name(document)
            if api_version.rpartition("/")[0] not in BUILT_IN_GROUPS:
                if _awaits_operator(document):
                    place = self._kinds.locate(api_version, kind, get_namespace(document), name)
                    held.append(HeldObject(place, since, get_uid(document)))
            elif kind == "CustomResourceDefinition":
                held += self._list_collection(_locate_kind(name), since)
            elif kind == "Namespace":
                for remaining in _list_remaining_kinds(document):
                    held += self._list_collection(remaining._replace(namespace=name), since)
        return held

    def _list_collection(self, kind: ObjectLocation, since: datetime) -> Iterator[HeldObject]:
        try:
            served = self._kinds.find(kind.group, kind.resource, kind.namespace)
            if served is None:
                return
            listed = list_all_pages(self._cluster, served.collection_path)
            for document in filter(_awaits_operator, listed):
                place = served._replace(namespace=get_namespace(document), name=get_name(document))
                yield HeldObject(place, since, get_uid(document))
        except KubectlError as error:
            yield HeldObject(kind, since, unreadable=Unreadable(error))


def name_held_objects(held: Iterable[HeldObject]) -> list[str]:
    return sorted({found.display_name for found in held})


def _awaits_operator(document: JsonObject) -> bool:
    finalizers = get_list(document, "metadata", "finalizers")
    return any(finalizer not in _COLLECTORS_FINALIZERS for finalizer in finalizers)


def _list_remaining_kinds(namespace: JsonObject) -> list[ObjectLocation]:
    names = []
    for condition in get_list(namespace, "status", "conditions"):
        names += re.findall(_REMAINING_KIND, get_string(condition, "message"))
    return [kind for kind in map(_locate_kind, names) if kind.group not in BUILT_IN_GROUPS]


def _locate_contents(place: ObjectLocation) -> ObjectLocation:
    """A CRD stands for its objects, and anything else for itself."""
    return _locate_kind(place.name) if place.qualified_resource == DEFINITIONS else place


def _locate_kind(qualified_resource: str) -> ObjectLocation:
    resource, _, group = qualified_resource.partition(".")
    return ObjectLocation(group, "", resource, "", "")
