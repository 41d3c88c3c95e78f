"""Finds the *held* objects: custom resources that are deleted, and that only a finalizer keeps.

If `undo` restored their operator, it would run that finalizer, which usually deletes the data that
they stand for. A held object is *behind* a CRD or a namespace whose deletion waits for it.

In a terminating namespace, Kubernetes deletes the pods first, and may wait for half of their grace
period before it deletes the rest. Meanwhile, a custom resource with a finalizer is *doomed*: it has
no deletionTimestamp yet, but will get one. It counts as held too.
"""

import re
from collections.abc import Iterable
from datetime import datetime
from functools import cached_property, partial
from typing import Final, NamedTuple

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.features.undo.cli.read.custom_kinds import CustomKind, list_custom_kinds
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
_DEFINITIONS_PER_PAGE: Final = 50  # One can have a megabyte.
_ANYTHING: Final = ObjectLocation(ANY, "", ANY, "", "")
_COLLECTORS_FINALIZERS: Final = ("foregroundDeletion", "orphan")
# A namespace says what it still has only in the message of its condition NamespaceContentRemaining.
_REMAINING_KIND: Final = r"([-.a-z0-9]+) has \d+ resource instances"


class HeldObject(NamedTuple):
    """A held object, or a placeholder for objects that could not be read and may be held."""

    place: ObjectLocation
    since: datetime
    """When the deletion began: its own, or that of its CRD or namespace."""
    uid: str = ""
    unreadable: Unreadable | None = None
    """Set for a placeholder. A `place` without a name then stands for a whole collection."""
    is_doomed: bool = False
    """For a placeholder, this means that its namespace does not report such objects (yet)."""

    @property
    def is_guess(self) -> bool:
        """Whether this is a placeholder for a kind that its namespace may not contain at all."""
        return self.is_doomed and self.unreadable is not None

    @property
    def display_name(self) -> str:
        place = self.place
        if place.name:
            return place.display_name
        objects = f"the {place.qualified_resource}"
        if place.group == ANY:
            objects = "custom resources"
        elif place.resource == ANY:
            objects = f"the objects of {place.group}"
        return sanitize_line(f"{objects} in {place.namespace}" if place.namespace else objects)


