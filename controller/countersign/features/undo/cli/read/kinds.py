"""Finds the resource and the scope of a kind, through the API server's discovery.

A manifest names a kind, such as `Ingress`, but a request needs its plural, `ingresses`.
"""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache, partial
from typing import Final, NamedTuple

from countersign.api.built_in_groups import is_metrics_group
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError, run_concurrently
from countersign.features.undo.history.entry import ObjectLocation
from countersign.features.undo.history.kind_names import BUILT_IN_KINDS, guess_resource
from countersign.features.undo.history.kinds import would_creation_start_backup_or_job
from countersign.kube.document import JsonObject, get_list, get_string

_NAME: Final = "[a-z0-9][-.a-z0-9]{0,252}"


class _ServedResource(NamedTuple):
    collection: ObjectLocation
    api_resource: JsonObject


class ServedKinds:
    """The kinds that the API server serves. Each group is read once, when it is first needed."""

    def __init__(self, cluster: KubectlClient) -> None:
        self.cluster = cluster
        self._documents: dict[str, JsonObject | KubectlError] = {}
        self._without_plural: set[str] = set()

    def find(
        self, group: str, name: str, namespace: str = "", version: str = ""
    ) -> ObjectLocation | None:
        """Returns the collection of `deployments` or `Deployment`, or None if it is not served.

        It is in `version` if possible, and has no namespace if the kind is cluster-scoped. Raises
        KubectlError.
        """
        for kind, resource in self._list_resources(group, version):
            if name in (kind.resource, resource.get("kind")):
                if resource.get("namespaced"):
                    return kind._replace(namespace=namespace)
                return kind
        return None

    def locate(self, api_version: str, kind: str, namespace: str, name: str) -> ObjectLocation:
        """Returns the location of an object, even if its kind is not served.

        If the plural is unknown, the location has the singular, and reading it finds nothing. If
        discovery fails, the object may still be readable, so the location has a guessed plural.
        """
        group, _, version = api_version.rpartition("/")
        resource = kind.lower()
        try:
            if served := self.find(group, kind, namespace, version):
                return served._replace(name=name)
        except KubectlError:
            resource = guess_resource(kind)
        if unserved := self._find_unserved(group, kind, namespace):
            return unserved._replace(version=version, name=name)
        place = ObjectLocation(group, version, resource, namespace, name)
        self._without_plural.add(place.qualified_resource)
        return place

    def _find_unserved(self, group: str, kind: str, namespace: str) -> ObjectLocation | None:
        """Locates a kind whose guessed plural is a known one: built in, or of a backup or a job."""
        place = ObjectLocation(group, "", guess_resource(kind), namespace, "")
        if (group, place.resource) in BUILT_IN_KINDS or would_creation_start_backup_or_job(place):
            return place
        return None

    def knows_plural(self, place: ObjectLocation) -> bool:
        """Whether `locate` found the real plural for `place`, which is needed to name its CRD."""
        return place.qualified_resource not in self._without_plural

    def serves(self, place: ObjectLocation) -> bool:
        with suppress(KubectlError):
            return self.find(place.group, place.resource, version=place.version) is not None
        return False

    def list_namespaced(self) -> list[ObjectLocation]:
        """Returns the namespaced kinds that can be listed and deleted. Raises KubectlError."""
        kinds: dict[str, ObjectLocation] = {}

        def add(group: str, version: str) -> None:
            if is_metrics_group(group):
                return
            try:
                resources = list(self._list_resources(group, version))
            except KubectlError as error:
                sentence = f"the API group {group} does not answer: {error}"
                raise KubectlError(sentence, error.answer, error.status) from None
            for kind, resource in resources:
                verbs = get_list(resource, "verbs")
                if resource.get("namespaced") and "list" in verbs and "delete" in verbs:
                    kinds.setdefault(kind.qualified_resource, kind)

        self._visit_groups(add)
        return sorted(kinds.values())

    def map_short_names(self) -> dict[str, set[str]]:
        """Returns the qualified resources that each of kubectl's short names may mean."""
        meanings: dict[str, set[str]] = {}

        def add(group: str, version: str) -> None:
            with suppress(KubectlError):
                for kind, resource in self._list_resources(group, version):
                    for name in (*get_list(resource, "shortNames"), get_string(resource, "kind")):
                        meanings.setdefault(name.lower(), set()).add(kind.qualified_resource)

        with suppress(KubectlError):
            self._visit_groups(add)
        return meanings

    def _visit_groups(self, add: Callable[[str, str], None]) -> None:
        """Calls `add` with each group and its preferred version."""
        calls = [partial(add, "", "v1")]
        for described in get_list(self._read("", "/apis"), "groups"):
            group = get_string(described, "name")
            self._documents[f"/apis/{group}"] = described
            calls.append(partial(add, group, get_string(described, "preferredVersion", "version")))
        run_concurrently(*calls)

    def _list_resources(self, group: str, version: str) -> Iterator[_ServedResource]:
        """Yields the group's resources: in `version`, then in all versions, the preferred first."""
        if not re.fullmatch(f"({_NAME})?/({_NAME})?", f"{group}/{version}"):
            return  # Invalid names must not become part of a request's path.
        if not group:
            yield from self._list_version(group, "v1")
            return
        if version:
            yield from self._list_version(group, version)
        for other in get_list(self._read(group, f"/apis/{group}"), "versions"):
            yield from self._list_version(group, get_string(other, "version"))

    def _list_version(self, group: str, version: str) -> Iterator[_ServedResource]:
        root = ObjectLocation(group, version, "", "", "")
        for resource in get_list(self._read(group, root.collection_path.rstrip("/")), "resources"):
            if "/" not in resource["name"]:
                yield _ServedResource(root._replace(resource=resource["name"]), resource)

    def _read(self, group: str, path: str) -> JsonObject:
        """Returns a discovery document. A failure is remembered too, and raised again."""
        if path not in self._documents:
            # A group with a dot may gain kinds during a run, when `undo` restores a CRD. A group
            # without one, such as `apps`, cannot have CRDs, and so is cached for the whole process.
            read = _read_document if "." in group else _read_document_once
            try:
                self._documents[path] = read(self.cluster, path)
            except KubectlError as error:
                self._documents[path] = error
        document = self._documents[path]
        if isinstance(document, KubectlError):
            raise document
        return document


def _read_document(cluster: KubectlClient, path: str) -> JsonObject:
    try:
        document: JsonObject = cluster.send_raw_request("get", path)
    except KubectlError as error:
        if not error.is_not_found:
            raise
        return {}
    return document


_read_document_once: Final = cache(_read_document)
