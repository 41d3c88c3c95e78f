"""Finds the resource and the scope of a kind, through the API server's discovery."""

import re
from collections.abc import Iterator
from typing import Final

from countersign.cli.kubectl import KubectlClient, KubectlError
from countersign.features.undo.cli.read.live import get_object_or_empty
from countersign.features.undo.history.entry import ObjectLocation
from countersign.kube.document import JsonObject, get_list, get_string

_NAME: Final = "[a-z0-9][-.a-z0-9]{0,252}"


class ServedKinds:
    """Reads each group once, when it is first needed."""

    def __init__(self, cluster: KubectlClient) -> None:
        self._cluster = cluster
        self._documents: dict[str, JsonObject] = {}

    def locate(self, api_version: str, kind: str, namespace: str, name: str) -> ObjectLocation:
        """A kind that is not served gets its usual plural. Reading it then finds nothing."""
        group, _, version = api_version.rpartition("/")
        for served_version, resource in self._list_resources(group, version):
            if resource.get("kind") == kind:
                if not resource.get("namespaced"):
                    namespace = ""
                return ObjectLocation(group, served_version, resource["name"], namespace, name)
        return ObjectLocation(group, version, _guess_plural(kind.lower()), namespace, name)

    def serves(self, place: ObjectLocation) -> bool:
        resources = self._list_resources(place.group, place.version)
        return any(resource["name"] == place.resource for _, resource in resources)

    def _list_resources(self, group: str, version: str) -> Iterator[tuple[str, JsonObject]]:
        """Yields each with its version: first those of this version, then those of the others."""
        if not re.fullmatch(f"({_NAME})?/{_NAME}", f"{group}/{version}"):
            return
        yield from self._list_version(group, version)
        if group:
            for other in get_list(self._read(f"/apis/{group}"), "versions"):
                yield from self._list_version(group, get_string(other, "version"))

    def _list_version(self, group: str, version: str) -> Iterator[tuple[str, JsonObject]]:
        path = f"/api/{version}"
        if group:
            path = f"/apis/{group}/{version}"
        for resource in get_list(self._read(path), "resources"):
            if "/" not in resource["name"]:
                yield version, resource

    def _read(self, path: str) -> JsonObject:
        if path not in self._documents:
            try:
                self._documents[path] = get_object_or_empty(self._cluster, path)
            except KubectlError:  # Reading the objects of this group reports the error.
                self._documents[path] = {}
        return self._documents[path]


def _guess_plural(singular: str) -> str:
    if singular.endswith("s"):
        return f"{singular}es"
    if re.search("[^aeiou]y$", singular):
        return f"{singular[:-1]}ies"
    return f"{singular}s"