class HeldObjectReader:
    """Lists held objects. A failed read raises nothing, and gives a placeholder instead.

    It repeats neither discovery nor a list that has failed, since each failure takes many retries.
    """

    def __init__(self, cluster: KubectlClient) -> None:
        self._cluster = cluster
        self._kinds = ServedKinds(cluster)
        self._failures: dict[ObjectLocation, Unreadable] = {}

    @cached_property
    def _custom_kinds(self) -> list[CustomKind]:
        return list_custom_kinds(self._cluster)

    def list_behind_definitions(self, now: datetime) -> list[HeldObject]:
        """Returns the held objects of all terminating CRDs in the cluster.

        If the user may not list CRDs, discovery shows which are terminating, but not since when.
        """
        listed = list_all_pages(self._cluster, _DEFINITIONS_PATH, limit=_DEFINITIONS_PER_PAGE)
        try:
            return self._list_behind(listed)
        except KubectlError as error:
            if not error.is_forbidden:
                return [HeldObject(_ANYTHING, now, unreadable=Unreadable(error))]
        return self._list_kinds([kind for kind in self._custom_kinds if kind.is_terminating], now)

    def list_behind_namespaces(self, after: datetime, now: datetime) -> list[HeldObject]:
        """Returns the held objects of all terminating namespaces.

        Objects that were already terminating at the time `after` are left out. The workloads to be
        restored still ran long after that time, and so would have finalized their own objects.
        """
        try:
            held = self._list_behind(list_all_pages(self._cluster, "/api/v1/namespaces"))
        except KubectlError as error:
            if error.is_forbidden:
                return []  # `list_behind_deletions` still checks the recorded namespaces.
            return [HeldObject(_ANYTHING, now, unreadable=Unreadable(error))]
        return [item for item in held if item.is_doomed or item.since > after]

    def list_behind_deletions(self, deletions: Iterable[HistoryEntry]) -> list[HeldObject]:
        """Returns the held objects for which these recorded deletions still wait.

        A CRD that the user may not read gets no placeholder: `list_behind_definitions` covers it.
        """
        deleted_at = {}
        for entry in deletions:
            if place := self._locate_if_it_may_wait(entry.place):
                deleted_at[place] = entry.at
        held = []
        for place, live in try_reading_live_objects(self._cluster, deleted_at).items():
            if isinstance(live, Present):
                held += self._list_behind([live.document])
            elif isinstance(live, Unreadable):
                is_hidden_definition = live.is_denied and place.qualified_resource == DEFINITIONS
                if not is_hidden_definition:
                    contents = _locate_contents(place)
                    held.append(HeldObject(contents, deleted_at[place], unreadable=live))
        return held

    def _locate_if_it_may_wait(self, place: ObjectLocation) -> ObjectLocation | None:
        """Returns where to read a deleted namespace, CRD or custom resource, and otherwise None.

        Only these three can wait for a custom resource's finalizer. The result is also None if the
        custom kind is no longer served. That is checked in discovery, which needs no permissions.
        """
        if place.is_namespace:
            return place
        contents = _locate_contents(place)
        if contents.group in BUILT_IN_GROUPS:
            return None
        try:
            served = self._kinds.find(contents.group, contents.resource, version=contents.version)
        except KubectlError:
            return place
        if served is None:
            return None
        is_definition = place.qualified_resource == DEFINITIONS
        return place if is_definition else place._replace(version=served.version)

    def list_awaited(self, documents: Iterable[JsonObject]) -> list[HeldObject]:
        """Returns the held objects for which these terminating objects are known to wait."""
        return [held for held in self._list_behind(documents) if not held.is_guess]

    def _list_behind(self, documents: Iterable[JsonObject]) -> list[HeldObject]:
        """Returns the documents that are held, and what is held behind any CRD or namespace."""
        held: list[HeldObject] = []
        for document in filter(is_terminating, documents):
            since = _get_deletion_time(document)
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
                held += self._list_in_namespace(document, since)
        return held

    def _list_in_namespace(self, namespace: JsonObject, since: datetime) -> list[HeldObject]:
        """Returns the held objects in a terminating namespace.

        The namespace's conditions report the kinds that remain. The report is incomplete while pods
        remain, or if Kubernetes has failed to delete a kind. All custom kinds are searched then.
        """
        name = get_name(namespace)
        remaining = _list_remaining_kinds(namespace)
        held = []
        for collection in map(_locate_kind, remaining):
            if collection.group not in BUILT_IN_GROUPS:
                held += self._list_collection(collection._replace(namespace=name), since)
        awaits_pods = "pods." in remaining  # The name of the core group is empty.
        is_report_complete = remaining and not awaits_pods and not _has_failed(namespace)
        if is_report_complete:
            return held
        unreported_kinds = [
            kind._replace(collection=kind.collection._replace(namespace=name))
            for kind in self._custom_kinds
            if kind.is_namespaced and kind.collection.qualified_resource not in remaining
        ]
        for item in self._list_kinds(unreported_kinds, since):
            held.append(item._replace(is_doomed=True) if item.unreadable else item)
        return held

    def _list_kinds(self, kinds: Iterable[CustomKind], since: datetime) -> list[HeldObject]:
        held = []
        calls = []
        for kind in kinds:
            if kind.unreadable:
                held.append(HeldObject(kind.collection, since, unreadable=kind.unreadable))
            else:
                calls.append(partial(self._list_collection, kind.collection, since))
        for listed in run_concurrently(*calls):
            held += listed
        return held

    def _list_collection(self, kind: ObjectLocation, since: datetime) -> list[HeldObject]:
        """Returns the held objects of a kind whose namespace, or else whose CRD, is terminating."""
        if kind in self._failures:
            return [HeldObject(kind, since, unreadable=self._failures[kind])]
        is_behind_namespace = bool(kind.namespace)
        held = []
        try:
            served: ObjectLocation | None = kind
            if not kind.version:
                served = self._kinds.find(kind.group, kind.resource, kind.namespace)
            if served is None:
                return []
            listed = list_all_pages(self._cluster, served.collection_path)
            for document in filter(_awaits_operator, listed):
                place = served._replace(namespace=get_namespace(document), name=get_name(document))
                is_doomed = is_behind_namespace and not is_terminating(document)
                held.append(HeldObject(place, since, get_uid(document), is_doomed=is_doomed))
        except KubectlError as error:
            self._failures[kind] = Unreadable(error)
            held.append(HeldObject(kind, since, unreadable=self._failures[kind]))
        return held


def name_held_objects(held: Iterable[HeldObject]) -> list[str]:
    return sorted({held_object.display_name for held_object in held})


def _awaits_operator(document: JsonObject) -> bool:
    """Whether the object has a finalizer other than those of the garbage collector."""
    finalizers = get_list(document, "metadata", "finalizers")
    return any(finalizer not in _COLLECTORS_FINALIZERS for finalizer in finalizers)


def _get_deletion_time(document: JsonObject) -> datetime:
    return parse_time(get_string(document, "metadata", "deletionTimestamp"))


def _list_remaining_kinds(namespace: JsonObject) -> list[str]:
    names = []
    for condition in get_list(namespace, "status", "conditions"):
        names += re.findall(_REMAINING_KIND, get_string(condition, "message"))
    return names


def _has_failed(namespace: JsonObject) -> bool:
    """Whether Kubernetes could not delete some kind, as when its operator's webhook is down."""
    return any(
        get_string(condition, "type").endswith("Failure") and condition.get("status") == "True"
        for condition in get_list(namespace, "status", "conditions")
    )


def _locate_contents(place: ObjectLocation) -> ObjectLocation:
    """Returns the location of a CRD's or a namespace's objects, and otherwise `place` itself."""
    if place.is_namespace:
        return _ANYTHING._replace(namespace=place.name)
    return _locate_kind(place.name) if place.qualified_resource == DEFINITIONS else place


def _locate_kind(qualified_resource: str) -> ObjectLocation:
    resource, _, group = qualified_resource.partition(".")
    return ObjectLocation(group, "", resource, "", "")
