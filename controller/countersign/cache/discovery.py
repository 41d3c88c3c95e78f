"""Asks the API server's discovery where kinds are served.

That a group is served says nothing about its kinds: Argo CD and Argo Workflows share
`argoproj.io`, and a group's kinds may be in different versions. For a kind that is not served, or
a cluster-scoped kind under a namespace's path, the API server answers with a 404 in plain text,
which the client cannot tell from a proxy's. So list only the paths that discovery returns.
"""

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from countersign.api.types import GroupResource
from countersign.kube.api import Api, ApiError
from countersign.kube.document import get_list, get_string

BUILT_IN_API_PATHS: Final[Mapping[str, str]] = {
    "": "/api/v1",
    **{group: f"/apis/{group}/v1" for group in ("apps", "batch", "networking.k8s.io")},
}


class Discovery(NamedTuple):
    """Where kinds are served. A kind in neither mapping is not installed, or is cluster-scoped."""

    paths: Mapping[GroupResource, str]
    """The path of the group version that serves each kind."""
    errors: Mapping[GroupResource, ApiError]
    """The kinds whose group did not answer, for example because its aggregated API server is down.
    """


async def discover_namespaced_kinds(
    api: Api, kinds: Collection[GroupResource], *, timeout: float
) -> Discovery:
    """Find those of the kinds that a namespace can contain.

    Raises ApiError if not even the groups can be read.
    """
    paths = {
        kind: BUILT_IN_API_PATHS[kind.group] for kind in kinds if kind.group in BUILT_IN_API_PATHS
    }
    errors: dict[GroupResource, ApiError] = {}
    for group in get_list(await api.get("/apis", timeout=timeout), "groups"):
        name = get_string(group, "name")
        missing = {kind for kind in kinds if kind.group == name and kind not in paths}
        for version in get_list(group, "versions"):
            if not missing:
                break
            path = f"/apis/{get_string(version, 'groupVersion')}"
            try:
                resources = get_list(await api.get(path, timeout=timeout), "resources")
            except ApiError as error:
                errors |= dict.fromkeys(missing, error)
                continue
            for resource in resources:
                kind = GroupResource(name, get_string(resource, "name"))
                if kind not in missing:
                    continue
                missing.remove(kind)
                errors.pop(kind, None)
                if resource.get("namespaced"):
                    paths[kind] = path
    return Discovery(paths, errors)


async def discover_api_paths(
    api: Api, kinds: Collection[GroupResource], *, timeout: float
) -> Mapping[GroupResource, str]:
    """Find the paths of the namespaced kinds, for a decision that needs every one of them.

    Raises ApiError if the group of any kind does not answer.
    """
    found = await discover_namespaced_kinds(api, kinds, timeout=timeout)
    for error in found.errors.values():
        raise error
    return found.paths
