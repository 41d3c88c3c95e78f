"""Reads the target of a change, and the objects around it, from the API server."""

import asyncio
from collections.abc import Callable
from functools import partial
from http import HTTPStatus
from typing import Final
from urllib.parse import quote

from countersign.api.deployers import (
    CONSUMERS,
    FluxSourceConsumer,
    find_flux_objects_deploying_source,
    parse_flux_consumer,
)
from countersign.api.names import GROUP
from countersign.api.types import GroupResource, Target
from countersign.cache.discovery import discover_api_paths
from countersign.cache.owners import OwnerResolver
from countersign.kube.api import METADATA_ONLY, Api, ApiError, NotFoundError
from countersign.kube.document import JsonObject, get_name, get_namespace, require_contents
from countersign.kube.errors import CannotDecideError, ForbiddenKindError, MalformedObjectError
from countersign.kube.owner_references import OwnerReference

_APPLICATIONS: Final = GroupResource("argoproj.io", "applications")
_MAX_LABEL_LENGTH: Final = 63


class ApiTargetReader:
    """Reads single objects and lists. `ApiLiveReader` (live_read.py) extends it."""

    def __init__(self, api: Api) -> None:
        self._api = api

    async def read_target(self, target: Target, *, timeout: float) -> JsonObject | None:
        """The whole live object, or None if there is none.

        Raises UnreadableObjectError if `read_partial` has only the metadata.
        """
        document = await self.read_partial(target, timeout=timeout)
        return document and require_contents(target.resource, document)

    async def read_partial(self, target: Target, *, timeout: float) -> JsonObject | None:
        """The live object, or None if there is none. Raises CannotDecideError.

        A request for access, such as `pods/exec`, names no stored object, and so gives None. If
        Countersign has no permission to read the kind, the error says how to grant it.
        """
        if target.is_access:
            return None
        if not (_is_valid_path_segment(target.name) and _is_valid_path_segment(target.namespace)):
            return None
        try:
            return await self._api.get(build_target_path(target), timeout=timeout)
        except NotFoundError:
            return None
        except ApiError as error:
            if error.status == HTTPStatus.FORBIDDEN:
                raise ForbiddenKindError(
                    f"Countersign may not read {target.kind}. An administrator must grant it `get` on them, by a ClusterRole "
                    f'with the label {GROUP}/aggregate-to-webhook: "true" (it is aggregated into countersign-webhook-listed).'
                ) from error
            raise CannotDecideError(f"the target could not be read ({error}).") from error

    async def list_application_labels(self, *, timeout: float) -> frozenset[str]:
        """The label values by which Argo CD may track objects. Raises CannotDecideError.

        An Application outside Argo CD's own namespace is tracked as NAMESPACE_NAME.
        """
        try:
            served = await discover_api_paths(self._api, [_APPLICATIONS], timeout=timeout)
            if _APPLICATIONS not in served:
                return frozenset()
            path = f"{served[_APPLICATIONS]}/{_APPLICATIONS.resource}"
            found = await self.list_objects(path, dict, timeout, accept=METADATA_ONLY)
        except (ApiError, MalformedObjectError) as error:
            raise CannotDecideError(
                f"Argo CD's Applications could not be listed ({error})."
            ) from error
        labels = set()
        for application in found:
            name = get_name(application)
            qualified = f"{get_namespace(application)}_{name}"
            labels |= {each[:_MAX_LABEL_LENGTH].rstrip("-._") for each in (name, qualified)}
        return frozenset(labels)

    async def list_pvc_names(self, namespace: str, *, timeout: float) -> tuple[str, ...]:
        """The names of the namespace's PVCs. Raises CannotDecideError."""
        try:
            found = await self.list_objects(
                f"{build_namespace_path(namespace)}/persistentvolumeclaims",
                dict,
                timeout,
                accept=METADATA_ONLY,
            )
        except (ApiError, MalformedObjectError) as error:
            raise CannotDecideError(f"the PVCs could not be read ({error}).") from error
        return tuple(get_name(pvc) for pvc in found)

    async def list_flux_consumers(
        self, source: FluxSourceConsumer, *, timeout: float
    ) -> list[FluxSourceConsumer]:
        """The Flux objects that deploy from this source. Raises CannotDecideError."""

        async def list_kind(kind: GroupResource, root: str) -> list[FluxSourceConsumer]:
            def parse(document: JsonObject) -> FluxSourceConsumer:
                return parse_flux_consumer(kind, require_contents(kind.resource, document))

            return await self.list_objects(f"{root}/{kind.resource}", parse, timeout)

        try:
            served = await discover_api_paths(self._api, CONSUMERS, timeout=timeout)
            by_kind = await asyncio.gather(*(list_kind(*each) for each in served.items()))
        except (ApiError, MalformedObjectError) as error:
            raise CannotDecideError(f"Flux's objects could not be listed ({error}).") from error
        consumers = [each for of_kind in by_kind for each in of_kind]
        return find_flux_objects_deploying_source(source, consumers)

    async def resolve_owner(
        self, reference: OwnerReference, namespace: str, *, timeout: float
    ) -> Target | None:
        """See `LiveReader`."""
        try:
            return await self.create_owner_resolver(timeout).resolve_reference(reference, namespace)
        except ApiError as error:
            if error.is_transient:
                raise CannotDecideError(f"an owner's kind could not be read ({error}).") from error
            return None

    def create_owner_resolver(self, timeout: float) -> OwnerResolver:
        return OwnerResolver(self._api, partial(self.read_partial, timeout=timeout))

    async def list_objects[T](
        self,
        path: str,
        parse: Callable[[JsonObject], T],
        timeout: float,
        *,
        accept: str = "application/json",
        allow_stale: bool = False,
    ) -> list[T]:
        """All objects of a collection, each converted by `parse`."""
        pages = self._api.list_pages(path, accept=accept, timeout=timeout, cached=allow_stale)
        return [parse(each) async for page in pages for each in page.objects]


def build_target_path(target: Target) -> str:
    """The API path of a target, at the version that the request named."""
    version = quote(target.version, safe="")
    root = f"/apis/{quote(target.group, safe='')}/{version}" if target.group else f"/api/{version}"
    within = f"/namespaces/{quote(target.namespace, safe='')}" if target.namespace else ""
    return f"{root}{within}/{quote(target.resource, safe='')}/{quote(target.name, safe='')}"


def _is_valid_path_segment(name: str) -> bool:
    """Whether an object can have this name (apimachinery's IsValidPathSegmentName).

    A forged AdmissionReview may contain any text.
    """
    return name not in (".", "..") and "/" not in name and "%" not in name


def build_namespace_path(name: str) -> str:
    return f"/api/v1/namespaces/{quote(name, safe='')}"


def build_pvcs_path(namespace: str) -> str:
    """The API path of a namespace's PVCs. For the namespace "", that of all PVCs."""
    root = build_namespace_path(namespace) if namespace else "/api/v1"
    return f"{root}/persistentvolumeclaims"
